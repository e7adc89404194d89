//! Configuration of a log's database.

/// Sizes of a log's database; the defaults suit a node with one busy group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RocksLogConfig {
    /// Size of a memtable in bytes, at least 64 KiB; RocksDB keeps at most three memtables.
    ///
    /// A large memtable means a long write-ahead log replay at startup, and a small memtable means many table files.
    pub memtable_bytes: usize,
}

/// The default limit on open SST files: unlimited. A regularly compacted log has only a few dozen.
pub(crate) const OPEN_FILES_MAX: usize = usize::MAX;

impl Default for RocksLogConfig {
    fn default() -> Self {
        Self { memtable_bytes: 8 << 20 }
    }
}
