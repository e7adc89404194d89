//! Lists the blocks, with one shard directory open at a time.

use std::fs::{self, ReadDir};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cid::Cid;
use rustix::fs::Access;

use crate::directory::not_a_file;
use crate::layout::{at, check_access, is_ignored, is_shard};
use crate::sharding::{EXTENSION, Sharding, decode};

#[derive(Debug)]
pub(crate) struct Listing {
    root: PathBuf,
    sharding: Sharding,
    has_started: bool,
    /// The root, and then at most one shard directory.
    open: Vec<(PathBuf, ReadDir)>,
}

impl Listing {
    pub(crate) fn new(root: PathBuf, sharding: Sharding) -> Self {
        Self { root, sharding, has_started: false, open: Vec::new() }
    }

    fn advance(&mut self) -> io::Result<Option<Cid>> {
        if !self.has_started {
            self.has_started = true;
            self.enter(self.root.clone())?;
        }
        loop {
            let Some((directory, entries)) = self.open.last_mut() else { return Ok(None) };
            let entry = match entries.next().transpose().map_err(|error| at(directory, &error)) {
                Ok(Some(entry)) => entry,
                end => {
                    self.open.pop();
                    end?;
                    continue;
                }
            };
            let name = entry.file_name();
            let name = name.to_string_lossy();
            if is_ignored(&name) {
                continue;
            }
            let path = entry.path();
            if let Some(key) = name.strip_suffix(EXTENSION) {
                let cid = self.check(key, &path)?;
                if is_present(&path).map_err(|error| at(&path, &error))? {
                    return Ok(Some(cid));
                }
            } else if self.open.len() == 1 {
                // Other entries are only searched for misplaced blocks, so they needn't be readable directories.
                let entered = self.enter(path);
                if is_shard(&name, self.sharding) {
                    entered?;
                }
            }
        }
    }

    fn enter(&mut self, path: PathBuf) -> io::Result<()> {
        let entries = fs::read_dir(&path).map_err(|error| at(&path, &error))?;
        self.open.push((path, entries));
        Ok(())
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

/// Fails if `get` would be refused. A truncated file is listed, so that its loss is noticed.
fn is_present(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
        Ok(found) if !found.is_file() => Err(not_a_file()),
        Ok(_) => check_access(path, Access::READ_OK).map(|()| true),
    }
}

impl Iterator for Listing {
    type Item = io::Result<Cid>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose()
    }
}
