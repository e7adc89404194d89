//! Encodes and decodes [`SwarmOperation`] and [`SwarmResult`] as frames.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};
use crate::client::swarm::{ORIGINS_MAX, SwarmOperation, SwarmResult};

impl SwarmOperation {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Fails if the request has too many origins, or is larger than 32 KiB.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        if let Self::OrderFetch { origins, .. } | Self::OrderFetchWith { origins, .. } = self {
            frame::at_most("origins", origins.len(), ORIGINS_MAX)?;
        }
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::Swarm(Box::new(self.clone())) };
        let frame = frame::encode(FrameKind::ClientRequest, &request, Vec::new())?;
        frame::at_most("bytes of a request", frame.frame_bytes(), REQUEST_BYTES_MAX)?;
        Ok(frame)
    }

    /// Decodes a swarm request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid swarm request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientRequest, head, tail)? {
            (WireRequest { operation: WireOperation::Swarm(operation), .. }, tail) if tail.is_empty() => Ok(*operation),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl SwarmResult {
    /// Encodes this response as a frame. `position` is the log position of the state that it reflects.
    ///
    /// # Errors
    /// Fails if the response exceeds the frame size limit.
    pub fn encode(self, position: Position) -> Result<Frame, EncodeError> {
        let response = WireResponse::Answered { position, answer: WireResult::Swarm(Box::new(self)) };
        frame::encode(FrameKind::ClientResponse, &response, Vec::new())
    }

    /// Decodes a swarm response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid swarm response. Decode a refusal with [`Response`](crate::client::Response)
    /// instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<(Position, Self), DecodeError> {
        match frame::decode_parts(FrameKind::ClientResponse, head, tail)? {
            (WireResponse::Answered { position, answer: WireResult::Swarm(result) }, tail) if tail.is_empty() => {
                Ok((position, *result))
            }
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

/// The maximum size of a request, well below a connection's limit for frame headers.
const REQUEST_BYTES_MAX: usize = 32 << 10;

#[cfg(test)]
mod tests;
