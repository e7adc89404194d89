//! The responses of nodes to clients.

use blockraft_blocks::Multihash;
use blockraft_types::frames::bounded;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::header::BodyReader;
use blockraft_types::frames::kind::FrameKind;
use blockraft_types::{MembershipChangeRefusal, Position, SessionId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::bucket_result::BucketResult;
use crate::client::dag::DagResult;
use crate::client::dump::WireDumpResult;
use crate::client::inspection::InspectionResult;
use crate::client::limits::{BLOCKS_MAX, RELEASE_BYTES_MAX, STATUS_ROWS_MAX};
use crate::client::put_times::PutStageLatencies;
use crate::client::refusal::Refusal;
use crate::client::request::ListCursor;
use crate::client::status::{NodeStatus, QuorumSafetyMargin};
use crate::client::swarm::SwarmResult;

/// The response of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The request was carried out.
    Success {
        /// The log position of the state that the response reflects: for a write, the position of its entry; for a
        /// read, the last entry applied before it.
        position: Position,
        /// The result.
        result: OperationResult,
    },
    /// The request was refused, or its outcome is unknown.
    Refused(Refusal),
}

/// The result of an [`Operation`](crate::client::Operation), in the variant of the same name. `PutInSession` and
/// `DeleteInSession` use `Put` and `Delete`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationResult {
    /// The result of a put: one outcome per block, in request order.
    Put {
        /// For each block, whether it was created or already present.
        outcomes: Vec<PutOutcome>,
    },
    /// The result of a get: one item per block, in request order.
    Get {
        /// For each block, its contents or the reason why they aren't included.
        blocks: Vec<GetResult>,
    },
    /// The result of a stat: one item per block, in request order.
    Stat {
        /// For each block, whether it exists, and its length.
        presences: Vec<BlockPresence>,
    },
    /// The result of a delete: one outcome per block, in request order.
    Delete {
        /// For each block, whether it was deleted.
        outcomes: Vec<DeleteOutcome>,
    },
    /// A page of a listing.
    List {
        /// Visible blocks in the order of their multihashes.
        blocks: Vec<ListedBlock>,
        /// Where the next page begins; `None` at the end of the listing.
        next: Option<ListCursor>,
    },
    /// The node's status.
    Status(NodeStatus),
    /// The outcome of a membership change.
    ChangeMembers {
        /// Whether the membership change has completed, is pending or was refused.
        outcome: ChangeMembersOutcome,
    },
    /// A session was opened.
    SessionOpened {
        /// The id of the new session.
        session: SessionId,
    },
}

/// The outcome of a membership change; asking again is always safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeMembersOutcome {
    /// The membership was already as requested, so nothing changed.
    AlreadySo,
    /// The members are as requested now, and the membership is committed.
    Changed,
    /// The change hasn't completed yet; repeat the request.
    NotYet {
        /// The last reason why the change couldn't proceed, if the leader gave one.
        refusal: Option<MembershipChangeRefusal>,
    },
    /// The change will never be made.
    Refused {
        /// Why the change was refused.
        refusal: MembershipChangeRefusal,
    },
}

/// The result of a put request for one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PutOutcome {
    /// The block didn't exist, and the put created it.
    Created,
    /// The block already existed.
    AlreadyPresent,
}

/// The result of a delete request for one block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DeleteOutcome {
    /// The block existed, and was deleted.
    Deleted,
    /// The block didn't exist.
    Absent,
    /// The block wasn't deleted, because it is pinned.
    HeldByPin,
}

/// The result of a get for a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GetResult {
    /// The block's bytes, for the client to verify.
    Present(Bytes),
    /// The block doesn't exist.
    Absent,
    /// The block exists, but this node has no readable copy of it yet. Retry later or at another node.
    Unreadable,
    /// The block was omitted because the response reached its size limit. Request it again.
    LeftOut,
}

/// The result of a stat for a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BlockPresence {
    /// The block exists.
    Present {
        /// The length of the block in bytes.
        length: u32,
    },
    /// The block doesn't exist.
    Absent,
}

/// A block of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ListedBlock {
    /// The multihash of the block.
    pub multihash: Multihash,
    /// The length of the block in bytes.
    pub length: u32,
}

impl Response {
    /// Encodes this response as a frame, without copying the blocks.
    ///
    /// # Errors
    /// Fails if a list in the response is too long, or the response exceeds the frame size limit.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        let (header, bodies) = match self {
            Self::Success { position, result } => {
                check(result)?;
                let (result, bodies) = WireResult::split(result);
                (WireResponse::Answered { position: *position, answer: result }, bodies)
            }
            Self::Refused(refusal) => (WireResponse::Refused(*refusal), Vec::new()),
        };
        frame::encode(FrameKind::ClientResponse, &header, bodies)
    }

    /// Decodes a response. Its blocks are zero-copy slices of `frame`.
    ///
    /// # Errors
    /// Fails unless the bytes are exactly one response frame in the supported version.
    pub fn decode(frame: Bytes) -> Result<Self, DecodeError> {
        frame::decode(FrameKind::ClientResponse, frame).and_then(Self::join)
    }

    /// Decodes a response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The same as for [`decode`](Self::decode).
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        frame::decode_parts(FrameKind::ClientResponse, head, tail).and_then(Self::join)
    }

    fn join((header, tail): (WireResponse, Bytes)) -> Result<Self, DecodeError> {
        let mut bodies = BodyReader::new(tail);
        let response = match header {
            WireResponse::Answered { position, answer: result } => {
                let result = result.join(&mut bodies).ok_or(DecodeError::Bodies { kind: FrameKind::ClientResponse })?;
                Self::Success { position, result }
            }
            WireResponse::Refused(refusal) => Self::Refused(refusal),
        };
        match bodies.rest_bytes() {
            0 => Ok(response),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

/// A response as encoded in the header, without the bytes of blocks.
///
/// The order of the variants is part of the wire format and changes only with the protocol version.
#[derive(Serialize, Deserialize)]
pub(super) enum WireResponse {
    Answered { position: Position, answer: WireResult },
    Refused(Refusal),
}

#[derive(Serialize, Deserialize)]
pub(super) enum WireResult {
    Put {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        outcomes: Vec<PutOutcome>,
    },
    Get {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        blocks: Vec<WireGetResult>,
    },
    Stat {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        presences: Vec<BlockPresence>,
    },
    Delete {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        outcomes: Vec<DeleteOutcome>,
    },
    List {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        blocks: Vec<ListedBlock>,
        next: Option<ListCursor>,
    },
    Status(NodeStatus),
    ChangeMembers {
        outcome: ChangeMembersOutcome,
    },
    SessionOpened {
        session: SessionId,
    },
    /// Encoded and decoded by `PutStageLatencies`; it has no `OperationResult` variant.
    PutTimes(PutStageLatencies),
    /// Encoded and decoded by `DagResponse`; it has no `OperationResult` variant.
    Graph(DagResult),
    /// Encoded and decoded by `PutProgress`; it has no `OperationResult` variant.
    PutProgress {
        delivered_bytes: Option<u64>,
    },
    /// Encoded and decoded by `DumpResult`; it has no `OperationResult` variant.
    Dump(WireDumpResult),
    /// Encoded and decoded by `InspectionResult`; it has no `OperationResult` variant.
    Inspection(InspectionResult),
    /// Encoded and decoded by `BucketResult`; it has no `OperationResult` variant.
    Bucket(BucketResult),
    /// Encoded and decoded by `SwarmResult`; it has no `OperationResult` variant.
    Swarm(Box<SwarmResult>),
}

#[derive(Serialize, Deserialize)]
pub(super) enum WireGetResult {
    Present { length: u64 },
    Absent,
    Unreadable,
    LeftOut,
}

impl WireResult {
    fn split(result: &OperationResult) -> (Self, Vec<Bytes>) {
        let header = match result {
            OperationResult::Put { outcomes } => Self::Put { outcomes: outcomes.clone() },
            OperationResult::Get { blocks } => {
                let bodies = blocks.iter().filter_map(|found| match found {
                    GetResult::Present(bytes) => Some(bytes.clone()),
                    GetResult::Absent | GetResult::Unreadable | GetResult::LeftOut => None,
                });
                return (Self::Get { blocks: blocks.iter().map(WireGetResult::of).collect() }, bodies.collect());
            }
            OperationResult::Stat { presences } => Self::Stat { presences: presences.clone() },
            OperationResult::Delete { outcomes } => Self::Delete { outcomes: outcomes.clone() },
            OperationResult::List { blocks, next } => Self::List { blocks: blocks.clone(), next: *next },
            OperationResult::Status(status) => Self::Status(status.clone()),
            OperationResult::ChangeMembers { outcome } => Self::ChangeMembers { outcome: *outcome },
            OperationResult::SessionOpened { session } => Self::SessionOpened { session: *session },
        };
        (header, Vec::new())
    }

    fn join(self, bodies: &mut BodyReader) -> Option<OperationResult> {
        Some(match self {
            Self::Put { outcomes } => OperationResult::Put { outcomes },
            Self::Get { blocks } => {
                let found = |found| match found {
                    WireGetResult::Present { length } => bodies.take(length).map(GetResult::Present),
                    WireGetResult::Absent => Some(GetResult::Absent),
                    WireGetResult::Unreadable => Some(GetResult::Unreadable),
                    WireGetResult::LeftOut => Some(GetResult::LeftOut),
                };
                OperationResult::Get { blocks: blocks.into_iter().map(found).collect::<Option<_>>()? }
            }
            Self::Stat { presences } => OperationResult::Stat { presences },
            Self::Delete { outcomes } => OperationResult::Delete { outcomes },
            Self::List { blocks, next } => OperationResult::List { blocks, next },
            Self::Status(status) => OperationResult::Status(status),
            Self::ChangeMembers { outcome } => OperationResult::ChangeMembers { outcome },
            Self::SessionOpened { session } => OperationResult::SessionOpened { session },
            Self::PutTimes(_)
            | Self::Graph(_)
            | Self::PutProgress { .. }
            | Self::Dump(_)
            | Self::Inspection(_)
            | Self::Bucket(_)
            | Self::Swarm(_) => {
                return None;
            }
        })
    }
}

impl WireGetResult {
    fn of(found: &GetResult) -> Self {
        match found {
            GetResult::Present(bytes) => Self::Present { length: bytes.len() as u64 },
            GetResult::Absent => Self::Absent,
            GetResult::Unreadable => Self::Unreadable,
            GetResult::LeftOut => Self::LeftOut,
        }
    }
}

fn check(result: &OperationResult) -> Result<(), EncodeError> {
    let blocks = match result {
        OperationResult::ChangeMembers { .. } | OperationResult::SessionOpened { .. } => return Ok(()),
        OperationResult::Put { outcomes } => outcomes.len(),
        OperationResult::Get { blocks } => blocks.len(),
        OperationResult::Stat { presences } => presences.len(),
        OperationResult::Delete { outcomes } => outcomes.len(),
        OperationResult::List { blocks, .. } => blocks.len(),
        OperationResult::Status(status) => {
            frame::at_most("bytes of a release's name", status.release.len(), RELEASE_BYTES_MAX)?;
            frame::at_most("groups", status.groups.len(), STATUS_ROWS_MAX)?;
            let far = status.groups.iter().filter_map(|group| match &group.reserve {
                Some(QuorumSafetyMargin::Short { far }) => Some(far.len()),
                Some(QuorumSafetyMargin::Impossible | QuorumSafetyMargin::Enough) | None => None,
            });
            frame::at_most("voters that are far behind", far.max().unwrap_or(0), STATUS_ROWS_MAX)?;
            let members = status.groups.iter().map(|group| group.members.len());
            return frame::at_most("members of a group", members.max().unwrap_or(0), STATUS_ROWS_MAX);
        }
    };
    frame::at_most("blocks", blocks, BLOCKS_MAX)
}
