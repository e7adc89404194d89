//! The keys that a round has announced last. A restart skips them, although the position hasn't passed them.
//!
//! Keys from the last second before a restart, and up to 8,192 in flight per batch, are sent again.

use std::collections::HashSet;
use std::fs::{self, File};
use std::io::{self, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use crate::dht::space::KeyspacePoint;

/// A file of points, each XORed with the salt of its round. So an old or damaged entry matches no key, and nothing is synced.
#[derive(Clone)]
pub(crate) struct AnnounceReceipts {
    path: PathBuf,
    salt: u64,
    /// The file grows to twice this length, and then loses its older half.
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

    /// Overwrites a torn entry at the end.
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
