//! The batch of effects that a member asks its caller to perform.

use alloc::vec::Vec;

use blockraft_types::{
    EntryMetadata, HardState, LogIndex, LostLogTail, Membership, MembershipChangeRefusal, Message, NodeId,
    PersistTicket, Position, Role, Term,
};

use crate::alarm::ConsensusAlarm;
use crate::append_range::AppendRange;
use crate::input::{MembershipChangeTicket, ProposalTicket, ReadTicket};
use crate::log_point::PositionWithDigest;
use crate::sealed::MessageAwaitingPersist;
use crate::snapshot::SnapshotOffer;

/// One ordered batch of effects.
///
/// The parts may run in parallel, with two exceptions: [`sealed`](Self::sealed) messages wait for their receipt, and
/// [`persist`](Self::persist) batches become durable in the order in which they were taken.
#[derive(Debug, Default, PartialEq, Eq)]
#[must_use = "the member makes no progress unless these effects are performed"]
pub struct Ready {
    /// Messages to send now, in this order per receiver.
    pub messages: Vec<OutgoingMessage>,
    /// Messages to send only once the persist batch that they wait for is durable.
    pub sealed: Vec<MessageAwaitingPersist>,
    /// AppendEntries requests that the driver must fill with entries from the log, and send.
    pub appends: Vec<AppendRange>,
    /// The batch to make durable as a whole, after all earlier batches.
    pub persist: Option<PersistBatch>,
    /// Proposals that are now in the log, in the order of their positions. They aren't committed yet, and may still be
    /// lost.
    pub accepted: Vec<AcceptedProposal>,
    /// Proposals that are not in the log and never will be: safe to repeat.
    pub refused: Vec<RefusedProposal>,
    /// Newly committed entries that are durable here, to be applied in order.
    pub committed: Option<CommittedRange>,
    /// Reads that are linearizable once the state machine has applied their index.
    pub reads: Vec<ConfirmedRead>,
    /// Reads that can't be confirmed here.
    pub refused_reads: Vec<RefusedRead>,
    /// Role, term and leader, if any of them changed.
    pub state: Option<RoleChange>,
    /// The responses to requested membership changes.
    pub changes: Vec<MembershipChangeResponse>,
    /// The active configuration, if it or its commit status has changed. The caller should connect to its members.
    pub membership: Option<ActiveMembership>,
    /// The target of an abandoned transfer of leadership: proposals are accepted again.
    pub transfer_aborted: Option<NodeId>,
    /// The snapshot to fetch, offered by a leader that has compacted the entries that this member needs. Repeated until
    /// this member has caught up to the snapshot.
    pub snapshot_wanted: Option<SnapshotOffer>,
    /// A snapshot from [`Input::InstallSnapshot`](crate::Input) that can be discarded: the log already includes its
    /// last entry, or this member is the leader.
    pub snapshot_unneeded: Option<Position>,
    /// Set when the member has recovered the entries that were lost from the end of its log, and so may vote again.
    pub recovered: Option<LostLogTail>,
    /// Alarms for the operator.
    pub alarms: Vec<ConsensusAlarm>,
}

/// A message and its receiver.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct OutgoingMessage {
    /// The receiver.
    pub to: NodeId,
    /// The message.
    pub message: Message,
}

/// One batch for the log store, to be applied in the order of the fields.
#[derive(Debug, PartialEq, Eq)]
pub struct PersistBatch {
    /// Once the batch is durable, the driver exchanges this ticket for a receipt, and submits it as `Input::Persisted`.
    pub ticket: PersistTicket,
    /// Install the snapshot from [`Input::InstallSnapshot`](crate::Input). First let the state machine finish all
    /// previously committed entries, and durably replace its state with the snapshot. Then drop all log entries, so
    /// that the log begins after this point. Then write the rest of the batch.
    pub reset: Option<PositionWithDigest>,
    /// Term and vote, if changed.
    pub hard_state: Option<HardState>,
    /// If set, drop the entry at this index and all later entries before appending `heads`.
    pub truncate_from: Option<LogIndex>,
    /// The headers of the entries to append: contiguous, and starting at `truncate_from` if set. The driver looks up
    /// each entry's body by position and digest.
    pub heads: Vec<EntryMetadata>,
}

/// A proposal that was appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AcceptedProposal {
    /// The id that the caller chose for the proposal.
    pub ticket: ProposalTicket,
    /// The position of the proposal's first entry; its other entries follow in the same term.
    pub first: Position,
    /// The index of the proposal's last entry.
    pub last: LogIndex,
}

/// A proposal that was not appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RefusedProposal {
    /// The id that the caller chose for the proposal.
    pub ticket: ProposalTicket,
    /// Why the proposal was refused.
    pub reason: ProposalRefusal,
}

/// Why a proposal was not appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ProposalRefusal {
    /// This member isn't the leader. Retry at the leader, if one is known.
    NotLeader {
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// Leadership is being transferred. Retry at the target or at this member.
    Transferring {
        /// The member to which leadership is being transferred.
        to: NodeId,
    },
    /// The limit on uncommitted entries or bytes has been reached. Retry later.
    Full,
    /// The proposal had no entries.
    Empty,
}

/// A range of committed entries for the state machine to apply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CommittedRange {
    /// The index of the first entry to apply.
    pub first: LogIndex,
    /// The position of the last entry to apply.
    pub last: Position,
}

/// A confirmed read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ConfirmedRead {
    /// The id that the caller chose for the read.
    pub ticket: ReadTicket,
    /// Serve the read after the state machine has applied this entry.
    pub index: LogIndex,
    /// The term of the leader that confirmed the read.
    pub term: Term,
}

/// A read that was not confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RefusedRead {
    /// The id that the caller chose for the read.
    pub ticket: ReadTicket,
    /// Why the read was refused.
    pub reason: ReadRefusal,
}

/// Why a read was not confirmed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum ReadRefusal {
    /// This member isn't the leader. Retry at the leader, if one is known.
    NotLeader {
        /// The leader, as far as this member knows.
        leader: Option<NodeId>,
    },
    /// Too many reads are waiting for confirmation. Retry later.
    Full,
}

/// The response to a requested membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MembershipChangeResponse {
    /// The id that the caller chose for the change.
    pub ticket: MembershipChangeTicket,
    /// Whether the change was begun.
    pub outcome: Result<MembershipChangeOutcome, MembershipChangeRefusal>,
}

/// The result for a membership change that was not refused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum MembershipChangeOutcome {
    /// The active configuration is already as requested, and committed.
    AlreadySo,
    /// The first entry of the change is in the log. It may still be rolled back.
    Begun {
        /// The position of the membership change's first log entry.
        position: Position,
    },
}

/// The active configuration on this member: the newest in the log.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ActiveMembership {
    /// The configuration.
    pub membership: Membership,
    /// The index of the log entry that contains the configuration; zero if it is the initial configuration.
    pub index: LogIndex,
    /// Whether the configuration may still be rolled back.
    pub membership_status: MembershipStatus,
}

/// Whether a configuration can be rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MembershipStatus {
    /// The configuration is in the log and active; a truncation restores the previous one.
    Appended,
    /// The configuration is committed: the removal of members is final.
    Committed,
}

/// Role, term and leader of a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct RoleChange {
    /// The role.
    pub role: Role,
    /// The term.
    pub term: Term,
    /// The leader of that term, if known to this member.
    pub leader: Option<NodeId>,
}

impl Ready {
    /// Whether there are no effects.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}
