//! One block of a directory, decoded once for many lookups.

use blockraft_blocks::Cid;
use bytes::Bytes;

use crate::dag::dag_pb::visit_links;
use crate::dag::directory::reader::{DecodedDirectory, ReadDirectoryError, plain_metadata};
use crate::dag::hamt::{ShardPosition, hash};
use crate::dag::metadata::Metadata;
use crate::dag::node::ReadNodeError;

/// The links of a plain directory or of one shard. Finds what a [`DirectoryLookup`](crate::dag::directory::DirectoryLookup) finds.
///
/// An index shares no memory with its block.
#[derive(Debug)]
pub struct DirectoryIndex {
    /// The name and then the CID of each link.
    bytes: Vec<u8>,
    /// Sorted by bucket and name. Equal names keep the order of the block.
    links: Vec<LinkOffsets>,
    /// A shard's position in the trie, and its number of hash bits.
    shard: Option<(ShardPosition, u32)>,
    metadata: Metadata,
    block_bytes: usize,
}

/// A block in its role in a directory. Whether a shard is valid depends on its position in the trie.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct DirectoryNode {
    cid: Cid,
    position: ShardPosition,
}

/// Where a name leads from one block.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkTarget {
    /// To the entry with that name.
    Entry(Cid),
    /// To a shard that may have the name.
    Shard(DirectoryNode),
}

/// Offsets into [`DirectoryIndex::bytes`].
#[derive(Clone, Copy, Debug)]
struct LinkOffsets {
    /// Zero in a plain directory.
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
    /// [`ReadDirectoryError`] if the block is not valid in that role.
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

    /// Where `name` leads; `None` if the directory has no such entry.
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

    /// The mode and time in the block.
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
    /// The first block of a directory.
    #[must_use]
    pub const fn root(cid: Cid) -> Self {
        Self { cid, position: ShardPosition::ROOT }
    }

    /// The block.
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
