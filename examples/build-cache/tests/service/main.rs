//! Tests the build cache in the simulation, in virtual time and as real processes.
#![cfg(test)]

mod group;
mod invariants;
mod members;
mod processes;
mod results;
mod simulation;
mod stored;
mod transfers;
mod uploads;
