//! The messages between members, other than consensus messages. Later releases may only append variants, which earlier
//! ones ignore.

use std::collections::BTreeSet;

use blockraft_transport::Transport;
use blockraft_types::frames::{Frame, FrameKind, frame};
use blockraft_types::{BootNonce, LogIndex, MembershipChangeRefusal, NodeId, Term};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tracing::debug;

use crate::admission::backlog::BacklogReport;
use crate::announcement::VersionAnnouncement;
use crate::digest::DigestProgress;
use crate::external::report::{BlockReport, StoreCondition};
use crate::schema::notes::SnapshotTypes;
use crate::schema::types::ProgramTypes;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Message {
    /// Asks which group the receiver belongs to, if the sender has none yet, or asks a member for its type schema. The
    /// response repeats `round`, so that a late one can be recognised.
    Inquiry {
        round: u64,
    },
    Answer {
        round: u64,
        answer: InquiryResponse,
    },
    Fetch(ChunkRequest),
    /// The header of the bulk transfer that delivers a requested snapshot chunk. A `total` of zero means that the
    /// sender doesn't know this transfer, and ends it.
    Chunk {
        fetch: ChunkRequest,
        total: u64,
    },
    Status(StatusMessage),
    /// States the application version of a node that is waiting for a group. Sent with each of its inquiries, unless
    /// the version is 0.
    Waiting {
        app_version: u32,
    },
    /// Asks the leader of `term` to transfer its leadership.
    HandOver {
        term: Term,
        to: NodeId,
    },
    /// No longer used. It remains so that the later variants keep their numbers in the encoding.
    Compare {
        token: u64,
    },
    Compared {
        token: u64,
        progress: DigestProgress,
    },
    /// A request to the peer's [`ExternalStore`](crate::ExternalStore).
    Repair {
        token: u64,
        request: Vec<u8>,
    },
    /// On the bulk lane, the header of the response to a `Repair` request. On the control lane, a notice that this
    /// response is still being sent.
    Repairing {
        token: u64,
    },
    /// Asks for the progress of a comparison of [fingerprints](crate::App::fingerprint).
    CompareFingerprints {
        token: u64,
    },
    /// Asks the leader to change the voters to `voters`, provided that its current configuration is still the one at
    /// log index `based_on`.
    SetVoters {
        token: u64,
        based_on: LogIndex,
        voters: BTreeSet<NodeId>,
    },
    SetVotersResponse {
        token: u64,
        refusal: Option<MembershipChangeRefusal>,
    },
    /// The sender's command and reply types. A running member sends them before its response to an inquiry.
    Types(ProgramTypes),
    /// The types of a snapshot's items. Sent along with its first chunk.
    SnapshotTypes(SnapshotTypes),
    /// As `Fetch`, but the requester also accepts a snapshot that lists the blocks without their data.
    FetchList(ChunkRequest),
    AskBlocks {
        token: u64,
    },
    /// The state of the sender's block store. Sent with each `Status`, or in response to the `AskBlocks` query that
    /// `answers` identifies.
    Blocks {
        status: BlockStatus,
        answers: Option<(BootNonce, u64)>,
    },
    Backlog(BacklogReport),
    /// Further details about the sender's block store. Sent before each `Blocks` message.
    Store(StoreCondition),
    /// Sent before each `Blocks` message that reports a full store. Says whether the cause is the volume with the
    /// sender's replicated state. Members of protocol 1 ignore it.
    Volume {
        is_full: bool,
    },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BlockStatus {
    pub(crate) applied: LogIndex,
    /// The status of the member's block store; `None` for an application without one.
    pub(crate) report: Option<BlockReport>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum InquiryResponse {
    /// The sender has no group either. `listed` is its configured member list, or is empty if the sender must not
    /// bootstrap.
    Empty { listed: Vec<NodeId> },
    /// The requester is a member of the sender's group. `genesis` is the group's encoded initial configuration.
    Member { genesis: Vec<u8> },
    /// The requester isn't a member of the sender's group, but may become one.
    Stranger,
    /// The requester can't join, because member ids must increase, and its id is below `next`.
    IdUsed { next: NodeId },
}

/// A request for a chunk of a snapshot. A request at the snapshot's end offset is a keep-alive, which stops the sender
/// from compacting its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkRequest {
    /// Identifies the transfer. A new value requests a new snapshot.
    pub(crate) transfer: u64,
    pub(crate) offset: u64,
}

/// The status that a running member regularly sends to its peers.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct StatusMessage {
    pub(crate) applied: LogIndex,
    pub(crate) app_version: u32,
    pub(crate) group_version: u32,
    pub(crate) failures: Vec<TransferFailure>,
}

/// A failed snapshot transfer, from or to the member that reports it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TransferFailure {
    pub(crate) receiver: NodeId,
    /// A sequence number, which distinguishes a new failure from an earlier one with the same text.
    pub(crate) number: u64,
    pub(crate) text: String,
}

impl TransferFailure {
    pub(crate) fn describe(&self, at: NodeId) -> String {
        let action = if at == self.receiver { "store" } else { "write" };
        format!("member {at} can't {action} the snapshot: {}", self.text)
    }
}

impl Message {
    pub(crate) fn encode(&self) -> Bytes {
        frame::encode(FrameKind::Exchange, self, Vec::new())
            .map(Frame::into_contiguous)
            .expect("messages fit into a frame")
    }

    pub(crate) fn encode_with(&self, announcement: &VersionAnnouncement) -> Bytes {
        let frame = frame::encode(FrameKind::Exchange, self, vec![announcement.encode().into()]);
        frame.map(Frame::into_contiguous).expect("messages fit into a frame")
    }

    pub(crate) fn decode(frame: Bytes) -> Option<Self> {
        Self::decode_announced(frame).map(|(message, _)| message)
    }

    pub(crate) fn decode_announced(frame: Bytes) -> Option<(Self, Option<VersionAnnouncement>)> {
        let decoded = frame::decode(FrameKind::Exchange, frame).inspect_err(|error| debug!(%error, "ignored_frame"));
        decoded.ok().map(|(message, body)| (message, VersionAnnouncement::decode(&body)))
    }

    /// Sends the message on a best-effort basis. A lost message is harmless, since every request is repeated.
    pub(crate) fn send(&self, to: NodeId, transport: &dyn Transport) {
        let _repeated_if_lost = transport.send(to, self.encode());
    }

    /// As [`send`](Self::send), with a version announcement attached. Required for inquiries, their responses, snapshot
    /// fetches and status messages.
    pub(crate) fn send_with(&self, announcement: &VersionAnnouncement, to: NodeId, transport: &dyn Transport) {
        let _repeated_if_lost = transport.send(to, self.encode_with(announcement));
    }
}
