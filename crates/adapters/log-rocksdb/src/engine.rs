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

/// Makes RocksDB store large entries in blob files from now on. Those files stay readable however the database is
/// opened later.
///
/// Without blob files, a RocksDB compaction or a read keeps one entry per SST file in memory: for entries of 4 MiB, up
/// to [`TABLES_MERGED`] times 4 MiB.
pub(crate) fn separate_large_entries(db: &DB) -> Result<(), Error> {
    db.set_options(&[("enable_blob_files", "true"), ("min_blob_size", "65536")])
}

/// Returns the options used for every write, which make RocksDB sync its write-ahead log.
pub(crate) fn synced() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.set_sync(true);
    options
}

fn options(config: RocksLogConfig, open_files_max: usize) -> Result<Options, Error> {
    // Apply the options that have no Rust setter first, because parsing an options string starts from a fresh copy of
    // the options.
    let mut options = Options::default().get_options_from_string(UNSET)?;
    options.set_paranoid_checks(true);
    options.set_track_and_verify_wals_in_manifest(true);
    // This is RocksDB's default mode, which tolerates a torn tail in the write-ahead log. The watermark file detects it
    // if this drops acknowledged writes.
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    // Don't recycle write-ahead log files. They would sync faster, but a replay mistakes their leftover contents for
    // records or for damage, and then drops acknowledged writes or fails.
    options.set_recycle_log_file_num(0);
    // Leave RocksDB's options `avoid_flush_during_recovery` and `reuse_manifest_on_open` at their default, off. After a
    // failed sync, the old files may be intact only in the page cache, so opening the database must copy what it
    // replays into new files.
    options.set_write_buffer_size(config.memtable_bytes);
    options.set_max_write_buffer_number(MEMTABLES_MAX);
    // Delay RocksDB's compactions, so that SST files accumulate until the Raft log is compacted. Merging them earlier
    // would rewrite entries once or twice, only to drop them soon afterwards.
    options.set_level_zero_file_num_compaction_trigger(TABLES_MERGED);
    options.set_level_zero_slowdown_writes_trigger(2 * TABLES_MERGED);
    options.set_level_zero_stop_writes_trigger(3 * TABLES_MERGED);
    // A small block cache is enough: entries are read back for lagging followers, sequentially and seldom twice.
    let mut tables = BlockBasedOptions::default();
    tables.set_block_cache(&Cache::new_lru_cache(CACHE_BYTES));
    options.set_block_based_table_factory(&tables);
    options.set_compression_type(DBCompressionType::None);
    // A limit too large for an `i32` becomes -1, which RocksDB treats as unlimited.
    options.set_max_open_files(i32::try_from(open_files_max).unwrap_or(-1));
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(2);
    options.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
    options.set_stats_dump_period_sec(0);
    Ok(options)
}

/// RocksDB options that have no Rust setter. They stop RocksDB from silently resuming after a background error, and
/// enable checksums for data in memory and in SST files. The resume count doesn't apply to a full disk, from which
/// RocksDB may recover by itself.
///
/// `track_and_verify_wals` must stay off. That check compares the bytes written to a file with the file's length, which
/// is greater for a file that release 0.1.0 recycled, and then drops all later files. A missing file is still detected,
/// by RocksDB's manifest, the verification on open, and the watermark.
const UNSET: &str = "max_bgerror_resume_count=0;verify_sst_unique_id_in_manifest=true;\
                     memtable_protection_bytes_per_key=8;block_protection_bytes_per_key=8;paranoid_file_checks=true";
const MEMTABLES_MAX: i32 = 3;
/// The number of level-0 SST files at which RocksDB starts a compaction. With 8 MiB memtables, that many files hold
/// more than the 256 MiB at which the Raft log is compacted by default.
const TABLES_MERGED: i32 = 40;
const CACHE_BYTES: usize = 4 << 20;
/// The size at which RocksDB starts a new info log file. Two files are kept.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;

#[cfg(test)]
mod tests {
    use std::fs::{self, File};

    use rocksdb::{DB, IteratorMode};

    use super::{OPEN_FILES_MAX, RocksLogConfig, open, open_untouched, options, synced};

    #[test]
    fn zeros_from_the_earlier_use_of_a_recycled_file_cost_no_later_writes() {
        // Write the log once with the current RocksDB options, and once with those of release 0.1.0.
        for writer in ["", "track_and_verify_wals=true;recycle_log_file_num=4"] {
            let dir = tempfile::tempdir().unwrap();
            let config = RocksLogConfig { memtable_bytes: 1 << 20 };
            let mut unflushed = options(config, OPEN_FILES_MAX).unwrap().get_options_from_string(writer).unwrap();
            unflushed.create_if_missing(true);
            // Keep the first memtable unflushed, as after a crash shortly after RocksDB switched to a new write-ahead
            // log file.
            unflushed.set_min_write_buffer_number_to_merge(2);
            let db = DB::open(&unflushed, &dir).unwrap();
            (0..15_u8).for_each(|key| db.put_opt([key], vec![key; 100_000], &synced()).unwrap());
            drop(db);

            let files = fs::read_dir(&dir).unwrap().map(|file| file.unwrap().path());
            let logs: Vec<_> = files.filter(|path| path.extension().is_some_and(|ending| ending == "log")).collect();
            assert_eq!(logs.len(), 2);
            let first = File::options().write(true).open(logs.iter().min().unwrap()).unwrap();
            first.set_len(first.metadata().unwrap().len() + 100).unwrap();

            let keys = |db: DB| db.iterator(IteratorMode::Start).count();
            assert_eq!(keys(open_untouched(dir.path(), OPEN_FILES_MAX).unwrap()), 15, "{writer}");
            assert_eq!(keys(open(dir.path(), config, OPEN_FILES_MAX).unwrap()), 15, "{writer}");
        }
    }
}
