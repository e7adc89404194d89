//! Lists the entries of a `blocks` directory, and the block files in its shard directories.

use std::ffi::OsStr;
use std::fs::{self, ReadDir};
use std::io;
use std::path::{Path, PathBuf};

use crate::kubo_layout::names::{EXTENSION, LOST_AND_FOUND};
use crate::kubo_layout::sharding::ShardingScheme;

/// The entries of a directory that may hold blocks, in no particular order and in constant memory. The iterator ends
/// after an error.
///
/// It skips `lost+found` and hidden entries: unfinished writes, snapshots of the volume, or the attributes that macOS copies.
#[derive(Debug)]
pub struct BlockDirectoryEntries {
    rest: Option<ReadDir>,
    level: DirectoryLevel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum DirectoryLevel {
    Root,
    Shard,
}

impl BlockDirectoryEntries {
    /// Lists the entries of the top-level `blocks` directory, including the `SHARDING` file.
    ///
    /// # Errors
    /// The directory can't be read.
    pub fn of_root(root: &Path) -> io::Result<Self> {
        Ok(Self { rest: Some(fs::read_dir(root)?), level: DirectoryLevel::Root })
    }

    /// Lists the entries of a shard directory that have the extension of a block's file.
    ///
    /// # Errors
    /// `NotADirectory` for a file. Otherwise the directory can't be read, or a symbolic link is dangling.
    pub fn of_shard(shard: &Path) -> io::Result<Self> {
        Ok(Self { rest: Some(fs::read_dir(shard)?), level: DirectoryLevel::Shard })
    }
}

impl Iterator for BlockDirectoryEntries {
    type Item = io::Result<Entry>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let entry = match self.rest.as_mut()?.next()? {
                Ok(entry) => Entry(entry.path()),
                Err(error) => {
                    self.rest = None;
                    return Some(Err(error));
                }
            };
            let is_ignored = entry.name().as_encoded_bytes().starts_with(b".") || entry.name() == LOST_AND_FOUND;
            if !is_ignored && (self.level == DirectoryLevel::Root || entry.has_block_extension()) {
                return Some(Ok(entry));
            }
        }
    }
}

/// A file, directory or link. Entries are ordered by their paths.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry(PathBuf);

impl Entry {
    /// The entry's path, including that of the listed directory.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Whether the entry has the name of a shard directory.
    #[must_use]
    pub fn is_shard(&self, sharding: ShardingScheme) -> bool {
        self.name().to_str().is_some_and(|name| sharding.is_shard(name))
    }

    /// Whether the name has the extension of a block file.
    #[must_use]
    pub fn has_block_extension(&self) -> bool {
        self.name().as_encoded_bytes().ends_with(EXTENSION.as_bytes())
    }

    /// The name without the block file extension; `None` if it has another extension, or isn't UTF-8.
    #[must_use]
    pub fn key(&self) -> Option<&str> {
        self.name().to_str()?.strip_suffix(EXTENSION)
    }

    fn name(&self) -> &OsStr {
        self.0.file_name().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::BlockDirectoryEntries;

    #[test]
    fn hidden_entries_and_lost_and_found_are_skipped() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["lost+found", ".temp", "._CIQA.data", "X3"] {
            fs::create_dir(directory.path().join(name)).unwrap();
        }
        let entries =
            BlockDirectoryEntries::of_root(directory.path()).unwrap().map(|entry| entry.unwrap().path().to_owned());
        assert_eq!(Vec::from_iter(entries), [directory.path().join("X3")]);
    }

    #[test]
    fn only_block_files_are_listed_in_a_shard_directory() {
        let directory = tempfile::tempdir().unwrap();
        for name in ["put-123", ".data", "._CIQA.data", "CIQA.data", "CIQB.data.old"] {
            fs::write(directory.path().join(name), "").unwrap();
        }
        let keys = BlockDirectoryEntries::of_shard(directory.path())
            .unwrap()
            .map(|entry| entry.unwrap().key().unwrap().to_owned());
        assert_eq!(Vec::from_iter(keys), ["CIQA"]);
    }
}
