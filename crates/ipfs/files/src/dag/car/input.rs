//! Buffers input that arrives in pieces of any size, and returns it in the lengths that the decoder asks for.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};

/// The unread pieces, and the beginning of an item that spans pieces.
#[derive(Debug, Default)]
pub(super) struct InputBuffer {
    pieces: VecDeque<Bytes>,
    begun: BytesMut,
    /// The number of bytes consumed so far.
    offset: u64,
}

impl InputBuffer {
    pub(super) fn push(&mut self, piece: Bytes) {
        if !piece.is_empty() {
            self.pieces.push_back(piece);
        }
    }

    /// The file offset of the next unread byte.
    pub(super) const fn offset(&self) -> u64 {
        self.offset
    }

    /// The file offset after all bytes received so far.
    pub(super) fn end(&self) -> u64 {
        let waiting: usize = self.pieces.iter().map(Bytes::len).sum();
        self.offset + (self.begun.len() + waiting) as u64
    }

    /// Consumes the next `length` bytes; `None` until all of them have arrived. Copies them only if they span several
    /// input pieces.
    pub(super) fn take(&mut self, length: usize) -> Option<Bytes> {
        if self.begun.is_empty() {
            match self.pieces.front_mut() {
                Some(piece) if length < piece.len() => {
                    self.offset += length as u64;
                    return Some(piece.split_to(length));
                }
                Some(piece) if length == piece.len() => {
                    self.offset += length as u64;
                    return self.pieces.pop_front();
                }
                _ if length == 0 => return Some(Bytes::new()),
                _ => {}
            }
        }
        while self.begun.len() < length {
            let piece = self.pieces.front_mut()?;
            let part = piece.split_to(piece.len().min(length - self.begun.len()));
            if piece.is_empty() {
                self.pieces.pop_front();
            }
            if self.begun.is_empty() {
                // The decoder has checked `length` against its limits, so a false length in the file can't cause a huge
                // allocation.
                self.begun.reserve(length);
            }
            self.begun.extend_from_slice(&part);
        }
        self.offset += length as u64;
        Some(self.begun.split().freeze())
    }

    /// Consumes the next byte, if one has arrived.
    pub(super) fn take_byte(&mut self) -> Option<u8> {
        self.take(1)?.first().copied()
    }

    /// Consumes up to `length` bytes of the first input piece without copying; `None` if no bytes are buffered.
    pub(super) fn take_some(&mut self, length: u64) -> Option<Bytes> {
        let piece = self.pieces.front()?.len();
        self.take(usize::try_from(length).unwrap_or(usize::MAX).min(piece))
    }
}
