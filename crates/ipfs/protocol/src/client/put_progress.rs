//! The request for the progress of a slow put, and the response.

use blockraft_blocks::Multihash;
use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::limits::BLOCKS_MAX;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

/// Asks a node whether the blocks of a pending put are still being transferred to other members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PutProgressRequest {
    /// The blocks of the pending put; at most [`BLOCKS_MAX`].
    pub multihashes: Vec<Multihash>,
}

/// The response to a [`PutProgressRequest`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PutProgress {
    /// The approximate number of block bytes that the node has delivered to its peers, for all blocks. Only an increase
    /// is meaningful. `None` unless a put of one of the requested blocks is waiting for a slow transfer.
    pub delivered_bytes: Option<u64>,
}

impl PutProgressRequest {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Fails if the request lists more than [`BLOCKS_MAX`] blocks.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        frame::at_most("blocks", self.multihashes.len(), BLOCKS_MAX)?;
        let operation = WireOperation::PutProgress { multihashes: self.multihashes };
        frame::encode(FrameKind::ClientRequest, &WireRequest { position: Position::ZERO, operation }, Vec::new())
    }

    /// Decodes the request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid put progress request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (request, tail): (WireRequest, Bytes) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        match request.operation {
            WireOperation::PutProgress { multihashes } if tail.is_empty() => Ok(Self { multihashes }),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl PutProgress {
    /// Encodes this response as a frame.
    ///
    /// # Errors
    /// Never fails: the response always fits into a frame.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let result = WireResult::PutProgress { delivered_bytes: self.delivered_bytes };
        frame::encode(
            FrameKind::ClientResponse,
            &WireResponse::Answered { position: Position::ZERO, answer: result },
            Vec::new(),
        )
    }

    /// Decodes the response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid put progress response. Decode a refusal with
    /// [`Response`](crate::client::Response) instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (response, tail): (WireResponse, Bytes) = frame::decode_parts(FrameKind::ClientResponse, head, tail)?;
        match response {
            WireResponse::Answered { answer: WireResult::PutProgress { delivered_bytes }, .. } if tail.is_empty() => {
                Ok(Self { delivered_bytes })
            }
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}
