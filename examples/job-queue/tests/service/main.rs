//! Tests the job queue in the simulation and as real processes.
#![cfg(test)]

// Only Linux can change the limits of a running process.
#[cfg(target_os = "linux")]
mod group;
mod guide;
#[cfg(target_os = "linux")]
mod processes;
mod simulation;
