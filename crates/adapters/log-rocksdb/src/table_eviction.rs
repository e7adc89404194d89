//! Drops the log's table files from the page cache.
//!
//! Only a lagging follower or a restart reads these files. Cached, they displace the blocks that clients read. The
//! kernel also has to find a free page for every 4 KiB of the next file, which in a virtual machine can cost more than
//! the write itself.

use std::path::{Path, PathBuf};

use rocksdb::DB;

/// Tracks the writes to a database, and evicts each new table file once.
#[derive(Debug)]
pub(crate) struct TableFileCacheEviction {
    /// How many bytes are written to the database between two checks for new SST files.
    interval_bytes: u64,
    written_bytes: u64,
    /// The names of the SST files that existed at the last check.
    known: Vec<String>,
}

impl TableFileCacheEviction {
    /// Creates the tracker for a database that writes one table file per `memtable_bytes`. Existing files stay cached,
    /// since evicting them all would hold up a write.
    pub(crate) fn new(memtable_bytes: usize, db: &DB) -> Self {
        Self { interval_bytes: memtable_bytes as u64 / 2, written_bytes: 0, known: table_names(db) }
    }

    /// Records a write of `bytes`, and periodically evicts new SST files from the page cache. Errors are ignored, since
    /// eviction is only a hint to the kernel.
    pub(crate) fn written(&mut self, bytes: u64, db: &DB) {
        self.new_files(bytes, db).iter().for_each(|path| evict(path));
    }

    /// Records a write of `bytes`. Once per `interval_bytes`, returns the SST files created since the last check.
    fn new_files(&mut self, bytes: u64, db: &DB) -> Vec<PathBuf> {
        self.written_bytes += bytes;
        if self.written_bytes < self.interval_bytes {
            return Vec::new();
        }
        self.written_bytes = 0;
        let known = core::mem::replace(&mut self.known, table_names(db));
        let new = self.known.iter().filter(|name| !known.contains(name));
        new.map(|name| db.path().join(name.trim_start_matches('/'))).collect()
    }
}

fn table_names(db: &DB) -> Vec<String> {
    db.live_files().unwrap_or_default().into_iter().map(|file| file.name).collect()
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn evict(path: &Path) {
    if let Ok(file) = std::fs::File::open(path) {
        let _only_advice = rustix::fs::fadvise(file, 0, None, rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn evict(_path: &Path) {}

#[cfg(test)]
mod tests {
    use super::{DB, TableFileCacheEviction};

    #[test]
    fn each_table_file_is_found_once() {
        let dir = tempfile::tempdir().unwrap();
        let db = DB::open_default(dir.path()).unwrap();
        let mut eviction = TableFileCacheEviction::new(1_000, &db);
        for key in ["a", "b"] {
            db.put(key, "value").unwrap();
            db.flush().unwrap();
            assert!(eviction.new_files(499, &db).is_empty());
            let found = eviction.new_files(1, &db);
            assert!(matches!(found.as_slice(), [file] if file.is_file()), "{found:?}");
            assert!(eviction.new_files(500, &db).is_empty());
        }
    }
}
