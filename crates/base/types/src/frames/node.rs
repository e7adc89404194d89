//! Questions between nodes outside of consensus, and their answers.
//!
//! Nodes forward commands and changes of members to the leader, ask for read indexes, and ask how far they had come
//! before their start.
//!
//! Every question carries a [`RemoteTicket`], which returns with the answer: a late answer to a question of the last
//! boot finds no asker. A forward names the leader's term and is refused in any other. So a delayed forward can't be
//! proposed after its sender gave up and the cluster moved on. Commands and outcomes are encoded by the state machine,
//! and the codec doesn't read them.

use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::frames::change::WireChange;
use crate::frames::frame::{self, DecodeError, EncodeError};
use crate::frames::kind::FrameKind;
use crate::{ChangeRefusal, GroupId, LogIndex, MembershipChange, NodeId, Position, RemoteTicket, Term};

/// Any question or answer between two nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NodeMessage {
    /// Commands for the leader to propose.
    Forward(Forward),
    /// The outcome of forwarded commands.
    ForwardReply(ForwardReply),
    /// The question from which index on a read is up to date.
    ReadIndex(ReadIndex),
    /// The answer with the read index.
    ReadIndexReply(ReadIndexReply),
    /// A change of members for the leader to make.
    ChangeMembers(ChangeMembers),
    /// The outcome of a change of members.
    ChangeMembersReply(ChangeMembersReply),
    /// The question how far the asker had come, as far as the peer has seen.
    Recall(HighWaterQuery),
    /// How far the asker had come.
    RecallReply(HighWaterReply),
}

/// Commands for the leader of one term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Forward {
    /// The group of the leader.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The leader's term: in another term the answer is [`NotProposed::OtherTerm`].
    pub term: Term,
    /// An encoded batch of commands.
    pub commands: Bytes,
}

/// The answer to a [`Forward`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForwardReply {
    /// The group of the question.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The outcome of the commands.
    pub result: ForwardResult,
}

/// The outcome of forwarded commands.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ForwardResult {
    /// The commands are committed, and applied at the answering node.
    Committed {
        /// The position of the commands in the log.
        position: Position,
        /// An encoded list of outcomes, one for each command.
        outcomes: Bytes,
    },
    /// The commands are in no log and never will be through this forward: the asker may try again.
    NotProposed {
        /// The reason.
        reason: NotProposed,
        /// The leader, as far as the answering node knows.
        leader: Option<NodeId>,
    },
    /// The commands were proposed, but the answering node lost sight of them: they may be committed, now or later.
    Unknown,
}

/// Why commands were not proposed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum NotProposed {
    /// The node asked does not lead.
    NotLeader,
    /// The node leads in another term than the forward names.
    OtherTerm {
        /// The term of the answering leader.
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
    /// The commands could not be read, or are more than a batch may hold. The same bytes will never pass.
    Invalid,
}

/// A question for a read index (thesis 6.4).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndex {
    /// The group to be read.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
}

/// What a follower may add to a [`ReadIndex`]: its state after the read began.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct RequesterState {
    /// The follower's term.
    pub term: Term,
    /// The last entry that the follower has applied.
    pub applied: LogIndex,
}

/// The answer to a [`ReadIndex`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ReadIndexReply {
    /// The group of the question.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The answer.
    pub result: ReadIndexResult,
}

/// The result of a question for a read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ReadIndexResult {
    /// The read index: a replica that has applied `position` answers as of the question or later.
    Index {
        /// The leader's commit index when the question came, in the term in which a quorum confirmed the leader.
        position: Position,
    },
    /// No quorum confirmed in time that the node still leads.
    NoQuorum,
    /// The node asked does not lead.
    NotLeader {
        /// The leader, as far as the node knows.
        leader: Option<NodeId>,
    },
    /// The node has too many unanswered questions.
    Overloaded,
}

/// A change of members for the leader; every change is safe to repeat, so no term is named.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChangeMembers {
    /// The group of the leader.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The requested change.
    pub change: MembershipChange,
}

/// The answer to [`ChangeMembers`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ChangeMembersReply {
    /// The group of the question.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The answer.
    pub result: ChangeMembersResult,
}

/// The result of a change of members at the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeMembersResult {
    /// The members are as requested, and the membership is committed.
    AlreadySo,
    /// The change is in the log, but may still be given up: ask again for the outcome.
    Begun {
        /// The position of the change's first entry.
        position: Position,
    },
    /// No change was begun.
    Refused(ChangeRefusal),
    /// The node asked is busy, stopping or lost, and the outcome is unknown. Ask again.
    Unknown,
}

/// A node's question to every other node, before any message of consensus between the two.
///
/// Consensus waits for the answers, because the asker may run from a copy of its data directory, or on a disk that has
/// gone back in time. The ticket identifies the asker's boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HighWaterQuery {
    /// The group of the question.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
}

/// The answer to [`HighWaterQuery`]: what the asker was seen to have made durable in earlier boots, or zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct HighWaterReply {
    /// The group of the question.
    pub group: GroupId,
    /// The ticket of the question.
    pub ticket: RemoteTicket,
    /// The highest term that the asker named.
    pub term: Term,
    /// The asker's vote in `term`, if seen.
    pub voted_for: Option<NodeId>,
    /// The last entry that the asker acknowledged in `term`.
    pub index: LogIndex,
}

/// Writes a frame.
///
/// # Errors
/// A frame beyond [`CONTROL_FRAME_BYTES_MAX`](crate::frames::kind::CONTROL_FRAME_BYTES_MAX).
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

/// Writes a question for a read index with the asker's state.
///
/// # Errors
/// As [`encode`].
pub fn encode_with_state(question: ReadIndex, state: RequesterState) -> Result<Bytes, EncodeError> {
    let header = WireNodeMessage::ReadIndexWithState(question, state);
    frame::encode(FrameKind::Node, &header, Vec::new()).map(frame::Frame::into_contiguous)
}

/// As [`decode`], and returns the asker's state if a question for a read index has one.
///
/// # Errors
/// As [`decode`].
pub fn decode_with_state(frame: Bytes) -> Result<(NodeMessage, Option<RequesterState>), DecodeError> {
    let (header, body) = frame::decode::<WireNodeMessage>(FrameKind::Node, frame)?;
    let state = if let WireNodeMessage::ReadIndexWithState(_, state) = header { Some(state) } else { None };
    Ok((header.join(body)?, state))
}

/// A message as encoded in the header, without its body.
///
/// The order of the variants is part of the wire format and changes only with the version.
#[derive(Serialize, Deserialize)]
enum WireNodeMessage {
    Forward { group: GroupId, ticket: RemoteTicket, term: Term },
    ForwardReply { group: GroupId, ticket: RemoteTicket, result: WireForwardResult },
    ReadIndex(ReadIndex),
    ReadIndexReply(ReadIndexReply),
    ChangeMembers { group: GroupId, ticket: RemoteTicket, change: WireChange },
    ChangeMembersReply(ChangeMembersReply),
    Recall(HighWaterQuery),
    RecallReply(HighWaterReply),
    ReadIndexWithState(ReadIndex, RequesterState),
}

#[derive(Serialize, Deserialize)]
enum WireForwardResult {
    Committed { position: Position },
    NotProposed { reason: NotProposed, leader: Option<NodeId> },
    Unknown,
}

impl WireNodeMessage {
    fn split(message: &NodeMessage) -> (Self, Option<Bytes>) {
        match message {
            NodeMessage::Forward(Forward { group, ticket, term, commands }) => {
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
            NodeMessage::ChangeMembers(ChangeMembers { group, ticket, change }) => {
                let change = WireChange::of(change);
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
                return Ok(NodeMessage::Forward(Forward { group, ticket, term, commands: body }));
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
                NodeMessage::ChangeMembers(ChangeMembers { group, ticket, change: change.change() })
            }
            Self::ChangeMembersReply(message) => NodeMessage::ChangeMembersReply(message),
            Self::Recall(message) => NodeMessage::Recall(message),
            Self::RecallReply(message) => NodeMessage::RecallReply(message),
        };
        if body.is_empty() { Ok(message) } else { Err(DecodeError::Bodies { kind: FrameKind::Node }) }
    }
}
