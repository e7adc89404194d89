//! The requests of clients.

use blockraft_blocks::block::BlockVerifyError;
use blockraft_blocks::{Block, Multihash};
use blockraft_types::frames::bounded;
use blockraft_types::frames::change::WireMembershipChange;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::header::BodyReader;
use blockraft_types::frames::kind::FrameKind;
use blockraft_types::{MembershipChange, Position, RequestId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::client::bucket::BucketOperation;
use crate::client::consistency::Consistency;
use crate::client::dag::DagOperation;
use crate::client::dump::DumpOperation;
use crate::client::inspection::InspectionRequest;
use crate::client::limits::BLOCKS_MAX;
use crate::client::swarm::SwarmOperation;

/// A request of a client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The highest log position that the client has seen in any response; [`Position::ZERO`] before the first response.
    pub position: Position,
    /// The requested operation.
    pub operation: Operation,
}

/// The operation that a client requests.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Store blocks and make them visible to readers.
    ///
    /// If all blocks come [without their bytes](UnverifiedBlock::is_name), the request only checks for them and changes
    /// nothing. Either the response says that all blocks are present already, with a good copy on the node, or
    /// [`HashMismatch`](crate::client::GiveUpReason::HashMismatch) identifies an absent block. A block without bytes is
    /// always a `HashMismatch` in a session, in a request that also has a block with bytes, and on nodes of the 0.1.0
    /// preview (commit 868a06d).
    Put {
        /// The blocks to store; at most [`BLOCKS_MAX`].
        blocks: Vec<UnverifiedBlock>,
    },
    /// Read the contents of blocks.
    Get {
        /// The blocks to read; at most [`BLOCKS_MAX`].
        multihashes: Vec<Multihash>,
        /// The consistency level of the read.
        consistency: Consistency,
    },
    /// Report which of these blocks exist, and their lengths.
    Stat {
        /// The blocks to look up; at most [`BLOCKS_MAX`].
        multihashes: Vec<Multihash>,
        /// The consistency level of the read.
        consistency: Consistency,
    },
    /// Delete blocks, so that readers no longer see them.
    Delete {
        /// The blocks to delete; at most [`BLOCKS_MAX`].
        multihashes: Vec<Multihash>,
    },
    /// List visible blocks in the order of their multihashes.
    List {
        /// The cursor returned with the previous page, or `None` for the first page.
        cursor: Option<ListCursor>,
        /// The maximum number of blocks in the page; the node may send fewer.
        limit: u32,
        /// The consistency level of the read.
        consistency: Consistency,
    },
    /// Report the node's status, as the node itself sees it.
    Status,
    /// Change the members of the cluster. Safe to repeat.
    ///
    /// A removal that may drop the last copy of a block or an IPNS key is
    /// [`Forbidden`](crate::client::GiveUpReason::Forbidden).
    ChangeMembers(MembershipChange),
    /// Change the membership, even if that drops the last copy of a block or an IPNS key. Release 0.7.0 doesn't support
    /// this request.
    ChangeMembersAcceptingDataLoss(MembershipChange),
    /// Open a client session, in which a retried write takes effect only once.
    OpenSession,
    /// Store blocks within a session. Each put takes effect only once, so it is always safe to retry with the same
    /// request id.
    PutInSession {
        /// The request id for putting the first block; the following blocks use consecutive ids.
        request_id: RequestId,
        /// The blocks to store; at most [`BLOCKS_MAX`].
        blocks: Vec<UnverifiedBlock>,
    },
    /// Delete blocks within a session. Each delete takes effect only once, so it is always safe to retry with the same
    /// request id.
    DeleteInSession {
        /// The request id for deleting the first block; the following blocks use consecutive ids.
        request_id: RequestId,
        /// The blocks to delete; at most [`BLOCKS_MAX`].
        multihashes: Vec<Multihash>,
    },
}

/// Bytes that claim to be a block, checked by [`verify`](Self::verify).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnverifiedBlock {
    /// The multihash that the sender claims for the bytes.
    pub multihash: Multihash,
    /// The block's contents, not yet checked against the multihash.
    pub bytes: Bytes,
}

/// Where a page of a listing ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ListCursor {
    /// The last block of the page.
    pub after: Multihash,
    /// The log position of the state that the page reflects. The next page never reflects an older state.
    pub position: Position,
}

impl UnverifiedBlock {
    /// Whether only the multihash was sent: `bytes` is empty, but the multihash isn't that of the empty block.
    #[must_use]
    pub fn is_name(&self) -> bool {
        self.bytes.is_empty() && self.multihash != Multihash::of(self.multihash.hash_code(), &[])
    }

    /// Checks the bytes against the multihash, and returns the verified block.
    ///
    /// # Errors
    /// Fails if the bytes don't match the multihash.
    pub fn verify(self) -> Result<Block, BlockVerifyError> {
        Block::verify(self.multihash, self.bytes)
    }
}

impl From<Block> for UnverifiedBlock {
    fn from(block: Block) -> Self {
        Self { multihash: *block.multihash(), bytes: block.bytes().clone() }
    }
}

impl Request {
    /// Encodes this request as a frame, without copying the blocks.
    ///
    /// # Errors
    /// Fails if the request has more than [`BLOCKS_MAX`] blocks, or exceeds the frame size limit.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        let (operation, bodies) = WireOperation::split(&self.operation);
        frame::at_most("blocks", operation.blocks(), BLOCKS_MAX)?;
        frame::encode(FrameKind::ClientRequest, &WireRequest { position: self.position, operation }, bodies)
    }

    /// Decodes a request. Its blocks are zero-copy slices of `frame`.
    ///
    /// # Errors
    /// Fails unless the bytes are exactly one request frame in the supported version.
    pub fn decode(frame: Bytes) -> Result<Self, DecodeError> {
        frame::decode(FrameKind::ClientRequest, frame).and_then(Self::join)
    }

    /// Decodes a request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The same as for [`decode`](Self::decode).
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        frame::decode_parts(FrameKind::ClientRequest, head, tail).and_then(Self::join)
    }

    pub(super) fn join((header, tail): (WireRequest, Bytes)) -> Result<Self, DecodeError> {
        let mut bodies = BodyReader::new(tail);
        let operation =
            header.operation.join(&mut bodies).ok_or(DecodeError::Bodies { kind: FrameKind::ClientRequest })?;
        match bodies.rest_bytes() {
            0 => Ok(Self { position: header.position, operation }),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct WireRequest {
    pub(super) position: Position,
    pub(super) operation: WireOperation,
}

/// An operation as encoded in the header, without the bytes of blocks.
///
/// The order of the variants is part of the wire format and changes only with the protocol version.
#[derive(Serialize, Deserialize)]
pub(super) enum WireOperation {
    Put {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        blocks: Vec<WireBlockHeader>,
    },
    Get {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        multihashes: Vec<Multihash>,
        consistency: Consistency,
    },
    Stat {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        multihashes: Vec<Multihash>,
        consistency: Consistency,
    },
    Delete {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        multihashes: Vec<Multihash>,
    },
    List {
        cursor: Option<ListCursor>,
        limit: u32,
        consistency: Consistency,
    },
    Status,
    ChangeMembers(WireMembershipChange),
    OpenSession,
    PutInSession {
        turn: RequestId,
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        blocks: Vec<WireBlockHeader>,
    },
    DeleteInSession {
        turn: RequestId,
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        multihashes: Vec<Multihash>,
    },
    /// See [`PutTimesRequest`](crate::client::PutTimesRequest).
    PutTimes,
    /// See [`DagRequest`](crate::client::DagRequest).
    Graph(DagOperation),
    /// See [`PutProgressRequest`](crate::client::PutProgressRequest).
    PutProgress {
        #[serde(deserialize_with = "bounded::vec::<_, _, BLOCKS_MAX>")]
        multihashes: Vec<Multihash>,
    },
    /// Encoded and decoded by `DumpOperation`; it has no `Operation` variant.
    Dump(DumpOperation),
    /// Encoded and decoded by `InspectionRequest`; it has no `Operation` variant.
    Inspection(InspectionRequest),
    /// Encoded and decoded by `BucketOperation`; it has no `Operation` variant.
    Bucket(BucketOperation),
    /// Encoded and decoded by `SwarmOperation`; it has no `Operation` variant.
    Swarm(Box<SwarmOperation>),
    ChangeMembersAcceptingDataLoss(WireMembershipChange),
}

#[derive(Serialize, Deserialize)]
pub(super) struct WireBlockHeader {
    multihash: Multihash,
    length: u64,
}

impl WireOperation {
    fn split(operation: &Operation) -> (Self, Vec<Bytes>) {
        let header = match operation {
            Operation::Put { blocks } => {
                let (blocks, bodies) = split_blocks(blocks);
                return (Self::Put { blocks }, bodies);
            }
            Operation::PutInSession { request_id, blocks } => {
                let (blocks, bodies) = split_blocks(blocks);
                return (Self::PutInSession { turn: *request_id, blocks }, bodies);
            }
            Operation::Get { multihashes, consistency } => {
                Self::Get { multihashes: multihashes.clone(), consistency: *consistency }
            }
            Operation::Stat { multihashes, consistency } => {
                Self::Stat { multihashes: multihashes.clone(), consistency: *consistency }
            }
            Operation::Delete { multihashes } => Self::Delete { multihashes: multihashes.clone() },
            Operation::List { cursor, limit, consistency } => {
                Self::List { cursor: *cursor, limit: *limit, consistency: *consistency }
            }
            Operation::Status => Self::Status,
            Operation::ChangeMembers(change) => Self::ChangeMembers(WireMembershipChange::of(change)),
            Operation::ChangeMembersAcceptingDataLoss(change) => {
                Self::ChangeMembersAcceptingDataLoss(WireMembershipChange::of(change))
            }
            Operation::OpenSession => Self::OpenSession,
            Operation::DeleteInSession { request_id, multihashes } => {
                Self::DeleteInSession { turn: *request_id, multihashes: multihashes.clone() }
            }
        };
        (header, Vec::new())
    }

    /// Combines this header with the block contents in `bodies` into an `Operation`. Returns `None` if `bodies` is too
    /// short, or if the request has no `Operation` variant.
    fn join(self, bodies: &mut BodyReader) -> Option<Operation> {
        Some(match self {
            Self::Put { blocks } => Operation::Put { blocks: join_blocks(blocks, bodies)? },
            Self::PutInSession { turn: request_id, blocks } => {
                Operation::PutInSession { request_id, blocks: join_blocks(blocks, bodies)? }
            }
            Self::Get { multihashes, consistency } => Operation::Get { multihashes, consistency },
            Self::Stat { multihashes, consistency } => Operation::Stat { multihashes, consistency },
            Self::Delete { multihashes } => Operation::Delete { multihashes },
            Self::List { cursor, limit, consistency } => Operation::List { cursor, limit, consistency },
            Self::Status => Operation::Status,
            Self::ChangeMembers(change) => Operation::ChangeMembers(change.change()),
            Self::ChangeMembersAcceptingDataLoss(change) => Operation::ChangeMembersAcceptingDataLoss(change.change()),
            Self::OpenSession => Operation::OpenSession,
            Self::DeleteInSession { turn: request_id, multihashes } => {
                Operation::DeleteInSession { request_id, multihashes }
            }
            Self::PutTimes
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

    fn blocks(&self) -> usize {
        match self {
            Self::Put { blocks } | Self::PutInSession { blocks, .. } => blocks.len(),
            Self::Get { multihashes, .. }
            | Self::Stat { multihashes, .. }
            | Self::Delete { multihashes }
            | Self::PutProgress { multihashes }
            | Self::DeleteInSession { multihashes, .. } => multihashes.len(),
            Self::List { .. }
            | Self::Status
            | Self::ChangeMembers(_)
            | Self::ChangeMembersAcceptingDataLoss(_)
            | Self::Inspection(_)
            | Self::Bucket(_)
            | Self::Swarm(_)
            | Self::OpenSession
            | Self::Dump(_)
            | Self::PutTimes
            | Self::Graph(_) => 0,
        }
    }
}

fn split_blocks(blocks: &[UnverifiedBlock]) -> (Vec<WireBlockHeader>, Vec<Bytes>) {
    let head =
        |block: &UnverifiedBlock| WireBlockHeader { multihash: block.multihash, length: block.bytes.len() as u64 };
    (blocks.iter().map(head).collect(), blocks.iter().map(|block| block.bytes.clone()).collect())
}

fn join_blocks(heads: Vec<WireBlockHeader>, bodies: &mut BodyReader) -> Option<Vec<UnverifiedBlock>> {
    let block =
        |WireBlockHeader { multihash, length }| bodies.take(length).map(|bytes| UnverifiedBlock { multihash, bytes });
    heads.into_iter().map(block).collect()
}

#[cfg(test)]
mod tests {
    use blockraft_types::{MembershipChange, NodeId, Position};

    use super::{Operation, Request};

    #[test]
    fn a_change_that_accepts_data_loss_has_golden_bytes() {
        let change = MembershipChange::Reconfigure { promote: [NodeId(4)].into(), remove: [NodeId(3)].into() };
        let request =
            Request { position: Position::ZERO, operation: Operation::ChangeMembersAcceptingDataLoss(change) };
        let bytes = request.encode().unwrap().into_contiguous();
        assert!(bytes.ends_with(&[17, 1, 1, 4, 1, 3]), "{bytes:?}");
        assert_eq!(Request::decode(bytes).unwrap(), request);
    }
}
