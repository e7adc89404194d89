//! Lists the blocks, with one shard directory open at a time.

use std::fs::{self, ReadDir};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cid::Cid;

use crate::directory::{DISK_USAGE, LOST_AND_FOUND, TEMPORARY, at};
use crate::sharding::{EXTENSION, Sharding, decode};

#[derive(Debug)]
pub(crate) struct Listing {
    root: PathBuf,
    sharding: Sharding,
    /// The directory to open next.
    pending: Option<PathBuf>,
    /// The root, and then at most one shard directory.
    open: Vec<(PathBuf, ReadDir)>,
}

impl Listing {
    pub(crate) fn new(root: PathBuf, sharding: Sharding) -> Self {
        Self { pending: Some(root.clone()), root, sharding, open: Vec::new() }
    }

    fn advance(&mut self) -> io::Result<Option<Cid>> {
        loop {
            if let Some(path) = self.pending.take() {
                let entries = fs::read_dir(&path).map_err(|error| at(&path, &error))?;
                self.open.push((path, entries));
            }
            let Some((directory, entries)) = self.open.last_mut() else { return Ok(None) };
            let entry = match entries.next().transpose().map_err(|error| at(directory, &error)) {
                Ok(Some(entry)) => entry,
                end => {
                    self.open.pop();
                    end?;
                    continue;
                }
            };
            let (name, path) = (entry.file_name(), entry.path());
            if let Some(key) = name.to_string_lossy().strip_suffix(EXTENSION) {
                return self.check(key, &path).map(Some);
            }
            // A concurrent put may delete the cache file at any moment.
            let may_be_shard =
                self.open.len() == 1 && [TEMPORARY, LOST_AND_FOUND, DISK_USAGE].iter().all(|other| name != *other);
            if may_be_shard && fs::metadata(&path).map_err(|error| at(&path, &error))?.is_dir() {
                self.pending = Some(path);
            }
        }
    }

    fn check(&self, key: &str, path: &Path) -> io::Result<Cid> {
        let invalid = |text: &str| at(path, &io::Error::new(ErrorKind::InvalidData, text));
        let cid = decode(key).ok_or_else(|| {
            invalid(
                "the name is not a multihash: if the repository is from before Kubo 0.12, migrate it with `ipfs daemon \
                 --migrate`; otherwise move the file out of the store",
            )
        })?;
        let expected = self.root.join(self.sharding.place(&cid).file);
        if expected != path {
            return Err(invalid(&format!("the file is in the wrong directory: move it to {}", expected.display())));
        }
        Ok(cid)
    }
}

impl Iterator for Listing {
    type Item = io::Result<Cid>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose()
    }
}
