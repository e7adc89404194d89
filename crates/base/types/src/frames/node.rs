//! Requests between nodes outside of consensus, and their responses.
//!
//! Nodes forward commands and membership changes to the leader, request read indexes, and ask peers for their own
//! high-water mark: the term, vote and log index that they had reached before they restarted.
//!
//! Every request carries a [`RemoteRequestId`], which the response repeats, so a late response to a request from an
//! earlier boot matches nothing. A forwarded batch includes the leader's term and is refused in any other term, so a
//! delayed batch can't be proposed in a later term, after its sender has given up. Commands and outcomes are encoded by
//! the state machine, and the codec doesn't read them.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::frames::change::WireMembershipChange;
use crate::frames::frame::{self, DecodeError, EncodeError};
use crate::frames::kind::FrameKind;
use crate::{GroupId, LogIndex, MembershipChange, MembershipChangeRefusal, NodeId, Position, RemoteRequestId, Term};

/// Any request or response between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeMessage {
    /// Commands for the leader to propose.
    Forward(ForwardRequest),
    /// The outcome of forwarded commands.
    ForwardReply(ForwardReply),
    /// A request for the index that a linearizable read must wait for.
    ReadIndex(ReadIndex),
    /// The response with the read index.
    ReadIndexReply(ReadIndexReply),
    /// A membership change for the leader to make.
    ChangeMembers(ChangeMembersRequest),
    /// The outcome of a membership change.
    ChangeMembersReply(ChangeMembersReply),
    /// Asks a peer for the highest term, vote and log index that it has seen from the requester.
    Recall(HighWaterQuery),
    /// The response with the highest term, vote and log index that the peer has seen from the requester.
    RecallReply(HighWaterReply),
}

/// Commands forwarded to the leader of a specific term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardRequest {
    /// The Raft group that the commands are for.
    pub group: GroupId,
    /// The request's id, which the response repeats.
    pub ticket: RemoteRequestId,
    /// The leader's term: in another term the response is [`ProposalRejection::OtherTerm`].
    pub term: Term,
    /// An encoded batch of commands.
    pub commands: Bytes,
}

/// The response to a [`ForwardRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardReply {
    /// The group of the request.
    pub group: GroupId,
    /// The id of the request that this responds to.
    pub ticket: RemoteRequestId,
    /// The outcome of the commands.
    pub result: ForwardResult,
}

/// The outcome of forwarded commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardResult {
    /// The commands are committed, and applied at the responding node.
    Committed {
        /// The position of the commands in the log.
        position: Position,
        /// An encoded list of outcomes, one for each command.
        outcomes: Bytes,
    },
    /// The commands weren't appended to any log, and this request will never append them, so the requester may retry.
    NotProposed {
        /// Why the commands weren't proposed.
        reason: ProposalRejection,
        /// The leader, as far as the responding node knows.
        leader: Option<NodeId>,
    },
    /// The commands were proposed, but the responding node lost track of them: they may be committed, now or later.
    Unknown,
}

/// Why commands were not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ProposalRejection {
    /// The receiving node isn't the leader.
    NotLeader,
    /// The node is the leader, but in a different term than the one in the request.
    OtherTerm {
        /// The term of the responding leader.
        term: Term,
    },
    /// The leader is handing leadership over.
    Transferring,
    /// The queue of proposals is full.
    Overloaded,
    /// The disk is full.
    DiskFull,
    /// The node is stopping.
    Stopping,
    /// The commands couldn't be decoded, or exceed the maximum size of a batch. A retry with the same bytes fails too.
    Invalid,
}

/// A request for a read index (thesis 6.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The group to be read.
    pub group: GroupId,
    /// The request's id, which the response repeats.
    pub ticket: RemoteRequestId,
}

/// A follower's term and applied index, sampled after a read began. The follower may attach them to its [`ReadIndex`]
/// request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadRequesterState {
    /// The follower's term.
    pub term: Term,
    /// The last entry that the follower has applied.
    pub applied: LogIndex,
}

/// The response to a [`ReadIndex`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndexReply {
    /// The group of the request.
    pub group: GroupId,
    /// The id of the request that this responds to.
    pub ticket: RemoteRequestId,
    /// The read index, or why the node can't provide one.
    pub result: ReadIndexResult,
}

/// The result of a read index request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadIndexResult {
    /// The read index. A replica that has applied `position` has a state at least as recent as the request.
    Index {
        /// The leader's commit index when the request arrived, paired with the term in which a quorum confirmed its
        /// leadership.
        position: Position,
    },
    /// No quorum confirmed in time that the node still leads.
    NoQuorum,
    /// The receiving node isn't the leader.
    NotLeader {
        /// The leader, as far as the node knows.
        leader: Option<NodeId>,
    },
    /// The node has too many pending requests.
    Overloaded,
}

/// A membership change for the leader to make. Every change is safe to repeat, so the request includes no term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeMembersRequest {
    /// The Raft group whose membership is to change.
    pub group: GroupId,
    /// The request's id, which the response repeats.
    pub ticket: RemoteRequestId,
    /// The requested change.
    pub change: MembershipChange,
}

/// The response to [`ChangeMembersRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChangeMembersReply {
    /// The group of the request.
    pub group: GroupId,
    /// The id of the request that this responds to.
    pub ticket: RemoteRequestId,
    /// The outcome of the requested change.
    pub result: ChangeMembersResult,
}

/// The result of a membership change at the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeMembersResult {
    /// The committed membership is already as requested.
    AlreadySo,
    /// The change is in the log, but may still be rolled back: ask again for the outcome.
    Begun {
        /// The position of the change's first entry.
        position: Position,
    },
    /// The change was refused, and nothing was appended to the log.
    Refused(MembershipChangeRefusal),
    /// The outcome is unknown, because the node that was asked is busy, stopping or unreachable. Ask again.
    Unknown,
}

/// Asks a peer for the term, vote and log index that it has seen from this node. A node sends this to every other node
/// before the two exchange any Raft message.
///
/// Raft waits for the responses, because the requester may be running from a copy of its data directory, or on a disk
/// that was rolled back. The request id identifies the current run of the requester's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HighWaterQuery {
    /// The group of the request.
    pub group: GroupId,
    /// The request's id, which the response repeats.
    pub ticket: RemoteRequestId,
}

/// The response to [`HighWaterQuery`]: the term, vote and log index that the responding node saw the requester make
/// durable in earlier runs of the requester's process, or zeros if it saw none.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HighWaterReply {
    /// The group of the request.
    pub group: GroupId,
    /// The id of the request that this responds to.
    pub ticket: RemoteRequestId,
    /// The highest term seen in the requester's messages.
    pub term: Term,
    /// The requester's vote in `term`, if seen.
    pub voted_for: Option<NodeId>,
    /// The last entry that the requester acknowledged in `term`.
    pub index: LogIndex,
}

/// Encodes a message as a frame.
///
/// # Errors
/// The frame would exceed [`CONTROL_FRAME_BYTES_MAX`](crate::frames::kind::CONTROL_FRAME_BYTES_MAX).
pub fn encode(message: &NodeMessage) -> Result<Bytes, EncodeError> {
    encode_frame(message).map(frame::Frame::into_contiguous)
}

/// As [`encode`], without copying the body.
pub fn encode_frame(message: &NodeMessage) -> Result<frame::Frame, EncodeError> {
    let (header, body) = WireNodeMessage::split(message);
    frame::encode(FrameKind::Node, &header, Vec::from_iter(body))
}

/// Reads a frame; commands and outcomes are slices of it.
///
/// # Errors
/// The bytes are not exactly one frame of the right kind in the supported version.
pub fn decode(frame: Bytes) -> Result<NodeMessage, DecodeError> {
    decode_with_state(frame).map(|(message, _)| message)
}

/// Encodes a read index request together with the requester's term and applied index.
///
/// # Errors
/// As [`encode`].
pub fn encode_with_state(question: ReadIndex, state: ReadRequesterState) -> Result<Bytes, EncodeError> {
    let header = WireNodeMessage::ReadIndexWithState(question, state);
    frame::encode(FrameKind::Node, &header, Vec::new()).map(frame::Frame::into_contiguous)
}

/// As [`decode`], and returns the requester's state if a read index request carries one.
///
/// # Errors
/// As [`decode`].
pub fn decode_with_state(frame: Bytes) -> Result<(NodeMessage, Option<ReadRequesterState>), DecodeError> {
    let (header, body) = frame::decode::<WireNodeMessage>(FrameKind::Node, frame)?;
    let state = if let WireNodeMessage::ReadIndexWithState(_, state) = header { Some(state) } else { None };
    Ok((header.join(body)?, state))
}

/// A message as encoded in the header, without its body.
///
/// The order of the variants is part of the wire format and changes only with the version.
#[derive(Serialize, Deserialize)]
enum WireNodeMessage {
    Forward { group: GroupId, ticket: RemoteRequestId, term: Term },
    ForwardReply { group: GroupId, ticket: RemoteRequestId, result: WireForwardResult },
    ReadIndex(ReadIndex),
    ReadIndexReply(ReadIndexReply),
    ChangeMembers { group: GroupId, ticket: RemoteRequestId, change: WireMembershipChange },
    ChangeMembersReply(ChangeMembersReply),
    Recall(HighWaterQuery),
    RecallReply(HighWaterReply),
    ReadIndexWithState(ReadIndex, ReadRequesterState),
}

#[derive(Serialize, Deserialize)]
enum WireForwardResult {
    Committed { position: Position },
    NotProposed { reason: ProposalRejection, leader: Option<NodeId> },
    Unknown,
}

impl WireNodeMessage {
    fn split(message: &NodeMessage) -> (Self, Option<Bytes>) {
        match message {
            NodeMessage::Forward(ForwardRequest { group, ticket, term, commands }) => {
                (Self::Forward { group: *group, ticket: *ticket, term: *term }, Some(commands.clone()))
            }
            NodeMessage::ForwardReply(ForwardReply { group, ticket, result }) => {
                let (result, body) = match result {
                    ForwardResult::Committed { position, outcomes } => {
                        (WireForwardResult::Committed { position: *position }, Some(outcomes.clone()))
                    }
                    ForwardResult::NotProposed { reason, leader } => {
                        (WireForwardResult::NotProposed { reason: *reason, leader: *leader }, None)
                    }
                    ForwardResult::Unknown => (WireForwardResult::Unknown, None),
                };
                (Self::ForwardReply { group: *group, ticket: *ticket, result }, body)
            }
            NodeMessage::ReadIndex(message) => (Self::ReadIndex(*message), None),
            NodeMessage::ReadIndexReply(message) => (Self::ReadIndexReply(*message), None),
            NodeMessage::ChangeMembers(ChangeMembersRequest { group, ticket, change }) => {
                let change = WireMembershipChange::of(change);
                (Self::ChangeMembers { group: *group, ticket: *ticket, change }, None)
            }
            NodeMessage::ChangeMembersReply(message) => (Self::ChangeMembersReply(*message), None),
            NodeMessage::Recall(message) => (Self::Recall(*message), None),
            NodeMessage::RecallReply(message) => (Self::RecallReply(*message), None),
        }
    }

    fn join(self, body: Bytes) -> Result<NodeMessage, DecodeError> {
        let message = match self {
            Self::Forward { group, ticket, term } => {
                return Ok(NodeMessage::Forward(ForwardRequest { group, ticket, term, commands: body }));
            }
            Self::ForwardReply { group, ticket, result: WireForwardResult::Committed { position } } => {
                let result = ForwardResult::Committed { position, outcomes: body };
                return Ok(NodeMessage::ForwardReply(ForwardReply { group, ticket, result }));
            }
            Self::ForwardReply { group, ticket, result: WireForwardResult::NotProposed { reason, leader } } => {
                let result = ForwardResult::NotProposed { reason, leader };
                NodeMessage::ForwardReply(ForwardReply { group, ticket, result })
            }
            Self::ForwardReply { group, ticket, result: WireForwardResult::Unknown } => {
                NodeMessage::ForwardReply(ForwardReply { group, ticket, result: ForwardResult::Unknown })
            }
            Self::ReadIndex(message) | Self::ReadIndexWithState(message, _) => NodeMessage::ReadIndex(message),
            Self::ReadIndexReply(message) => NodeMessage::ReadIndexReply(message),
            Self::ChangeMembers { group, ticket, change } => {
                NodeMessage::ChangeMembers(ChangeMembersRequest { group, ticket, change: change.change() })
            }
            Self::ChangeMembersReply(message) => NodeMessage::ChangeMembersReply(message),
            Self::Recall(message) => NodeMessage::Recall(message),
            Self::RecallReply(message) => NodeMessage::RecallReply(message),
        };
        if body.is_empty() { Ok(message) } else { Err(DecodeError::Bodies { kind: FrameKind::Node }) }
    }
}
