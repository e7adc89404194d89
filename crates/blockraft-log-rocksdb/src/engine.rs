//! RocksDB's configuration for a log.

use std::path::Path;

use rocksdb::{
    BlockBasedOptions, Cache, DB, DBCompressionType, DBRecoveryMode, Error, LogLevel, Options, WriteOptions,
};

use crate::config::{OPEN_FILES_MAX, RocksLogConfig};

/// Opens the database, and creates it if missing.
pub(crate) fn create(path: &Path, config: RocksLogConfig) -> Result<DB, Error> {
    let mut options = options(config, OPEN_FILES_MAX)?;
    options.create_if_missing(true);
    DB::open(&options, path)
}

/// Opens the database for reading and writing. RocksDB replays and replaces its write-ahead log.
pub(crate) fn open(path: &Path, config: RocksLogConfig, open_files_max: usize) -> Result<DB, Error> {
    DB::open(&options(config, open_files_max)?, path)
}

/// Opens the database read-only, without changing its files.
pub(crate) fn open_untouched(path: &Path, open_files_max: usize) -> Result<DB, Error> {
    DB::open_for_read_only(&options(RocksLogConfig::default(), open_files_max)?, path, false)
}

/// The options of every write. With recycled write-ahead logs, RocksDB has no other way to make data durable.
pub(crate) fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

fn options(config: RocksLogConfig, open_files_max: usize) -> Result<Options, Error> {
    // Options without a setter come first, since parsing them starts from a fresh copy.
    let mut options = Options::default().get_options_from_string(UNSET)?;
    options.set_paranoid_checks(true);
    options.set_track_and_verify_wals_in_manifest(true);
    // RocksDB's default, which survives an ordinary torn tail; the watermark notices dropped records.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // A recycled file is overwritten in place, so a sync writes no file system metadata. Files are recycled when a
    // memtable is full, so the memtable is small.
    options.set_recycle_log_file_num(WALS_RECYCLED);
    options.set_write_buffer_size(config.memtable_bytes);
    options.set_max_write_buffer_number(MEMTABLES_MAX);
    // Merging tables would write entries a second and a third time, only to drop them after the log's compaction. So
    // tables gather until the log is compacted.
    options.set_level_zero_file_num_compaction_trigger(TABLES_MERGED);
    options.set_level_zero_slowdown_writes_trigger(2 * TABLES_MERGED);
    options.set_level_zero_stop_writes_trigger(3 * TABLES_MERGED);
    // Entries are read back by lagging followers, in order and seldom twice.
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(&Cache::new_lru_cache(CACHE_BYTES));
    options.set_block_based_table_factory(&tables);
    options.set_compression_type(DBCompressionType::None);
    // -1 means no limit.
    options.set_max_open_files(i32::try_from(open_files_max).unwrap_or(-1));
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
    options.set_stats_dump_period_sec(0);
    Ok(options)
}

/// A background error must remain an error (no silent resume), a missing write-ahead log must be noticed, and data in
/// memory and in table files carries checksums.
const UNSET: &str = "max_bgerror_resume_count=0;track_and_verify_wals=true;verify_sst_unique_id_in_manifest=true;\
                     memtable_protection_bytes_per_key=8;block_protection_bytes_per_key=8;paranoid_file_checks=true";
const MEMTABLES_MAX: i32 = 3;
/// With memtables of 8 MiB, these tables hold more than the 256 MiB at which a log is compacted by default.
const TABLES_MERGED: i32 = 40;
const CACHE_BYTES: usize = 4 << 20;
const WALS_RECYCLED: usize = 4;
/// The size at which RocksDB begins a new text log. Two are kept.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;
