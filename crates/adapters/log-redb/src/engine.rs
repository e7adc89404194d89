//! The database that the writer and all readers share, and verified reads from it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_log::{Anchor, ENTRY_OVERHEAD_BYTES, LogReader, LogState, ReadError};
use blockraft_types::{Entry, GroupId, LogIndex};
use redb::{Builder, Database, ReadableDatabase, ReadableTable, StorageBackend};

use crate::checked::PageVerifyingFile;
use crate::directory::LockedDirectory;
use crate::error::{OpenError, cause_of};
use crate::record::GroupRecord;
use crate::tables::{EntryReassembler, RECORD, ROWS, TableWriter};

#[derive(Debug)]
pub(crate) struct RedbLogEngine {
    database: Database,
    poisoned: AtomicBool,
    directory: LockedDirectory,
}

impl RedbLogEngine {
    pub(crate) fn create(file: &Path) -> Result<(), OpenError> {
        let database = Database::create(file).map_err(OpenError::of)?;
        let transaction = database.begin_write().map_err(OpenError::of)?;
        transaction.open_table(ROWS).map_err(OpenError::of)?;
        transaction.commit().map_err(OpenError::of)
    }

    pub(crate) fn open(
        directory: LockedDirectory,
        file: impl StorageBackend,
        cache_bytes: usize,
    ) -> Result<Self, OpenError> {
        let mut builder = Builder::new();
        builder.set_cache_size(cache_bytes).set_check_integrity_on_open(true);
        // Catch panics, since redb can panic on a damaged file. Opening is the only time that redb reads unverified
        // bytes: later reads are checked by `PageVerifyingFile`.
        let opened = catch_unwind(AssertUnwindSafe(|| builder.create_with_backend(PageVerifyingFile::new(file))));
        let database = opened.map_err(|_| OpenError::Damaged("redb panicked".into()))?.map_err(OpenError::of)?;
        Ok(Self { database, poisoned: AtomicBool::new(false), directory })
    }

    pub(crate) fn poison(&self) {
        self.poisoned.store(true, Ordering::Release);
    }

    pub(crate) fn is_poisoned(&self) -> bool {
        self.poisoned.load(Ordering::Acquire)
    }

    /// Runs `change` in a write transaction, and commits it durably with one sync.
    pub(crate) fn write(
        &self,
        change: impl FnOnce(&mut TableWriter<'_>) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let transaction = self.database.begin_write()?;
        change(&mut TableWriter::new(&transaction, &self.directory)?)?;
        Ok(transaction.commit()?)
    }

    /// Reads and verifies the whole database. Returns the state of each group, and the number of the last transaction.
    pub(crate) fn load(&self) -> Result<(BTreeMap<GroupId, LogState>, u64), redb::Error> {
        let mut groups = BTreeMap::new();
        let mut transactions = 0;
        let transaction = self.database.begin_read()?;
        let table = transaction.open_table(ROWS)?;
        let mut joiner = EntryReassembler::new(&transaction);
        let mut rows = table.iter()?;
        while let Some((key, row)) = rows.next().transpose()? {
            let group = GroupId(key.value().0);
            let corrupt =
                |index| redb::Error::Corrupted(format!("log entry {index} of group {group} is missing or invalid"));
            let record = GroupRecord::decode(group, row.value()).ok_or_else(|| corrupt(RECORD))?;
            let mut state = LogState::empty(record.hard_state, record.anchor);
            while state.last.position.index < record.last {
                let index = state.last.position.index.next();
                let row = rows.next().transpose()?.filter(|(key, _)| key.value() == (group.0, index.0));
                let entry = row.map_or(Ok(None), |(_, row)| joiner.entry(group, index, row.value()))?;
                entry.and_then(|entry| state.append(&entry).ok()).ok_or_else(|| corrupt(index.0))?;
            }
            transactions = record.transaction.max(transactions);
            groups.insert(group, state);
        }
        if !joiner.has_read_all_pieces()? {
            return Err(redb::Error::Corrupted("a stored chunk of an entry body belongs to no log entry".into()));
        }
        Ok((groups, transactions))
    }

    /// Returns the position and chain digest of the entry at `index`. If that is the last compacted entry, takes them
    /// from `state.anchor`.
    pub(crate) fn anchor_at(&self, group: GroupId, state: &LogState, index: LogIndex) -> Result<Anchor, ReadError> {
        if index == state.anchor.position.index {
            return Ok(state.anchor);
        }
        let entry = self.entries(group, index, index, 0)?.pop();
        let anchor = entry.map(|Entry { head, .. }| Anchor { position: head.position, chain: head.chain });
        anchor.filter(|anchor| state.term_at(index) == Some(anchor.position.term)).ok_or_else(|| damaged(group, index))
    }
}

impl LogReader for RedbLogEngine {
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
        let failed = |error: redb::Error| ReadError::Failed { group, source: cause_of(error) };
        let transaction = self.database.begin_read().map_err(|error| failed(error.into()))?;
        let rows = transaction.open_table(ROWS).map_err(|error| failed(error.into()))?;
        let row = |index| rows.get((group.0, index)).map_err(|error| failed(error.into()));
        let mut joiner = EntryReassembler::new(&transaction);
        let mut entry_at = |index: LogIndex| {
            let row = row(index.0)?.ok_or_else(|| damaged(group, index))?;
            joiner.entry(group, index, row.value()).map_err(failed)?.ok_or_else(|| damaged(group, index))
        };
        let record = row(RECORD)?.ok_or(ReadError::UnknownGroup { group })?;
        let record = GroupRecord::decode(group, record.value()).ok_or_else(|| damaged(group, LogIndex(RECORD)))?;
        let anchor = record.anchor.position;
        let last = last.min(record.last);
        if first <= anchor.index {
            return Err(ReadError::Compacted { group, first, anchor });
        }
        let mut entries = Vec::new();
        let mut bytes = 0;
        if last < first {
            return Ok(entries);
        }
        let before = first.previous();
        let mut chain = if before == anchor.index { record.anchor.chain } else { entry_at(before)?.head.chain };
        for index in (first.0..=last.0).map(LogIndex) {
            let entry = entry_at(index)?;
            if !entry.head.follows(chain) {
                return Err(damaged(group, index));
            }
            bytes += u64::from(entry.head.body_bytes) + ENTRY_OVERHEAD_BYTES;
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            chain = entry.head.chain;
            entries.push(entry);
        }
        Ok(entries)
    }
}

const fn damaged(group: GroupId, index: LogIndex) -> ReadError {
    ReadError::Damaged { group, index, what: "the entry or part of its body is missing, or fails its digest check" }
}
