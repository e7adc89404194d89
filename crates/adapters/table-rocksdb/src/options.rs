//! Limits for memory and open files, and the settings of RocksDB.

use rocksdb::{BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, LruCacheOptions, WriteOptions};

/// Limits and error handling of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Options {
    /// Bytes per memtable. A table has two memtables: one is filled while the other is written out.
    pub memtable_bytes: usize,
    /// Bytes of the read cache. The cache also holds the filters for absent keys, 1.25 bytes per key; filters that
    /// don't fit in the cache are read on demand, in pieces of 4 KiB.
    pub cache_bytes: usize,
    /// The maximum number of open files; RocksDB uses at least 20. If the database has more files (of 64 MiB each),
    /// reads reopen files repeatedly.
    pub open_files_max: u32,
    /// What happens after a background flush or compaction fails in RocksDB.
    pub background_errors: BackgroundErrorPolicy,
}

/// What happens after RocksDB fails to write out a memtable or to compact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BackgroundErrorPolicy {
    /// No write succeeds until the table is reopened, as after a failed sync.
    ///
    /// A full disk is an exception: RocksDB may resume by itself once there is free space. To make that error final
    /// too, stop using the table after its first failed write.
    Final,
    /// RocksDB resumes writing by itself after any I/O error that it considers retryable, not only after a full disk.
    Resumed,
}

impl Default for Options {
    /// Memtables of 16 MiB, a cache of 32 MiB, 256 open files; errors in the background are final.
    fn default() -> Self {
        Self {
            memtable_bytes: 16 << 20,
            cache_bytes: 32 << 20,
            open_files_max: 256,
            background_errors: BackgroundErrorPolicy::Final,
        }
    }
}

impl Options {
    /// The write buffer size, in bytes, for a [`BufferedTable`](crate::BufferedTable) in front of the table: an eighth
    /// of a memtable.
    #[must_use]
    pub const fn buffer_bytes(&self) -> usize {
        self.memtable_bytes / 8
    }

    /// The options for opening a database.
    pub(crate) fn rocksdb(&self) -> Result<rocksdb::Options, rocksdb::Error> {
        let mut rocksdb = rocksdb::Options::default();
        if self.background_errors == BackgroundErrorPolicy::Final {
            // Stop RocksDB from resuming by itself after a background error. The Rust API has no setter for this
            // option, so it is parsed from a string.
            rocksdb = rocksdb.get_options_from_string("max_bgerror_resume_count=0")?;
        }
        rocksdb.set_paranoid_checks(true);
        rocksdb.set_write_buffer_size(self.memtable_bytes);
        rocksdb.set_max_write_buffer_number(2);
        // Give memtables a Bloom filter: most puts look up an absent key, which would otherwise search the skip list.
        rocksdb.set_memtable_prefix_bloom_ratio(0.02);
        rocksdb.set_memtable_whole_key_filtering(true);
        // Values are short and mostly digests: nothing to compress.
        rocksdb.set_compression_type(DBCompressionType::None);
        rocksdb.set_keep_log_file_num(2);
        rocksdb.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
        rocksdb.set_max_compaction_bytes(COMPACTION_BYTES_MAX);
        rocksdb.set_max_open_files(self.open_files_max.try_into().unwrap_or(i32::MAX));
        // Use only four shards for RocksDB's table cache. Each shard holds at least one open file, so the default of 64
        // could exceed `open_files_max`.
        rocksdb.set_table_cache_num_shard_bits(2);
        // Compact old files periodically, so that files in an older format are rewritten even if the table gets no new
        // keys. With new keys, normal compaction rewrites all files over time.
        rocksdb.set_periodic_compaction_seconds(FILE_SECONDS_MAX);
        rocksdb.set_block_based_table_factory(&self.blocks());
        Ok(rocksdb)
    }

    fn blocks(&self) -> BlockBasedOptions {
        let mut cache = LruCacheOptions::default();
        cache.set_capacity(self.cache_bytes);
        cache.set_num_shard_bits((self.cache_bytes / CACHE_SHARD_BYTES_MIN).clamp(1, CACHE_SHARDS_MAX).ilog2() as i32);
        let mut blocks = BlockBasedOptions::default();
        blocks.set_block_cache(&Cache::new_lru_cache_opts(&cache));
        // Use a Bloom filter with 10 bits per key, because most puts look up an absent key.
        blocks.set_bloom_filter(10.0, false);
        // Filters and indexes grow with the table, so count them against the cache. Divide them into pieces: a look-up
        // needs a single piece, which displaces little from the cache.
        blocks.set_cache_index_and_filter_blocks(true);
        blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        blocks.set_partition_filters(true);
        blocks.set_pin_top_level_index_and_filter(true);
        blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
        blocks
    }
}

/// Returns the RocksDB options for every write to the table, which disable the write-ahead log.
pub(crate) fn without_wal() -> WriteOptions {
    let mut options = WriteOptions::default();
    options.disable_wal(true);
    options
}

/// The minimum size of a cache shard. The cache never holds blocks larger than a shard, and some files have an
/// undivided filter of up to 2 MiB.
const CACHE_SHARD_BYTES_MIN: usize = 8 << 20;

/// The maximum number of cache shards, as RocksDB would choose itself.
const CACHE_SHARDS_MAX: usize = 64;

/// The age at which a file is rewritten by periodic compaction: 30 days.
const FILE_SECONDS_MAX: u64 = 30 * 24 * 60 * 60;

/// The size at which RocksDB starts a new info log file. Two files are kept.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;

/// The target for the maximum size of one compaction; a compaction of level 0 may exceed it. A compaction writes its
/// output before it removes its input, and on a full disk the only space for that is the free space that the block
/// store keeps in reserve.
const COMPACTION_BYTES_MAX: u64 = 128 << 20;
