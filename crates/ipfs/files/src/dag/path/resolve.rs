//! Resolves a content path to a CID, one segment at a time.

use std::vec;

use blockraft_blocks::{Block, Cid, Codec};
use bytes::Bytes;
use thiserror::Error;

use crate::dag::directory::{DirectoryLookup, ReadDirectoryError};
use crate::dag::path::parse::ContentPath;
use crate::dag::step::Step;

/// Follows a path to the CID that its last name refers to.
///
/// Symlinks are not followed, as in kubo.
///
/// ```
/// use blockraft_files::dag::directory::DirectoryBuilder;
/// use blockraft_files::dag::path::{ContentPath, PathResolver};
/// use blockraft_files::dag::profile::UnixFsProfile;
/// use blockraft_files::dag::step::Step;
///
/// # fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let empty = DirectoryBuilder::new(UnixFsProfile::default()).finish()?;
/// let mut parent = DirectoryBuilder::new(UnixFsProfile::default());
/// parent.add(empty.clone().into_entry("a directory"))?;
/// let parent = parent.finish()?;
///
/// let path: ContentPath = format!("/ipfs/{}/a directory", parent.cid).parse()?;
/// let mut resolver = PathResolver::new(path);
/// assert_eq!(resolver.step()?, Step::Need(vec![parent.cid]));
/// resolver.give(&parent.blocks[0].block);
/// assert_eq!(resolver.step()?, Step::Ready(empty.cid));
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct PathResolver {
    cid: Cid,
    names: vec::IntoIter<Bytes>,
    /// The path segment being resolved, and its lookup in the directory `cid`.
    current: Option<(Bytes, DirectoryLookup)>,
}

/// Why a path can't be resolved.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum ResolveError {
    /// A directory has no entry for a path segment.
    #[error("no {:?} in {directory}", String::from_utf8_lossy(name))]
    Absent {
        /// The CID of the directory that has no entry of this name.
        directory: Box<Cid>,
        /// The missing name.
        name: Bytes,
    },
    /// A path segment can't be looked up, because its parent is a file or a damaged directory.
    #[error("can't look for {:?}", String::from_utf8_lossy(name))]
    Directory {
        /// The path segment that couldn't be looked up.
        name: Bytes,
        /// The cause.
        source: Box<ReadDirectoryError>,
    },
    /// A path segment can't be looked up, because its parent isn't dag-pb (dag-cbor, for example).
    #[error("can't look for {:?} in {cid}: paths can't be resolved through codec {}", String::from_utf8_lossy(name), cid.codec())]
    Codec {
        /// The CID of the parent block, which isn't dag-pb.
        cid: Box<Cid>,
        /// The path segment that couldn't be looked up.
        name: Bytes,
    },
}

impl PathResolver {
    /// Starts at the root of `path`.
    #[must_use]
    pub fn new(path: ContentPath) -> Self {
        Self { cid: path.root, names: path.names.into_iter(), current: None }
    }

    /// Supplies a block. A block that was not requested by the last [`step`](Self::step) is ignored.
    pub fn give(&mut self, block: &Block) {
        if let Some((_, lookup)) = &mut self.current {
            lookup.give(block);
        }
    }

    /// Advances the resolution. Returns the CID at the end of the path, or a request for the next block.
    ///
    /// # Errors
    ///
    /// [`ResolveError`] with the path segment that failed.
    pub fn step(&mut self) -> Result<Step<Cid>, ResolveError> {
        loop {
            let (name, mut lookup) = match self.current.take() {
                Some(current) => current,
                None => match self.names.next() {
                    Some(name) => (name.clone(), self.begin(name)?),
                    None => return Ok(Step::Ready(self.cid.clone())),
                },
            };
            match lookup.step() {
                Ok(Step::Need(cids)) => {
                    self.current = Some((name, lookup));
                    return Ok(Step::Need(cids));
                }
                Ok(Step::Ready(Some(entry))) => self.cid = entry.cid,
                Ok(Step::Ready(None)) => {
                    return Err(ResolveError::Absent { directory: Box::new(self.cid.clone()), name });
                }
                Err(source) => return Err(ResolveError::Directory { name, source: Box::new(source) }),
            }
        }
    }

    /// Starts looking up `name` in the current block, which must be dag-pb.
    fn begin(&self, name: Bytes) -> Result<DirectoryLookup, ResolveError> {
        match self.cid.codec() {
            Codec::DAG_PB => Ok(DirectoryLookup::new(self.cid.clone(), name)),
            _ => Err(ResolveError::Codec { cid: Box::new(self.cid.clone()), name }),
        }
    }
}
