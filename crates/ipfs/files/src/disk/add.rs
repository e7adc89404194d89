//! Turns files, directories and links on the disk into blocks.

use std::io;
use std::path::Path;

use bytes::Bytes;
use rustix::fs::OFlags;
use thiserror::Error;
use tokio::fs::File;

use crate::access::{BlockAccess, BlockAccessError};
use crate::add::{AddedFile, add_file_naming};
use crate::disk::cache::FileCache;
use crate::disk::scan::{DirectoryScan, ReadPathError, ScannedEntry, ScannedEntryKind};
use crate::offload::offload;
use crate::tree::{AddedEntry, TreeBuilder, TreeError, TreeOptions};
use crate::writing::{BlockSink, WriteProgress, write};

/// Why a path wasn't added, or was added only in part.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum AddPathError {
    /// The disk can't be read.
    #[error(transparent)]
    Read(#[from] ReadPathError),
    /// The paths don't form a valid tree.
    #[error(transparent)]
    Tree(#[from] TreeError),
    /// The blocks can't be stored.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
}

/// Adds a file, a link or a whole directory, and returns the root once all blocks are stored.
///
/// Symbolic links stay links. If `path` itself is a pipe, `/dev/stdin` or in `/dev/fd`, its data become a file. Nothing is
/// pinned: in a cluster, call the function inside of [`keep()`](crate::keep()).
///
/// # Errors
///
/// [`AddPathError`]; some of the blocks may be stored.
pub async fn add_path<A: BlockAccess + ?Sized>(
    access: &A,
    path: &Path,
    options: TreeOptions,
    watch: &(dyn Fn(WriteProgress) + Send + Sync),
) -> Result<AddedEntry, AddPathError> {
    let produce = |sink: BlockSink| async move {
        let mut tree = TreeBuilder::new(&sink, options);
        insert_path(&mut tree, path).await?;
        Ok(tree.finish().await?.entries.pop().expect("one path gives one root, which comes last"))
    };
    write(access, watch, produce).await?.0
}

/// As [`add_path`], for one of several top-level entries of a tree. Returns the name of the entry.
///
/// # Errors
///
/// [`AddPathError`]; the tree may hold some of the entries.
pub async fn insert_path(tree: &mut TreeBuilder<'_>, path: &Path) -> Result<Bytes, AddPathError> {
    insert(tree, path, None).await
}

/// As [`insert_path`], without reading the files that `cache` knows as unchanged.
///
/// # Errors
///
/// As [`insert_path`].
pub async fn insert_changed(
    tree: &mut TreeBuilder<'_>,
    path: &Path,
    cache: &mut FileCache,
) -> Result<Bytes, AddPathError> {
    insert(tree, path, Some(cache)).await
}

async fn insert(
    tree: &mut TreeBuilder<'_>,
    path: &Path,
    mut cache: Option<&mut FileCache>,
) -> Result<Bytes, AddPathError> {
    let sink = tree.sink;
    let options = tree.options();
    let mut scan = DirectoryScan::new(path, options);
    let mut name = None;
    loop {
        let batch: Vec<_>;
        (batch, scan) = offload(move || (scan.by_ref().take(SCANNED_AT_ONCE).collect(), scan)).await;
        if batch.is_empty() {
            return Ok(name.unwrap_or_default());
        }
        for found in batch {
            let found = found?;
            let in_tree = found.in_tree.clone();
            let own = found.own;
            name.get_or_insert_with(|| in_tree.clone());
            match found.kind {
                ScannedEntryKind::Directory => tree.insert_directory_with(in_tree, own).await?,
                ScannedEntryKind::Link { target } => tree.insert_link(in_tree, target, own).await?,
                ScannedEntryKind::File { .. } => {
                    let file = add_found(sink, &found, options, cache.as_deref_mut()).await;
                    let file = file.map_err(|source| ReadPathError { path: found.on_disk, source })?;
                    tree.insert_file(in_tree, file).await?;
                }
            }
        }
    }
}

async fn add_found(
    sink: &BlockSink,
    found: &ScannedEntry,
    options: TreeOptions,
    cache: Option<&mut FileCache>,
) -> io::Result<AddedFile> {
    let mut cached = cache.and_then(|cache| Some((cache.key(found, options)?, cache)));
    if let Some(file) = cached.as_mut().and_then(|(key, cache)| cache.reuse(key, found.status.len())) {
        return Ok(file);
    }
    // A symlink or a pipe may have replaced the regular file since the scan, so don't follow links or block while
    // opening it.
    let flags = if found.status.is_file() { OFlags::NOFOLLOW | OFlags::NONBLOCK } else { OFlags::empty() };
    let file = File::options().read(true).custom_flags(flags.bits().cast_signed()).open(&found.on_disk).await?;
    let mut blocks = Vec::new();
    let is_cached = cached.is_some();
    let note = |name| blocks.extend(is_cached.then_some(name));
    let file = add_file_naming(sink, file, options.unixfs_options(), options.stored_metadata(found.own), note).await?;
    if let Some((key, cache)) = cached.filter(|_| file.file_size == found.status.len()) {
        cache.remember(&key, &file, &blocks);
    }
    Ok(file)
}

/// The number of entries that are scanned per switch to a blocking thread.
const SCANNED_AT_ONCE: usize = 16;
