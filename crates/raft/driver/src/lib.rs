//! Runs a Raft core over a log, a transport and any state machine.
//!
//! **To replicate your own state machine, start with `RaftNode` in the crate `blockraft`.** It adds snapshots,
//! persistent membership, node identities and request forwarding. If you use the driver directly, you must follow [the
//! contract](#the-contract) yourself.
//!
//! A [`Replica`] is one member of one group. It turns events into effects and does no I/O. [`Driver`] runs a replica on
//! threads that perform those effects: writing the log, sending messages, applying committed entries and responding to
//! callers. The simulator runs the same replica in virtual time.
//!
//! The crate leaves consensus to `blockraft-core`, and doesn't interpret entries. An [`AppendGate`] decides when an
//! entry may enter the log; a [`StateMachine`] applies committed entries.
//!
//! # Structure
//!
//! The crate builds on `blockraft-core`, `blockraft-log` and `blockraft-transport`.
//!
//! ```text
//!                  propose, read_index, deliver, gate                 Outbox
//!  callers ------------------> DriverHandle                             ^
//!                                   | one ordered queue                 | messages
//!                                   v                                   |
//!                    thread "raft": Replica = core + gate + bodies -----+
//!                      ^    |                        |    ^
//!             receipts |    | batches        entries |    | applied index
//!                      |    v                        v    |
//!        threads "log", "log-read"             thread "apply": StateMachine
//!        (one pair for all groups)             (responds to the callers of propose)
//! ```
//!
//! Each group has the threads `raft` and `apply`, each node the threads `log` and `log-read`. No other threads exist.
//! A member in memory needs no thread at all: see [`LogThread::start_in_loop`] and [`Driver::start_as_future`].
//!
//! # Example
//!
//! A single-member group that sums the lengths of its commands. `examples/counter.rs` has three members.
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_driver::{
//!     ApplyError, SendOutcome, Driver, DriverConfig, DriverParts, FlushError, LogThread, OpenGate, Outbox, StateMachine,
//! };
//! use blockraft_log::{Anchor, LogStore, MemoryDisk};
//! use blockraft_types::{
//!     ChainDigest, ClusterId, Entry, GroupId, Incarnation, LogIndex, Membership, Message, NodeId, Position, Role,
//! };
//! use bytes::Bytes;
//!
//! struct Length {
//!     sum: usize,
//!     applied: Anchor,
//!     birth: Anchor,
//! }
//!
//! impl StateMachine for Length {
//!     type Output = usize;
//!
//!     fn applied(&self) -> Anchor {
//!         self.applied
//!     }
//!
//!     fn apply(&mut self, entries: &[Entry]) -> Result<Vec<usize>, ApplyError> {
//!         let lengths = entries.iter().map(|Entry { head, body }| {
//!             self.sum += body.len();
//!             self.applied = Anchor { position: head.position, chain: head.chain };
//!             self.sum
//!         });
//!         Ok(lengths.collect())
//!     }
//!
//!     fn flush(&mut self) -> Result<Anchor, FlushError> {
//!         // Nothing is stored, so nothing is confirmed, and the log keeps every entry.
//!         Ok(self.birth)
//!     }
//! }
//!
//! /// There is nobody to send to.
//! #[derive(Debug)]
//! struct Nobody;
//!
//! impl Outbox for Nobody {
//!     fn send(&self, _: NodeId, _: GroupId, _: Message, _: Vec<Bytes>) -> SendOutcome {
//!         SendOutcome::Dropped
//!     }
//! }
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let node = NodeId(1);
//! let group = GroupId(0);
//! let membership = Membership::of_voters([(node, Incarnation::from_bytes([1; 16]))]);
//! let chain = ChainDigest::genesis(ClusterId::from_bytes([2; 16]), group, &membership);
//! let birth = Anchor { position: Position::ZERO, chain };
//! let mut store = MemoryDisk::new().open();
//! store.create_group(group, birth)?;
//! let parts = DriverParts {
//!     node,
//!     group,
//!     membership,
//!     membership_index: LogIndex::ZERO,
//!     log_sizes: Vec::new(),
//!     seed: 4,
//!     log: LogThread::start(Box::new(store))?,
//!     outbox: Arc::new(Nobody),
//!     state_machine: Length { sum: 0, applied: birth, birth },
//!     gate: OpenGate,
//! };
//! let member = Driver::start(DriverConfig::default(), parts)?;
//! member.roles().wait_for(|status| status.role == Role::Leader).await?;
//! let committed = member.propose(Bytes::from_static(b"four")).await?;
//! assert_eq!(committed.output, 4);
//! member.shutdown().await;
//! # Ok(())
//! # }
//! ```
//!
//! # The contract
//!
//! 1. Create each group's log in the store before [`LogThread::start`], and call [`Driver::start`] once per group.
//! 2. Pass everything that the transport receives to [`DriverHandle::deliver`]. Without a transport, use
//!    [`receive_from`](DriverHandle::receive_from), [`peer_connected`](DriverHandle::peer_connected) and
//!    [`peer_disconnected`](DriverHandle::peer_disconnected).
//! 3. Watch [`DriverHandle::stopped`], and exit the process for any reason other than [`StopReason::Shutdown`]. A
//!    failed write is never retried, and a state machine that skipped an entry would diverge.
//! 4. Before any process reopens the log, shut down every driver, drop all but one clone of the [`LogThread`], and
//!    [`join`](LogThread::join) the last.
//! 5. Generate a random incarnation for each new log and store it with the log. A node whose log was lost or restored
//!    from an old copy must join with a new id. The driver checks only the incarnations of peers.
//! 6. In [`StateMachine::flush`], confirm only state that survives a restart, and [store the
//!    configuration](StateMachine::stored_membership) with it.
//! 7. A custom gate must declare [whether it supports snapshots](AppendGate::snapshot_support). If the stored state
//!    came from [`StateMachine::install`], call [`reconcile`] before [`LogThread::start`].
//!
//! See [`Replica`] for the requirements of running a replica without these threads.
//!
//! # Invariants
//!
//! - A leader that can't do one of its duties hands over only to a voter that can (`condition.rs`). A healthy leader
//!   hands over to a voter of higher priority only after a probation, which doubles with each failure
//!   (`preference.rs`).
//! - No member's state machine blocks a membership change or a leadership transfer while the others are a quorum.
//! - A leader refuses commands before a log that it needs is full, and a full log still takes entries without bodies
//!   (`replica/limit.rs`).
//!
//! # Errors
//!
//! A proposal returns [`CommittedProposal`], [`ProposeError::NotProposed`] (safe to retry) or [`ProposeError::Unknown`]
//! (a retry may execute the command twice). A proposal that may have been committed is never reported as failed: an
//! accepted entry is reported as `NotProposed` only after another entry was applied at the same index, or an entry of a
//! later term at an earlier index.
//!
//! # Limits
//!
//! | buffer | limit | when exceeded |
//! |---|---|---|
//! | proposals not yet applied | 4,096 and 64 MiB | `propose` waits, `try_propose` is refused |
//! | one proposal over [`TransportOutbox`] | a little more than 4 MiB | [`ProposalRejection::TooLarge`] |
//! | queued peer messages | 8,192 and 32 MiB | dropped, like lost packets |
//! | appends held back by the gate | 16 MiB | dropped, sent again by the leader |
//! | bodies of durable entries in memory | 16 MiB and 16,384 | read from the log |
//! | bodies given to the state machine and not applied | 32 MiB | read from the log when due |
//! | unapplied entries in the log, or [the whole log](AppendGate::log_bytes_max) | 512 MiB | [`ProposalRejection::Full`]; a follower holds back appends |
//!
//! The gate transfers snapshots: the driver hands the leader's offer to the gate, and installs the snapshot that the
//! gate returns.

pub mod change;
pub mod config;
pub mod contradiction;
pub mod driver;
pub mod effect;
pub mod event;
pub mod forced_recovery;
pub mod forwarding;
pub mod gate;
pub mod handle;
pub mod high_water;
pub mod high_water_format;
#[doc(hidden)]
pub mod internal;
pub mod log_thread;
pub mod outbox;
pub mod proposal;
pub mod proposals;
pub mod read;
pub mod replica;
pub mod restore;
pub mod rollback_check;
pub mod state_machine;
pub mod status;
pub mod stop;

mod apply_thread;
mod backlog;
mod body_cache;
mod clock;
mod compaction;
mod condition;
mod damage;
mod handover;
mod held_appends;
mod inbox;
mod log_sizes;
mod log_verification;
mod persists;
mod preference;
mod raft_config;
mod raft_stats;
mod ranges;
mod retention;
mod sorted_queue_map;
mod stuck_followers;
mod timed_log;
mod writes;

pub use blockraft_core::ready::{
    ActiveMembership, MembershipChangeOutcome, MembershipChangeResponse, MembershipStatus,
};
pub use blockraft_core::{
    MembershipChangeTicket, MessageTransitProgress, ProposalTicket, ReadTicket, Snapshot, SnapshotOffer,
};

pub use change::MembershipChangeError;
pub use condition::MemberHealthReport;
pub use config::{CompactionPolicy, DriverConfig, ReplicaOptions};
pub use contradiction::{LogCheckResult, LogContradiction};
pub use driver::future::{ApplyMode, DriverFutureOptions};
pub use driver::{Driver, DriverParts, StartError};
pub use effect::{ApplyRange, DriverAlarm, Effect, LogReadId};
pub use event::ReplicaEvent;
pub use forced_recovery::{ForcedRecoveryBatch, ForcedRecoveryRefusal, SurvivorState};
pub use gate::{
    AppendGate, AppendGateUpdates, GateRefusal, HeldAppendRecheck, LogEvent, OpenGate, ProposalAdmissionDecision,
    SnapshotSupport,
};
pub use handle::DriverHandle;
pub use log_thread::LogThread;
pub use outbox::{Outbox, SendOutcome, TransportOutbox};
pub use proposal::{CommittedProposal, ProposalRejection, ProposeError, Unknown};
pub use raft_config::{RaftConfig, RaftConfigError};
pub use raft_stats::RaftStats;
pub use read::{FollowerReadState, ReadError};
pub use replica::Replica;
pub use restore::{LogStateAlignmentError, PersistedState, ReconciledLogState, RestoreFailure, reconcile, restore};
pub use state_machine::{ApplyError, BackgroundFlush, FlushError, SnapshotInstallError, StateMachine};
pub use status::{DriverStatus, RoleStatus};
pub use stop::{StopReason, Stopped};

#[cfg(test)]
mod tests;
