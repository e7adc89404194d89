//! The request for [`PutStageLatencies`], and its response.
//!
//! They are encoded and decoded separately from [`Request`](crate::client::Request) and
//! [`Response`](crate::client::Response). A refusal is still decoded as a `Response`.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::put_times::{Histogram, PutStageDurations, PutStageLatencies, STAGE_BYTES_MAX, STAGES_MAX};
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

/// Asks a node how long the stages of its clients' puts took.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PutTimesRequest;

impl PutTimesRequest {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Never fails: the request always fits into a frame.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::PutTimes };
        frame::encode(FrameKind::ClientRequest, &request, Vec::new())
    }

    /// Decodes the request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid request for put latencies.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (request, tail): (WireRequest, Bytes) = frame::decode_parts(FrameKind::ClientRequest, head, tail)?;
        match request.operation {
            WireOperation::PutTimes if tail.is_empty() => Ok(Self),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl PutStageLatencies {
    /// Encodes the response to a [`PutTimesRequest`] as a frame.
    ///
    /// # Errors
    /// Fails if there are too many stages, or a stage's name is too long.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        frame::at_most("stages", self.stages.len(), STAGES_MAX)?;
        for PutStageDurations { stage, times } in &self.stages {
            frame::at_most("bytes of a stage's name", stage.len(), STAGE_BYTES_MAX)?;
            frame::at_most("steps of a histogram", times.counts.len(), Histogram::STEPS)?;
        }
        let result = WireResult::PutTimes(self.clone());
        frame::encode(
            FrameKind::ClientResponse,
            &WireResponse::Answered { position: Position::ZERO, answer: result },
            Vec::new(),
        )
    }

    /// Decodes the response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame doesn't contain valid put latencies. Decode a refusal with
    /// [`Response`](crate::client::Response) instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let (response, tail): (WireResponse, Bytes) = frame::decode_parts(FrameKind::ClientResponse, head, tail)?;
        match response {
            WireResponse::Answered { answer: WireResult::PutTimes(times), .. } if tail.is_empty() => Ok(times),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientResponse }),
        }
    }
}

#[cfg(test)]
mod tests;
