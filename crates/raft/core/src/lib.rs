//! A Raft member as a pure state machine without I/O.
//!
//! The caller supplies time as ticks, and randomness as a seed.
//!
//! # Overview
//!
//! [Raft](https://raft.github.io/raft.pdf) replicates a log of entries to several members, so that the log survives the
//! loss of any minority. Time is divided into *terms*, with at most one *leader* per term, elected by a majority. Only
//! the leader appends entries and sends them to the *followers*; a follower accepts an entry only if the logs agree
//! before that entry. An entry that is durable on a majority is *committed*: every later leader holds committed
//! entries, because members refuse votes to candidates with older logs. A follower whose election timeout expires
//! becomes a *candidate* in a new term. First, as a *pre-candidate*, the follower asks whether an election could be
//! won, so that an election that it would lose doesn't disrupt the group. Every member applies the committed entries in
//! order to a local copy of the state.
//!
//! Membership changes go through the same log. A *configuration* takes effect as soon as its entry is appended.
//! Changing the voters uses *joint* consensus, which requires majorities of both the old and the new voters. A
//! *learner* receives the log but doesn't count towards a quorum.
//!
//! [`Raft`] is one member: [`step`](Raft::step) takes an input, [`take_ready`](Raft::take_ready) returns the effects to
//! perform. `step` cannot fail, and no message from a peer can make `step` panic. `Raft` is a plain value (`Clone`,
//! `Eq`, `Hash`), so the same code runs in production, in a simulator and under a model checker.
//!
//! The crate is not a server: it has no clock, sockets or files, and reads only entry headers. Memory use depends on
//! the number of terms in the log and of uncommitted entries. Steady-state replication doesn't allocate if the caller
//! [returns the buffers](Raft::refill_ready).
//!
//! # Vocabulary
//!
//! The API uses the terms of the Raft paper, plus these:
//!
//! - A **head** is an entry's header: its *position* (term and index), kind, size and digests. The **body** is the
//!   command. A **payload** is bulk data that a command refers to but doesn't contain.
//! - An entry's **chain digest** is a hash of that entry and all earlier ones. With the position, it forms a
//!   [`PositionWithDigest`].
//! - The **anchor** is the point just before the first log entry: the last compaction or snapshot, or *genesis*.
//! - A **batch** ([`PersistBatch`]) must be persisted atomically. Its *ticket* is exchanged for a *receipt* once it is
//!   durable. A **sealed** message can only be sent with that receipt, so nothing is acknowledged before it is durable.
//! - The **gate**, implemented by the caller, delays an append until its payloads are durable on this node.
//! - A **group** is one log and its members; a node can belong to many groups. An *incarnation* identifies a node's
//!   data directory, so a node that lost its directory is treated as an unknown peer.
//! - A **stream** is one replication attempt to one follower, a **round** is one heartbeat to all members, and a
//!   **campaign** is one election attempt. Responses carry these identifiers so that stale ones can be recognized.
//!
//! # Dependencies
//!
//! This crate builds on `blockraft-types`. `blockraft-driver` runs it in production.
//!
//! # Example
//!
//! Three members in a loop, with a lossless network and instantly durable storage:
//!
//! ```
//! use std::collections::VecDeque;
//!
//! use blockraft_core::{BodySizeAndDigest, Config, Input, ProposalTicket, Raft, RestoredState};
//! use blockraft_types::{ClusterId, EntryMetadata, GroupId, Incarnation, LogIndex, Membership, Message, NodeId, Role};
//!
//! let ids = [NodeId(1), NodeId(2), NodeId(3)];
//! let members = Membership::of_voters(ids.map(|id| (id, Incarnation::from_bytes([id.0 as u8; 16]))));
//! let cluster = ClusterId::from_bytes([7; 16]);
//! let genesis = RestoredState::born(ids[0], cluster, GroupId(0), members.clone()).anchor.chain;
//! let mut rafts = ids.map(|id| {
//!     let restored = RestoredState::born(id, cluster, GroupId(0), members.clone());
//!     Raft::new(Config::default(), id.0, restored).expect("a newborn member contradicts nothing")
//! });
//! let mut logs: [Vec<EntryMetadata>; 3] = Default::default();
//! let mut network = VecDeque::new();
//! let mut proposed = false;
//! let mut applied = [LogIndex::ZERO; 3];
//!
//! while applied.iter().any(|&index| index < LogIndex(2)) {
//!     for (at, raft) in rafts.iter_mut().enumerate() {
//!         raft.step(Input::Tick);
//!         if raft.role() == Role::Leader && !proposed {
//!             let bodies = vec![BodySizeAndDigest::of(b"a command").expect("small")];
//!             raft.step(Input::Propose { ticket: ProposalTicket(1), bodies });
//!             proposed = true;
//!         }
//!         loop {
//!             let ready = raft.take_ready();
//!             if ready.is_empty() {
//!                 break;
//!             }
//!             if let Some(persist) = ready.persist {
//!                 if let Some(from) = persist.truncate_from {
//!                     logs[at].truncate(from.0 as usize - 1);
//!                 }
//!                 logs[at].extend(persist.heads);
//!                 // Here the disk would sync. Only then:
//!                 let receipt = persist.ticket.redeem();
//!                 for sealed in ready.sealed {
//!                     let (to, message) = sealed.open(&receipt).expect("its batch is durable");
//!                     network.push_back((ids[at], to, message));
//!                 }
//!                 raft.step(Input::Persisted(receipt));
//!             }
//!             network.extend(ready.messages.into_iter().map(|out| (ids[at], out.to, out.message)));
//!             for range in ready.appends {
//!                 let prev = range.prev.index.0 as usize;
//!                 let last = range.last.0 as usize;
//!                 let prev_chain = if prev == 0 { genesis } else { logs[at][prev - 1].chain };
//!                 let (message, sent) = range.fill(prev_chain, logs[at][prev..last].to_vec()).expect("it is our log");
//!                 network.push_back((ids[at], range.to, Message::AppendEntries(message)));
//!                 raft.step(Input::AppendSent(sent));
//!             }
//!             if let Some(committed) = ready.committed {
//!                 applied[at] = committed.last.index;
//!                 raft.step(Input::Applied { index: applied[at] });
//!             }
//!         }
//!     }
//!     for (from, to, message) in network.drain(..) {
//!         rafts[to.0 as usize - 1].step(Input::Message { from, message });
//!     }
//! }
//! assert_eq!(logs[0], logs[1]);
//! assert_eq!(logs[1], logs[2]);
//! ```
//!
//! # Code walkthroughs
//!
//! Script numbers refer to the plain-text test scenarios in `tests/scripts`.
//!
//! **Appending an entry** (Raft paper, sections 5.3 and 5.4; script 01, and 03 for figure 8)
//!
//! 1. [`Input::Propose`] reaches `Leader::propose`, which appends the heads to the log and to the next batch.
//! 2. [`take_ready`](Raft::take_ready) returns the batch as [`PersistBatch`] and, from `FollowerProgress::next_range`, an
//!    [`AppendRange`] for each follower whose in-flight window isn't full: the leader's disk and the network work in
//!    parallel (thesis 10.2.1).
//! 3. `Follower::append` refuses unless the preceding entry matches. Otherwise the follower drops conflicting entries,
//!    appends new entries, and seals the response until the entries are durable.
//! 4. `Leader::on_append_response` records the follower's progress. `Leader::advance_commit` commits what a majority holds
//!    durably, through an entry of the leader's own term; the leader's own copy counts like any other, by its receipt.
//! 5. [`Ready::committed`] lists the entries to apply. Followers learn the commit index with the next append or
//!    heartbeat.
//!
//! **Electing a leader** (Raft paper, sections 5.2 and 5.4.1; thesis 9.6; scripts 01 and 02)
//!
//! 1. `Follower::tick` detects the election timeout, and `Candidate::begin_pre_vote` asks all members for a pre-vote.
//!    No term and no vote changes.
//! 2. A member that recently heard from a leader refuses (`Raft::receive_vote_request`, thesis 4.2.3). Other members
//!    agree if they haven't voted for another candidate and the candidate's log is not older than their own
//!    (`MemberState::respond_to_vote`).
//! 3. With a majority, `Candidate::begin_vote` enters the next term, votes for the candidate itself and requests real
//!    votes. Until the term and vote are durable, no request or response is sent, and the candidate's own vote isn't
//!    counted.
//! 4. With a majority again, `Leader::begin` appends a no-op. Committing the no-op commits all entries before.
//! 5. A member that sees a higher term enters that term and follows (`Raft::receive`). A leader that loses contact with
//!    a majority steps down (`Leader::tick`, thesis 6.2).
//!
//! **Changing the membership** (Raft paper, section 6; thesis, chapter 4; scripts 15 and 16)
//!
//! 1. A new member is added as a learner and catches up, with a snapshot if the leader's log is compacted. A new leader
//!    sends entries to learners only after its first commit (`gets_entries` in `leader.rs`).
//! 2. `Leader::change_members` begins a change only when an entry of the leader's term is committed, no other change is
//!    in progress, the promoted members have caught up, and the new majorities are reachable. `reconfiguration::plan`
//!    makes the joint configuration.
//! 3. The joint configuration takes effect immediately (`MemberState::append_all`), on the leader and on each follower that
//!    appends the entry; a truncation restores the previous configuration. Every `VoterSet` now needs both
//!    majorities.
//! 4. Once the joint configuration is committed, the present or a later leader appends the configuration without the
//!    old voters (`Leader::continue_change`). A removed leader transfers leadership when the removal is committed;
//!    other removed members are notified for a while (`RemovedMembers`).
//! 5. If the joint configuration can't be committed, the leader that began the change may return to the old
//!    configuration (`Leader::revertible`).
//!
//! # Where each safety property is enforced
//!
//! | property | enforced by |
//! |---|---|
//! | Election Safety (5.2): one leader per term | `MemberState` forgets a vote only when the term grows, and seals every message that names a term until the term is durable; `VoterSet` computes majorities |
//! | Leader Append-Only (5.3) | only `Follower::append` truncates |
//! | Log Matching (5.3) | `match_prev` and `merge` of `follower.rs`, by terms; chain digests prove the match where they are held |
//! | Leader Completeness (5.4) | `MemberState::respond_to_vote` compares logs; `Leader::advance_commit` never commits an entry of an older term by counting |
//! | State Machine Safety (5.4.3) | `MemberState::commit_to` and `MemberState::truncate_from` assert it; `MemberState::take_committed` returns only durable entries |
//! | State Machine Safety after a disk loses acknowledged entries | `LostTailRecovery`, which documents the rule and its proof; script 17 |
//! | nothing is acknowledged before it is durable | `PersistTracker` numbers the batches, [`MessageAwaitingPersist`] waits |
//! | any two majorities that could decide at the same time share a member (6) | `Leader::plan_change`, `reconfiguration`, `MembershipHistory` |
//! | a read sees every write that was acknowledged before the read began (thesis 6.4) | `PendingReads`, `Leader::may_read` |
//! | a stale response can't be mistaken for a current one | `FollowerProgress` by stream, except for acknowledgements; `Candidate` by campaign, `PendingReads` by round |
//!
//! # Reading order
//!
//! Start with the inputs and outputs, then read the roles and finally their state.
//!
//! | file | contents |
//! |---|---|
//! | [`input.rs`](../src/blockraft_core/input.rs.html) | the inputs of a member |
//! | [`ready.rs`](../src/blockraft_core/ready.rs.html) | the effects to perform |
//! | [`append_range.rs`](../src/blockraft_core/append_range.rs.html) | an append request, which the caller fills with entries |
//! | [`sealed.rs`](../src/blockraft_core/sealed.rs.html) | messages that wait for the disk |
//! | [`log_point.rs`](../src/blockraft_core/log_point.rs.html) | a position with its chain digest |
//! | [`snapshot.rs`](../src/blockraft_core/snapshot.rs.html) | the replacement for the beginning of a log (section 7) |
//! | [`alarm.rs`](../src/blockraft_core/alarm.rs.html) | events that never happen among healthy members |
//! | **the roles** | |
//! | [`raft.rs`](../src/blockraft_core/raft.rs.html) | dispatches inputs to the roles; the rules about terms (5.1); `raft/effects.rs` hands out the effects |
//! | [`transit.rs`](../src/blockraft_core/transit.rs.html) | progress reports for large messages |
//! | [`transition.rs`](../src/blockraft_core/transition.rs.html) | changes of role, as the roles request them |
//! | [`follower.rs`](../src/blockraft_core/follower.rs.html) | takes entries (5.3), waits for a leader (5.2) |
//! | [`candidate.rs`](../src/blockraft_core/candidate.rs.html) | asks for votes (5.2, thesis 9.6) |
//! | [`leader.rs`](../src/blockraft_core/leader.rs.html) | orders entries, commits (5.4.2), confirms reads, changes members, transfers leadership |
//! | **leader state** | |
//! | [`progress.rs`](../src/blockraft_core/progress.rs.html) | the progress of one follower, and the next entries to send (thesis 10.2) |
//! | [`inflight.rs`](../src/blockraft_core/inflight.rs.html) | the window of one follower |
//! | [`promotion.rs`](../src/blockraft_core/promotion.rs.html) | when a learner may become a voter (thesis 4.2.1) |
//! | [`reads.rs`](../src/blockraft_core/reads.rs.html) | reads that wait for a round (thesis 6.4) |
//! | [`reconfiguration.rs`](../src/blockraft_core/reconfiguration.rs.html) | the successor of a configuration (section 6) |
//! | [`removed_members.rs`](../src/blockraft_core/removed_members.rs.html) | removed members that don't know of the removal yet (thesis 4.2.3) |
//! | **state shared by all roles** | |
//! | [`decaying_estimate.rs`](../src/blockraft_core/decaying_estimate.rs.html) | a measured duration |
//! | [`election_timing.rs`](../src/blockraft_core/election_timing.rs.html) | the measured duration of an election |
//! | [`member.rs`](../src/blockraft_core/member.rs.html) | term, vote, log, commit index: the state of figure 2 and the rules for every role |
//! | [`log_view.rs`](../src/blockraft_core/log_view.rs.html) | the log without its entries: terms, ends, digests |
//! | [`durability.rs`](../src/blockraft_core/durability.rs.html) | what is durable, being written, or in the next batch |
//! | [`membership_history.rs`](../src/blockraft_core/membership_history.rs.html) | the active configuration |
//! | [`quorum.rs`](../src/blockraft_core/quorum.rs.html) | majorities |
//! | [`election_clock.rs`](../src/blockraft_core/election_clock.rs.html) | the time since the last contact with a leader |
//! | [`rng.rs`](../src/blockraft_core/rng.rs.html) | the random numbers for election timeouts |
//! | [`abstention.rs`](../src/blockraft_core/abstention.rs.html) | why a leader that could not commit doesn't campaign |
//! | [`recovery.rs`](../src/blockraft_core/recovery.rs.html) | why a member that lost the end of its log doesn't vote, and until when |
//! | [`outbox.rs`](../src/blockraft_core/outbox.rs.html) | effects that wait to be taken |
//! | [`buffer_pool.rs`](../src/blockraft_core/buffer_pool.rs.html) | buffers that the caller has given back |
//! | **startup and inspection** | |
//! | [`restored.rs`](../src/blockraft_core/restored.rs.html) | the durable state from which a member starts |
//! | [`config.rs`](../src/blockraft_core/config.rs.html) | settings and limits |
//! | [`status.rs`](../src/blockraft_core/status.rs.html) | a member's observable state |
//! | [`successor.rs`](../src/blockraft_core/successor.rs.html) | chooses the voter that takes over from a leader |
//!
//! `src/tests/paper.rs` tests each claim of the paper, and `src/tests/pitfalls.rs` tests for known bugs of other
//! implementations. `src/tests/mutation_checks.rs` runs mutation tests: it injects the bugs listed in the repository's
//! `tests/mutations/`, one at a time, and checks that the tests fail.
//!
//! # Caller requirements
//!
//! 1. **Restore the state.** Pass [`Raft::new`] exactly what is durable: the term and vote, the log's bounds and term
//!    boundaries, the heads after the applied entry, the applied index and the configuration at that index. Include
//!    [any known loss](RestoredState::lost_tail) at the end of the log, which must stay recorded until it is repaired.
//! 2. **Step, then take the effects.** Submit all pending inputs, call [`Raft::take_ready`] once and perform all
//!    effects, in any order that satisfies 3 to 5. Limit the number of steps between calls, because effects accumulate.
//! 3. **Persist in order.** Write each [`PersistBatch`] batch atomically, in the order returned. Once a batch would survive
//!    a power failure, redeem its ticket and submit [`Input::Persisted`]. Several batches may be in flight. If a write
//!    or sync fails, stop the member without redeeming or retrying.
//! 4. **Respect seals.** Send a [`MessageAwaitingPersist`] only after its receipt has unsealed it. Drop all sealed messages on
//!    restart.
//! 5. **Fill ranges.** For each [`AppendRange`], read the entries from the batches returned so far (durable or not),
//!    pass them to [`AppendRange::fill`], and send the message with the bodies. Submit [`Input::AppendSent`] before any
//!    later message from that peer. If any step fails, submit [`Input::Unreachable`].
//! 6. **Filter messages.** Deliver messages from authenticated nodes with their true sender, even from nodes that
//!    aren't known members, because one may be the leader. Deliver appends in arrival order, and only the prefix whose
//!    bodies match their heads and whose payloads are durable locally. Report the first delayed entry with
//!    [`Input::PayloadWaiting`]. Never delay other messages.
//! 7. **Apply in order.** Apply `ready.committed`, then submit [`Input::Applied`]. Serve a read once its index is
//!    applied. Compact no further than [`Status::compactable_through`], then submit [`Input::Compacted`]. Keeping more
//!    entries lets slightly lagging followers catch up without a snapshot.
//! 8. **Tick at a steady rate**, and submit [`Input::StorageStalled`] when the oldest pending batch is older than
//!    [`Raft::storage_ticks_max`].
//! 9. **Track proposals.** An accepted proposal is committed when its index is applied with its term, and lost when
//!    that index has another term. Otherwise report its outcome as unknown, never as failed.
//! 10. **Install snapshots atomically.** Fetch the snapshot requested by [`Ready::snapshot_wanted`] from any node that
//!     has it. Once it is complete and durable alongside the current state, submit [`Input::InstallSnapshot`]. Then
//!     perform the [reset](PersistBatch::reset) in order, or discard the snapshot if it is
//!     [unneeded](Ready::snapshot_unneeded). If the state machine is ahead of the log or conflicts with it at startup,
//!     an installation was interrupted: reset the log to match the state machine.
//! 11. **Never reuse an id.** A node that lost its disk needs a new id. Before they reach the core, reject messages
//!     from removed ids and from incarnations that don't match the configuration. Connect to the members in
//!     [`Ready::membership`].
//! 12. **Report alarms.** A [`ConsensusAlarm`] is meant for the operator; the member takes the safe action by itself. The
//!     alarm's [proof](ConsensusAlarm::proves) distinguishes a slow member from corruption and from bugs.
//!
//! # Invariants
//!
//! - The core never sees an I/O error, because a failed write stops the node first.
//! - One function ranks a leader's successors (`successor.rs`), and callers only filter its result.
//! - A new leader sends learners no entries before its first commit. Otherwise an interrupted promotion could leave a
//!   majority without a leader.
//!
//! # Errors
//!
//! Only construction can fail, with [`ConfigError`] or [`RestoreError`]. Rejected proposals and reads are returned as
//! values, with the leader's id if it is known.
//!
//! # Limits
//!
//! All limits are set in [`Options`]. The configured timeouts are minimums: if members respond slowly, or disks are
//! slow to persist a vote, a member [waits longer](config::ElectionTimeoutBasis) automatically. A group has at most
//! [`MEMBERS_MAX`](blockraft_types::membership::MEMBERS_MAX) members. Snapshots are offered and installed here; the
//! driver transfers them.
#![no_std]
#![deny(clippy::indexing_slicing)]

extern crate alloc;
#[cfg(test)]
extern crate std;

pub mod alarm;
pub mod append_range;
pub mod input;
pub mod log_point;
pub mod ready;
pub mod sealed;
pub mod snapshot;

mod candidate;
mod follower;
mod leader;
pub mod raft;
mod transit;
mod transition;

mod inflight;
mod progress;
mod promotion;
mod reads;
mod reconfiguration;
mod removed_members;

mod abstention;
mod buffer_pool;
mod decaying_estimate;
mod durability;
mod election_clock;
mod election_timing;
mod log_view;
mod member;
mod membership_history;
mod outbox;
mod quorum;
pub mod recovery;
mod rng;

pub mod config;
pub mod restored;
pub mod status;
mod successor;

pub use alarm::{AlarmDamageKind, ConsensusAlarm};
pub use append_range::{AppendRange, SentAppendReport};
pub use config::{Config, ConfigError, ElectionTimeoutBasis, Options};
pub use input::{BodySizeAndDigest, Input, MembershipChangeTicket, ProposalTicket, ReadTicket};
pub use log_point::PositionWithDigest;
pub use raft::Raft;
pub use ready::{PersistBatch, Ready};
pub use restored::{RestoreError, RestoredState};
pub use sealed::MessageAwaitingPersist;
pub use snapshot::{Snapshot, SnapshotOffer};
pub use status::Status;
pub use successor::SuccessorIneligibility;
pub use transit::MessageTransitProgress;

#[cfg(test)]
mod tests;
