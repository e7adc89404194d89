//! Builds the blocks of a directory from its entries.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use bytes::Bytes;
use thiserror::Error;

use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::entry::{Entry, UnsafeName, is_safe_name};
use crate::dag::hamt::{HamtBuilder, TrieRoot};
use crate::dag::metadata::Metadata;
use crate::dag::profile::{BlockWithCid, DirectorySizeMethod, UnixFsProfile};
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::dag::unixfs_options::UnixFsOptions;

/// Makes the blocks of a directory. Without entries the result is the empty directory.
///
/// ```
/// use blockraft_files::dag::directory::DirectoryBuilder;
/// use blockraft_files::dag::profile::UnixFsProfile;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let empty = DirectoryBuilder::new(UnixFsProfile::default()).finish()?;
/// assert_eq!(empty.cid.to_string(), "bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354");
///
/// let mut parent = DirectoryBuilder::new(UnixFsProfile::default());
/// parent.add(empty.into_entry("a directory"))?;
/// assert_eq!(parent.finish()?.blocks.len(), 1);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct DirectoryBuilder {
    unixfs_options: UnixFsOptions,
    metadata: Metadata,
    entries: BTreeMap<Bytes, (Cid, u64)>,
}

/// The blocks of a directory or symlink, and the root's CID.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BuiltUnixFsNode {
    /// The blocks, the root last, without the blocks of the entries and without inlined blocks.
    pub blocks: Vec<BlockWithCid>,
    /// The root.
    pub cid: Cid,
    /// The total size in bytes of all blocks in the DAG, including those of the directory's entries.
    pub total_size: u64,
}

/// Why a directory can't be built.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum BuildDirectoryError {
    /// Two names have the same 64-bit hash, which in practice happens only on purpose.
    #[error("{:?} has the hash of another name in the directory", String::from_utf8_lossy(name))]
    EqualHashes {
        /// One of the colliding names.
        name: Bytes,
    },
}

impl DirectoryBuilder {
    /// A directory without entries.
    #[must_use]
    pub const fn new(profile: UnixFsProfile) -> Self {
        Self::with_unixfs_options(UnixFsOptions::new(profile))
    }

    /// An empty directory, with the full set of options.
    #[must_use]
    pub const fn with_unixfs_options(unixfs_options: UnixFsOptions) -> Self {
        Self { unixfs_options, metadata: Metadata::NONE, entries: BTreeMap::new() }
    }

    /// Stores a mode and a modification time in the directory's root block.
    #[must_use]
    pub const fn with_metadata(mut self, metadata: Metadata) -> Self {
        self.metadata = metadata;
        self
    }

    /// Adds an entry, and returns the entry with the same name that it replaces, if any.
    ///
    /// # Errors
    ///
    /// [`UnsafeName`] for names that aren't valid file names; see [`is_safe_name`].
    pub fn add(&mut self, entry: Entry) -> Result<Option<Entry>, UnsafeName> {
        let Entry { name, cid, total_size } = entry;
        if !is_safe_name(&name) {
            return Err(UnsafeName { name });
        }
        let earlier = self.entries.insert(name.clone(), (cid, total_size));
        Ok(earlier.map(|(cid, total_size)| Entry { name, cid, total_size }))
    }

    /// Builds the directory: a single block, or a HAMT of shards if it exceeds the size or link limit in the options.
    ///
    /// # Errors
    ///
    /// [`BuildDirectoryError`] if two names have the same HAMT hash.
    pub fn finish(self) -> Result<BuiltUnixFsNode, BuildDirectoryError> {
        let Self { unixfs_options, metadata, entries } = self;
        let profile = unixfs_options.profile;
        let has_few = unixfs_options.directory_links_max.is_none_or(|links_max| entries.len() <= links_max);
        let names_and_cids = |(name, (cid, _)): (&Bytes, &(Cid, u64))| name.len() + cid.to_bytes().len();
        let measure: usize = entries.iter().map(names_and_cids).sum();
        // Try to encode the directory as a single block, unless its names and CIDs alone exceed the size limit: it
        // would then be sharded under either `DirectorySizeMethod`.
        if has_few && measure <= profile.directory_bytes_max {
            let link = |(name, (cid, size)): (&Bytes, &(Cid, u64))| PbLink {
                name: Some(name.clone()),
                cid: cid.clone(),
                size: Some(*size),
            };
            let data = Some(metadata.onto(UnixFs::new(UnixFsKind::Directory)).encode().into());
            let bytes = PbNode { links: entries.iter().map(link).collect(), data }.encode();
            let fits = match profile.directory_measure {
                DirectorySizeMethod::NamesAndCids => true,
                DirectorySizeMethod::Block => bytes.len() <= profile.directory_bytes_max,
            };
            if fits {
                // Add with saturation: the entries' sizes may come from untrusted blocks, and an overflow must not
                // panic.
                let below = entries.values().fold(0_u64, |sum, (_, size)| sum.saturating_add(*size));
                return Ok(BuiltUnixFsNode::single(&unixfs_options, bytes, below));
            }
        }
        let mut blocks = Vec::new();
        let entries = entries.into_iter().map(|(name, (cid, total_size))| Entry { name, cid, total_size });
        let TrieRoot { cid, total_size } = HamtBuilder::build(&unixfs_options, metadata, entries, &mut blocks)
            .map_err(|equal| BuildDirectoryError::EqualHashes { name: equal.name })?;
        Ok(BuiltUnixFsNode { blocks, cid, total_size })
    }
}

/// Makes a symbolic link. The target is not checked, and may lead anywhere.
#[must_use]
pub fn symlink(profile: &UnixFsProfile, target: impl Into<Bytes>) -> BuiltUnixFsNode {
    symlink_with(&UnixFsOptions::new(*profile), target, Metadata::NONE)
}

/// As [`symlink`], but takes the full `UnixFsOptions` and stores a modification time. As in Kubo, a symlink has no
/// mode.
#[must_use]
pub fn symlink_with(unixfs_options: &UnixFsOptions, target: impl Into<Bytes>, metadata: Metadata) -> BuiltUnixFsNode {
    let message = UnixFs { data: Some(target.into()), modified: metadata.modified, ..UnixFs::new(UnixFsKind::Symlink) };
    let node = PbNode { links: Vec::new(), data: Some(message.encode().into()) };
    BuiltUnixFsNode::single(unixfs_options, node.encode(), 0)
}

impl BuiltUnixFsNode {
    /// The entry for this node in its parent directory.
    #[must_use]
    pub fn into_entry(self, name: impl Into<Bytes>) -> Entry {
        Entry { name: name.into(), cid: self.cid, total_size: self.total_size }
    }

    pub(super) fn single(unixfs_options: &UnixFsOptions, bytes: Vec<u8>, below: u64) -> Self {
        let total_size = below.saturating_add(bytes.len() as u64);
        let mut blocks = Vec::new();
        let cid = unixfs_options.name_node(bytes).put_into(&mut blocks);
        Self { blocks, cid, total_size }
    }
}
