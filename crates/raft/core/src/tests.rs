//! Tests of the member: claims of the Raft paper, scripted scenarios, and a cluster under random faults.

#![expect(clippy::indexing_slicing, reason = "a test may fail by panicking")]

mod after_failures;
mod checker;
mod cluster;
mod configurations;
mod demotion;
mod hostile;
mod image;
mod late_acknowledgement;
mod links;
mod liveness;
mod membership;
#[cfg(mutations)]
mod mutation_checks;
mod node;
mod page;
mod paper;
mod pitfalls;
mod recovery;
mod rng;
mod scripts;
mod simulation;
mod slow_links;
mod slow_syncs;
mod snapshots;
mod solo;
mod stale_promotion;
mod transcript;
