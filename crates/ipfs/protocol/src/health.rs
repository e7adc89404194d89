//! The rules that turn the members' reports into one health verdict.
//!
//! A client or a node collects one [`Observation`] per member. From these, [`Verdict::of`] says whether the cluster is
//! healthy, how many voter failures it tolerates, what is wrong and what to do next, and [`can_stop()`] says whether
//! stopping a member makes anything worse. [`ReadyFacts::check`] says whether one node should receive requests. Front
//! ends only display the results.
//!
//! # Dependencies
//!
//! Layer 3, built on the report format of `blockraft-protocol`. The crate does no I/O and reads no clock.
//!
//! # Example
//!
//! ```
//! use blockraft_protocol::health::{Observations, State, Verdict};
//!
//! let verdict = Verdict::of(&Observations::default());
//! assert_eq!((verdict.state, verdict.tolerates), (State::NoQuorum, 0));
//! assert_eq!(verdict.summary(), "no member responds");
//! ```

mod can_stop;
mod diagnosis;
mod keys;
mod names;
mod next_step;
mod observation;
mod problem;
mod quorum;
mod ready;
mod removal;
mod verdict;

pub use can_stop::{StopVerdict, can_stop, can_stop_named, committed};
pub use diagnosis::{catalog_fault, catch_up, member_problems};
pub use names::Names;
pub use next_step::NextStep;
pub use observation::{ClockOffset, NoReport, Observation, Observations};
pub use problem::{Problem, ProblemKind};
pub use ready::ReadyFacts;
pub use removal::{RemovalVerdict, can_remove, furthest_applied};
pub use verdict::{State, Verdict};

#[cfg(test)]
mod tests;
