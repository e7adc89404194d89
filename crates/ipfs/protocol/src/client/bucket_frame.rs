//! The frames of [`BucketOperation`] and [`BucketResult`].

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::bucket::BucketOperation;
use crate::client::bucket_result::BucketResult;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

impl BucketOperation {
    /// Writes a frame.
    ///
    /// # Errors
    /// The address has more than 4,096 bytes.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        if let Self::Attach(address) | Self::Move(address) | Self::MoveAcceptingLoss(address) = self {
            frame::at_most("bytes of an address", address.len(), ADDRESS_BYTES_MAX)?;
        }
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::Bucket(self.clone()) };
        frame::encode(FrameKind::ClientRequest, &request, Vec::new())
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientRequest, head, tail)? {
            (WireRequest { operation: WireOperation::Bucket(operation), .. }, tail) if tail.is_empty() => Ok(operation),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl BucketResult {
    /// Writes a frame.
    ///
    /// # Errors
    /// More bytes than a frame may hold.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let response = WireResponse::Answered { position: Position::ZERO, answer: WireResult::Bucket(self) };
        frame::encode(FrameKind::ClientResponse, &response, Vec::new())
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content, such as a refusal, which [`Response`](crate::client::Response) reads.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientResponse, head, tail)? {
            (WireResponse::Answered { answer: WireResult::Bucket(result), .. }, tail) if tail.is_empty() => Ok(result),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

/// Nodes have a lower limit, and explain it.
const ADDRESS_BYTES_MAX: usize = 4_096;

#[cfg(test)]
mod tests;
