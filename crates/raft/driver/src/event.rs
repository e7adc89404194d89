//! The events that a replica handles.

use blockraft_core::{MembershipChangeTicket, ProposalTicket, ReadTicket};
use blockraft_log::Anchor;
use blockraft_types::{LogIndex, MembershipChange, Message, NodeId, PersistReceipt, Term};
use bytes::Bytes;

use crate::effect::{LogReadId, RangeResult};

/// An event for a [`Replica`](crate::Replica), where `E` is the gate's own type of event.
#[derive(Debug)]
pub enum ReplicaEvent<E> {
    /// A tick has passed.
    Tick,
    /// A message arrived from the member `from`, as proved by the transport.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
        /// The bodies of an append's entries, one for each head.
        bodies: Vec<Bytes>,
    },
    /// A message to a peer was dropped before it was sent.
    Undelivered {
        /// The peer.
        to: NodeId,
    },
    /// A command for the log. The response is [`Accepted`](crate::Effect::Accepted) or
    /// [`Refused`](crate::Effect::Refused), once.
    Propose {
        /// The caller's id for the proposal, never used before.
        ticket: ProposalTicket,
        /// The only term in which the command may enter the log; `None` for any term.
        term: Option<Term>,
        /// The command.
        body: Bytes,
    },
    /// A membership change. The response is [`ChangeResponse`](crate::Effect::ChangeResponse), once.
    ChangeMembership {
        /// The caller's id for the change, never used before.
        ticket: MembershipChangeTicket,
        /// The requested change.
        change: MembershipChange,
    },
    /// A request for a read index. The response is [`ReadSafe`](crate::Effect::ReadSafe) or
    /// [`ReadRefused`](crate::Effect::ReadRefused), once.
    Read {
        /// The caller's id for the read, never used before.
        ticket: ReadTicket,
    },
    /// Hand leadership over, if this member leads.
    TransferLeadership {
        /// The next leader, a voter.
        to: NodeId,
    },
    /// A batch and all earlier batches are durable.
    Persisted(PersistReceipt),
    /// Requested entries were read, or couldn't be.
    EntriesRead {
        /// The id of the read request.
        request: LogReadId,
        /// The result of the read.
        result: RangeResult,
    },
    /// The state machine has applied every entry up to here.
    Applied {
        /// The last applied entry.
        index: LogIndex,
    },
    /// The state machine is durable up to here.
    Flushed {
        /// The last durable entry.
        index: LogIndex,
    },
    /// The state machine has durably installed a snapshot.
    Installed {
        /// The last entry covered by the snapshot.
        anchor: Anchor,
    },
    /// The log was compacted and synced.
    Compacted {
        /// The new start of the log.
        anchor: Anchor,
    },
    /// The log wasn't compacted, because the last entry to drop is damaged.
    CompactionRefused {
        /// The damaged entry.
        index: LogIndex,
        /// The error.
        what: String,
    },
    /// The transport has a connection to the peer.
    PeerConnected(NodeId),
    /// The transport lost the connection to the peer.
    PeerDisconnected(NodeId),
    /// An event for the gate.
    Gate(E),
}
