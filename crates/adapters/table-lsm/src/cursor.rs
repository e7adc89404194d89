//! Iterates over the entries of several runs in key order.

use std::cmp::Reverse;
use std::io;

use blockraft_table::KeyRange;

use crate::block::BlockCursor;
use crate::file::Caching;
use crate::run::{FileSlice, Run};

/// A position at the newest entry of a key, which may be a tombstone.
pub(crate) struct MergeCursor<'a> {
    /// The runs that have entries left, sorted by their current key, and for equal keys from the newest to the oldest.
    cursors: Vec<RunCursor<'a>>,
    /// The number of entries passed so far, including hidden ones.
    pub(crate) passed_entries: usize,
    /// The size of their keys and values.
    pub(crate) passed_bytes: usize,
}

impl<'a> MergeCursor<'a> {
    pub(crate) fn new(runs: &'a [Run], range: KeyRange<'a>, caching: Caching) -> io::Result<Self> {
        let mut cursors = Vec::with_capacity(runs.len());
        for (recency, run) in runs.iter().enumerate() {
            let mut blocks = RunBlocks { slices: run.slices_from(range.first), block: None, range, caching };
            cursors.extend(blocks.next_entry()?.map(|entry| RunCursor { blocks, entry, recency }));
        }
        cursors.sort_by(|one, other| one.order().cmp(&other.order()));
        Ok(Self { cursors, passed_entries: 0, passed_bytes: 0 })
    }

    /// `None` at the end of the range.
    pub(crate) fn entry(&self) -> Option<&BlockCursor> {
        self.cursors.first().map(|cursor| &cursor.entry)
    }

    /// Moves to the next key. Don't use the cursor after an error.
    pub(crate) fn advance(&mut self) -> io::Result<()> {
        while matches!(&self.cursors[..], [newest, older, ..] if newest.entry.key() == older.entry.key()) {
            self.advance_run(1)?;
        }
        self.advance_run(0)
    }

    fn advance_run(&mut self, mut position: usize) -> io::Result<()> {
        let Some(cursor) = self.cursors.get_mut(position) else { return Ok(()) };
        self.passed_entries += 1;
        self.passed_bytes += cursor.entry.key().len() + cursor.entry.value().map_or(0, <[u8]>::len);
        if !cursor.advance()? {
            self.cursors.remove(position);
            return Ok(());
        }
        while matches!(&self.cursors[position..], [moved, next, ..] if moved.order() > next.order()) {
            self.cursors.swap(position, position + 1);
            position += 1;
        }
        Ok(())
    }
}

struct RunCursor<'a> {
    blocks: RunBlocks<'a>,
    entry: BlockCursor,
    recency: usize,
}

impl RunCursor<'_> {
    fn order(&self) -> (&[u8], Reverse<usize>) {
        (self.entry.key(), Reverse(self.recency))
    }

    /// Returns false at the end of the run or the range.
    fn advance(&mut self) -> io::Result<bool> {
        if self.entry.advance()? && self.blocks.end().is_some_and(|end| self.entry.key() < end) {
            return Ok(true);
        }
        Ok(self.blocks.next_entry()?.map(|entry| self.entry = entry).is_some())
    }
}

/// The blocks of a run that overlap a range.
struct RunBlocks<'a> {
    /// The current slice and those after it.
    slices: &'a [FileSlice],
    /// The block of the current slice that was read last.
    block: Option<usize>,
    range: KeyRange<'a>,
    caching: Caching,
}

impl<'a> RunBlocks<'a> {
    /// The end of the range within the current slice.
    fn end(&self) -> Option<&'a [u8]> {
        self.slices.first().map(|slice| self.range.end.min(&slice.end))
    }

    /// Reads blocks until one has an entry in the range, and returns the first such entry.
    fn next_entry(&mut self) -> io::Result<Option<BlockCursor>> {
        while let Some((slice, end)) = self.slices.first().zip(self.end()) {
            let first = self.range.first.max(&slice.first);
            if first >= end {
                break;
            }
            let blocks = &slice.file.index.blocks;
            let number = self.block.map_or_else(|| blocks.find(first), |previous| previous + 1);
            if blocks.bound(number).is_some_and(|bound| bound < end) {
                self.block = Some(number);
                let entry = BlockCursor::seek(slice.file.block(number, self.caching)?, first)?;
                if entry.as_ref().is_some_and(|entry| entry.key() < end) {
                    return Ok(entry);
                }
            } else {
                self.slices = &self.slices[1..];
                self.block = None;
            }
        }
        Ok(None)
    }
}
