//! Coordination between Raft members outside consensus, such as forwarding, addresses and rollback detection.
//!
//! This is an internal crate, with no stable API. Use it through `blockraft-raft` or `blockraft-node`.
//!
//! # The contract
//!
//! 1. Call [`set_addresses`], [`RemovalFence::restore`], [`RemovalFence::restore_undone`] and [`RollbackGuard::ask_all`]
//!    before the driver starts, and give the driver a [`RollbackGuardedOutbox`].
//! 2. Pass everything from the transport's control lane to [`PeerRequests::take`], and perform the returned [`IncomingPeerWork`].
//! 3. Run [`keep_addresses`], [`report_condition`] and [`RemovalFence::maintain`] alongside the driver, and
//!    [`log_outages`] or your own loop around [`MemberOutages`].
//! 4. Store the [high-water marks](RollbackGuard::marks) when they change, and pass them to the next start.
//!
//! The crate starts no task or thread, and reads only tokio's clock, so runs in virtual time are reproducible.
//!
//! # Invariants
//!
//! - A node that a voter of its own configuration, dialled at its configured address, reports as removed exchanges no
//!   consensus messages and acknowledges nothing. This fence is stored, and only the operator lifts it
//!   (`removal_fence.rs`).
//! - A node's identity never comes from its name or address. On an empty volume it generates an incarnation, and
//!   accepts only the id that a configuration assigns to that incarnation. Bootstrapping requires all listed members to
//!   be empty at once (`bootstrap.rs`).
//! - Every `select!` is `biased`, and no code iterates over a hash map, so that a seed repeats a simulation.

pub mod bootstrap;
pub mod clone_detector;
pub mod fence_file;
pub mod guarded;
pub mod high_water_file;
pub mod known_members;
pub mod lifted_fence_file;

mod addresses;
mod conditions;
mod forwarded_bodies;
mod inbox;
mod index_rounds;
mod leader_transfer;
mod member_changes;
mod outages;
mod parts;
mod pending_requests;
mod removal_fence;
mod requests;
mod response_time;
mod rollback_guard;
mod serving;
mod voter_changes;

pub use addresses::{keep_addresses, set_addresses};
pub use clone_detector::ClonedMemberDetector;
pub use conditions::{report_condition, report_condition_with};
pub use index_rounds::{ReadIndexRequester, confirm_rounds};
pub use leader_transfer::LeaderTransferPolicy;
pub use member_changes::{MemberChangeBlocker, MemberChangeError, MemberChangeOutcome};
pub use outages::{MemberOutages, log_outages};
pub use pending_requests::{PendingRequest, PendingRequests};
pub use removal_fence::RemovalFence;
pub use requests::{PeerRequests, ReadIndexFailure, RetrySafety};
pub use rollback_guard::{RollbackGuard, RollbackGuardedOutbox};
pub use serving::{Forwarded, IncomingPeerWork};
pub use voter_changes::{RequestedVoters, VoterChangeError, VoterChangeForwarder};
