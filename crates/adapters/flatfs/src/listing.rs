//! Lists the blocks, with one shard directory open at a time.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use blockraft_blocks::kubo_layout::entries::{BlockDirectoryEntries, Entry};
use blockraft_blocks::kubo_layout::names::{decode_key, encode_key};
use blockraft_blocks::kubo_layout::sharding::ShardingScheme;
use cid::Cid;
use cid::multihash::Multihash;

use crate::directory::not_a_file;
use crate::layout::{at, check_readable};

#[derive(Debug)]
pub(crate) struct BlockListing {
    root: PathBuf,
    sharding: ShardingScheme,
    has_started: bool,
    /// The stack of directories being listed: the store's root, and then at most one subdirectory.
    open: Vec<(PathBuf, BlockDirectoryEntries)>,
}

impl BlockListing {
    pub(crate) fn new(root: PathBuf, sharding: ShardingScheme) -> Self {
        Self { root, sharding, has_started: false, open: Vec::new() }
    }

    fn advance(&mut self) -> io::Result<Option<Cid>> {
        if !self.has_started {
            self.has_started = true;
            self.enter(self.root.clone(), BlockDirectoryEntries::of_root)?;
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
            let path = entry.path();
            if entry.has_block_extension() {
                let cid = self.check(&entry)?;
                if is_present(path).map_err(|error| at(path, &error))? {
                    return Ok(Some(cid));
                }
            } else {
                // This entry isn't a block file, so try to list it as a directory. Report a failure only for a shard
                // directory: other entries are searched only for misplaced blocks, so they needn't be readable
                // directories.
                let entered = self.enter(path.to_owned(), BlockDirectoryEntries::of_shard);
                if entry.is_shard(self.sharding) {
                    entered?;
                }
            }
        }
    }

    fn enter(&mut self, path: PathBuf, list: fn(&Path) -> io::Result<BlockDirectoryEntries>) -> io::Result<()> {
        let entries = list(&path).map_err(|error| at(&path, &error))?;
        self.open.push((path, entries));
        Ok(())
    }

    fn check(&self, entry: &Entry) -> io::Result<Cid> {
        let path = entry.path();
        let invalid = |text: &str| at(path, &io::Error::new(ErrorKind::InvalidData, text));
        let cid = entry.key().and_then(decode).ok_or_else(|| {
            invalid(
                "the name is not a multihash: if the repository is from before Kubo 0.12, migrate it with `ipfs daemon \
                 --migrate`; otherwise move the file out of the store",
            )
        })?;
        let expected = self.root.join(self.sharding.block_paths(&cid).file);
        if expected != path {
            return Err(invalid(&format!("the file is in the wrong directory: move it to {}", expected.display())));
        }
        Ok(cid)
    }
}

/// Decodes a block's file name (without its extension) to a CID with the raw codec. Returns `None` unless the name is
/// exactly what [`ShardingScheme::block_paths`] would use for that CID.
pub(crate) fn decode(key: &str) -> Option<Cid> {
    let cid = Cid::new_v1(RAW, Multihash::from_bytes(&decode_key(key)?).ok()?);
    (encode_key(&cid) == key).then_some(cid)
}

/// Whether a block's file should be listed. Fails if `get` would be denied access. A truncated file is listed, so that
/// its loss is noticed.
fn is_present(path: &Path) -> io::Result<bool> {
    match fs::metadata(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(error),
        Ok(found) if !found.is_file() => Err(not_a_file()),
        Ok(_) => check_readable(path).map(|()| true),
    }
}

impl Iterator for BlockListing {
    type Item = io::Result<Cid>;

    fn next(&mut self) -> Option<Self::Item> {
        self.advance().transpose()
    }
}

/// The multicodec number of raw bytes.
pub(crate) const RAW: u64 = 0x55;
