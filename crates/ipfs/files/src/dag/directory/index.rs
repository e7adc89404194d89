//! One block of a directory, decoded once for many lookups.

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::dag::dag_pb::visit_links;
use crate::dag::directory::reader::{DecodedDirectory, ReadDirectoryError, plain_metadata};
use crate::dag::hamt::{ShardPosition, hash};
use crate::dag::metadata::Metadata;
use crate::dag::node::ReadNodeError;

/// A lookup index over the links of an unsharded directory or of one HAMT shard. Gives the same results as a
/// [`DirectoryLookup`](crate::dag::directory::DirectoryLookup).
///
/// An index shares no memory with its block.
#[derive(Debug)]
pub struct DirectoryIndex {
    /// The name and CID of every link, concatenated.
    bytes: Vec<u8>,
    /// The offsets of each link in `bytes`, sorted by HAMT bucket and name. Links with equal names keep their order in
    /// the block.
    links: Vec<LinkOffsets>,
    /// For a HAMT shard, its position in the trie and the number of hash bits that select a bucket. `None` for an
    /// unsharded directory.
    shard: Option<(ShardPosition, u32)>,
    metadata: Metadata,
    block_bytes: usize,
}

/// Identifies a directory block by its CID and its position in the HAMT. Whether a shard is valid depends on that
/// position.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DirectoryNode {
    cid: Cid,
    position: ShardPosition,
}

/// The result of looking up a name in one directory block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkTarget {
    /// The CID of the entry with that name.
    Entry(Cid),
    /// A child shard in which the lookup must continue.
    Shard(DirectoryNode),
}

/// The offsets of one link's name and CID in [`DirectoryIndex::bytes`].
#[derive(Clone, Copy, Debug)]
struct LinkOffsets {
    /// The link's HAMT bucket; zero in an unsharded directory.
    bucket: u32,
    name_from: u32,
    cid_from: u32,
    end: u32,
}

impl DirectoryIndex {
    /// Decodes `block`, the bytes of `node`.
    ///
    /// # Errors
    ///
    /// [`ReadDirectoryError`] if the block is not a valid directory or shard at `node`'s position.
    pub fn decode(node: &DirectoryNode, block: &Bytes) -> Result<Self, ReadDirectoryError> {
        let DirectoryNode { cid, position } = node;
        let (shard, metadata) = match plain_metadata(cid, block, *position) {
            Some(metadata) => (None, metadata),
            None => match DecodedDirectory::open(cid, block, *position)? {
                (DecodedDirectory::Shard(shard), metadata) => (Some(shard), metadata),
                (DecodedDirectory::Plain(_), metadata) => (None, metadata),
            },
        };
        let mut bytes = Vec::with_capacity(block.len());
        let mut links = Vec::new();
        let mut push = |bucket: usize, name: &[u8], cid: &[u8]| {
            let name_from = bytes.len() as u32;
            bytes.extend_from_slice(name);
            let cid_from = bytes.len() as u32;
            bytes.extend_from_slice(cid);
            links.push(LinkOffsets { bucket: bucket as u32, name_from, cid_from, end: bytes.len() as u32 });
        };
        if let Some(shard) = &shard {
            for (bucket, slot) in &shard.slots {
                push(*bucket, &slot.name, &slot.cid.to_bytes());
            }
        } else {
            visit_links(block, |link| push(0, link.name.unwrap_or_default(), link.cid_bytes))
                .map_err(|source| ReadNodeError::DagPb { cid: cid.clone(), source: Box::new(source) })?;
        }
        links.sort_by_key(|link| (link.bucket, link.name(&bytes)));
        bytes.shrink_to_fit();
        links.shrink_to_fit();
        let shard = shard.map(|shard| (*position, shard.bits));
        Ok(Self { bytes, links, shard, metadata, block_bytes: block.len() })
    }

    /// Looks up `name`, and returns its entry or the child shard to search next; `None` if the directory has no such
    /// entry.
    #[must_use]
    pub fn find(&self, name: &[u8]) -> Option<LinkTarget> {
        let first = match self.shard {
            None => self.links.partition_point(|link| link.name(&self.bytes) < name),
            Some((position, bits)) => {
                let bucket = position.index(hash(name), bits)?;
                let found = self.links.binary_search_by_key(&bucket, |link| link.bucket as usize).ok()?;
                let link = self.links.get(found)?;
                if link.name(&self.bytes).is_empty() {
                    let below = DirectoryNode { cid: link.cid(&self.bytes)?, position: position.below(bucket, bits) };
                    return Some(LinkTarget::Shard(below));
                }
                found
            }
        };
        let link = self.links.get(first).filter(|link| link.name(&self.bytes) == name)?;
        link.cid(&self.bytes).map(LinkTarget::Entry)
    }

    /// The mode and modification time stored in the directory's block.
    #[must_use]
    pub const fn metadata(&self) -> Metadata {
        self.metadata
    }

    /// The length of the decoded block.
    #[must_use]
    pub const fn block_bytes(&self) -> usize {
        self.block_bytes
    }

    /// The memory that the index takes.
    #[must_use]
    pub const fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.bytes.capacity() + self.links.capacity() * size_of::<LinkOffsets>()
    }
}

impl DirectoryNode {
    /// Identifies the root block of the directory `cid`.
    #[must_use]
    pub const fn root(cid: Cid) -> Self {
        Self { cid, position: ShardPosition::ROOT }
    }

    /// The CID of the directory block.
    #[must_use]
    pub const fn cid(&self) -> &Cid {
        &self.cid
    }
}

impl LinkOffsets {
    fn name(self, bytes: &[u8]) -> &[u8] {
        bytes.get(self.name_from as usize..self.cid_from as usize).unwrap_or_default()
    }

    fn cid(self, bytes: &[u8]) -> Option<Cid> {
        Cid::from_bytes(bytes.get(self.cid_from as usize..self.end as usize)?).ok()
    }
}
