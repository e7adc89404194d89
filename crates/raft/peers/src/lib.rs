//! Coordination between Raft members outside consensus, such as forwarding, addresses and rollback detection.
//!
//! This is an internal crate, with no stable API. Use it through `blockraft-raft` or `blockraft-node`.
//!
//! # The contract
//!
//! 1. Call [`set_addresses`], [`RemovalFence::restore`], [`RemovalFence::restore_undone`] and [`RollbackGuard::ask_all`]
//!    before the driver starts, and give the driver a [`GuardedOutbox`].
//! 2. Pass everything from the transport's control lane to [`PeerRequests::take`], and perform the returned [`IncomingWork`].
//! 3. Run [`keep_addresses`], [`report_condition`] and [`RemovalFence::maintain`] alongside the driver, and
//!    [`log_outages`] or your own loop around [`Outages`].
//! 4. Store the [marks](RollbackGuard::marks) when they change, and pass them to the next start.
//!
//! The crate starts no task or thread, and reads only tokio's clock, so runs in virtual time are reproducible.

pub mod fence_file;
pub mod bootstrap;
pub mod guarded;
pub mod clone_detector;
pub mod known_members;
pub mod lifted_fence_file;
pub mod high_water_file;

mod addresses;
mod response_time;
mod conditions;
mod pending_requests;
mod forwarded_bodies;
mod inbox;
mod index_rounds;
mod leader_transfer;
mod member_changes;
mod outages;
mod parts;
mod removal_fence;
mod requests;
mod rollback_guard;
mod serving;
mod voter_changes;

pub use addresses::{keep_addresses, set_addresses};
pub use conditions::{report_condition, report_condition_with};
pub use pending_requests::{PendingRequests, PendingRequest};
pub use clone_detector::CloneDetector;
pub use index_rounds::{ReadIndexRequester, confirm_rounds};
pub use leader_transfer::TransferPlan;
pub use member_changes::{MembersError, MembersObstacle, MembersOutcome};
pub use outages::{Outages, log_outages};
pub use removal_fence::RemovalFence;
pub use requests::{ReadIndexFailure, RetrySafety, PeerRequests};
pub use rollback_guard::{GuardedOutbox, RollbackGuard};
pub use serving::{Forwarded, IncomingWork};
pub use voter_changes::{VoterGoal, VoterLink, VotersError};
