//! Length-prefixed messages on QUIC streams. Memory is allocated only for bytes that have arrived, or that fit the
//! receiver's memory budget.
//!
//! A frame's header and bodies are decoded separately. Joining them in one buffer would copy every block.

use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Waker};

use bytes::Bytes;
use quinn::{ReadError, ReadExactError, RecvStream};
use serde::{Deserialize, Serialize};
use thiserror::Error;

use crate::buffers::PooledBuffer;

/// The lengths that precede a transfer, request or response. On the wire: one length byte, the preamble in postcard
/// encoding, then the header and body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FramePreamble {
    pub(crate) header_bytes: u32,
    pub(crate) body_bytes: u32,
}

/// Why a stream couldn't be read.
#[derive(Debug, Error)]
pub(crate) enum StreamError {
    /// The stream or its connection ended early.
    #[error("the stream ended early")]
    Ended,
    /// The announced header or body length exceeds its limit, or the length prefix can't be decoded.
    #[error("the stream's length fields are malformed or over their limits")]
    Malformed,
    /// The sender reset the stream, with a code.
    #[error("the stream was reset with code {code}")]
    Reset {
        /// The sender's error code.
        code: u64,
    },
}

impl FramePreamble {
    pub(crate) fn of(header: &Bytes, body: &Bytes) -> Self {
        let bytes = |bytes: &Bytes| u32::try_from(bytes.len()).expect("sizes were checked against limits below 4 GiB");
        Self { header_bytes: bytes(header), body_bytes: bytes(body) }
    }

    pub(crate) fn bytes(self) -> usize {
        self.header_bytes as usize + self.body_bytes as usize
    }

    pub(crate) fn encode(self) -> Vec<u8> {
        let encoded = postcard::to_vec(&self).expect("two integers always encode");
        let length = u8::try_from(encoded.len()).expect("two integers are at most ten bytes");
        let mut bytes = vec![length];
        bytes.extend(encoded);
        bytes
    }

    pub(crate) async fn read(
        receive: &mut RecvStream,
        header_bytes_max: usize,
        body_bytes_max: usize,
    ) -> Result<Self, StreamError> {
        let mut length = [0];
        receive.read_exact(&mut length).await?;
        let [length] = length;
        let mut buffer = [0; PREAMBLE_BYTES_MAX];
        let bytes = buffer.get_mut(..usize::from(length)).ok_or(StreamError::Malformed)?;
        receive.read_exact(bytes).await?;
        let preamble = Self::decode(bytes).ok_or(StreamError::Malformed)?;
        let fits = preamble.header_bytes as usize <= header_bytes_max && preamble.body_bytes as usize <= body_bytes_max;
        if fits { Ok(preamble) } else { Err(StreamError::Malformed) }
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        postcard::from_bytes_exact(bytes).ok()
    }
}

/// Reads exactly `bytes` bytes.
pub(crate) async fn read_bytes(receive: &mut RecvStream, bytes: usize) -> Result<Bytes, StreamError> {
    read_counted(receive, bytes, &AtomicU64::new(0)).await
}

/// Reads exactly `bytes` bytes, and counts them in `received` on arrival.
pub(crate) async fn read_counted(
    receive: &mut RecvStream,
    bytes: usize,
    received: &AtomicU64,
) -> Result<Bytes, StreamError> {
    let mut buffer = PooledBuffer::for_bytes(bytes);
    while buffer.len() < bytes {
        let chunk = receive.read_chunk(bytes - buffer.len(), true).await?.ok_or(StreamError::Ended)?;
        buffer.extend(&chunk.bytes);
        received.fetch_add(chunk.bytes.len() as u64, Ordering::Relaxed);
    }
    Ok(buffer.freeze())
}

/// Consumes the stream's end marker if it has already arrived. If a stream is dropped before its end was read, quinn
/// sends STOP_SENDING, which costs a packet and its acknowledgement.
pub(crate) fn read_end(receive: &mut RecvStream) {
    let _end_or_not_yet = receive.poll_read(&mut Context::from_waker(Waker::noop()), &mut [0]);
}

impl From<ReadExactError> for StreamError {
    fn from(error: ReadExactError) -> Self {
        match error {
            ReadExactError::FinishedEarly(_) => Self::Ended,
            ReadExactError::ReadError(error) => error.into(),
        }
    }
}

impl From<ReadError> for StreamError {
    fn from(error: ReadError) -> Self {
        match error {
            ReadError::Reset(code) => Self::Reset { code: code.into_inner() },
            ReadError::ConnectionLost(_)
            | ReadError::ClosedStream
            | ReadError::IllegalOrderedRead
            | ReadError::ZeroRttRejected => Self::Ended,
        }
    }
}

/// Maximum size of an encoded preamble: two 32-bit varints.
const PREAMBLE_BYTES_MAX: usize = 10;

#[cfg(test)]
mod tests;
