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
    /// A message arrived from the member `from`, whose identity the transport has verified.
    Received {
        /// The sender.
        from: NodeId,
        /// The message.
        message: Message,
        /// For an append, one body for each entry in the message.
        bodies: Vec<Bytes>,
    },
    /// A message to a peer was dropped before it was sent.
    Undelivered {
        /// The peer.
        to: NodeId,
    },
    /// Proposes a command. The replica responds exactly once, with [`Accepted`](crate::Effect::Accepted) or
    /// [`Refused`](crate::Effect::Refused).
    Propose {
        /// The caller's id for the proposal, never used before.
        ticket: ProposalTicket,
        /// The only term in which the command may enter the log; `None` for any term.
        term: Option<Term>,
        /// The command.
        body: Bytes,
    },
    /// Requests a membership change. The replica responds exactly once, with
    /// [`ChangeResponse`](crate::Effect::ChangeResponse).
    ChangeMembership {
        /// The caller's id for the change, never used before.
        ticket: MembershipChangeTicket,
        /// The requested change.
        change: MembershipChange,
    },
    /// Requests a read index. The replica responds exactly once, with [`ReadSafe`](crate::Effect::ReadSafe) or
    /// [`ReadRefused`](crate::Effect::ReadRefused).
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
        /// The point after which the compacted log begins.
        anchor: Anchor,
    },
    /// The log wasn't compacted, because the last entry to drop is damaged.
    CompactionRefused {
        /// The damaged entry.
        index: LogIndex,
        /// A description of the error.
        what: String,
    },
    /// The transport has a connection to the peer.
    PeerConnected(NodeId),
    /// The transport lost the connection to the peer.
    PeerDisconnected(NodeId),
    /// An event for the gate.
    Gate(E),
}
