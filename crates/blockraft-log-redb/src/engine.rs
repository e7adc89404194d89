//! The database that the writer and all readers share, and verified reads from it.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_log::{Anchor, ENTRY_OVERHEAD_BYTES, LogReader, LogState, ReadError};
use blockraft_types::{Entry, GroupId, LogIndex};
use redb::{Builder, Database, ReadOnlyTable, ReadableDatabase, ReadableTable, StorageBackend, Table, TableDefinition};

use crate::checked::Checked;
use crate::directory::Directory;
use crate::error::OpenError;
use crate::record::{GroupRecord, decode_entry};

#[derive(Debug)]
pub(crate) struct Engine {
    database: Database,
    poisoned: AtomicBool,
    _lock: Directory,
}

/// The only table, by group and log index. A group's record is at [`RECORD`].
pub(crate) type Rows<'a> = Table<'a, (u32, u64), &'static [u8]>;

impl Engine {
    pub(crate) fn create(file: &Path) -> Result<(), OpenError> {
        commit(&Database::create(file).map_err(OpenError::of)?, |_| Ok(())).map_err(OpenError::of)
    }

    pub(crate) fn open(lock: Directory, file: impl StorageBackend, cache_bytes: usize) -> Result<Self, OpenError> {
        let mut builder = Builder::new();
        builder.set_cache_size(cache_bytes).set_check_integrity_on_open(true);
        // This is the only call in which redb sees unverified bytes.
        let opened = catch_unwind(AssertUnwindSafe(|| builder.create_with_backend(Checked::new(file))));
        let database = opened.map_err(|_| OpenError::Damaged("redb panicked".into()))?.map_err(OpenError::of)?;
        Ok(Self { database, poisoned: AtomicBool::new(false), _lock: lock })
    }

    pub(crate) fn poison(&self) {
        self.poisoned.store(true, Ordering::Release);
    }

    pub(crate) fn is_poisoned(&self) -> bool {
        self.poisoned.load(Ordering::Acquire)
    }

    /// Makes `change` durable, with one sync.
    pub(crate) fn write(&self, change: impl FnOnce(&mut Rows<'_>) -> redb::Result) -> Result<(), redb::Error> {
        commit(&self.database, change)
    }

    /// Verifies all rows. Returns the groups, and the number of the last transaction.
    pub(crate) fn load(&self) -> Result<(BTreeMap<GroupId, LogState>, u64), redb::Error> {
        let (mut groups, mut transactions) = (BTreeMap::new(), 0);
        let table = self.rows()?;
        let mut rows = table.iter()?;
        while let Some((key, row)) = rows.next().transpose()? {
            let group = GroupId(key.value().0);
            let corrupt = |index| redb::Error::Corrupted(format!("row {index} of group {group} is missing or wrong"));
            let record = GroupRecord::decode(group, row.value()).ok_or_else(|| corrupt(RECORD))?;
            let mut state = LogState::empty(record.hard_state, record.anchor);
            while state.last.position.index < record.last {
                let index = state.last.position.index.next();
                let row = rows.next().transpose()?.filter(|(key, _)| key.value() == (group.0, index.0));
                let entry = row.and_then(|(_, row)| decode_entry(index, row.value()));
                entry.and_then(|entry| state.append(&entry).ok()).ok_or_else(|| corrupt(index.0))?;
            }
            transactions = record.transaction.max(transactions);
            groups.insert(group, state);
        }
        Ok((groups, transactions))
    }

    /// The entry at `index` as an anchor, or the anchor of `state` itself.
    pub(crate) fn anchor_at(&self, group: GroupId, state: &LogState, index: LogIndex) -> Result<Anchor, ReadError> {
        if index == state.anchor.position.index {
            return Ok(state.anchor);
        }
        let entry = self.entries(group, index, index, 0)?.pop();
        let anchor = entry.map(|Entry { head, .. }| Anchor { position: head.position, chain: head.chain });
        anchor.filter(|anchor| state.term_at(index) == Some(anchor.position.term)).ok_or_else(|| damaged(group, index))
    }

    fn rows(&self) -> Result<ReadOnlyTable<(u32, u64), &'static [u8]>, redb::Error> {
        Ok(self.database.begin_read()?.open_table(ROWS)?)
    }
}

impl LogReader for Engine {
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
        let rows = self.rows().map_err(|error| ReadError::Failed { group, source: error.into() })?;
        let row = |index| rows.get((group.0, index)).map_err(|error| ReadError::Failed { group, source: error.into() });
        let entry_at = |index: LogIndex| {
            row(index.0)?.and_then(|row| decode_entry(index, row.value())).ok_or_else(|| damaged(group, index))
        };
        let record = row(RECORD)?.ok_or(ReadError::UnknownGroup { group })?;
        let record = GroupRecord::decode(group, record.value()).ok_or_else(|| damaged(group, LogIndex(RECORD)))?;
        let (anchor, last) = (record.anchor.position, last.min(record.last));
        if first <= anchor.index {
            return Err(ReadError::Compacted { group, first, anchor });
        }
        let (mut entries, mut bytes) = (Vec::new(), 0);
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
            if bytes_max < bytes && !entries.is_empty() {
                break;
            }
            chain = entry.head.chain;
            entries.push(entry);
        }
        Ok(entries)
    }
}

fn commit(database: &Database, change: impl FnOnce(&mut Rows<'_>) -> redb::Result) -> Result<(), redb::Error> {
    let transaction = database.begin_write()?;
    change(&mut transaction.open_table(ROWS)?)?;
    Ok(transaction.commit()?)
}

const fn damaged(group: GroupId, index: LogIndex) -> ReadError {
    ReadError::Damaged { group, index, what: "the row is missing, or doesn't match its digests" }
}

const ROWS: TableDefinition<'_, (u32, u64), &[u8]> = TableDefinition::new("log");

/// No entry has this index.
pub(crate) const RECORD: u64 = 0;
