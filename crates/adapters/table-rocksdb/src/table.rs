//! A RocksDB database as an ordered table.

use core::ops::RangeInclusive;
use std::fmt;
use std::path::Path;
use std::sync::Arc;

use blockraft_platform::DataPathGuard;
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{Change, KeyRange, PageLimit, Table, TableDiskSpace, View, WriteBatch};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rocksdb::{DB, DEFAULT_COLUMN_FAMILY_NAME, Direction, IteratorMode, ReadOptions, Snapshot};
use smallvec::SmallVec;

use crate::bloom::BloomFilter;
use crate::buffer::BufferedValue;
use crate::key_filter::{KeyFilter, ScanOutcome};
use crate::options::{Options, without_wal};

/// A [`Table`] in its own RocksDB database.
///
/// Clones share the open database, which closes when the last clone is dropped.
#[derive(Clone)]
pub struct RocksTable {
    database: Arc<DB>,
    /// The byte in front of every key of this table.
    prefix: Option<u8>,
    /// RocksDB's options for reading the latest data, without a snapshot. Cached, because creating options allocates.
    latest: Arc<ReadOptions>,
    filter: Option<Arc<KeyFilter>>,
    _data: Option<Arc<DataPathGuard>>,
}

/// What to do if no database exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MissingDatabasePolicy {
    /// Create an empty database.
    Made,
    /// Return an error.
    Refused,
}

struct RocksView<'a> {
    table: &'a RocksTable,
    /// Points to `snapshot`, so it must be dropped first.
    options: ReadOptions,
    snapshot: Snapshot<'a>,
    /// A Bloom filter that contains every key of the snapshot, if one is available.
    bloom: Option<Arc<BloomFilter>>,
}

impl RocksTable {
    /// Opens the database at `path`.
    ///
    /// # Errors
    /// The database doesn't exist and must not be created, is damaged or in use, or RocksDB failed.
    pub fn open(path: &Path, options: &Options, missing: MissingDatabasePolicy) -> Result<Self, rocksdb::Error> {
        let mut rocksdb = options.rocksdb()?;
        rocksdb.create_if_missing(missing == MissingDatabasePolicy::Made);
        // Batched reads need a handle of the column family, which `DB::open` doesn't keep.
        let database = DB::open_cf_with_opts(&rocksdb, path, [(DEFAULT_COLUMN_FAMILY_NAME, rocksdb.clone())])?;
        let data = DataPathGuard::mark(path).ok().map(Arc::new);
        Ok(Self { database: Arc::new(database), prefix: None, latest: Arc::default(), filter: None, _data: data })
    }

    /// Restricts the table to the database keys that start with `prefix`; callers leave the prefix out.
    #[must_use]
    pub fn behind(self, prefix: u8) -> Self {
        Self { prefix: Some(prefix), ..self }
    }

    /// The database, for operations not offered by [`Table`].
    #[must_use]
    pub fn database(&self) -> &DB {
        &self.database
    }

    /// Adds a [`KeyFilter`] whose size stays within `bytes`. From now on, all writes to the table must go through the
    /// returned handle.
    pub(crate) fn filtered(self, bytes: RangeInclusive<usize>) -> Self {
        Self { filter: Some(Arc::new(KeyFilter::new(bytes))), ..self }
    }

    /// As [`Table::write`], without an allocation for each change.
    pub(crate) fn write_borrowed(&self, changes: &[(&[u8], BufferedValue<'_>)]) -> Result<(), WriteError> {
        let bytes = changes.iter().map(|(key, value)| CHANGE_BYTES + key.len() + value.map_or(0, <[u8]>::len)).sum();
        let mut rocksdb = rocksdb::WriteBatch::with_capacity_bytes(bytes);
        for (key, value) in changes {
            match value {
                Some(value) => rocksdb.put(prefixed(self.prefix, key), value),
                None => rocksdb.delete(prefixed(self.prefix, key)),
            }
        }
        self.write_batch(rocksdb, changes.iter().filter_map(|(key, value)| value.and(Some(*key))))
    }

    /// Writes `batch`, and adds `keys`, the keys that it sets, to the key filter.
    fn write_batch<'a>(
        &self,
        batch: rocksdb::WriteBatch,
        keys: impl Iterator<Item = &'a [u8]>,
    ) -> Result<(), WriteError> {
        let write = || self.database.write_opt(batch, &without_wal());
        let written = match &self.filter {
            Some(filter) => filter.write(
                keys,
                write,
                |first, count, bloom| self.scan_keys(first, count, bloom),
                || self.estimate_keys(),
            ),
            None => write(),
        };
        written.map_err(|source| WriteError { source: source.into() })
    }

    fn estimate_keys(&self) -> usize {
        let keys = self.database.property_int_value(rocksdb::properties::ESTIMATE_NUM_KEYS).ok().flatten();
        keys.and_then(|keys| keys.try_into().ok()).unwrap_or_default()
    }

    /// Inserts up to `count` keys from `first` on into `bloom`.
    fn scan_keys(&self, first: &[u8], mut count: usize, bloom: &BloomFilter) -> ScanOutcome {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_max_skippable_internal_keys(SKIPPED_KEYS_MAX);
        // Enable RocksDB's per-thread performance counters, the only way to learn how many tombstones an iterator has
        // skipped.
        set_perf_stats(PerfStatsLevel::EnableCount);
        let counters = PerfContext::default();
        let skipped = || counters.metric(PerfMetric::InternalDeleteSkippedCount);
        let skipped_max = skipped() + SKIPPED_KEYS_MAX;
        let mut next = None;
        let mut rows = self.database.raw_iterator_opt(options);
        rows.seek(prefixed(self.prefix, first));
        while let Some(key) = rows.key().and_then(|key| key.strip_prefix(self.prefix.as_slice())) {
            if count == 0 || skipped() >= skipped_max {
                next = Some(key.to_vec());
                break;
            }
            bloom.insert(key);
            count -= 1;
            rows.next();
        }
        set_perf_stats(PerfStatsLevel::Disable);
        if rows.status().is_ok() { next.map_or(ScanOutcome::All, ScanOutcome::Until) } else { ScanOutcome::Failed }
    }

    fn get_with(&self, key: &[u8], options: &ReadOptions) -> Result<Option<Vec<u8>>, ReadError> {
        self.database.get_opt(prefixed(self.prefix, key), options).map_err(unread)
    }
}

impl Table for RocksTable {
    fn view(&self) -> Box<dyn View + '_> {
        let (snapshot, bloom) = match &self.filter {
            Some(filter) => filter.with_snapshot(|| self.database.snapshot()),
            None => (self.database.snapshot(), None),
        };
        let mut options = ReadOptions::default();
        options.set_snapshot(&snapshot);
        Box::new(RocksView { table: self, options, snapshot, bloom })
    }

    /// Reads the latest value of `key` directly, because creating a view (a snapshot) would cost more than the lookup.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        if self.filter.as_ref().is_some_and(|filter| filter.excludes(key)) {
            return Ok(None);
        }
        self.get_with(key, &self.latest)
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        let mut rocksdb = rocksdb::WriteBatch::default();
        for change in &batch.changes {
            match change {
                Change::Set { key, value } => rocksdb.put(prefixed(self.prefix, key), value),
                Change::Remove { key } => rocksdb.delete(prefixed(self.prefix, key)),
                // Skip an empty or inverted range: an inverted one would make RocksDB reject the whole batch.
                Change::RemoveRange { first, end } if first < end => {
                    rocksdb.delete_range(prefixed(self.prefix, first), prefixed(self.prefix, end));
                }
                Change::RemoveRange { .. } => {}
            }
        }
        let keys = batch.changes.iter().filter_map(|change| match change {
            Change::Set { key, .. } => Some(key.as_slice()),
            Change::Remove { .. } | Change::RemoveRange { .. } => None,
        });
        self.write_batch(rocksdb, keys)
    }

    /// Reports the size and free space of the database's volume.
    fn space(&self) -> Option<TableDiskSpace> {
        let volume =
            blockraft_platform::VolumeSpace::at(self.database.path()).ok().filter(|volume| volume.bytes != 0)?;
        let mut space = TableDiskSpace::default();
        space.volume_bytes = volume.bytes;
        space.free_bytes = volume.free_bytes;
        Some(space)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.database.flush().map_err(|source| FlushError { source: source.into() })
    }
}

impl RocksView<'_> {
    fn may_contain(&self, key: &[u8]) -> bool {
        self.bloom.as_ref().is_none_or(|bloom| bloom.may_contain(key))
    }
}

impl View for RocksView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        if self.may_contain(key) { self.table.get_with(key, &self.options) } else { Ok(None) }
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        let mut values = vec![None; keys.len()];
        let asked: Vec<_> = keys.iter().zip(&mut values).filter(|(key, _)| self.may_contain(key)).collect();
        if !asked.is_empty() {
            let database = &self.table.database;
            let family = database.cf_handle(DEFAULT_COLUMN_FAMILY_NAME).expect("`open` names this column family");
            let keys: Vec<_> = asked.iter().map(|(key, _)| prefixed(self.table.prefix, key)).collect();
            let found = database.batched_multi_get_cf_opt(family, &keys, false, &self.options);
            for (found, (_, value)) in found.into_iter().zip(asked) {
                *value = found.map_err(unread)?.map(|bytes| bytes.to_vec());
            }
        }
        Ok(values)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.scan_page(range, PageLimit { pairs: limit, bytes: usize::MAX })
    }

    fn scan_page(&self, range: KeyRange<'_>, limit: PageLimit) -> Result<Vec<Pair>, ReadError> {
        if range.end <= range.first || limit.pairs == 0 {
            return Ok(Vec::new());
        }
        let first = prefixed(self.table.prefix, range.first);
        let mut options = ReadOptions::default();
        options.set_iterate_upper_bound(prefixed(self.table.prefix, range.end).into_vec());
        let rows = self.snapshot.iterator_opt(IteratorMode::From(&first, Direction::Forward), options);
        limit.collect(rows.map(|row| {
            let (key, value) = row.map_err(unread)?;
            // Strip the table's prefix. Both bounds of the range start with it, so every key in the range does.
            let key = key.get(usize::from(self.table.prefix.is_some())..).unwrap_or_default();
            Ok((key.to_vec(), value.into_vec()))
        }))
    }
}

impl fmt::Debug for RocksTable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RocksTable").field("path", &self.database.path()).finish()
    }
}

fn unread(source: rocksdb::Error) -> ReadError {
    ReadError { source: source.into() }
}

fn prefixed(prefix: Option<u8>, key: &[u8]) -> SmallVec<u8, KEY_BYTES> {
    let mut prefixed = SmallVec::new();
    if let Some(prefix) = prefix {
        prefixed.push(prefix);
    }
    prefixed.extend_from_slice_copy(key);
    prefixed
}

/// Maximum number of tombstones that the key filter's scan skips, both consecutively and during one write. The scan has
/// to step over tombstones until RocksDB has compacted them, and later writes wait for the scan. This isn't a time
/// limit, because then a busy machine would add keys faster than it scans them.
pub(crate) const SKIPPED_KEYS_MAX: u64 = 65_536;

/// Prefixed keys up to this many bytes are built on the stack, without an allocation.
const KEY_BYTES: usize = 96;

/// The overhead in bytes of one change with a short key and value in a RocksDB batch, including the table's prefix.
const CHANGE_BYTES: usize = 5;
