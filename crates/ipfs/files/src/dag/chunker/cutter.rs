//! Splits a file into chunks, from input in pieces of any size.

use std::mem;
use std::ops::RangeInclusive;

use bytes::{Buf, Bytes};

use crate::dag::chunker::buzhash;
use crate::dag::chunker::rabin::RabinParameters;

/// The algorithm that splits a file into leaf blocks.
///
/// `Buzhash` and `Rabin` cut by content. So an insertion changes only the chunks around it, and versions of a file share
/// their other blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Chunker {
    /// Fixed-size chunks of the profile's `chunk_bytes`.
    #[default]
    Fixed,
    /// Kubo's `buzhash`: chunks of 128 to 512 KiB.
    Buzhash,
    /// Kubo's `rabin`.
    Rabin(RabinParameters),
}

impl Chunker {
    /// The range of possible chunk lengths in bytes. A file's last chunk may be shorter.
    pub(crate) const fn lengths(&self, fixed_bytes: usize) -> RangeInclusive<usize> {
        match self {
            Self::Fixed => fixed_bytes..=fixed_bytes,
            Self::Buzhash => buzhash::LENGTHS,
            Self::Rabin(rabin) => rabin.lengths(),
        }
    }
}

/// Splits input into chunks, and buffers the bytes after the last chunk boundary.
#[derive(Clone, Debug)]
pub(crate) struct ChunkSplitter {
    chunker: Chunker,
    fixed_bytes: usize,
    /// The unfinished chunk. It is always shorter than the longest chunk, and contains no cut point.
    partial: Vec<u8>,
}

impl ChunkSplitter {
    pub(crate) const fn new(chunker: Chunker, fixed_bytes: usize) -> Self {
        Self { chunker, fixed_bytes: if fixed_bytes == 0 { 1 } else { fixed_bytes }, partial: Vec::new() }
    }

    /// Consumes bytes from the front of `piece`, and returns the next complete chunk. Returns `None` if `piece` runs
    /// out first.
    pub(crate) fn next(&mut self, piece: &mut Bytes) -> Option<Bytes> {
        match self.chunker {
            Chunker::Fixed => self.next_fixed(piece),
            Chunker::Buzhash => self.next_by_content(piece, buzhash::first_cut),
            Chunker::Rabin(rabin) => self.next_by_content(piece, |bytes, from| rabin.first_cut(bytes, from)),
        }
    }

    /// The last chunk, which may be empty.
    pub(crate) fn rest(&mut self) -> Bytes {
        mem::take(&mut self.partial).into()
    }

    fn next_fixed(&mut self, piece: &mut Bytes) -> Option<Bytes> {
        let head = piece.split_to(piece.len().min(self.fixed_bytes - self.partial.len()));
        if head.len() == self.fixed_bytes {
            return Some(head);
        }
        self.partial.extend_from_slice(&head);
        (self.partial.len() == self.fixed_bytes).then(|| self.rest())
    }

    /// Content-defined chunking. `first_cut` finds the first cut point at or after a given length.
    fn next_by_content(
        &mut self,
        piece: &mut Bytes,
        first_cut: impl Fn(&[u8], usize) -> Option<usize>,
    ) -> Option<Bytes> {
        let (min, max) = self.chunker.lengths(self.fixed_bytes).into_inner();
        while !piece.is_empty() {
            let seen = self.partial.len();
            // Bytes copied past the next boundary are wasted work, so copy at most one minimum chunk length at a time.
            let step = piece.len().min(min).min(max - seen);
            self.partial.extend_from_slice(&piece.slice(..step));
            let is_full = self.partial.len() == max;
            if let Some(length) = first_cut(&self.partial, min.max(seen + 1)).or(is_full.then_some(max)) {
                piece.advance(length - seen);
                self.partial.truncate(length);
                return Some(self.rest());
            }
            piece.advance(step);
        }
        None
    }
}
