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
    /// Asks about the receiver's group, from a member without one, or asks for a member's types. The round number
    /// identifies a late response.
    Inquiry {
        round: u64,
    },
    Answer {
        round: u64,
        answer: InquiryResponse,
    },
    Fetch(ChunkRequest),
    /// The header of a bulk transfer that responds to a fetch. A total of zero ends an unknown transfer.
    Chunk {
        fetch: ChunkRequest,
        total: u64,
    },
    Status(StatusMessage),
    /// Accompanies each inquiry of a program that has a version.
    Waiting {
        app_version: u32,
    },
    /// Asks the leader of `term` to transfer its leadership.
    HandOver {
        term: Term,
        to: NodeId,
    },
    /// Retired. It keeps the numbers of the later variants.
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
    /// The header of the response on the bulk lane. On the control lane, it says that the response is being sent.
    Repairing {
        token: u64,
    },
    /// Asks for the progress of a comparison of [fingerprints](crate::App::fingerprint).
    CompareFingerprints {
        token: u64,
    },
    /// Asks the leader for these voters, if its configuration is still that of the entry `based_on`.
    SetVoters {
        token: u64,
        based_on: LogIndex,
        voters: BTreeSet<NodeId>,
    },
    SetVotersResponse {
        token: u64,
        refusal: Option<MembershipChangeRefusal>,
    },
    /// Precedes a running member's response to an inquiry.
    Types(ProgramTypes),
    /// Accompanies the first chunk of a snapshot.
    SnapshotTypes(SnapshotTypes),
    /// As `Fetch`, from a member that accepts a snapshot without blocks.
    FetchList(ChunkRequest),
    AskBlocks {
        token: u64,
    },
    /// Accompanies each status of a member with a block store, or responds to a peer process's query.
    Blocks {
        status: BlockStatus,
        answers: Option<(BootNonce, u64)>,
    },
    Backlog(BacklogReport),
    /// Precedes each `Blocks`.
    Store(StoreCondition),
    /// Precedes each `Blocks` of a full store, and says whether the volume of the sender's state is the cause.
    Volume {
        is_full: bool,
    },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct BlockStatus {
    pub(crate) applied: LogIndex,
    /// `None` for an application without a block store.
    pub(crate) report: Option<BlockReport>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum InquiryResponse {
    /// The sender has no group either. It lists no members if it takes part in no bootstrap.
    Empty { listed: Vec<NodeId> },
    /// The requester is a member of the group with this encoded first configuration.
    Member { genesis: Vec<u8> },
    /// The requester isn't a member, but may become one.
    Stranger,
    /// The requester's id can't become a member.
    IdUsed { next: NodeId },
}

/// A request for a chunk of a snapshot. A request for the end keeps the sender's log from being compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChunkRequest {
    /// A new number asks for a new snapshot.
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
    /// Distinguishes a new failure from an earlier one with the same text.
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

    /// Sends the message, or drops it: every request is repeated.
    pub(crate) fn send(&self, to: NodeId, transport: &dyn Transport) {
        let _repeated_if_lost = transport.send(to, self.encode());
    }

    /// As [`send`](Self::send). Inquiries, their responses, fetches and statuses need an announcement.
    pub(crate) fn send_with(&self, announcement: &VersionAnnouncement, to: NodeId, transport: &dyn Transport) {
        let _repeated_if_lost = transport.send(to, self.encode_with(announcement));
    }
}
