//! Tests your state machine or transport in complete Raft groups with fault injection.
//!
//! A [`Simulation`] runs your application in virtual time and detects diverging replicas. [`cluster_suite!`] runs a
//! group over your transport.
//!
//! # Guides
//!
//! The guides are in the repository's `docs/rust`. Start with `fault-tests.md`. `simulation.md` lists what the simulation
//! checks and misses.
//!
//! # Dependencies
//!
//! Make this crate a dev-dependency, since it enables tokio's feature `test-util`.
//!
//! # Example
//!
//! ```
//! use blockraft_testkit::{Simulation, rand::RngExt};
//! # use blockraft_raft::{App, Snapshot, SnapshotReader};
//!
//! #[derive(Debug, Default, PartialEq)]
//! struct Sum(u64);
//! # impl App for Sum {
//! #     type Command = u64;
//! #     type Reply = ();
//! #     fn apply(&mut self, number: u64) { self.0 += number }
//! #     fn snapshot(&self) -> Snapshot { Snapshot::of_items([self.0]) }
//! #     fn restore(&mut self, mut from: SnapshotReader<'_>) -> std::io::Result<()> { from.item().map(|sum| self.0 = sum) }
//! # }
//!
//! let report = Simulation::new(Sum::default, |rng| rng.random_range(0..100)).seeds(0..3).check()?;
//! assert!(report.acknowledged_commands > 0);
//! # Ok::<(), blockraft_testkit::Failure>(())
//! ```

mod addresses;
#[doc(hidden)]
pub mod internal;
mod simulation;
mod suite;

pub use rand;

pub use simulation::Simulation;
pub use simulation::failure::Failure;
pub use simulation::report::Report;
