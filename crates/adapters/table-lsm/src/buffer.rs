//! The write buffer: the batches that aren't on disk yet.
//!
//! Its runs are immutable like those on disk, so a view is just a list of runs, and readers never wait for a writer.

use std::io;

use blockraft_table::{Change, WriteBatch};

use crate::file::FileBuilder;
use crate::keys::KeyRangeSet;
use crate::merge::merge_step;
use crate::policy::tier_start;
use crate::run::{FileSlice, Run};

#[derive(Clone, Default)]
pub(crate) struct WriteBuffer {
    pub(crate) runs: Vec<Run>,
    /// The ranges that are removed from everything older than this buffer. Its own runs already reflect them.
    pub(crate) removed: KeyRangeSet,
}

impl WriteBuffer {
    pub(crate) fn of(batch: WriteBatch) -> Self {
        let mut removed = KeyRangeSet::default();
        let mut entries = Vec::with_capacity(batch.changes.len());
        for change in batch.changes.into_iter().rev() {
            match change {
                Change::Set { key, value } if !removed.contains(&key) => entries.push((key, Some(value))),
                Change::Remove { key } if !removed.contains(&key) => entries.push((key, None)),
                Change::Set { .. } | Change::Remove { .. } => {}
                Change::RemoveRange { first, end } => removed.insert(first.into(), end.into()),
            }
        }
        // The sort is stable, so the last change of each key comes first, and is the one that stays.
        entries.sort_by(|(one, _), (other, _)| one.cmp(other));
        entries.dedup_by(|(one, _), (other, _)| one == other);
        let bytes: usize = entries.iter().map(|(key, value)| key.len() + value.as_ref().map_or(0, Vec::len)).sum();
        let mut builder = FileBuilder::with_capacity(bytes + bytes / 8);
        entries.into_iter().for_each(|(key, value)| builder.add(&key, value.as_deref()));
        let run = builder.finish().map(|file| Run::from_iter([FileSlice::in_memory(file)]));
        Self { runs: Vec::from_iter(run), removed }
    }

    /// Adds later batches, and merges runs of similar size.
    pub(crate) fn append(&mut self, newer: Self) -> io::Result<()> {
        newer.apply_to(&mut self.runs);
        self.removed.extend(newer.removed);
        if let Some(start) = tier_start(&self.runs, SMALL_RUN_BYTES) {
            let merged = merge_step(&self.runs[start..], usize::MAX, |_| true)?.file;
            self.runs.truncate(start);
            self.runs.extend(merged.map(|file| Run::from_iter([FileSlice::in_memory(file)])));
        }
        Ok(())
    }

    /// Puts the buffer's changes on top of `older`.
    pub(crate) fn apply_to(&self, older: &mut Vec<Run>) {
        if !self.removed.is_empty() {
            older.iter_mut().for_each(|run| *run = run.without(&self.removed));
        }
        older.retain(|run| !run.is_empty());
        older.extend_from_slice(&self.runs);
    }

    pub(crate) fn bytes(&self) -> usize {
        self.runs.iter().map(Run::file_bytes).sum::<usize>() + self.removed.len() * REMOVED_RANGE_BYTES
    }
}

const SMALL_RUN_BYTES: usize = 512;
/// What a removed range counts as. Every write applies the buffered ranges again, so there must be few.
const REMOVED_RANGE_BYTES: usize = 16 << 10;
