//! A block: sorted entries that are read from a file as a whole.
//!
//! An entry is three varints, the rest of its key, and its value. The varints are the length of the prefix shared with
//! the previous key, the length of the rest, and the value's length plus one, or zero for a tombstone. Every
//! [`RESTART_INTERVAL`]th entry is a *restart point*, which shares no prefix. The block ends with the offsets of the
//! restart points and their number, each as a little-endian `u16`.

use std::io;
use std::ops::Range;

use bytes::Bytes;

use crate::encoding::{Decoder, damaged, put_size};
use crate::keys::shared_prefix_length;

/// Appends the entries of one block to a file's bytes.
pub(crate) struct BlockBuilder {
    start: usize,
    entries: usize,
    restarts: Vec<u16>,
}

impl BlockBuilder {
    pub(crate) const fn starting_at(start: usize) -> Self {
        Self { start, entries: 0, restarts: Vec::new() }
    }

    /// Whether the block can take another entry. An entry that is larger than a block gets one of its own.
    pub(crate) fn has_capacity(&self, file: &[u8], key: &[u8], value: Option<&[u8]>) -> bool {
        self.entries == 0 || file.len() - self.start + key.len() + value.map_or(0, <[u8]>::len) <= BLOCK_BYTES
    }

    /// Appends an entry, for which the block must have capacity. `None` is a tombstone.
    pub(crate) fn add(&mut self, file: &mut Vec<u8>, previous_key: &[u8], key: &[u8], value: Option<&[u8]>) {
        let shared = if self.entries.is_multiple_of(RESTART_INTERVAL) {
            self.restarts.push((file.len() - self.start) as u16);
            0
        } else {
            shared_prefix_length(previous_key, key)
        };
        put_size(file, shared);
        put_size(file, key.len() - shared);
        put_size(file, value.map_or(0, |value| value.len() + 1));
        file.extend_from_slice(&key[shared..]);
        file.extend_from_slice(value.unwrap_or_default());
        self.entries += 1;
    }

    /// Ends the block, starts the next, and returns the position of the finished one.
    pub(crate) fn finish(&mut self, file: &mut Vec<u8>) -> Range<usize> {
        let count = self.restarts.len() as u16;
        self.restarts.drain(..).chain([count]).for_each(|number| file.extend_from_slice(&number.to_le_bytes()));
        self.entries = 0;
        core::mem::replace(&mut self.start, file.len())..file.len()
    }
}

/// A position at an entry of a block.
pub(crate) struct BlockCursor {
    block: Bytes,
    entries_end: usize,
    next_entry: usize,
    key: Vec<u8>,
    value: Option<Range<usize>>,
}

impl BlockCursor {
    /// The position of the first entry whose key is at least `key`, if there is one.
    pub(crate) fn seek(block: Bytes, key: &[u8]) -> io::Result<Option<Self>> {
        let entries = entries_from_restart(&block, key).ok_or_else(malformed)?;
        let mut cursor =
            Self { block, entries_end: entries.end, next_entry: entries.start, key: Vec::new(), value: None };
        while cursor.advance()? {
            if cursor.key() >= key {
                return Ok(Some(cursor));
            }
        }
        Ok(None)
    }

    /// Moves to the next entry. Returns false at the end of the block.
    pub(crate) fn advance(&mut self) -> io::Result<bool> {
        if self.next_entry == self.entries_end {
            return Ok(false);
        }
        self.decode_next().map(|()| true).ok_or_else(malformed)
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.key
    }

    /// `None` for a tombstone.
    pub(crate) fn value(&self) -> Option<&[u8]> {
        self.value.clone().map(|value| &self.block[value])
    }

    fn decode_next(&mut self) -> Option<()> {
        let mut decoder = Decoder(self.block.get(self.next_entry..self.entries_end)?);
        let entry = EncodedEntry::decode(&mut decoder).filter(|entry| entry.shared <= self.key.len())?;
        self.key.truncate(entry.shared);
        self.key.extend_from_slice(entry.key_rest);
        self.next_entry = self.entries_end - decoder.0.len();
        self.value = entry.value_length.map(|length| self.next_entry - length..self.next_entry);
        Some(())
    }
}

struct EncodedEntry<'a> {
    shared: usize,
    key_rest: &'a [u8],
    value_length: Option<usize>,
}

impl<'a> EncodedEntry<'a> {
    fn decode(decoder: &mut Decoder<'a>) -> Option<Self> {
        let shared = decoder.size()?;
        let rest_length = decoder.size()?;
        let value_length = decoder.size()?.checked_sub(1);
        let key_rest = decoder.take(rest_length)?;
        decoder.take(value_length.unwrap_or(0))?;
        Some(Self { shared, key_rest, value_length })
    }
}

/// The bytes of the entries from the last restart point that isn't after `key`, or of all entries.
fn entries_from_restart(block: &[u8], key: &[u8]) -> Option<Range<usize>> {
    let (rest, count) = block.split_last_chunk::<2>()?;
    let (entries, restarts) = rest.split_at(rest.len().checked_sub(2 * usize::from(u16::from_le_bytes(*count)))?);
    let mut candidates = restarts.as_chunks::<2>().0;
    let mut start = 0;
    while let Some(middle) = candidates.get(candidates.len() / 2) {
        let offset = usize::from(u16::from_le_bytes(*middle));
        if EncodedEntry::decode(&mut Decoder(entries.get(offset..)?))?.key_rest <= key {
            start = offset;
            candidates = &candidates[candidates.len() / 2 + 1..];
        } else {
            candidates = &candidates[..candidates.len() / 2];
        }
    }
    Some(start..entries.len())
}

fn malformed() -> io::Error {
    damaged("a block is malformed")
}

/// Must fit in a `u16`, like the offsets of restart points.
const BLOCK_BYTES: usize = 4096;
const RESTART_INTERVAL: usize = 16;
