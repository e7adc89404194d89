//! The state that the writer shares with all readers, and verified reads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_log::directory::LogFileSystem;
use blockraft_log::{ENTRY_OVERHEAD_BYTES, LogReader, ReadError};
use blockraft_types::{Entry, GroupId, LogIndex};
use bytes::Bytes;
use parking_lot::RwLock;

use crate::frame::decode_entry;
use crate::index::{EntryLocation, LogFileIndex};
use crate::segment::Segment;

/// Reads log entries. Frames are never overwritten, so a read locks the index only to locate its entries.
#[derive(Debug)]
pub(crate) struct EntryReader {
    /// The location of each entry. This lock is never held during I/O.
    pub(crate) index: RwLock<LogFileIndex>,
    poisoned: AtomicBool,
    /// The log's directory. Keeping it here keeps the directory locked until the last reader is dropped.
    pub(crate) volume: Arc<dyn LogFileSystem>,
}

impl EntryReader {
    pub(crate) const fn new(volume: Arc<dyn LogFileSystem>, index: LogFileIndex) -> Self {
        Self { index: RwLock::new(index), poisoned: AtomicBool::new(false), volume }
    }

    pub(crate) fn poison(&self) {
        self.poisoned.store(true, Ordering::Release);
    }

    pub(crate) fn is_poisoned(&self) -> bool {
        self.poisoned.load(Ordering::Acquire)
    }

    /// Like [`LogReader::entries`], but verifies only each entry's metadata. The caller must verify the bodies and the
    /// digest chain.
    pub(crate) fn entries_with_verified_heads(
        &self,
        group: GroupId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, ReadError> {
        let mut entries = Vec::new();
        for AdjacentEntries { segment, start, end, slots } in self.locate(group, first, last, bytes_max)? {
            let bytes = Bytes::from(segment.read(start, end - start).map_err(|error| match segment.file.length() {
                Ok(length) if error.kind() == io::ErrorKind::UnexpectedEof => {
                    let complete = slots.partition_point(|slot| slot.end() <= length);
                    damaged(group, first.plus((entries.len() + complete) as u64))
                }
                _ => ReadError::Failed { group, source: error.into() },
            })?);
            for slot in slots {
                let index = first.plus(entries.len() as u64);
                let stored = bytes.slice((slot.offset - start) as usize..(slot.end() - start) as usize);
                let entry = decode_entry(segment.name.salt, index, slot.size, &stored);
                entries.push(entry.ok_or_else(|| damaged(group, index))?);
            }
        }
        Ok(entries)
    }

    fn locate(
        &self,
        group: GroupId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<AdjacentEntries>, ReadError> {
        let log = self.index.read();
        let found = log.groups.get(&group).ok_or(ReadError::UnknownGroup { group })?;
        let anchor = found.record.anchor().position;
        if first <= anchor.index {
            return Err(ReadError::Compacted { group, first, anchor });
        }
        let mut runs = Vec::<AdjacentEntries>::new();
        let mut bytes = 0_u64;
        let mut slots = found.slots.range(first..);
        for index in (first.0..=last.min(found.record.last().position.index).0).map(LogIndex) {
            let (_, slot) = slots.next().filter(|(at, _)| **at == index).ok_or_else(|| damaged(group, index))?;
            bytes = bytes.saturating_add(u64::from(slot.size.body_bytes) + ENTRY_OVERHEAD_BYTES);
            if bytes > bytes_max && !runs.is_empty() {
                break;
            }
            if let Some(run) = runs.last_mut().filter(|run| run.can_take(*slot)) {
                run.end = slot.end();
                run.slots.push(*slot);
            } else {
                let segment =
                    Arc::clone(&log.segments.get(&slot.segment).ok_or_else(|| damaged(group, index))?.segment);
                runs.push(AdjacentEntries { segment, start: slot.offset, end: slot.end(), slots: vec![*slot] });
            }
        }
        Ok(runs)
    }
}

impl LogReader for EntryReader {
    fn entries(
        &self,
        group: GroupId,
        first: LogIndex,
        last: LogIndex,
        bytes_max: u64,
    ) -> Result<Vec<Entry>, ReadError> {
        if self.is_poisoned() {
            return Err(ReadError::Poisoned);
        }
        let entries = self.entries_with_verified_heads(group, first, last, bytes_max)?;
        // Check that each entry's chain digest follows from that of the entry before it. The first entry needs no such
        // check: it had one when it was loaded or written, and its checksum shows that its metadata hasn't changed
        // since.
        let mut chain = None;
        for entry in &entries {
            if !entry.body_matches_head() || chain.is_some_and(|chain| !entry.head.follows(chain)) {
                return Err(damaged(group, entry.head.position.index));
            }
            chain = Some(entry.head.chain);
        }
        Ok(entries)
    }
}

/// Entries that are close together in a segment, so that they are fetched with one read and share one buffer.
struct AdjacentEntries {
    segment: Arc<Segment>,
    start: u64,
    end: u64,
    slots: Vec<EntryLocation>,
}

impl AdjacentEntries {
    fn can_take(&self, slot: EntryLocation) -> bool {
        slot.segment == self.segment.name.first
            && (self.end..=self.end + GAP_BYTES_MAX).contains(&slot.offset)
            && slot.end() - self.start <= RUN_BYTES_MAX
    }
}

pub(crate) const fn damaged(group: GroupId, index: LogIndex) -> ReadError {
    ReadError::Damaged { group, index, what: "the entry is missing from its segment file, or fails its digest check" }
}

/// The maximum gap between two entries that are fetched with one read. It is enough to span the header and table of a
/// small frame.
const GAP_BYTES_MAX: u64 = 256;
/// The maximum size of one read of adjacent entries. It is kept small because the entries share a buffer, so a caller
/// that retains one of them keeps the whole buffer in memory.
const RUN_BYTES_MAX: u64 = 64 << 10;
