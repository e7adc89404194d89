//! Reads an upload piece by piece, within the memory budget.

use std::io;

use bytes::{Bytes, BytesMut};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::memory_budget::MemoryReservation;
use crate::writing::BlockSink;

/// The input of an upload, with the reservation for the bytes that aren't part of a complete block yet.
///
/// While the memory budget has spare capacity, input is read in large pieces. Otherwise the upload waits for memory
/// once per block, while holding at most two small pieces, and then reads the rest of the block without waiting. This
/// keeps uploads with partial blocks from deadlocking.
pub(crate) struct UploadReader<R> {
    input: R,
    sink: BlockSink,
    /// The expected length in bytes of the blocks that are made from the upload.
    block_bytes: usize,
    pending_bytes: usize,
    reservation: MemoryReservation,
    has_waited: bool,
    is_throttled: bool,
    has_ended: bool,
}

impl<R: AsyncRead + Unpin> UploadReader<R> {
    pub(crate) fn new(input: R, sink: &BlockSink, block_bytes: usize) -> Self {
        let reservation = sink.memory_budget().charge(0);
        let sink = sink.clone();
        Self {
            input,
            sink,
            block_bytes,
            pending_bytes: 0,
            reservation,
            has_waited: false,
            is_throttled: false,
            has_ended: false,
        }
    }

    /// Reads the next piece of input. An empty piece means that the input has ended.
    pub(crate) async fn next_piece(&mut self) -> io::Result<Bytes> {
        let length = self.reserve_piece().await;
        if self.has_ended {
            // The previous call already reached the end of the input. Return early, to save each file a second buffer
            // and another read.
            return Ok(Bytes::new());
        }
        let mut piece = BytesMut::with_capacity(length);
        let parked = self.reservation.split(self.reservation.bytes()).park();
        while piece.len() < length && !self.has_ended {
            let mut rest = (&mut self.input).take((length - piece.len()) as u64);
            self.has_ended = rest.read_buf(&mut piece).await? == 0;
        }
        // While parked, the reservation may have been reclassified as buffer memory. Charge it as block memory again.
        let reservation = parked.resume();
        self.reservation.resize(reservation.bytes());
        drop(reservation);
        self.pending_bytes += piece.len();
        Ok(piece.freeze())
    }

    /// Whether the memory budget had no spare memory when the last piece was read. The caller must then store its
    /// complete blocks at once, without batching them.
    pub(crate) const fn is_throttled(&self) -> bool {
        self.is_throttled
    }

    /// The bytes that were read and not yet [taken](Self::take).
    pub(crate) const fn pending_bytes(&self) -> usize {
        self.pending_bytes
    }

    /// Splits off and returns the memory reservation for `bytes` bytes of input that have become complete blocks.
    pub(crate) fn take(&mut self, bytes: usize) -> MemoryReservation {
        let taken = self.reservation.split(bytes);
        if bytes > 0 {
            self.pending_bytes = self.pending_bytes.saturating_sub(bytes);
            self.reservation.resize(self.pending_bytes);
            self.has_waited = false;
        }
        taken
    }

    /// Reserves memory for the next piece of input, and returns how many bytes to read.
    async fn reserve_piece(&mut self) -> usize {
        let budget = self.sink.memory_budget();
        let mut granted = budget.try_reserve(PIECE_BYTES);
        if granted.is_none() {
            self.sink.drain().await;
            granted = budget.try_reserve(PIECE_BYTES);
        }
        self.is_throttled = granted.is_none();
        let length = if self.is_throttled { SHORT_PIECE_BYTES } else { PIECE_BYTES };
        let mut needed = self.pending_bytes + length;
        if self.is_throttled && !self.has_waited && self.pending_bytes >= SHORT_PIECE_BYTES {
            granted = Some(budget.reserve(self.block_bytes.saturating_sub(self.pending_bytes)).await);
            needed = needed.max(self.block_bytes);
            self.has_waited = true;
        }
        let before = self.reservation.bytes();
        self.reservation.merge(granted.unwrap_or_default());
        self.reservation.resize(needed.max(before));
        length
    }
}

/// The size of a read in bytes when memory is available. It is a multiple of the usual chunk sizes, so no chunk has to
/// be copied.
pub(crate) const PIECE_BYTES: usize = 1 << 20;

const SHORT_PIECE_BYTES: usize = 32 << 10;
