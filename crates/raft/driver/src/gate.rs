//! The append gate: the application's hook that decides when an entry may enter the member's log.
//!
//! *Payload first*: an entry enters a log only after the payloads that it references are durable on the member, so a
//! member has the payloads of every entry in its log. The driver knows nothing of payloads: it asks an [`AppendGate`]
//! how many of the next entries may enter, and queues the rest in order.

use core::convert::Infallible;

use blockraft_core::{ProposalTicket, Snapshot, SnapshotOffer};
use blockraft_types::{Entry, LogIndex, Membership, NodeId, Position, Term};
use bytes::Bytes;

use crate::condition::LeaderLagLimit;
use thiserror::Error;

/// Decides which entries may enter the log of this member now.
///
/// The driver's loop owns the gate and calls it from one thread. No call may wait: an entry with missing payloads isn't
/// admitted, and a later [`Event`](Self::Event) reports their arrival.
///
/// A *lease* is the gate's promise that the payloads of an entry stay durable here. A lease has two stages, and
/// [`LogEvent`] reports the end of each. Keep the stages apart, since an entry that arrives twice can be in both:
///
/// 1. *Admitted*: from [`admit`](Self::admit) until the entry is `Appended` or `Dropped`; for a proposal until
///    `ProposalAccepted`, which follows the `Appended` of its entry, or `ProposalRefused`.
/// 2. *Appended*: from `Appended` until the entry is `Persisted` or `Truncated`, or covered by an installed snapshot.
pub trait AppendGate: Send + 'static {
    /// The gate's own events, sent with [`DriverHandle::gate`](crate::DriverHandle::gate).
    type Event: Send + 'static;

    /// Returns how many of `entries`, counted from the front, may enter the log now.
    ///
    /// The entries are contiguous, come from the current leader, and have bodies that match their metadata. The gate
    /// takes a lease for each admitted entry: it promises to keep the entry's payloads. The driver offers the rest
    /// again when [`AppendGateUpdates::held`] asks it to, and never puts other entries in front of them.
    fn admit(&mut self, entries: &[Entry]) -> usize;

    /// Whether a proposal of this member may enter the log.
    ///
    /// The gate takes a lease (a promise to keep the proposal's payloads) when it returns
    /// [`ProposalAdmissionDecision::Enter`], or, for a proposal that it makes wait, when it releases the proposal.
    fn admit_proposal(&mut self, ticket: ProposalTicket, body: &Bytes) -> ProposalAdmissionDecision;

    /// Handles an [`Event`](Self::Event).
    fn handle(&mut self, event: Self::Event) -> AppendGateUpdates;

    /// Handles a tick.
    fn tick(&mut self) -> AppendGateUpdates;

    /// Observes an event about the log, snapshots, leadership or peers.
    fn observe(&mut self, event: LogEvent<'_>);

    /// The last entry that the gate doesn't need any more: the log may be compacted through this entry.
    fn compaction_floor(&self) -> LogIndex;

    /// The entry through which the log must be compacted so that the `AppendGate` can free payload storage space that
    /// it urgently needs.
    ///
    /// The driver then compacts through that entry as soon as possible, however short the log is. `None` if the gate
    /// isn't short of space.
    fn compaction_wanted(&self) -> Option<LogIndex>;

    /// The entry through which the gate suggests compacting the log, because that would free a lot of storage space,
    /// though not urgently; `None` by default.
    ///
    /// Unlike [`compaction_wanted`](Self::compaction_wanted), this waits for members that lack the entry, for up to
    /// [`ticks_max`](crate::config::CompactionPolicy::ticks_max).
    fn compaction_suggested(&self) -> Option<LogIndex> {
        None
    }

    /// Whether to compact early, long before the log reaches its limits, by dropping the entries that every member has;
    /// false by default.
    ///
    /// This shortens restarts, and costs up to one flush per 1,000 ticks. It suits a state machine whose flush writes
    /// only the changes.
    fn prefers_short_log(&self) -> bool {
        false
    }

    /// The maximum total size of the entry bodies in the log. Called at every tick. An entry counts as at least 128
    /// bytes on average.
    ///
    /// Compaction begins at half of the limit at the latest. From seven eighths on, a leader refuses proposals with
    /// [`Full`](crate::ProposalRejection::Full). A follower holds back appends once its committed entries reach the limit.
    /// So with a limit, neither [`compaction_floor`](Self::compaction_floor) nor the state machine may keep entries for ever.
    ///
    /// By default these rules limit only the unapplied entries: to twice the policy's
    /// [`bytes_max`](crate::CompactionPolicy::bytes_max), or to 512 MiB if that is more.
    fn log_bytes_max(&self) -> Option<u64> {
        None
    }

    /// The maximum number of ticks that a follower's `AppendGate` may delay a committed entry; unlimited by default.
    ///
    /// After this time a leader compacts its log through the entry, so that the follower is offered a snapshot.
    fn held_ticks_max(&self) -> Option<u64> {
        None
    }

    /// Whether the payload store is full; false by default. If it is full, entries that wait for admission are dropped
    /// in favour of an offered snapshot.
    fn lacks_space(&self) -> bool {
        false
    }

    /// Whether this member is temporarily unable to store payloads, although other members may be able to store them.
    ///
    /// An obstructed leader transfers leadership at once, since no entry can be appended until the leader has stored
    /// its payloads. If the same member becomes leader again, it waits 30 seconds (at 10 ms per tick) before the next
    /// transfer. A member that [reports](crate::DriverHandle::take_condition) an obstruction isn't asked to take over.
    fn is_obstructed(&self) -> bool;

    /// How long this member may stay leader while its state machine lags behind another voter's. Called at every tick.
    #[doc(hidden)]
    fn lag_limit(&self) -> LeaderLagLimit {
        LeaderLagLimit::Standard
    }

    /// Whether the gate responds to [`LogEvent::SnapshotWanted`]. Read once, at the start.
    ///
    /// **A gate without snapshots must say so**, also one that wraps [`OpenGate`]. Otherwise compaction drops entries
    /// that lagging members need, and configurations that a restart needs.
    fn snapshot_support(&self) -> SnapshotSupport {
        SnapshotSupport::Unknown
    }

    /// Called before the driver loop handles a batch of events, if the loop runs on its own thread. The `AppendGate`
    /// may postpone waking other threads until [`end_turn`](Self::end_turn), so that they get the work of the whole
    /// batch at once.
    #[doc(hidden)]
    fn begin_turn(&mut self) {}

    /// Called after each [`begin_turn`](Self::begin_turn), once the driver loop has handled the batch of events and
    /// before it sleeps or stops.
    #[doc(hidden)]
    fn end_turn(&mut self) {}
}

/// Whether a gate provides snapshots, which decides how far the log is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum SnapshotSupport {
    /// The gate provides snapshots, and the application stores the membership configuration with its state.
    Provided,
    /// The `AppendGate` provides no snapshots, so the log keeps every entry that a member lacks, however long it grows.
    /// Under a [`Driver`](crate::Driver) it also keeps all entries from the first membership change on, unless the
    /// state machine [stores the configuration](crate::StateMachine::stored_membership).
    Absent,
    /// The `AppendGate` doesn't declare whether it provides snapshots. The log is compacted as if snapshots were
    /// provided, and the driver warns if the log has a membership change that the state machine isn't known to store.
    Unknown,
}

/// Whether a proposal may enter the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProposalAdmissionDecision {
    /// The proposal enters now.
    Enter,
    /// The proposal waits until the gate releases or refuses it with [`AppendGateUpdates`].
    Wait,
    /// The proposal is refused.
    Refuse(GateRefusal),
}

/// Why a gate refuses a proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum GateRefusal {
    /// The same proposal may be admitted later.
    #[error("temporarily refused: {0}")]
    Later(&'static str),
    /// The same proposal may be admitted once there is free space for its payloads.
    #[error("not enough space for the entry's payloads")]
    NoSpace,
    /// The proposal is never admitted.
    #[error("permanently refused: {0}")]
    Never(&'static str),
}

/// Changes that the gate reports to the driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[must_use = "released entries stay blocked until the driver gets these changes"]
pub struct AppendGateUpdates {
    /// Whether the driver should call `admit` again for the entries that still wait for admission.
    pub held: HeldAppendRecheck,
    /// Waiting proposals that may enter now.
    pub released: Vec<ProposalTicket>,
    /// Waiting proposals that are refused now.
    pub refused: Vec<(ProposalTicket, GateRefusal)>,
    /// A [wanted](LogEvent::SnapshotWanted) snapshot that is ready to install: it is durable with all its payloads, and
    /// hasn't replaced the state machine's current state yet. [`LogEvent::SnapshotInstalled`] or
    /// [`LogEvent::SnapshotUnneeded`] reports the outcome.
    pub snapshot: Option<Snapshot>,
}

/// Whether the driver should ask the gate again about the appends that wait for admission.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum HeldAppendRecheck {
    /// There is no need to ask again: the gate's decision about the waiting appends would be the same.
    #[default]
    Unchanged,
    /// The driver should ask the gate again whether the waiting appends may enter the log.
    Recheck,
}

/// An event about the log, snapshots, leadership or peers, for a gate that keeps leases and fetches missing payloads.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum LogEvent<'a> {
    /// The entries are queued behind others that wait for admission. The gate may already fetch their missing payloads.
    /// No lease is taken.
    Held {
        /// The queued entries, with consecutive indexes.
        entries: &'a [Entry],
    },
    /// The entries, waiting or admitted, won't enter the log after all: the leader changed, they are duplicates, or the
    /// queue overflowed. The `AppendGate`'s leases on their payloads end for the *admitted* stage. An entry that is
    /// already in the log keeps its lease in the *appended* stage.
    Dropped {
        /// The dropped entries, with consecutive indexes.
        entries: &'a [Entry],
    },
    /// The entries are in the log now and on their way to the disk.
    Appended {
        /// The appended entries, with consecutive indexes.
        entries: &'a [Entry],
    },
    /// The entry at `from` and all later entries were removed from the log. The `AppendGate`'s leases on their payloads
    /// end for the *appended* stage, but not for the *admitted* stage. Precedes the `Appended` event for the new
    /// entries.
    Truncated {
        /// The first removed entry.
        from: LogIndex,
    },
    /// Every appended entry up to `through` is durable in the log. The `AppendGate`'s leases on their payloads end:
    /// from now on, their payloads must be kept because the log references them.
    Persisted {
        /// The last durable entry.
        through: LogIndex,
    },
    /// The state machine has applied every entry up to here.
    Applied {
        /// The last applied entry.
        through: LogIndex,
    },
    /// The log was compacted and synced: entries up to here don't need their payloads any more.
    Compacted {
        /// The last dropped entry.
        through: LogIndex,
    },
    /// A log entry can't be read. Compaction can drop the entry only after a state machine flush that covers it, so the
    /// `AppendGate` shouldn't postpone that flush.
    Unreadable(LogIndex),
    /// The leader can't send the entries that the local log lacks. Get a snapshot, from any member, and report the
    /// snapshot with [`AppendGateUpdates::snapshot`]. Repeated with every heartbeat until the log covers the offer.
    SnapshotWanted(SnapshotOffer),
    /// A snapshot that the gate provided is no longer needed: the log covers it by now.
    SnapshotUnneeded(Position),
    /// A snapshot that the `AppendGate` provided is the state machine's durable state now: the replaced state and all
    /// entries up to the snapshot's position don't need their payloads any more. Later entries were `Truncated` when
    /// the log was reset.
    SnapshotInstalled(Position),
    /// An admitted proposal is in the log. Follows the `Appended` event for its entry, which takes over the proposal's
    /// lease.
    ProposalAccepted {
        /// The proposal's ticket.
        ticket: ProposalTicket,
        /// The log position of the proposal's entry.
        position: Position,
    },
    /// A proposal, admitted or waiting, didn't enter the log, or left the log before being written to disk: the
    /// `AppendGate`'s lease on its payloads ends, and the gate must no longer release it into the log.
    ProposalRefused {
        /// The proposal's ticket.
        ticket: ProposalTicket,
    },
    /// The term or its leader changed.
    Leader {
        /// The term.
        term: Term,
        /// The leader, if known.
        leader: Option<NodeId>,
    },
    /// Another configuration has become active.
    Membership(&'a Membership),
    /// The transport has a connection to the peer.
    PeerConnected(NodeId),
    /// The transport lost the connection to the peer.
    PeerDisconnected(NodeId),
}

/// Admits every entry at once, for state machines whose entries need no payloads.
///
/// It has [no snapshots](SnapshotSupport::Absent): the logs grow while a member is down, and a member that is added
/// after a compaction can't catch up. The driver warns of both. `RaftNode` of `blockraft-raft` has neither limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct OpenGate;

impl AppendGate for OpenGate {
    type Event = Infallible;

    fn admit(&mut self, entries: &[Entry]) -> usize {
        entries.len()
    }

    fn admit_proposal(&mut self, _: ProposalTicket, _: &Bytes) -> ProposalAdmissionDecision {
        ProposalAdmissionDecision::Enter
    }

    fn handle(&mut self, event: Infallible) -> AppendGateUpdates {
        match event {}
    }

    fn tick(&mut self) -> AppendGateUpdates {
        AppendGateUpdates::default()
    }

    fn observe(&mut self, _: LogEvent<'_>) {}

    fn compaction_floor(&self) -> LogIndex {
        LogIndex(u64::MAX)
    }

    fn compaction_wanted(&self) -> Option<LogIndex> {
        None
    }

    fn is_obstructed(&self) -> bool {
        false
    }

    fn snapshot_support(&self) -> SnapshotSupport {
        SnapshotSupport::Absent
    }
}
