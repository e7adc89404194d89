//! Encodes and decodes [`BucketOperation`] and [`BucketResult`] as frames.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::bucket::BucketOperation;
use crate::client::bucket_result::BucketResult;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

impl BucketOperation {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Fails if the bucket address is longer than 4,096 bytes.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        if let Self::Attach(address) | Self::Move(address) | Self::MoveAcceptingLoss(address) = self {
            frame::at_most("bytes of an address", address.len(), ADDRESS_BYTES_MAX)?;
        }
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::Bucket(self.clone()) };
        frame::encode(FrameKind::ClientRequest, &request, Vec::new())
    }

    /// Decodes a bucket request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid bucket request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientRequest, head, tail)? {
            (WireRequest { operation: WireOperation::Bucket(operation), .. }, tail) if tail.is_empty() => Ok(operation),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl BucketResult {
    /// Encodes this response as a frame.
    ///
    /// # Errors
    /// Fails if the response exceeds the frame size limit.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let response = WireResponse::Answered { position: Position::ZERO, answer: WireResult::Bucket(self) };
        frame::encode(FrameKind::ClientResponse, &response, Vec::new())
    }

    /// Decodes a bucket response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid bucket response. Decode a refusal with [`Response`](crate::client::Response)
    /// instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientResponse, head, tail)? {
            (WireResponse::Answered { answer: WireResult::Bucket(result), .. }, tail) if tail.is_empty() => Ok(result),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

/// The maximum length of a bucket address in a request, in bytes. Nodes enforce a lower limit, with a helpful error
/// message.
const ADDRESS_BYTES_MAX: usize = 4_096;

#[cfg(test)]
mod tests;
