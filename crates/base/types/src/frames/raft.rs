//! The encoding of consensus messages: many per frame, of one or of many groups.
//!
//! The entry heads (metadata) of an AppendEntries are in the postcard header, directly after their message. The raw
//! bodies follow in the order of their heads, and are decoded as slices of the frame. The codec compares only the
//! lengths of bodies; the receiver checks each body against the *digest* in its head.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::entry::EntryMetadata;
use crate::frames::budget::FrameBudget;
use crate::frames::frame::{self, DecodeError, EncodeError, Frame};
use crate::frames::header::{BodyReader, HeaderReader};
use crate::frames::kind::FrameKind;
use crate::kind::EntryKind;
use crate::message::{
    AppendEntries, AppendEntriesReply, Heartbeat, HeartbeatReply, InstallSnapshot, InstallSnapshotReply,
    ReplicationStreamEpoch, RequestVote, RequestVoteReply, TimeoutNow,
};
use crate::{ChainDigest, GroupId, LogIndex, Membership, Message, Position, Term};

/// A Raft message, with the group that it belongs to and the bodies of its entries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftMessage {
    /// The group of the message.
    pub group: GroupId,
    /// The message.
    pub message: Message,
    /// The bodies of the entries, one for each head of an AppendEntries, and empty for an entry without a body. Other
    /// messages have no bodies.
    pub bodies: Vec<Bytes>,
}

impl RaftMessage {
    /// Wraps a message that has no log entries, and so no bodies.
    #[must_use]
    pub const fn bare(group: GroupId, message: Message) -> Self {
        Self { group, message, bodies: Vec::new() }
    }
}

/// Encodes messages as one frame. Any frame that this returns is within the limits that a receiver enforces.
///
/// # Errors
/// Bodies whose lengths differ from those in their entries' heads, more than [`MESSAGES_MAX`] messages or [`HEADS_MAX`]
/// heads, a frame beyond [`CONTROL_FRAME_BYTES_MAX`](crate::frames::kind::CONTROL_FRAME_BYTES_MAX), or a frame that
/// would exceed a receiver's memory budget for decoding, as about 90 consecutive small membership entries do.
pub fn encode(messages: &[RaftMessage]) -> Result<Bytes, EncodeError> {
    encode_frame(messages).map(Frame::into_contiguous)
}

/// As [`encode`], without copying the bodies.
pub fn encode_frame(messages: &[RaftMessage]) -> Result<Frame, EncodeError> {
    let serialise = |source| EncodeError::Header { kind: FrameKind::Raft, source };
    frame::at_most("messages", messages.len(), MESSAGES_MAX)?;
    frame::at_most("heads", messages.iter().map(|message| heads_of(&message.message).len()).sum(), HEADS_MAX)?;
    let mut header = frame::header_writer().put(&(messages.len() as u32)).map_err(serialise)?;
    let mut bodies = Vec::new();
    for RaftMessage { group, message, bodies: own } in messages {
        let heads = heads_of(message);
        let fit = heads.len() == own.len()
            && heads.iter().zip(own).all(|(head, body)| body.len() as u64 == u64::from(head.body_bytes));
        if !fit {
            return Err(EncodeError::Bodies { kind: FrameKind::Raft });
        }
        header = header.put(group).map_err(serialise)?.put(&WireMessage::of(message)).map_err(serialise)?;
        for head in heads {
            header = header.put(head).map_err(serialise)?;
        }
        bodies.extend(own.iter().cloned());
    }
    let frame = frame::seal(FrameKind::Raft, header, bodies)?;
    let mut budget = FrameBudget::of_frame(FrameKind::Raft, frame.frame_bytes());
    budget
        .charge_vec::<RaftMessage>(messages.len())
        .and_then(|()| {
            messages.iter().map(|message| heads_of(&message.message)).try_for_each(|heads| {
                charge_entries(heads.len(), &mut budget)?;
                heads.iter().try_for_each(|head| charge_head(head, &mut budget))
            })
        })
        .map_err(|_| EncodeError::Memory { kind: FrameKind::Raft, frame_bytes: frame.frame_bytes() as u64 })?;
    Ok(frame)
}

/// Reads a frame.
///
/// The bodies are slices of the frame, so a stored body keeps the whole frame in memory.
///
/// # Errors
/// The bytes are not exactly one frame of the right kind in the supported version; the lengths of the bodies don't add
/// up; the frame has too many messages or heads.
pub fn decode(frame: Bytes) -> Result<Vec<RaftMessage>, DecodeError> {
    let mut budget = FrameBudget::of_frame(FrameKind::Raft, frame.len());
    let opened = frame::open(FrameKind::Raft, frame)?;
    let mut reader = HeaderReader::new(&opened.header);
    let mut tail = BodyReader::new(opened.body);
    let count = counted("messages", take::<u32>(&mut reader)?, MESSAGES_MAX)?;
    let mut heads_left = HEADS_MAX;
    budget.charge_vec::<RaftMessage>(count)?;
    let mut messages = Vec::with_capacity(count);
    for _ in 0..count {
        let group = take(&mut reader)?;
        let (message, bodies) = match take(&mut reader)? {
            WireMessage::AppendEntries(start) => {
                let heads = counted("heads", start.heads, heads_left)?;
                heads_left -= heads;
                let (heads, bodies) = take_entries(heads, &mut reader, &mut tail, &mut budget)?;
                (start.with_heads(heads), bodies)
            }
            WireMessage::RequestVote(message) => (Message::RequestVote(message), Vec::new()),
            WireMessage::RequestVoteReply(message) => (Message::RequestVoteReply(message), Vec::new()),
            WireMessage::AppendEntriesReply(message) => (Message::AppendEntriesReply(message), Vec::new()),
            WireMessage::Heartbeat(message) => (Message::Heartbeat(message), Vec::new()),
            WireMessage::HeartbeatReply(message) => (Message::HeartbeatReply(message), Vec::new()),
            WireMessage::TimeoutNow(message) => (Message::TimeoutNow(message), Vec::new()),
            WireMessage::InstallSnapshot(message) => (Message::InstallSnapshot(message), Vec::new()),
            WireMessage::InstallSnapshotReply(message) => (Message::InstallSnapshotReply(message), Vec::new()),
        };
        messages.push(RaftMessage { group, message, bodies });
    }
    frame::end_of_header(FrameKind::Raft, &reader)?;
    match tail.rest_bytes() {
        0 => Ok(messages),
        _ => Err(DecodeError::Bodies { kind: FrameKind::Raft }),
    }
}

fn take_entries(
    count: usize,
    reader: &mut HeaderReader<'_>,
    tail: &mut BodyReader,
    budget: &mut FrameBudget,
) -> Result<(Vec<EntryMetadata>, Vec<Bytes>), DecodeError> {
    charge_entries(count, budget)?;
    let mut heads = Vec::with_capacity(count);
    let mut bodies = Vec::with_capacity(count);
    for _ in 0..count {
        let head: EntryMetadata = take(reader)?;
        charge_head(&head, budget)?;
        bodies.push(tail.take(head.body_bytes.into()).ok_or(DecodeError::Bodies { kind: FrameKind::Raft })?);
        heads.push(head);
    }
    Ok((heads, bodies))
}

fn charge_entries(count: usize, budget: &mut FrameBudget) -> Result<(), DecodeError> {
    budget.charge_vec::<EntryMetadata>(count)?;
    budget.charge_vec::<Bytes>(count)
}

fn charge_head(head: &EntryMetadata, budget: &mut FrameBudget) -> Result<(), DecodeError> {
    match &head.kind {
        EntryKind::Membership(membership) => budget.charge(membership_bytes(membership)),
        EntryKind::Blank | EntryKind::Command => Ok(()),
    }
}

/// A message as encoded in the header; for an AppendEntries it has only the number of entries, whose metadata follows
/// the message.
///
/// The order of the variants is part of the wire format and changes only with the version.
#[derive(Serialize, Deserialize)]
enum WireMessage {
    RequestVote(RequestVote),
    RequestVoteReply(RequestVoteReply),
    AppendEntries(AppendEntriesPrefix),
    AppendEntriesReply(AppendEntriesReply),
    Heartbeat(Heartbeat),
    HeartbeatReply(HeartbeatReply),
    TimeoutNow(TimeoutNow),
    InstallSnapshot(InstallSnapshot),
    InstallSnapshotReply(InstallSnapshotReply),
}

#[derive(Serialize, Deserialize)]
struct AppendEntriesPrefix {
    term: Term,
    stream: ReplicationStreamEpoch,
    prev: Position,
    prev_chain: ChainDigest,
    leader_commit: LogIndex,
    heads: u32,
}

impl WireMessage {
    fn of(message: &Message) -> Self {
        match message {
            Message::RequestVote(message) => Self::RequestVote(*message),
            Message::RequestVoteReply(message) => Self::RequestVoteReply(*message),
            Message::AppendEntries(message) => Self::AppendEntries(AppendEntriesPrefix {
                term: message.term,
                stream: message.stream,
                prev: message.prev,
                prev_chain: message.prev_chain,
                leader_commit: message.leader_commit,
                heads: message.heads.len() as u32,
            }),
            Message::AppendEntriesReply(message) => Self::AppendEntriesReply(*message),
            Message::Heartbeat(message) => Self::Heartbeat(*message),
            Message::HeartbeatReply(message) => Self::HeartbeatReply(*message),
            Message::TimeoutNow(message) => Self::TimeoutNow(*message),
            Message::InstallSnapshot(message) => Self::InstallSnapshot(*message),
            Message::InstallSnapshotReply(message) => Self::InstallSnapshotReply(*message),
        }
    }
}

impl AppendEntriesPrefix {
    fn with_heads(self, heads: Vec<EntryMetadata>) -> Message {
        Message::AppendEntries(AppendEntries {
            term: self.term,
            stream: self.stream,
            prev: self.prev,
            prev_chain: self.prev_chain,
            heads,
            leader_commit: self.leader_commit,
        })
    }
}

fn heads_of(message: &Message) -> &[EntryMetadata] {
    match message {
        Message::AppendEntries(message) => &message.heads,
        Message::RequestVote(_)
        | Message::RequestVoteReply(_)
        | Message::AppendEntriesReply(_)
        | Message::Heartbeat(_)
        | Message::HeartbeatReply(_)
        | Message::TimeoutNow(_)
        | Message::InstallSnapshot(_)
        | Message::InstallSnapshotReply(_) => &[],
    }
}

fn take<T: serde::de::DeserializeOwned>(reader: &mut HeaderReader<'_>) -> Result<T, DecodeError> {
    reader.take().map_err(|source| DecodeError::Header { kind: FrameKind::Raft, source })
}

fn counted(what: &'static str, found: u32, max: usize) -> Result<usize, DecodeError> {
    if found as usize > max {
        return Err(DecodeError::TooMany { what, found: found.into(), max: max as u64 });
    }
    Ok(found as usize)
}

/// Returns an upper bound on the memory that a decoded membership uses, in bytes. A `BTreeMap` node has space for 11
/// pairs, and is at least half full unless it is the map's only node.
fn membership_bytes(membership: &Membership) -> usize {
    let maps = [&membership.voters, &membership.outgoing, &membership.learners];
    let nodes: usize = maps.into_iter().map(|map| map.len().div_ceil(5)).sum();
    let address_nodes = membership.addresses.len().div_ceil(5);
    let addresses: usize = membership.addresses.values().map(String::len).sum();
    size_of::<Membership>() + nodes * BTREE_NODE_BYTES + address_nodes * ADDRESS_NODE_BYTES + addresses
}

/// The maximum number of messages in a frame.
pub const MESSAGES_MAX: usize = 512;

/// The maximum number of log entries in a frame, summed over its messages.
pub const HEADS_MAX: usize = 8_192;

/// The size in bytes of a `BTreeMap` node, for estimating the memory of a decoded membership: 11 pairs of 24 bytes, a
/// parent pointer and two lengths. The estimate treats every node as half full, which allows for inner nodes and
/// rounding.
const BTREE_NODE_BYTES: usize = 288;

/// The size of a `BTreeMap` node with pairs of 32 bytes, as in the map of addresses.
const ADDRESS_NODE_BYTES: usize = 376;
