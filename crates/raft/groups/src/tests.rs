//! Tests of whole hosts.

mod fairness;
mod formats;
mod hosts;
mod journal;
mod line;
mod losses;
mod simulation;
mod suites;
