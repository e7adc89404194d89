//! Changes one entry of a directory. In a sharded directory, only the shards on the path to the entry are rebuilt.

use blockraft_blocks::{Block, Cid};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::{NodeWriter, visit_links};
use crate::dag::directory::builder::{BuildDirectoryError, BuiltUnixFsNode, DirectoryBuilder};
use crate::dag::directory::reader::{DecodedDirectory, Listing, ReadDirectoryError, entry, plain_metadata};
use crate::dag::entry::{Entry, UnsafeName, is_safe_name};
use crate::dag::hamt::{HamtBucket, HamtBuilder, Shard, ShardPosition, TrieRoot};
use crate::dag::metadata::Metadata;
use crate::dag::step::{Step, WantedBlock};
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::dag::unixfs_options::UnixFsOptions;

/// Sets or removes one entry of a directory. The result is the same as building the new entries with
/// [`DirectoryBuilder`].
///
/// A sharded directory keeps its number of buckets, and only a removal can turn it back into a single block. The mode
/// and modification time are preserved.
///
/// ```
/// use blockraft_files::dag::directory::{DirectoryBuilder, DirectoryEdit};
/// use blockraft_files::dag::unixfs_options::UnixFsOptions;
/// use blockraft_files::dag::step::Step;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let empty = DirectoryBuilder::with_unixfs_options(UnixFsOptions::default()).finish()?;
/// let mut edit = DirectoryEdit::set(empty.cid.clone(), UnixFsOptions::default(), empty.clone().into_entry("inner"));
/// assert_eq!(edit.step()?, Step::Need(vec![empty.cid.clone()]));
/// edit.give(&empty.blocks[0].block);
/// assert!(matches!(edit.step()?, Step::Ready(changed) if changed.cid != empty.cid));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DirectoryEdit {
    directory: Cid,
    unixfs_options: UnixFsOptions,
    name: Bytes,
    /// The entry to set; `None` to remove the entry instead.
    entry: Option<Entry>,
    metadata: Metadata,
    /// The HAMT shards read so far on the path from the root to the bucket for `name`.
    way: Vec<Shard>,
    /// The next directory block to read on the path to `name`; `None` once the whole path has been read.
    next: Option<(WantedBlock, ShardPosition)>,
    /// Used on removal to check whether a sharded directory now fits in one block: its listing, the remaining entries
    /// found so far, and their size. Reset to `None` once they exceed the limit.
    rest: Option<(Listing, Vec<Entry>, usize)>,
}

/// Why a directory can't be changed.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum EditDirectoryError {
    /// The DAG isn't a valid directory.
    #[error(transparent)]
    Read(#[from] ReadDirectoryError),
    /// The new name, or another name in the same block, isn't a valid file name.
    #[error(transparent)]
    Name(#[from] UnsafeName),
    /// No directory can be built from the entries.
    #[error(transparent)]
    Build(#[from] BuildDirectoryError),
}

impl DirectoryEdit {
    /// Adds `entry`, in place of an entry with the same name.
    #[must_use]
    pub fn set(directory: Cid, unixfs_options: UnixFsOptions, entry: Entry) -> Self {
        Self { entry: Some(entry.clone()), ..Self::remove(directory, unixfs_options, entry.name) }
    }

    /// Removes the entry `name`, if there is one.
    #[must_use]
    pub fn remove(directory: Cid, unixfs_options: UnixFsOptions, name: Bytes) -> Self {
        let next = Some((WantedBlock::new(directory.clone()), ShardPosition::ROOT));
        Self {
            directory,
            unixfs_options,
            name,
            entry: None,
            metadata: Metadata::NONE,
            way: Vec::new(),
            next,
            rest: None,
        }
    }

    /// Supplies a block. A block that was not requested by the last [`step`](Self::step) is ignored.
    pub fn give(&mut self, block: &Block) {
        if let Some((node, _)) = &mut self.next {
            node.give(block);
        }
        if let Some((listing, ..)) = &mut self.rest {
            listing.give(block);
        }
    }

    /// Advances the edit. Returns the new directory blocks, or a request for the blocks that must be read first.
    ///
    /// # Errors
    ///
    /// [`EditDirectoryError`] at the first invalid node.
    pub fn step(&mut self) -> Result<Step<BuiltUnixFsNode>, EditDirectoryError> {
        if self.entry.is_some() && !is_safe_name(&self.name) {
            return Err(UnsafeName { name: self.name.clone() }.into());
        }
        while let Some((node, position)) = &self.next {
            let Some(bytes) = node.bytes() else { return Ok(Step::Need(vec![node.cid().clone()])) };
            if let Some(metadata) = plain_metadata(node.cid(), bytes, *position)
                && let Some(built) = self.copy_plain(bytes, metadata)
            {
                return Ok(Step::Ready(built));
            }
            let (opened, metadata) = DecodedDirectory::open(node.cid(), bytes, *position)?;
            if self.way.is_empty() {
                self.metadata = metadata;
            }
            match opened {
                // Rebuild the directory from its links in reverse. The builder keeps the last entry added under a name,
                // so the first of several links with one name wins.
                DecodedDirectory::Plain(links) => {
                    return self.anew(links.into_iter().rev().map(entry)).map(Step::Ready);
                }
                DecodedDirectory::Shard(shard) => self.descend(shard),
            }
        }
        while let Some((listing, entries, measure)) = &mut self.rest {
            match listing.step()? {
                Step::Need(cids) => return Ok(Step::Need(cids)),
                Step::Ready(None) => {
                    let entries = entries.clone();
                    return self.anew(entries.into_iter()).map(Step::Ready);
                }
                Step::Ready(Some(entry)) if entry.name == self.name => {}
                Step::Ready(Some(entry)) => {
                    *measure += measure_of(&entry);
                    entries.push(entry);
                    if *measure > self.unixfs_options.profile.directory_bytes_max {
                        self.rest = None;
                    }
                }
            }
        }
        self.along_the_way().map(Step::Ready)
    }

    fn descend(&mut self, shard: Shard) {
        self.next = match shard.find(&self.name) {
            Some(HamtBucket::Shard(cid, position)) => Some((WantedBlock::new(cid), position)),
            Some(HamtBucket::Entry(_)) | None => None,
        };
        self.way.push(shard);
        if self.next.is_none() && self.entry.is_none() && !self.is_surely_large() {
            self.rest = Some((Listing::new(self.directory.clone()).with_blocks_ahead(BLOCKS_AHEAD), Vec::new(), 0));
        }
    }

    /// Whether the directory is certainly too large for one block. Estimates its size, because an exact count would
    /// read many shards. Hashing spreads the entries evenly, so the second shard on the path is a fair sample.
    fn is_surely_large(&self) -> bool {
        let [root, sample, ..] = self.way.as_slice() else { return false };
        let measure: usize = sample.slots().map(measure_of).sum();
        measure.saturating_mul(root.slots().count()) / MARGIN > self.unixfs_options.profile.directory_bytes_max
    }

    /// Fast path for an unsharded directory: copies its links and applies the edit in one pass, without collecting and
    /// sorting them. Returns `None` unless the links are in the builder's canonical form and the result certainly fits
    /// in one block.
    fn copy_plain(&self, old: &[u8], metadata: Metadata) -> Option<BuiltUnixFsNode> {
        let mut writer = NodeWriter::with_capacity(old.len() + self.name.len() + SPARE_BYTES);
        let mut links = 0;
        let mut below = 0_u64;
        let mut push = |cid: &[u8], name: &[u8], size: u64| {
            writer.push(cid, Some(name), Some(size));
            (links, below) = (links + 1, below.saturating_add(size));
        };
        let mut pending = self.entry.as_ref();
        let mut previous = None;
        let mut is_usual = true;
        let visited = visit_links(old, |link| {
            let name = link.name.unwrap_or_default();
            is_usual &= link.size.is_some() && is_safe_name(name) && previous < link.name;
            previous = link.name;
            if let Some(new) = pending.take_if(|new| *new.name <= *name) {
                push(&new.cid.to_bytes(), &new.name, new.total_size);
            }
            if name != self.name {
                push(link.cid_bytes, name, link.size.unwrap_or(0));
            }
        });
        if let Some(new) = pending {
            push(&new.cid.to_bytes(), &new.name, new.total_size);
        }
        let bytes = writer.finish(Some(&metadata.onto(UnixFs::new(UnixFsKind::Directory)).encode()));
        // Neither `DirectorySizeMethod` measures a directory as larger than its encoded block, so a block within the
        // size limit never needs sharding.
        let fits = bytes.len() <= self.unixfs_options.profile.directory_bytes_max
            && self.unixfs_options.directory_links_max.is_none_or(|links_max| links <= links_max);
        (visited.is_ok() && is_usual && fits).then(|| BuiltUnixFsNode::single(&self.unixfs_options, bytes, below))
    }

    /// Rebuilds the directory from `entries`, with the change applied.
    fn anew(&self, entries: impl Iterator<Item = Entry>) -> Result<BuiltUnixFsNode, EditDirectoryError> {
        let mut builder = DirectoryBuilder::with_unixfs_options(self.unixfs_options).with_metadata(self.metadata);
        for entry in entries.filter(|entry| entry.name != self.name).chain(self.entry.clone()) {
            builder.add(entry)?;
        }
        Ok(builder.finish()?)
    }

    fn along_the_way(&self) -> Result<BuiltUnixFsNode, EditDirectoryError> {
        let mut blocks = Vec::new();
        let TrieRoot { cid, total_size } = HamtBuilder::change(
            &self.unixfs_options,
            self.metadata,
            self.way.clone(),
            &self.name,
            self.entry.clone(),
            &mut blocks,
        )
        .map_err(|equal| BuildDirectoryError::EqualHashes { name: equal.name })?;
        Ok(BuiltUnixFsNode { blocks, cid, total_size })
    }
}

fn measure_of(entry: &Entry) -> usize {
    entry.name.len() + entry.cid.to_bytes().len()
}

/// The factor by which a directory's estimated size must exceed the sharding threshold for `is_surely_large` to be
/// true.
const MARGIN: usize = 4;

/// The maximum number of blocks requested at a time.
const BLOCKS_AHEAD: usize = 16;

/// The buffer capacity in bytes to reserve for a new link, not counting its name.
const SPARE_BYTES: usize = 96;
