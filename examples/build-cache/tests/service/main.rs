//! Tests the build cache in the simulation, in virtual time and as real processes.
#![cfg(test)]

mod group;
mod invariants;
mod processes;
mod simulation;
mod transfers;
