//! The inputs that the driver passes to a member's Raft state machine.

use alloc::vec::Vec;

use blockraft_types::{BodyDigest, LogIndex, MembershipChange, Message, NodeId, PersistReceipt};

use crate::append_range::SentAppendReport;
use crate::log_point::PositionWithDigest;
use crate::snapshot::Snapshot;

/// An input from the driver.
///
/// Every value is allowed at any time; unsuitable inputs are dropped or refused.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// One unit of time has passed.
    Tick,
    /// A message from the node `from`, as authenticated by the transport. For an append, the caller must pass only the
    /// entries whose payloads are durable on this node.
    Message {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// Proposes commands for the log, which are accepted or refused together. The result is reported under `ticket` in
    /// the next [`Ready`](crate::Ready).
    Propose {
        /// The id that the caller chose for the proposal.
        ticket: ProposalTicket,
        /// The size and digest of each command to append, in order.
        bodies: Vec<BodySizeAndDigest>,
    },
    /// Asks for another configuration (Raft paper, section 6). The next [`Ready`](crate::Ready) says under `ticket`
    /// whether the change was begun. A change once begun is finished by this leader or a later one, and shows in
    /// [`Ready::membership`](crate::Ready::membership).
    ChangeMembership {
        /// The id that the caller chose for the change.
        ticket: MembershipChangeTicket,
        /// The change to make.
        change: MembershipChange,
    },
    /// Requests a read index: the index that the state machine must have applied before it serves a linearizable read
    /// (thesis 6.4).
    Read {
        /// The id that the caller chose for the read.
        ticket: ReadTicket,
    },
    /// Asks a leader to hand over to `to` (thesis 3.10). Ignored unless this member leads and `to` is another voter.
    TransferLeadership {
        /// The voter that should become the leader.
        to: NodeId,
    },
    /// A persist batch, and every earlier batch, is durable.
    Persisted(PersistReceipt),
    /// The state machine has applied every entry up to `index`.
    Applied {
        /// The last applied entry.
        index: LogIndex,
    },
    /// The log was durably compacted up to and including this entry, which must not be beyond
    /// [`Status::compactable_through`](crate::Status::compactable_through).
    Compacted(PositionWithDigest),
    /// A snapshot that this member was [offered](crate::Ready::snapshot_wanted) is complete and durable here. If the
    /// log lacks the snapshot's last entry, the log is reset to begin after that entry: see
    /// [`PersistBatch::reset`](crate::PersistBatch::reset). Otherwise the snapshot is useless and reported in
    /// [`Ready::snapshot_unneeded`](crate::Ready::snapshot_unneeded). If the snapshot's term is later, the member
    /// enters that term.
    InstallSnapshot(Snapshot),
    /// An [`AppendRange`](crate::AppendRange) was handed to the transport.
    AppendSent(SentAppendReport),
    /// A message for `peer` was dropped: the connection broke, the transport refused, or an append range could not be
    /// filled. The leader probes `peer` again after its next heartbeat response.
    Unreachable {
        /// The peer for which a message was dropped.
        peer: NodeId,
    },
    /// The oldest persist batch has been in flight for longer than
    /// [`storage_ticks_max`](crate::Raft::storage_ticks_max). A leader steps down, and the member doesn't campaign
    /// until a batch is durable again.
    StorageStalled,
    /// Reports the first entry from the leader that the caller is delaying because its payload isn't durable on this
    /// node yet, if any. The leader is informed, and doesn't resend the entry. When the leader or the term changes, the
    /// core forgets this report, and the caller discards the delayed entries.
    PayloadWaiting {
        /// The index of the first delayed entry; `None` if no entry is delayed.
        index: Option<LogIndex>,
    },
}

/// An id that the caller chooses for a proposal. The core only returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ProposalTicket(pub u64);

/// An id that the caller chooses for a membership change. The core only returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MembershipChangeTicket(pub u64);

/// An id that the caller chooses for a read. The core only returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ReadTicket(pub u64);

/// The size and digest of a proposed command's body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BodySizeAndDigest {
    /// The size in bytes.
    pub bytes: u32,
    /// The digest.
    pub digest: BodyDigest,
}

impl BodySizeAndDigest {
    /// Computes the size and digest of `body`. Returns `None` if `body` exceeds the maximum entry size of 4 GiB.
    #[inline]
    #[must_use]
    pub fn of(body: &[u8]) -> Option<Self> {
        Some(Self { bytes: u32::try_from(body.len()).ok()?, digest: BodyDigest::of(body) })
    }
}
