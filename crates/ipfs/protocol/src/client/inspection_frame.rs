//! The frames of inspections and of their responses.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::inspection::{InspectionRequest, InspectionResult};
use crate::client::limits::BLOCKS_MAX;
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

impl InspectionRequest {
    /// Writes a frame.
    ///
    /// # Errors
    /// None: the request always fits.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let operation = WireOperation::Inspection(self);
        frame::encode(FrameKind::ClientRequest, &WireRequest { position: Position::ZERO, operation }, Vec::new())
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (request, tail): (WireRequest, Bytes) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        match request.operation {
            WireOperation::Inspection(inspection) if tail.is_empty() => Ok(inspection),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl InspectionResult {
    /// Writes a frame.
    ///
    /// # Errors
    /// More than [`BLOCKS_MAX`] blocks.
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

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content, such as a refusal, which [`Response`](crate::client::Response) reads.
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
