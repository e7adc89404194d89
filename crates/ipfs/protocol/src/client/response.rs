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
        /// The position at which the response is true: for a change, its position in the log; for a read, the last
        /// entry that was applied before it.
        position: Position,
        /// The result.
        result: OperationResult,
    },
    /// The request was refused, or its outcome is unknown.
    Refused(Refusal),
}

/// The result of an [`Operation`](crate::client::Operation), in the variant of the same name; operations in a session
/// share the variant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperationResult {
    /// For each block, in the order given.
    Put {
        /// The effects of the put.
        outcomes: Vec<PutOutcome>,
    },
    /// For each block, in the order requested.
    Get {
        /// The results of the get.
        blocks: Vec<GetResult>,
    },
    /// For each block, in the order requested.
    Stat {
        /// Whether the blocks are visible.
        presences: Vec<BlockPresence>,
    },
    /// For each block, in the order requested.
    Delete {
        /// The effects of the delete.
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
        /// Whether the members are as requested.
        outcome: ChangeMembersOutcome,
    },
    /// A session was opened.
    SessionOpened {
        /// The name of the session.
        session: SessionId,
    },
}

/// The outcome of a membership change; asking again is always safe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ChangeMembersOutcome {
    /// The members were already as requested.
    AlreadySo,
    /// The members are as requested now, and the membership is committed.
    Changed,
    /// Not yet: ask again.
    NotYet {
        /// The last reason why the change couldn't proceed, if the leader gave one.
        refusal: Option<MembershipChangeRefusal>,
    },
    /// The change will never be made.
    Refused {
        /// The reason.
        refusal: MembershipChangeRefusal,
    },
}

/// The effect of a put on a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PutOutcome {
    /// The put made the block visible.
    Created,
    /// The block was visible before.
    AlreadyPresent,
}

/// The effect of a delete on a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum DeleteOutcome {
    /// The delete made the block invisible.
    Deleted,
    /// The block was not visible before.
    Absent,
    /// Nothing was done, since a pin covers the block.
    HeldByPin,
}

/// The result of a get for a block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GetResult {
    /// The block's bytes, for the client to verify.
    Present(Bytes),
    /// The block is not visible.
    Absent,
    /// The block is visible, and the node has no readable copy of it yet: ask again, or elsewhere.
    Unreadable,
    /// The response is full: ask for the block again.
    LeftOut,
}

/// The result of a stat for a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum BlockPresence {
    /// The block is visible.
    Present {
        /// The length of the block in bytes.
        length: u32,
    },
    /// The block is not visible.
    Absent,
}

/// A block of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ListedBlock {
    /// The name of the block.
    pub multihash: Multihash,
    /// The length of the block in bytes.
    pub length: u32,
}

impl Response {
    /// Writes a frame, without copying blocks.
    ///
    /// # Errors
    /// More elements than a response may have, or more bytes than a frame may hold.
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

    /// Reads a frame; blocks are slices of it.
    ///
    /// # Errors
    /// The bytes are not exactly one frame of the right kind in the supported version.
    pub fn decode(frame: Bytes) -> Result<Self, DecodeError> {
        frame::decode(FrameKind::ClientResponse, frame).and_then(Self::join)
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// As [`decode`](Self::decode).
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
/// The order of the variants is part of the wire format and changes only with the version.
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
    /// A response with a type of its own.
    PutTimes(PutStageLatencies),
    /// A response with a type of its own.
    Graph(DagResult),
    /// A response with a type of its own.
    PutProgress {
        delivered_bytes: Option<u64>,
    },
    /// A response with a type of its own.
    Dump(WireDumpResult),
    /// A response with a type of its own.
    Inspection(InspectionResult),
    /// A response with a type of its own.
    Bucket(BucketResult),
    /// A response with a type of its own.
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
