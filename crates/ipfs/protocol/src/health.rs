//! The rules that turn the members' reports into one health verdict.
//!
//! A client or a node collects one [`NodeObservation`] per member. From these, [`HealthVerdict::of`] says whether the cluster is
//! healthy, how many voter failures it tolerates, what is wrong and what to do next, and [`can_stop()`] says whether
//! stopping a member makes anything worse. [`ReadinessInputs::check`] says whether one node should receive requests. Front
//! ends only display the results.
//!
//! The module does no I/O and reads no clock.
//!
//! # Example
//!
//! ```
//! use blockraft_protocol::health::{ClusterObservations, HealthState, HealthVerdict};
//!
//! let verdict = HealthVerdict::of(&ClusterObservations::default());
//! assert_eq!((verdict.state, verdict.tolerates), (HealthState::NoQuorum, 0));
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

pub use can_stop::{CanStopDecision, can_stop, can_stop_named, committed};
pub use diagnosis::{catalog_fault, catch_up, member_problems};
pub use names::NodeNames;
pub use next_step::RecommendedAction;
pub use observation::{ClockOffset, ClusterObservations, MissingReportReason, NodeObservation};
pub use problem::{HealthProblem, ProblemKind};
pub use ready::ReadinessInputs;
pub use removal::{MemberRemovalDecision, can_remove, furthest_applied};
pub use verdict::{HealthState, HealthVerdict};

#[cfg(test)]
mod tests;
