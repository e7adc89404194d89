//! The memory limits of a table.

use blockraft_table_rocksdb::{BackgroundErrorPolicy, Options};

/// The memory limits of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RocksTableOptions {
    /// The size of a memtable in bytes. Two memtables exist: the first is filled while the second is written out.
    /// The write-behind buffers take up to about as much as one more memtable.
    pub memtable_bytes: usize,
    /// The size of the read cache in bytes. The cache also holds the filters that identify absent blocks, at 1.25 bytes
    /// per block. Filters that don't fit in the cache are read on demand, in pieces of 4 KiB.
    pub cache_bytes: usize,
}

impl Default for RocksTableOptions {
    /// Memtables of 16 MiB, a cache of 32 MiB.
    fn default() -> Self {
        let Options { memtable_bytes, cache_bytes, .. } = Options::default();
        Self { memtable_bytes, cache_bytes }
    }
}

impl RocksTableOptions {
    /// Converts to the options of the underlying RocksDB table, with the given open file limit. RocksDB must not resume
    /// after a background error, because a failed sync can't safely be retried.
    pub(crate) const fn with_open_files(self, open_files_max: u32) -> Options {
        let Self { memtable_bytes, cache_bytes } = self;
        Options { memtable_bytes, cache_bytes, open_files_max, background_errors: BackgroundErrorPolicy::Final }
    }
}

/// The default limit for open files of a table.
pub(crate) const OPEN_FILES_MAX: u32 = 256;
