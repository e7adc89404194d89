//! Encodes and decodes inspection requests and their responses as frames.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::inspection::{InspectionRequest, InspectionResult};
use crate::client::limits::BLOCKS_MAX;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

impl InspectionRequest {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Never fails: the request always fits into a frame.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let operation = WireOperation::Inspection(self);
        frame::encode(FrameKind::ClientRequest, &WireRequest { position: Position::ZERO, operation }, Vec::new())
    }

    /// Decodes an inspection request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid inspection request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (request, tail): (WireRequest, Bytes) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        match request.operation {
            WireOperation::Inspection(inspection) if tail.is_empty() => Ok(inspection),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl InspectionResult {
    /// Encodes this response as a frame.
    ///
    /// # Errors
    /// Fails if the response lists more than [`BLOCKS_MAX`] blocks.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        if let Self::Scrubbed(page) = &self {
            frame::at_most("blocks", page.unrepairable.len(), BLOCKS_MAX)?;
        }
        let result = WireResult::Inspection(self);
        frame::encode(
            FrameKind::ClientResponse,
            &WireResponse::Answered { position: Position::ZERO, answer: result },
            Vec::new(),
        )
    }

    /// Decodes an inspection response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid inspection response. Decode a refusal with
    /// [`Response`](crate::client::Response) instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (response, tail): (WireResponse, Bytes) = frame::decode_parts(FrameKind::ClientResponse, head, tail)?;
        match response {
            WireResponse::Answered { answer: WireResult::Inspection(result), .. } if tail.is_empty() => Ok(result),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

#[cfg(test)]
mod tests;
