//! Encodes and decodes [`DumpOperation`] and [`DumpResult`] as frames.

use blockraft_types::Position;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError, Frame};
use blockraft_types::frames::kind::FrameKind;
use bytes::Bytes;

use crate::client::dump::{DUMP_BLOCKS_MAX, DumpOperation, DumpResult, WireDumpResult};
use crate::client::request::{WireOperation, WireRequest};
use crate::client::response::{WireResponse, WireResult};

impl DumpOperation {
    /// Encodes this request as a frame.
    ///
    /// # Errors
    /// Fails if the request asks for too many blocks.
    pub fn encode(&self) -> Result<Frame, EncodeError> {
        if let Self::Blocks { blocks, .. } = self {
            frame::at_most("blocks", blocks.len(), DUMP_BLOCKS_MAX)?;
        }
        let request = WireRequest { position: Position::ZERO, operation: WireOperation::Dump(self.clone()) };
        frame::encode(FrameKind::ClientRequest, &request, Vec::new())
    }

    /// Decodes a dump request from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid dump request.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        match frame::decode_parts(FrameKind::ClientRequest, head, tail)? {
            (WireRequest { operation: WireOperation::Dump(operation), .. }, tail) if tail.is_empty() => Ok(operation),
            _ => Err(DecodeError::Bodies { kind: FrameKind::ClientRequest }),
        }
    }
}

impl DumpResult {
    /// Encodes this response as a frame.
    ///
    /// # Errors
    /// Fails if the response has too many blocks or bytes.
    pub fn encode(self) -> Result<Frame, EncodeError> {
        let (header, bodies) = match self {
            Self::Page(page) => (WireDumpResult::Page, vec![page]),
            Self::Blocks(blocks) => {
                frame::at_most("blocks", blocks.len(), DUMP_BLOCKS_MAX)?;
                let lengths = blocks.iter().map(|block| block.as_ref().map(|bytes| bytes.len() as u64)).collect();
                (WireDumpResult::Blocks(lengths), blocks.into_iter().flatten().collect())
            }
            Self::Closed => (WireDumpResult::Closed, Vec::new()),
        };
        let response = WireResponse::Answered { position: Position::ZERO, answer: WireResult::Dump(header) };
        frame::encode(FrameKind::ClientResponse, &response, bodies)
    }

    /// Decodes a dump response from a frame received in two parts; see [`decode_parts`](frame::decode_parts).
    ///
    /// # Errors
    /// Fails if the frame isn't a valid dump response. Decode a refusal with [`Response`](crate::client::Response)
    /// instead.
    pub fn decode_parts(head: Bytes, tail: Bytes) -> Result<Self, DecodeError> {
        let other = || DecodeError::Bodies { kind: FrameKind::ClientResponse };
        let (response, mut tail) = frame::decode_parts(FrameKind::ClientResponse, head, tail)?;
        let WireResponse::Answered { answer: WireResult::Dump(header), .. } = response else { return Err(other()) };
        let result = match header {
            WireDumpResult::Page => return Ok(Self::Page(tail)),
            WireDumpResult::Blocks(lengths) => {
                let mut take = |length: u64| {
                    let length = usize::try_from(length).ok().filter(|length| *length <= tail.len());
                    length.map(|length| tail.split_to(length)).ok_or_else(other)
                };
                let blocks = lengths.into_iter().map(|length| length.map(&mut take).transpose());
                Self::Blocks(blocks.collect::<Result<_, _>>()?)
            }
            WireDumpResult::Closed => Self::Closed,
        };
        if tail.is_empty() { Ok(result) } else { Err(other()) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_keeps_empty_blocks_apart_from_missing_ones() {
        let result = DumpResult::Blocks(vec![Some(Bytes::new()), None, Some("abc".into())]);
        let (head, tail) = result.clone().encode().unwrap().into_parts();
        assert_eq!(DumpResult::decode_parts(head, tail).unwrap(), result);
    }

    #[test]
    fn lengths_that_differ_from_the_body_are_refused() {
        for length in [2, 4, u64::MAX] {
            let result = WireResult::Dump(WireDumpResult::Blocks(vec![Some(length)]));
            let response = WireResponse::Answered { position: Position::ZERO, answer: result };
            let (head, tail) =
                frame::encode(FrameKind::ClientResponse, &response, vec!["abc".into()]).unwrap().into_parts();
            assert!(DumpResult::decode_parts(head, tail).is_err(), "{length}");
        }
    }
}
