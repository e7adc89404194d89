//! Resolves a path to a CID, and determines whether a CID is a file, a directory or a symlink.

use blockraft_blocks::{Cid, CidTarget, Codec};
use bytes::Bytes;
use thiserror::Error;

use crate::access::BlockAccess;
use crate::dag::metadata::Metadata;
use crate::dag::node::{ReadNodeError, UnixFsNode};
use crate::dag::path::{ContentPath, PathResolver, ResolveError};
use crate::dag::unixfs::UnixFsKind;
use crate::decoding::{decode_offloaded, decoding_cost};
use crate::fetch::{FetchError, drive, fetch};

/// Why a path can't be followed to the end.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ResolvePathError {
    /// A block on the way is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// The path can't be resolved.
    #[error(transparent)]
    Path(#[from] ResolveError),
}

/// What a UnixFS root block represents: a file, a directory or a symlink.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Content {
    /// A file; [`cat`](crate::cat()) reads the bytes.
    File {
        /// The file's length in bytes, as its root block declares it.
        bytes: u64,
    },
    /// A directory; [`list`](crate::list()) reads the entries.
    Directory,
    /// A symbolic link.
    Symlink {
        /// The link's target, which is untrusted and may point anywhere.
        target: Bytes,
    },
}

/// Why a root can't be opened as a file, directory or symlink.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum OpenRootError {
    /// The root is absent or unreadable.
    #[error(transparent)]
    Fetch(#[from] FetchError),
    /// Neither a raw block nor a UnixFS node.
    #[error(transparent)]
    Node(#[from] ReadNodeError),
    /// The root is a legacy UnixFS `Metadata` node, which is no longer used.
    #[error("{cid} is neither a file nor a directory: {kind:?}")]
    Kind {
        /// The root.
        cid: Cid,
        /// The node's UnixFS kind.
        kind: UnixFsKind,
    },
}

/// The CID at the end of `path`. Symlinks are not followed, as in kubo.
///
/// # Errors
///
/// [`ResolvePathError`] with the name or block in question.
pub async fn resolve<A: BlockAccess + ?Sized>(access: &A, path: ContentPath) -> Result<Cid, ResolvePathError> {
    drive(access, &mut PathResolver::new(path), PathResolver::step, PathResolver::give).await
}

/// Reads the root `cid`, to tell files, directories and symlinks apart.
///
/// # Errors
///
/// [`OpenRootError`] if the root is absent, or isn't UnixFS.
pub async fn open<A: BlockAccess + ?Sized>(access: &A, cid: &Cid) -> Result<Content, OpenRootError> {
    Ok(open_with_metadata(access, cid).await?.0)
}

/// As [`open`], with the stored mode and modification time.
///
/// # Errors
///
/// As [`open`].
pub async fn open_with_metadata<A: BlockAccess + ?Sized>(
    access: &A,
    cid: &Cid,
) -> Result<(Content, Metadata), OpenRootError> {
    let bytes = match cid.target() {
        CidTarget::Inline(bytes) => bytes.clone(),
        CidTarget::Stored(_) => {
            let blocks = fetch(access, std::slice::from_ref(cid)).await?;
            blocks.first().map(|block| block.bytes().clone()).unwrap_or_default()
        }
    };
    if cid.codec() == Codec::RAW {
        return Ok((Content::File { bytes: bytes.len() as u64 }, Metadata::NONE));
    }
    let cost = decoding_cost(cid.codec(), &bytes);
    let root = cid.clone();
    let message = decode_offloaded(cost, move || UnixFsNode::read(&root, &bytes).map(|node| node.message)).await?;
    let metadata = Metadata::of(&message);
    let content = match message.kind {
        UnixFsKind::File | UnixFsKind::Raw => Content::File { bytes: message.file_size.unwrap_or(0) },
        UnixFsKind::Directory | UnixFsKind::HamtShard => Content::Directory,
        UnixFsKind::Symlink => Content::Symlink { target: message.data.unwrap_or_default() },
        kind @ UnixFsKind::Metadata => return Err(OpenRootError::Kind { cid: cid.clone(), kind }),
    };
    Ok((content, metadata))
}
