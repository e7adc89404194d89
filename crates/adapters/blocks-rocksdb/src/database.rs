//! The RocksDB database: layout, options, and writes in batches.
//!
//! The column family `blocks` maps multihashes to bytes, with large values in blob files. The column family `lengths`
//! maps multihashes to lengths, so that a listing reads no blobs. A batch changes both.

use std::collections::HashSet;
use std::path::Path;
use std::sync::atomic::{AtomicU64, Ordering};

use blockraft_blocks::limits::check_storable;
use blockraft_blocks::{
    Block, DeleteOutcome, ListedBlock, Lookup, Multihash, Page, PutOutcome, WriteError, store::LIST_LIMIT_MAX,
};
use parking_lot::Mutex;
use rocksdb::{
    BottommostLevelCompaction, ColumnFamily, ColumnFamilyDescriptor, CompactOptions, DB, DBCompressionType, Direction,
    IteratorMode, Options, WriteBatch, WriteOptions,
};
use thiserror::Error;

/// Why a store didn't open.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum OpenError {
    /// RocksDB refused the directory: it is open elsewhere, damaged, or not readable.
    #[error("could not open the block database")]
    Database(#[source] rocksdb::Error),
    /// Other software, or a newer version of this software, wrote the database.
    #[error("the block database has format {found:?}, and this software reads {FORMAT:?}")]
    Format {
        /// The format recorded in the database.
        found: String,
    },
    /// A thread could not be started.
    #[error("could not start a thread")]
    Thread(#[source] std::io::Error),
}

/// An open database.
#[derive(Debug)]
pub(crate) struct BlockDatabase {
    database: DB,
    /// The blocks that were found damaged. A put of such a block writes it again instead of reporting it as present.
    damaged: Mutex<HashSet<Multihash>>,
    /// The total size of the blocks deleted since `reclaim` last checked for garbage (deleted data that is still on
    /// disk).
    deleted_bytes: AtomicU64,
    /// The next check for garbage in the blob files is due once `deleted_bytes` reaches this value.
    look_after_bytes: AtomicU64,
    /// The minimum number of garbage bytes in the blob files for which a compaction is run to reclaim disk space.
    garbage_bytes_min: u64,
}

/// One write in a batch.
#[derive(Debug)]
pub(crate) enum WriteOperation {
    Put(Block),
    Delete(Multihash),
}

/// The outcome of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WriteOutcome {
    Put(PutOutcome),
    Deleted(DeleteOutcome),
}

impl BlockDatabase {
    pub(crate) fn open(path: &Path, garbage_bytes_min: u64) -> Result<Self, OpenError> {
        let mut options = Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        options.set_paranoid_checks(true);
        options.set_keep_log_file_num(2);
        options.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
        options.set_max_open_files(512);
        let families = [
            ColumnFamilyDescriptor::new(BLOCKS, block_options()),
            ColumnFamilyDescriptor::new(LENGTHS, uncompressed()),
            ColumnFamilyDescriptor::new("default", uncompressed()),
        ];
        let database = DB::open_cf_descriptors(&options, path, families).map_err(OpenError::Database)?;
        match database.get(FORMAT_KEY).map_err(OpenError::Database)? {
            Some(found) if found == FORMAT.as_bytes() => {}
            Some(found) => return Err(OpenError::Format { found: String::from_utf8_lossy(&found).into_owned() }),
            None => database.put_opt(FORMAT_KEY, FORMAT, &synced()).map_err(OpenError::Database)?,
        }
        Ok(Self {
            database,
            damaged: Mutex::default(),
            deleted_bytes: AtomicU64::new(0),
            look_after_bytes: AtomicU64::new(garbage_bytes_min),
            garbage_bytes_min,
        })
    }

    /// Performs all `writes` as a single synced write.
    pub(crate) fn write(&self, writes: &[WriteOperation]) -> Result<Vec<WriteOutcome>, rocksdb::Error> {
        let mut batch = WriteBatch::default();
        let mut pending: std::collections::HashMap<Multihash, bool> = std::collections::HashMap::new();
        let mut written = Vec::with_capacity(writes.len());
        let mut deleted_bytes = 0;
        for write in writes {
            let multihash = match write {
                WriteOperation::Put(block) => *block.multihash(),
                WriteOperation::Delete(multihash) => *multihash,
            };
            let stored = self.length(&multihash)?;
            let present = pending.get(&multihash).copied().unwrap_or(stored.is_some());
            written.push(match write {
                WriteOperation::Put(block)
                    if present && (pending.contains_key(&multihash) || self.has_intact(block)) =>
                {
                    WriteOutcome::Put(PutOutcome::AlreadyPresent)
                }
                WriteOperation::Put(block) => {
                    batch.put_cf(self.family(BLOCKS), multihash.as_bytes(), block.bytes());
                    let length = block.bytes().len() as u32;
                    batch.put_cf(self.family(LENGTHS), multihash.as_bytes(), length.to_le_bytes());
                    pending.insert(multihash, true);
                    WriteOutcome::Put(PutOutcome::Created)
                }
                WriteOperation::Delete(_) if !present => WriteOutcome::Deleted(DeleteOutcome::Absent),
                WriteOperation::Delete(_) => {
                    batch.delete_cf(self.family(BLOCKS), multihash.as_bytes());
                    batch.delete_cf(self.family(LENGTHS), multihash.as_bytes());
                    pending.insert(multihash, false);
                    deleted_bytes += u64::from(stored.unwrap_or(0));
                    WriteOutcome::Deleted(DeleteOutcome::Deleted)
                }
            });
        }
        if !pending.is_empty() {
            self.database.write_opt(batch, &synced())?;
            self.deleted_bytes.fetch_add(deleted_bytes, Ordering::Relaxed);
            let mut damaged = self.damaged.lock();
            for multihash in pending.keys() {
                damaged.remove(multihash);
            }
        }
        Ok(written)
    }

    /// Reads the stored copy of `block`, and returns whether that copy is intact.
    fn has_intact(&self, block: &Block) -> bool {
        if self.damaged.lock().contains(block.multihash()) {
            return false;
        }
        let copy = self.database.get_cf(self.family(BLOCKS), block.multihash().as_bytes());
        // If the stored copy differs from `block`, read it again with `get`, which marks it as damaged. The put then
        // replaces the copy, but if there is no space for that, the block stays marked.
        matches!(copy, Ok(Some(bytes)) if *block.bytes() == bytes)
            || matches!(self.get(block.multihash()), Ok(Lookup::Present(_)))
    }

    /// Reads and verifies a block. Bytes reported as corrupt by RocksDB count as damaged.
    pub(crate) fn get(&self, multihash: &Multihash) -> Result<Lookup, rocksdb::Error> {
        match self.database.get_cf(self.family(BLOCKS), multihash.as_bytes()) {
            Ok(Some(bytes)) => {
                if let Ok(block) = Block::verify(*multihash, bytes) {
                    return Ok(Lookup::Present(block));
                }
            }
            Ok(None) if self.length(multihash)?.is_none() => return Ok(Lookup::Absent),
            Ok(None) => {}
            Err(error) if error.kind() == rocksdb::ErrorKind::Corruption => {}
            Err(error) => return Err(error),
        }
        // No intact bytes were read, but the block may have been deleted meanwhile. In that case, report it as absent
        // rather than damaged.
        if self.length(multihash)?.is_none() {
            return Ok(Lookup::Absent);
        }
        self.damaged.lock().insert(*multihash);
        Ok(Lookup::Damaged)
    }

    /// The length of a block, unless the block is known to be damaged.
    pub(crate) fn stat(&self, multihash: &Multihash) -> Result<Option<u32>, rocksdb::Error> {
        let length = self.length(multihash)?;
        Ok(length.filter(|_| !self.damaged.lock().contains(multihash)))
    }

    fn length(&self, multihash: &Multihash) -> Result<Option<u32>, rocksdb::Error> {
        let length = self.database.get_cf(self.family(LENGTHS), multihash.as_bytes())?;
        Ok(length.and_then(|length| length.try_into().ok()).map(u32::from_le_bytes))
    }

    pub(crate) fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, rocksdb::Error> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let from = match &after {
            None => IteratorMode::Start,
            Some(after) => IteratorMode::From(after.as_bytes(), Direction::Forward),
        };
        let mut listed = Vec::new();
        for row in self.database.iterator_cf(self.family(LENGTHS), from) {
            let (key, value) = row?;
            let multihash = Multihash::from_bytes(&key).ok();
            let length = <[u8; 4]>::try_from(&*value).ok().map(u32::from_le_bytes);
            // Skip a malformed key or value. RocksDB verifies its own checksums, so it can't be a block's entry that
            // was corrupted.
            let (Some(multihash), Some(length)) = (multihash, length) else { continue };
            if Some(multihash) != after {
                listed.push(ListedBlock { multihash, length });
            }
            if listed.len() > limit {
                break;
            }
        }
        Ok(Page::cut(listed, limit))
    }

    /// Counts the blocks by iterating over all keys, which takes about a second per million.
    pub(crate) fn count(&self) -> Result<u64, rocksdb::Error> {
        let rows = self.database.iterator_cf(self.family(LENGTHS), IteratorMode::Start);
        rows.map(|row| row.map(|_| 1)).sum()
    }

    /// Whether enough bytes were deleted since the last check for garbage in the blob files that another check is due.
    pub(crate) fn may_have_garbage(&self) -> bool {
        self.look_after_bytes.load(Ordering::Relaxed) <= self.deleted_bytes.load(Ordering::Relaxed)
    }

    /// Frees the space of deleted blocks with a full compaction, if they take up at least half of the blob files and at
    /// least `garbage_bytes_min` bytes.
    pub(crate) fn reclaim(&self) -> Result<(), rocksdb::Error> {
        self.deleted_bytes.store(0, Ordering::Relaxed);
        let blocks = self.family(BLOCKS);
        let stored = self.database.property_int_value_cf(blocks, "rocksdb.total-blob-file-size")?.unwrap_or(0);
        if stored < self.garbage_bytes_min {
            return Ok(());
        }
        let mut live = 0;
        for row in self.database.iterator_cf(self.family(LENGTHS), IteratorMode::Start) {
            let length = <[u8; 4]>::try_from(&*row?.1).map_or(0, u32::from_le_bytes);
            live += if u64::from(length) >= BLOB_BYTES_MIN { u64::from(length) } else { 0 };
        }
        let garbage = stored.saturating_sub(live);
        // Schedule the next garbage check for when enough bytes were deleted that `garbage` could equal `live`. Each
        // deleted byte adds one to `garbage` and subtracts one from `live`, hence the division by two.
        let look_after = (live.saturating_sub(garbage) / 2).max(self.garbage_bytes_min);
        self.look_after_bytes.store(look_after, Ordering::Relaxed);
        if garbage < self.garbage_bytes_min.max(live) {
            return Ok(());
        }
        let mut options = CompactOptions::default();
        // Let RocksDB's automatic compactions run beside this manual one, so that writes continue.
        options.set_exclusive_manual_compaction(false);
        options.set_bottommost_level_compaction(BottommostLevelCompaction::Force);
        // Make this compaction rewrite all blob files. Ordinary compactions rewrite only the oldest ones, which is
        // cheaper but frees less space.
        self.database.set_options_cf(blocks, &[(AGE_CUTOFF, "1.0")])?;
        self.database.compact_range_cf_opt(blocks, None::<&[u8]>, None::<&[u8]>, &options);
        self.database.set_options_cf(blocks, &[(AGE_CUTOFF, AGE_CUTOFF_MOSTLY)])
    }

    /// Cancels running compactions, because the store is closing.
    pub(crate) fn end_compactions(&self) {
        self.database.cancel_all_background_work(true);
    }

    pub(crate) fn flush(&self) -> Result<(), rocksdb::Error> {
        for family in [BLOCKS, LENGTHS] {
            self.database.flush_cf(self.family(family))?;
        }
        Ok(())
    }

    fn family(&self, name: &str) -> &ColumnFamily {
        self.database.cf_handle(name).expect("both column families were opened at start")
    }
}

/// Fails if any block exceeds the size limit common to all block stores. Runs before the blocks are queued.
pub(crate) fn check(blocks: &[Block]) -> Result<(), WriteError> {
    Ok(blocks.iter().try_for_each(check_storable)?)
}

/// Returns options with compression turned off. RocksDB's default compression depends on how it was built, and another
/// build may be unable to read compressed tables.
fn uncompressed() -> Options {
    let mut options = Options::default();
    options.set_compression_type(DBCompressionType::None);
    options
}

fn block_options() -> Options {
    let mut options = uncompressed();
    options.set_enable_blob_files(true);
    options.set_min_blob_size(BLOB_BYTES_MIN);
    options.set_blob_compression_type(DBCompressionType::None);
    options.set_enable_blob_gc(true);
    options.set_write_buffer_size(MEMTABLE_BYTES);
    options
}

fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

const BLOCKS: &str = "blocks";
const LENGTHS: &str = "lengths";
const FORMAT_KEY: &[u8] = b"format";
const FORMAT: &str = "blockraft blocks 1";
/// The RocksDB option for the fraction of blob files, oldest first, from which compactions remove garbage.
const AGE_CUTOFF: &str = "blob_garbage_collection_age_cutoff";
/// RocksDB's default value for `AGE_CUTOFF`, which is restored after a full compaction.
const AGE_CUTOFF_MOSTLY: &str = "0.25";
/// The minimum size of a block that is stored in a blob file. Smaller blocks are stored inline with their keys.
const BLOB_BYTES_MIN: u64 = 1 << 10;
const MEMTABLE_BYTES: usize = 64 << 20;
/// The size at which RocksDB starts a new info log file. Two files are kept.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;
