//! The effects that a replica asks for.

use blockraft_core::ready::{ActiveMembership, MembershipChangeResponse, ReadRefusal};
use blockraft_core::{ConsensusAlarm as CoreAlarm, ProposalTicket, ReadTicket};
use blockraft_log::{Anchor, LogWriteBatch, ReadError};
use blockraft_types::{Entry, LogIndex, LostLogTail, Message, NodeId, Position};
use bytes::Bytes;

use crate::contradiction::LogContradiction;
use crate::proposal::ProposalRejection;
use crate::status::RoleStatus;

/// An action that a [`Replica`](crate::Replica) asks for.
///
/// Perform effects in order. Results come back as later [`ReplicaEvent`](crate::ReplicaEvent)s.
#[derive(Debug, PartialEq, Eq)]
pub enum Effect {
    /// Send the message now, or drop it. For an append, `bodies` has one body for each entry in the message.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
        /// The bodies of the log entries in `message`, if it is an append.
        bodies: Vec<Bytes>,
    },
    /// Make the batch durable, after all earlier batches; respond with [`Persisted`](crate::ReplicaEvent::Persisted).
    Persist(LogWriteBatch),
    /// Let the state machine install the snapshot at `anchor`, after applying all earlier entries; respond with
    /// [`Installed`](crate::ReplicaEvent::Installed).
    Install {
        /// The last entry covered by the snapshot.
        anchor: Anchor,
    },
    /// After all earlier batches, drop all entries of the log and restart it after `anchor`. There is no direct
    /// response: the next effect for the log is a batch, whose receipt also confirms the reset.
    Reset {
        /// The point after which the emptied log begins.
        anchor: Anchor,
    },
    /// Read entries back, for a follower that is far behind or to check the local log; respond with
    /// [`EntriesRead`](crate::ReplicaEvent::EntriesRead).
    ReadEntries {
        /// The id of the read request.
        request: LogReadId,
        /// The index of the first entry to read.
        first: LogIndex,
        /// The index of the last entry to read.
        last: LogIndex,
        /// As in [`LogReader::entries`](blockraft_log::LogReader::entries).
        bytes_max: u64,
    },
    /// Apply the entries after all earlier ones; respond with [`Applied`](crate::ReplicaEvent::Applied), where a single event
    /// may cover several ranges.
    Apply(ApplyRange),
    /// The proposal is in the log; the outcome is undecided until an entry is applied at the same index.
    Accepted {
        /// The proposal's ticket.
        ticket: ProposalTicket,
        /// The log position of the proposal's entry.
        position: Position,
    },
    /// The proposal is not in the log and never will be.
    Refused {
        /// The proposal's ticket.
        ticket: ProposalTicket,
        /// Why the proposal was refused.
        reason: ProposalRejection,
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// The read is linearizable once `index` is applied, here or wherever the read is served.
    ReadSafe {
        /// The read request's ticket.
        ticket: ReadTicket,
        /// The log index that must be applied before the read is served.
        index: LogIndex,
    },
    /// This member can't provide a read index for the request.
    ReadRefused {
        /// The read request's ticket.
        ticket: ReadTicket,
        /// Why the read was refused.
        reason: ReadRefusal,
    },
    /// Role, term or leader changed.
    RoleChanged(RoleStatus),
    /// The outcome of a requested membership change.
    ChangeResponse(MembershipChangeResponse),
    /// A new configuration is active, or the active one was committed: connect to the members.
    MembershipChanged(ActiveMembership),
    /// Flush the state machine; respond with [`Flushed`](crate::ReplicaEvent::Flushed).
    Flush,
    /// Compact the log and sync it; respond with [`Compacted`](crate::ReplicaEvent::Compacted) or
    /// [`CompactionRefused`](crate::ReplicaEvent::CompactionRefused).
    Compact {
        /// The last entry to drop.
        through: LogIndex,
    },
    /// The log has regained the entries that were lost at its end.
    Recovered(LostLogTail),
    /// The local log contradicts another member's log: stop, and report the contradiction.
    Contradicted(LogContradiction),
    /// Report this alarm to the operator.
    Alarm(DriverAlarm),
}

/// A range of entries to apply, all committed and durable on this member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ApplyRange {
    /// The index of the first entry to apply.
    pub first: LogIndex,
    /// The position of the last entry to apply.
    pub last: Position,
    /// The entries, or `None` if some aren't in memory and the range must be read from the log.
    pub entries: Option<Vec<Entry>>,
}

/// The id of a request to read log entries.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogReadId(pub u64);

/// The result of a read of log entries.
pub type RangeResult = Result<Vec<Entry>, ReadError>;

/// An abnormal condition to report to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum DriverAlarm {
    /// An alarm of the core.
    Core(CoreAlarm),
    /// A member sent an append with an entry body that doesn't match the entry's metadata. The append was dropped.
    ForeignBody {
        /// The member that sent the append.
        from: NodeId,
        /// The position of the entry whose body doesn't match.
        position: Position,
    },
    /// Entries for a follower couldn't be read from the log, or differ from the entries that the core expected. No
    /// append was sent. Raised at most once a minute.
    UnreadableRange {
        /// The follower that needs the entries.
        to: NodeId,
        /// The index of the first entry that was to be read.
        first: LogIndex,
        /// A description of the error.
        what: String,
    },
    /// A compaction found a damaged entry. A later compaction drops the entry.
    UnreadableEntry {
        /// The index of the damaged entry.
        index: LogIndex,
        /// A description of the error.
        what: String,
    },
    /// The oldest persist batch has been in flight for at least the longest election timeout.
    PersistStalled,
    /// The leader asks another voter to take over, because the leader can't store payloads, its log stays full or is
    /// damaged, or its state machine is far behind that voter's.
    ObstructedLeader {
        /// The voter that is asked to take over as leader.
        to: NodeId,
    },
    /// The log has a configuration that the state machine isn't known to
    /// [store](crate::StateMachine::stored_membership).
    UnstoredMembership {
        /// The index of the configuration entry.
        index: LogIndex,
    },
    /// The log exceeds its compaction limits, because a lagging member still needs old entries and the gate doesn't
    /// support snapshots.
    LogKeptForMember {
        /// The first entry that some member may lack.
        index: LogIndex,
    },
    /// This member needs a snapshot to catch up, but its gate doesn't support snapshots.
    NoSnapshot,
    /// The log has stayed at its [limit](crate::AppendGate::log_bytes_max), because the state machine doesn't apply
    /// or flush fast enough.
    LogFull {
        /// The total size of the entry bodies in the log.
        bytes: u64,
        /// The last applied entry.
        applied: LogIndex,
    },
}
