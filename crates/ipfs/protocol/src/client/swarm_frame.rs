//! The frames of [`SwarmOperation`] and [`SwarmResult`].

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};
use crate::client::swarm::{ORIGINS_MAX, SwarmOperation, SwarmResult};

impl SwarmOperation {
    /// Writes a frame.
    ///
    /// # Errors
    /// The request has too many origins, or more than 32 KiB.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        if let Self::OrderFetch { origins, .. } | Self::OrderFetchWith { origins, .. } = self {
            frame::at_most("origins", origins.len(), ORIGINS_MAX)?;
        }
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::Swarm(Box::new(self.clone())) };
        let frame = frame::encode(FrameKind::ClientRequest, &request, Vec::new())?;
        frame::at_most("bytes of a request", frame.frame_bytes(), REQUEST_BYTES_MAX)?;
        Ok(frame)
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientRequest, head, tail)? {
            (WireRequest { operation: WireOperation::Swarm(operation), .. }, tail) if tail.is_empty() => Ok(*operation),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl SwarmResult {
    /// Writes a frame, with the position at which the response is true.
    ///
    /// # Errors
    /// More bytes than a frame may hold.
    pub fn encode(self, position: Position) -> Result<Frame, EncodeError> {
        let response = WireResponse::Answered { position, answer: WireResult::Swarm(Box::new(self)) };
        frame::encode(FrameKind::ClientResponse, &response, Vec::new())
    }

    /// Reads a frame in two parts: see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// The frame has other content, such as a refusal, which [`Response`](crate::client::Response) reads.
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
