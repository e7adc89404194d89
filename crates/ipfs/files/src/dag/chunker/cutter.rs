//! Splits a file into chunks, from input in pieces of any size.

use std::mem;
use std::ops::RangeInclusive;

use bytes::{Buf, Bytes};

use crate::dag::chunker::buzhash;
use crate::dag::chunker::rabin::RabinParameters;

/// Where a file is cut into leaves.
///
/// `Buzhash` and `Rabin` cut by content. So an insertion changes only the chunks around it, and versions of a file share
/// their other blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
#[non_exhaustive]
pub enum Chunker {
    /// After every `chunk_bytes` of the profile.
    #[default]
    Fixed,
    /// Kubo's `buzhash`: chunks of 128 to 512 KiB.
    Buzhash,
    /// Kubo's `rabin`.
    Rabin(RabinParameters),
}

impl Chunker {
    /// The lengths of all chunks but the last.
    pub(crate) const fn lengths(&self, fixed_bytes: usize) -> RangeInclusive<usize> {
        match self {
            Self::Fixed => fixed_bytes..=fixed_bytes,
            Self::Buzhash => buzhash::LENGTHS,
            Self::Rabin(rabin) => rabin.lengths(),
        }
    }
}

/// Holds the bytes after the last cut.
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

    /// Takes bytes from the front of `piece` up to the end of a chunk. `None` means that all of `piece` is taken.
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
            // Copying bytes after the cut is wasted work, so a step is no longer than a chunk.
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
