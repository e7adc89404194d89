//! A Raft member as a pure state machine without I/O.
//!
//! Time and randomness come from the caller, as ticks and as a seed.
//!
//! # Overview
//!
//! [Raft](https://raft.github.io/raft.pdf) replicates a log of entries to several members, so that the log survives the
//! loss of any minority. For newcomers: time is divided into *terms*, with at most one *leader* per term, elected by a
//! majority. Only the leader appends entries and sends them to the *followers*; a follower accepts an entry only if the
//! logs agree before that entry. An entry that is durable on a majority is *committed*: every later leader holds
//! committed entries, because members refuse votes to candidates with older logs. A follower that hears no leader for a
//! while becomes a *candidate* in a new term. First, as a *pre-candidate*, the follower asks whether an election could
//! be won, so that a hopeless campaign disturbs no member. Every member applies the committed entries in order to a
//! local copy of the state.
//!
//! Membership is decided in the same log. A *configuration* is in force as soon as the entry is appended. A change of
//! voters passes through a *joint* configuration, which needs majorities of both the old and the new voters. A
//! *learner* is a member that receives the log and counts in no majority.
//!
//! [`Raft`] is one member: [`step`](Raft::step) takes an input, [`take_ready`](Raft::take_ready) returns the effects to
//! perform. `step` cannot fail, and no message from a peer can make `step` panic. `Raft` is a plain value (`Clone`,
//! `Eq`, `Hash`), so the same code runs in production, in a simulator and under a model checker.
//!
//! The crate is *not* a server: seconds, sockets and files are unknown here, and of an entry only the head is read,
//! never the body. Memory use depends on the number of terms in the log and on the uncommitted entries. Steady
//! replication allocates nothing if the caller [gives buffers back](Raft::refill_ready).
//!
//! # Vocabulary
//!
//! The terms of the Raft paper, and a few more:
//!
//! - A **head** is the part of an entry that consensus reads: *position* (term and index), kind, size and digests. The
//!   **body** is the command; bulk data that a command only names is the **payload**.
//! - The **chain digest** of an entry covers the entry and all entries before. Position and chain digest form a
//!   [`LogPoint`].
//! - The **anchor** is the point after which the log begins: the last compaction or snapshot, or *genesis*.
//! - A **batch** ([`Persist`]) has to become durable as a whole. Every batch has a *ticket*, for which the disk gives a
//!   *receipt*; a **sealed** message leaves only with that receipt. So no promise leaves before it is durable.
//! - The **gate** belongs to the caller and holds an append back until the payloads of the entries are durable on this
//!   node.
//! - A **group** is one log with its members; a node may have many groups. An *incarnation* names a node's data
//!   directory: a node that lost the directory comes back as a stranger.
//! - A **stream** is one attempt at replication to one follower, a **round** one heartbeat to all members, a
//!   **campaign** one ballot. An answer names its stream, round or campaign, so that late answers can be told from
//!   current answers.
//!
//! # Where it stands
//!
//! Floor 1, above `blockraft-types`. `blockraft-driver` runs it in production.
//!
//! # Example
//!
//! Three members in a loop, with a network that loses no message and a disk that is durable at once:
//!
//! ```
//! use std::collections::VecDeque;
//!
//! use blockraft_core::{BodyHead, Config, Input, ProposalTicket, Raft, Restored};
//! use blockraft_types::{ClusterId, EntryHead, GroupId, Incarnation, LogIndex, Membership, Message, NodeId, Role};
//!
//! let ids = [NodeId(1), NodeId(2), NodeId(3)];
//! let members = Membership::of_voters(ids.map(|id| (id, Incarnation::from_bytes([id.0 as u8; 16]))));
//! let cluster = ClusterId::from_bytes([7; 16]);
//! let genesis = Restored::born(ids[0], cluster, GroupId(0), members.clone()).anchor.chain;
//! let mut rafts = ids.map(|id| {
//!     let restored = Restored::born(id, cluster, GroupId(0), members.clone());
//!     Raft::new(Config::default(), id.0, restored).expect("a newborn member contradicts nothing")
//! });
//! let mut logs: [Vec<EntryHead>; 3] = Default::default();
//! let mut network = VecDeque::new();
//! let (mut proposed, mut applied) = (false, [LogIndex::ZERO; 3]);
//!
//! while applied.iter().any(|&index| index < LogIndex(2)) {
//!     for (at, raft) in rafts.iter_mut().enumerate() {
//!         raft.step(Input::Tick);
//!         if raft.role() == Role::Leader && !proposed {
//!             let bodies = vec![BodyHead::of(b"a command").expect("small")];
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
//!                 let (prev, last) = (range.prev.index.0 as usize, range.last.0 as usize);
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
//! # Three walks through the code
//!
//! The stories are the scripts in `tests/scripts`: plain text, run as tests.
//!
//! **One append** (Raft paper, sections 5.3 and 5.4; story 01, and 03 for figure 8)
//!
//! 1. [`Input::Propose`] reaches `Leader::propose`, which appends the heads to the log and to the next batch.
//! 2. [`take_ready`](Raft::take_ready) returns the batch as [`Persist`] and, from `Progress::next_range`, an
//!    [`AppendRange`] for each follower with room in the window: the leader's disk and the network work in parallel
//!    (thesis 10.2.1).
//! 3. `Follower::append` refuses unless the preceding entry matches. Otherwise the follower drops conflicting entries,
//!    appends new entries, and seals the answer until the entries are durable.
//! 4. `Leader::append_answered` records the follower's progress. `Leader::advance_commit` commits what a majority holds
//!    durably, through an entry of the leader's own term; the leader's own copy counts like any other, by its receipt.
//! 5. [`Ready::committed`] names the entries to apply. Followers learn the commit index with the next append or
//!    heartbeat.
//!
//! **One election** (Raft paper, sections 5.2 and 5.4.1; thesis 9.6; stories 01 and 02)
//!
//! 1. `Follower::tick` finds the election timeout over, and `Candidate::begin_pre_vote` asks all members for a
//!    pre-vote. No term and no vote changes.
//! 2. A member that heard a leader recently refuses (`Raft::receive_vote_request`, thesis 4.2.3). Other members agree
//!    if their vote is free and the candidate's log is not older than their own (`Member::answer_vote`).
//! 3. With a majority, `Candidate::begin_vote` enters the next term, votes for the candidate itself and requests real
//!    votes. Before term and vote are durable, no request or answer leaves, and the candidate's own vote isn't counted.
//! 4. With a majority again, `Leader::begin` appends a no-op. Committing the no-op commits all entries before.
//! 5. A member that sees a higher term enters that term and follows (`Raft::receive`). A leader that a majority no
//!    longer answers steps down (`Leader::tick`, thesis 6.2).
//!
//! **One change of members** (Raft paper, section 6; thesis, chapter 4; stories 15 and 16)
//!
//! 1. A new member is added as a learner and catches up, with a snapshot if the leader's log is compacted. A new
//!    leader sends entries to learners only after its first commit (`gets_entries` in `leader.rs`).
//! 2. `Leader::change_members` begins a change only when an entry of the leader's term is committed, no other change is
//!    under way, the promoted members have caught up, and the new majorities answer. `reconfiguration::plan` makes the
//!    joint configuration.
//! 3. The joint configuration is in force at once (`Member::append_all`), on the leader and on each follower that appends
//!    the entry; a truncation restores the previous configuration. Every `Electorate` now needs both majorities.
//! 4. Once the joint configuration is committed, the present or a later leader appends the configuration without the
//!    old voters (`Leader::go_on_with_change`). A removed leader hands over when the removal is committed; other
//!    removed members are notified for a while (`Departures`).
//! 5. If the joint configuration can't be committed, the leader that began the change may return to the old
//!    configuration (`Leader::revertible`).
//!
//! # Where each promise is kept
//!
//! | promise | kept by |
//! |---|---|
//! | Election Safety (5.2): one leader per term | `Member` forgets a vote only when the term grows, and seals every message that names a term until the term is durable; `Electorate` computes majorities |
//! | Leader Append-Only (5.3) | only `Follower::append` truncates |
//! | Log Matching (5.3) | `match_prev` and `merge` of `follower.rs`, by terms; chain digests prove the match where they are held |
//! | Leader Completeness (5.4) | `Member::answer_vote` compares logs; `Leader::advance_commit` never commits an entry of an older term by counting |
//! | State Machine Safety (5.4.3) | `Member::commit_to` and `Member::truncate_from` assert it; `Member::take_committed` returns only durable entries |
//! | the same, although a disk lost acknowledged entries | `Recovery`, the rule and the proof; story 17 |
//! | no promise before its durability | `Durability` numbers the batches, [`Sealed`] waits |
//! | any two majorities that could decide at the same time share a member (6) | `Leader::plan_change`, `reconfiguration`, `MembershipHistory` |
//! | a read sees every write that was answered before the read began (thesis 6.4) | `Reads`, `Leader::may_read` |
//! | a late answer has no effect beyond what the answer proves | `Progress` by stream, except for acknowledgements; `Candidate` by campaign, `Reads` by round |
//!
//! # Reading order
//!
//! From inputs and outputs, over the roles, to the state below. `cargo xtask arrows core` draws the dependencies
//! between the files.
//!
//! | file | is about |
//! |---|---|
//! | [`input.rs`](../src/blockraft_core/input.rs.html) | the inputs of a member |
//! | [`ready.rs`](../src/blockraft_core/ready.rs.html) | the effects to perform |
//! | [`append_range.rs`](../src/blockraft_core/append_range.rs.html) | an append as an order: the caller adds the entries |
//! | [`sealed.rs`](../src/blockraft_core/sealed.rs.html) | messages that wait for the disk |
//! | [`log_point.rs`](../src/blockraft_core/log_point.rs.html) | a position with its chain digest |
//! | [`snapshot.rs`](../src/blockraft_core/snapshot.rs.html) | the replacement for the beginning of a log (section 7) |
//! | [`alarm.rs`](../src/blockraft_core/alarm.rs.html) | events that never happen among healthy members |
//! | **the roles** | |
//! | [`raft.rs`](../src/blockraft_core/raft.rs.html) | dispatches inputs to the roles; the rules about terms (5.1); `raft/effects.rs` hands out the effects |
//! | [`transition.rs`](../src/blockraft_core/transition.rs.html) | changes of role, as the roles request them |
//! | [`follower.rs`](../src/blockraft_core/follower.rs.html) | takes entries (5.3), waits for a leader (5.2) |
//! | [`candidate.rs`](../src/blockraft_core/candidate.rs.html) | asks for votes (5.2, thesis 9.6) |
//! | [`leader.rs`](../src/blockraft_core/leader.rs.html) | orders entries, commits (5.4.2), confirms reads, changes members, hands over |
//! | **what a leader keeps** | |
//! | [`progress.rs`](../src/blockraft_core/progress.rs.html) | the progress of one follower, and the next entries to send (thesis 10.2) |
//! | [`inflight.rs`](../src/blockraft_core/inflight.rs.html) | the window of one follower |
//! | [`promotion.rs`](../src/blockraft_core/promotion.rs.html) | when a learner may become a voter (thesis 4.2.1) |
//! | [`reads.rs`](../src/blockraft_core/reads.rs.html) | reads that wait for a round (thesis 6.4) |
//! | [`reconfiguration.rs`](../src/blockraft_core/reconfiguration.rs.html) | the successor of a configuration (section 6) |
//! | [`departures.rs`](../src/blockraft_core/departures.rs.html) | removed members that don't know of the removal yet (thesis 4.2.3) |
//! | **what every role has** | |
//! | [`measure.rs`](../src/blockraft_core/measure.rs.html) | a measured duration |
//! | [`pace.rs`](../src/blockraft_core/pace.rs.html) | the measured duration of an election |
//! | [`member.rs`](../src/blockraft_core/member.rs.html) | term, vote, log, commit index: the state of figure 2 and the rules for every role |
//! | [`log_view.rs`](../src/blockraft_core/log_view.rs.html) | the log without its entries: terms, ends, digests |
//! | [`durability.rs`](../src/blockraft_core/durability.rs.html) | what is durable, under way, or in the next batch |
//! | [`membership_history.rs`](../src/blockraft_core/membership_history.rs.html) | the configuration in force |
//! | [`quorum.rs`](../src/blockraft_core/quorum.rs.html) | majorities |
//! | [`election_clock.rs`](../src/blockraft_core/election_clock.rs.html) | the time since a leader was heard |
//! | [`dice.rs`](../src/blockraft_core/dice.rs.html) | the random numbers for election timeouts |
//! | [`abstention.rs`](../src/blockraft_core/abstention.rs.html) | why a leader that could not commit doesn't campaign |
//! | [`recovery.rs`](../src/blockraft_core/recovery.rs.html) | why a member that lost the end of its log doesn't vote, and until when |
//! | [`outbox.rs`](../src/blockraft_core/outbox.rs.html) | effects that wait to be taken |
//! | [`spare.rs`](../src/blockraft_core/spare.rs.html) | buffers that the caller has given back |
//! | **beginning, looking in** | |
//! | [`restored.rs`](../src/blockraft_core/restored.rs.html) | the durable state from which a member starts |
//! | [`config.rs`](../src/blockraft_core/config.rs.html) | settings and bounds |
//! | [`status.rs`](../src/blockraft_core/status.rs.html) | a member seen from outside |
//!
//! Of the tests, `src/tests/paper.rs` has one for each claim of the paper, `src/tests/pitfalls.rs` one for each known
//! bug of other implementations. `src/tests/teeth.rs` makes known mistakes, one at a time, to prove that the tests
//! fail; `tests/mistakes/` in the repository lists the mistakes.
//!
//! # The caller's duties
//!
//! 1. **Restore.** Give [`Raft::new`] the durable state, complete and without additions: term and vote, the ends and
//!    term boundaries of the log, the heads after the applied entry, the applied index and the configuration at that
//!    index; and [the known loss](Restored::lost_tail) at the end of the log, which the log must remember until the
//!    loss is made good.
//! 2. **Step, then take.** Hand in all waiting inputs, then call [`Raft::take_ready`] once and perform all effects, in
//!    any order except for duties 3 to 5. Take again after a bounded number of steps: effects accumulate until then.
//! 3. **Persist in order.** Write [`Persist`] batches in the order in which they were taken, each as a whole. When a
//!    batch would survive a power cut, redeem its ticket and hand in [`Input::Persisted`]. Several batches may be under
//!    way. If a write or sync fails, never redeem, never retry: stop the member.
//! 4. **Keep seals closed.** Send a [`Sealed`] message only after its seal opened; drop all sealed messages at a
//!    restart.
//! 5. **Fill ranges.** For each [`AppendRange`], read entries from the batches taken so far (durable or not), give the
//!    entries to [`AppendRange::fill`], send the message together with the bodies, and hand in [`Input::AppendSent`]
//!    before any later message of that peer. If any step fails, hand in [`Input::Unreachable`].
//! 6. **Filter messages.** Pass on messages of authenticated nodes, each with its true sender, including nodes that
//!    aren't known as members: one may be the leader that this member needs. Of an append pass on at most the prefix
//!    whose bodies match the heads and whose payloads are durable here, in the order of arrival, and report the first
//!    entry held back with [`Input::PayloadWaiting`]. Hold back only appends.
//! 7. **Apply in order.** Apply `ready.committed`, then hand in [`Input::Applied`]. Answer a read once its index is
//!    applied. Compact at most up to [`Status::compactable_through`], then hand in [`Input::Compacted`]; compacting
//!    less spares slightly lagging followers a snapshot.
//! 8. **Tick evenly**, and hand in [`Input::StorageStalled`] when the oldest persist batch is older than
//!    [`Raft::storage_ticks_max`].
//! 9. **Watch the fate of proposals.** An accepted proposal is committed when its position is applied with its term,
//!    and lost when another term stands there. If neither is known, the outcome is unknown, never "failed".
//! 10. **Install snapshots whole.** Get the snapshot that [`Ready::snapshot_wanted`] asks for, from any node that has
//!     it. When the snapshot is complete and durable beside the present state, hand in [`Input::InstallSnapshot`], and
//!     perform the [reset](Persist::reset) in its order, or drop the snapshot when it is
//!     [unneeded](Ready::snapshot_unneeded). If at a start the state machine is ahead of the log or in conflict with
//!     the log, an installation was interrupted: reset the log to the state machine.
//! 11. **Never reuse an id.** A node that lost its disk gets a new id. Refuse messages under a removed id, or from
//!     another data directory than the configuration names, before they reach the core. Connect to the members of
//!     [`Ready::membership`].
//! 12. **Heed alarms.** An [`Alarm`] is for the operator; the member continues by itself in the safe direction. The
//!     [proof](Alarm::proves) in an alarm distinguishes a slow member from damage and from mistakes.
//!
//! # Errors
//!
//! [`ConfigError`] and [`RestoreError`] before a member exists; none afterwards. Refused proposals and reads are
//! returned as values, with the leader's id if known.
//!
//! # Limits
//!
//! Every bound is in [`Options`]. The configured timeouts are minimums: where members answer slowly, or disks are slow
//! to persist a vote, a member [waits longer](config::Timeouts) by itself. A group has at most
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
mod transition;

mod departures;
mod inflight;
mod progress;
mod promotion;
mod reads;
mod reconfiguration;

mod abstention;
mod dice;
mod durability;
mod election_clock;
mod log_view;
mod measure;
mod member;
mod membership_history;
mod outbox;
mod pace;
mod quorum;
pub mod recovery;
mod spare;

pub mod config;
pub mod restored;
pub mod status;

pub use alarm::{Alarm, Proof};
pub use append_range::{AppendRange, AppendSent};
pub use config::{Config, ConfigError, Options, Timeouts};
pub use input::{BodyHead, ChangeTicket, Input, ProposalTicket, ReadTicket};
pub use log_point::LogPoint;
pub use raft::Raft;
pub use ready::{Persist, Ready};
pub use restored::{RestoreError, Restored};
pub use sealed::Sealed;
pub use snapshot::{Snapshot, SnapshotOffer};
pub use status::Status;

#[cfg(test)]
mod tests;
