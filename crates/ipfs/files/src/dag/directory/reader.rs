//! Looks up and lists the entries of a directory, and requests blocks as they are needed.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, Cid, Codec};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::{PbLink, peek_data, visit_links};
use crate::dag::entry::Entry;
use crate::dag::hamt::{HamtBucket, Shard, ShardPosition};
use crate::dag::metadata::Metadata;
use crate::dag::node::{ReadNodeError, UnixFsNode};
use crate::dag::step::{Step, WantedBlock};
use crate::dag::unixfs::{UnixFs, UnixFsKind};

/// Looks up a name in a directory, plain or sharded.
///
/// ```
/// use blockraft_files::dag::directory::{DirectoryBuilder, DirectoryLookup};
/// use blockraft_files::dag::profile::UnixFsProfile;
/// use blockraft_files::dag::step::Step;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let directory = DirectoryBuilder::new(UnixFsProfile::default()).finish()?;
/// let mut lookup = DirectoryLookup::new(directory.cid.clone(), "notes.txt");
/// assert_eq!(lookup.step()?, Step::Need(vec![directory.cid]));
/// lookup.give(&directory.blocks[0].block);
/// assert_eq!(lookup.step()?, Step::Ready(None));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DirectoryLookup {
    name: Bytes,
    node: WantedBlock,
    position: ShardPosition,
}

/// Lists a directory: by name if plain, by the hashes of the names if sharded.
///
/// Names are unique: of entries with the same name, only the first is listed, as a [`DirectoryLookup`] finds the first.
#[derive(Clone, Debug)]
pub struct Listing {
    /// The entries and shards that have yet to be listed, with the next one on top.
    stack: Vec<DirectoryListingItem>,
    blocks_ahead: usize,
}

#[derive(Clone, Debug)]
enum DirectoryListingItem {
    Entry(Entry),
    Node(WantedBlock, ShardPosition),
}

/// Why a DAG can't be read as a directory.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ReadDirectoryError {
    /// A block isn't a valid UnixFS node.
    #[error(transparent)]
    Node(#[from] ReadNodeError),
    /// The node is a file, a symlink or another kind that isn't a directory.
    #[error("{cid} is not a directory: {kind:?}")]
    Kind {
        /// The block.
        cid: Cid,
        /// The node's actual kind.
        kind: UnixFsKind,
    },
    /// A shard with entries in wrong buckets, or with parameters unknown to IPFS.
    #[error("{cid} is not a valid HAMT shard of a directory")]
    Shard {
        /// The block.
        cid: Cid,
    },
}

impl DirectoryLookup {
    /// Looks for `name` in `directory`.
    #[must_use]
    pub fn new(directory: Cid, name: impl Into<Bytes>) -> Self {
        Self { name: name.into(), node: WantedBlock::new(directory), position: ShardPosition::ROOT }
    }

    /// Supplies a block. A block that was not requested by the last [`step`](Self::step) is ignored.
    pub fn give(&mut self, block: &Block) {
        self.node.give(block);
    }

    /// Advances the lookup. Returns the entry, a request for the next block, or `None` if the name isn't in the
    /// directory.
    ///
    /// # Errors
    ///
    /// [`ReadDirectoryError`] at the first bad node.
    pub fn step(&mut self) -> Result<Step<Option<Entry>>, ReadDirectoryError> {
        loop {
            let Some(bytes) = self.node.bytes() else { return Ok(Step::Need(vec![self.node.cid().clone()])) };
            let found = if plain_metadata(self.node.cid(), bytes, self.position).is_none()
                && let DecodedDirectory::Shard(shard) = DecodedDirectory::open(self.node.cid(), bytes, self.position)?.0
            {
                shard.find(&self.name)
            } else {
                self.find_plain(bytes)?.map(HamtBucket::Entry)
            };
            match found {
                Some(HamtBucket::Shard(cid, position)) => {
                    self.node = WantedBlock::new(cid);
                    self.position = position;
                }
                Some(HamtBucket::Entry(entry)) => {
                    return Ok(Step::Ready(Some(entry).filter(|it| it.name == self.name)));
                }
                None => return Ok(Step::Ready(None)),
            }
        }
    }

    /// Validates all links of an unsharded directory, and returns the first with the wanted name.
    fn find_plain(&self, bytes: &Bytes) -> Result<Option<Entry>, ReadDirectoryError> {
        let mut found = None;
        let visited = visit_links(bytes, |link| {
            if found.is_none() && link.name.unwrap_or_default() == self.name {
                found = Some(entry(link.shared(bytes)));
            }
        });
        visited.map_err(|source| ReadNodeError::DagPb { cid: self.node.cid().clone(), source: Box::new(source) })?;
        Ok(found)
    }
}

impl Listing {
    /// Lists `directory`.
    #[must_use]
    pub fn new(directory: Cid) -> Self {
        Self {
            stack: vec![DirectoryListingItem::Node(WantedBlock::new(directory), ShardPosition::ROOT)],
            blocks_ahead: 1,
        }
    }

    /// Requests up to `blocks` blocks at a time. That many may be buffered per level of the tree.
    #[must_use]
    pub fn with_blocks_ahead(mut self, blocks: usize) -> Self {
        self.blocks_ahead = blocks.max(1);
        self
    }

    /// Supplies a block. Blocks that were not requested by the last [`step`](Self::step) are ignored.
    pub fn give(&mut self, block: &Block) {
        for item in self.stack.iter_mut().rev().filter(|item| item.is_node()).take(self.blocks_ahead) {
            match item {
                DirectoryListingItem::Node(node, _) => node.give(block),
                DirectoryListingItem::Entry(_) => {}
            }
        }
    }

    /// The next entry, a request for blocks, or `None` after the last entry.
    ///
    /// # Errors
    ///
    /// [`ReadDirectoryError`] at the first bad node.
    pub fn step(&mut self) -> Result<Step<Option<Entry>>, ReadDirectoryError> {
        loop {
            let (node, position) = match self.stack.pop() {
                None => return Ok(Step::Ready(None)),
                Some(DirectoryListingItem::Entry(entry)) => return Ok(Step::Ready(Some(entry))),
                Some(DirectoryListingItem::Node(node, position)) => (node, position),
            };
            let Some(bytes) = node.bytes() else {
                self.stack.push(DirectoryListingItem::Node(node, position));
                return Ok(Step::Need(self.missing()));
            };
            match DecodedDirectory::open(node.cid(), bytes, position)?.0 {
                DecodedDirectory::Plain(links) => {
                    let mut names = BTreeSet::new();
                    let mut entries: Vec<DirectoryListingItem> = Vec::with_capacity(links.len());
                    let unique = links.into_iter().map(entry).filter(|entry| names.insert(entry.name.clone()));
                    entries.extend(unique.map(DirectoryListingItem::Entry));
                    self.stack.extend(entries.into_iter().rev());
                }
                DecodedDirectory::Shard(shard) => {
                    self.stack.extend(shard.into_buckets().rev().map(|bucket| match bucket {
                        HamtBucket::Entry(entry) => DirectoryListingItem::Entry(entry),
                        HamtBucket::Shard(cid, position) => DirectoryListingItem::Node(WantedBlock::new(cid), position),
                    }));
                }
            }
        }
    }

    fn missing(&self) -> Vec<Cid> {
        let nodes = self.stack.iter().rev().filter(|item| item.is_node()).take(self.blocks_ahead);
        let missing = nodes.filter_map(|item| match item {
            DirectoryListingItem::Node(node, _) => node.bytes().is_none().then(|| node.cid().clone()),
            DirectoryListingItem::Entry(_) => None,
        });
        missing.collect()
    }
}

impl DirectoryListingItem {
    const fn is_node(&self) -> bool {
        matches!(self, Self::Node(..))
    }
}

/// A node of a directory.
pub(super) enum DecodedDirectory {
    Plain(Vec<PbLink>),
    Shard(Shard),
}

impl DecodedDirectory {
    pub(super) fn open(
        cid: &Cid,
        bytes: &Bytes,
        position: ShardPosition,
    ) -> Result<(Self, Metadata), ReadDirectoryError> {
        let UnixFsNode { links, message } = UnixFsNode::read(cid, bytes)?;
        match message.kind {
            UnixFsKind::Directory if position == ShardPosition::ROOT => {
                Ok((Self::Plain(links), Metadata::of(&message)))
            }
            UnixFsKind::HamtShard => Shard::open(links, &message, position)
                .map(|shard| (Self::Shard(shard), Metadata::of(&message)))
                .ok_or_else(|| ReadDirectoryError::Shard { cid: cid.clone() }),
            kind @ (UnixFsKind::Directory
            | UnixFsKind::Raw
            | UnixFsKind::File
            | UnixFsKind::Metadata
            | UnixFsKind::Symlink) => Err(ReadDirectoryError::Kind { cid: cid.clone(), kind }),
        }
    }
}

/// Returns the metadata of a node that would [open](DecodedDirectory::open) as an unsharded directory, and `None` for
/// any other node. Doesn't decode or validate the links.
pub(super) fn plain_metadata(cid: &Cid, bytes: &Bytes, position: ShardPosition) -> Option<Metadata> {
    if position != ShardPosition::ROOT || cid.codec() != Codec::DAG_PB {
        return None;
    }
    let message = UnixFs::decode(&peek_data(bytes)?).ok()?;
    (message.kind == UnixFsKind::Directory).then(|| Metadata::of(&message))
}

pub(super) fn entry(link: PbLink) -> Entry {
    Entry { name: link.name.unwrap_or_default(), cid: link.cid, total_size: link.size.unwrap_or(0) }
}
