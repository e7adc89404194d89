//! Records the keys that the current round has most recently announced in the DHT. After a restart, they are skipped
//! even though the round's saved position is still before them.
//!
//! Keys from the last second before a restart, and up to 8,192 in flight per batch, are sent again.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::dht::space::KeyspacePoint;

/// A file that records which keys an announcement round has announced. Each entry is a key's point in the DHT keyspace,
/// XORed with the round's salt. An entry from an older round, or a damaged one, therefore matches no key, so the file
/// needn't be synced.
#[derive(Clone)]
pub(crate) struct AnnounceReceipts {
    path: PathBuf,
    salt: u64,
    /// The number of bytes retained when the file is trimmed. The file grows to twice this size, and then loses its
    /// older half.
    kept_bytes: usize,
}

impl AnnounceReceipts {
    pub(crate) fn new(dir: &Path, salt: u64, kept: usize) -> Self {
        Self { path: dir.join("receipts"), salt, kept_bytes: kept.saturating_mul(ENTRY_BYTES) }
    }

    pub(crate) fn read(&self) -> HashSet<KeyspacePoint> {
        let bytes = fs::read(&self.path).unwrap_or_default();
        bytes.as_chunks().0.iter().map(|entry| u64::from_be_bytes(*entry) ^ self.salt).collect()
    }

    /// Appends `points` to the file, overwriting a partially written last entry if there is one.
    pub(crate) fn append(&self, points: &[KeyspacePoint]) -> io::Result<()> {
        let mut file = File::options().create(true).truncate(false).write(true).open(&self.path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length - length % ENTRY_BYTES as u64))?;
        file.write_all(&points.iter().flat_map(|point| (point ^ self.salt).to_be_bytes()).collect::<Vec<_>>())?;
        if (self.kept_bytes as u64) < file.stream_position()? / 2 {
            let bytes = fs::read(&self.path)?;
            fs::write(&self.path, bytes.split_at(bytes.len().saturating_sub(self.kept_bytes)).1)?;
        }
        Ok(())
    }
}

const ENTRY_BYTES: usize = size_of::<KeyspacePoint>();
