//! Applies MFS changes to a working copy of the tree, following the rules of Kubo's `ipfs files`.

use std::{fmt, io};

use blockraft_blocks::{Cid, Codec};
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use tokio::io::AsyncRead;

use crate::access::BlockAccess;
use crate::cat::cat;
use crate::dag::entry::Entry;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::list::{ListError, list};
use crate::mfs::change::{Change, CopySource, WriteOptions, WrittenFile};
use crate::mfs::cid_format::CidFormat;
use crate::mfs::error::MfsError;
use crate::mfs::file_writer::{read_pieces, write_file};
use crate::mfs::path::MfsPath;
use crate::mfs::stat::{MfsStat, encode, leaf, read_node};
use crate::mfs::tree::{MfsTree, empty_directory};
use crate::tree::EntryKind;
use crate::writing::put;

/// A working copy of the MFS tree, to which changes are applied. The changed directories stay in memory until
/// [`store`](Self::store).
pub struct MfsDraft<'a> {
    tree: MfsTree<'a>,
    only_adds: bool,
}

/// The result of storing an `MfsDraft`.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct StoredMfsDraft {
    /// The new root.
    pub root: Cid,
    /// The CIDs of the new blocks that were stored, mostly those of changed directories.
    pub blocks: Vec<Cid>,
}

/// Checks a replacement for the MFS root. Returns `root` if that is a stored directory; for `None`, stores and returns
/// an empty directory.
///
/// # Errors
///
/// [`MfsError::UnfitRoot`], or an error in reading the root's block.
pub async fn checked_root(access: &dyn BlockAccess, root: Option<Cid>) -> Result<Cid, MfsError> {
    let draft = MfsDraft::new(access, root);
    let found = draft.stat(&MfsPath::ROOT).await?;
    if found.kind != EntryKind::Directory || found.cid.multihash().is_none() {
        return Err(MfsError::UnfitRoot);
    }
    Ok(draft.store().await?.root)
}

impl<'a> MfsDraft<'a> {
    /// Creates a draft based on the directory `root`, or on an empty directory if `root` is `None`.
    #[must_use]
    pub fn new(access: &'a dyn BlockAccess, root: Option<Cid>) -> Self {
        Self { tree: MfsTree::new(access, root), only_adds: false }
    }

    /// If `only_adds` is true, makes the draft reject changes that replace, modify or remove an existing entry.
    #[must_use]
    pub const fn adding_only(mut self, only_adds: bool) -> Self {
        self.only_adds = only_adds;
        self
    }

    /// The entry at `path`.
    ///
    /// # Errors
    ///
    /// [`MfsError::Absent`], or an error in reading the blocks along the path.
    pub async fn stat(&self, path: &MfsPath) -> Result<MfsStat, MfsError> {
        self.tree.find(path).await?.ok_or(MfsError::Absent)
    }

    /// The entries of a directory from [`stat`](Self::stat), as [`list`](crate::list()) gives them.
    pub fn list(&self, dir: Cid) -> impl Stream<Item = Result<Entry, MfsError>> + Send + Unpin + '_ {
        list(&self.tree.blocks as &dyn BlockAccess, dir).boxed().map_err(|error| match error {
            ListError::Fetch(error) => error.into(),
            ListError::Directory(error) => error.into(),
        })
    }

    /// Writes `input` into the file at `path`, and stores the blocks of the new version. The tree isn't changed until
    /// the result is applied with [`Change::Write`].
    ///
    /// # Errors
    ///
    /// [`MfsError`]; some of the blocks may be stored.
    pub async fn write(
        &mut self,
        path: MfsPath,
        options: WriteOptions,
        input: impl AsyncRead + Unpin + Send,
    ) -> Result<WrittenFile, MfsError> {
        let before = self.file_before(&path, options).await?;
        let (after, bytes) =
            write_file(&self.tree.blocks, &before.cid, options, |sink| read_pieces(input, &sink)).await?;
        Ok(WrittenFile { path, options, before, after: Box::new(after), bytes })
    }

    /// Like [`write`](Self::write) and [`apply`](Self::apply) in a row, for bytes in memory.
    ///
    /// # Errors
    ///
    /// As [`write`](Self::write). The draft is unchanged then.
    pub async fn write_in_place(
        &mut self,
        path: &MfsPath,
        options: WriteOptions,
        bytes: Bytes,
    ) -> Result<(), MfsError> {
        let root = self.tree.root.clone();
        let written = async {
            let before = self.file_to_write(path, options).await?;
            let pieces = stream::iter([Ok(bytes)]).boxed();
            let (after, _) = write_file(&self.tree.blocks, &before.cid, options, |_| pieces).await?;
            self.tree.set(path, Some(&after)).await
        };
        let written = written.await;
        written.inspect_err(|_| self.tree.root = root)
    }

    /// The total size in bytes of the new blocks that the draft keeps in memory, including superseded versions of
    /// changed directories.
    #[must_use]
    pub fn unstored_bytes(&self) -> usize {
        self.tree.blocks.new_bytes()
    }

    /// Repeats a write on this draft's version of the file, after [`MfsError::Overtaken`].
    ///
    /// # Errors
    ///
    /// As [`write`](Self::write).
    pub async fn rewrite(&mut self, written: &WrittenFile) -> Result<WrittenFile, MfsError> {
        let WrittenFile { path, options, after, bytes, .. } = written;
        let before = self.file_before(path, *options).await?;
        let access: &dyn BlockAccess = &self.tree.blocks;
        let range = options.offset..options.offset.saturating_add(*bytes);
        let pieces = cat(access, after.cid.clone(), range).boxed().map_err(io::Error::other).boxed();
        let (after, _) = write_file(access, &before.cid, *options, |_| pieces).await?;
        Ok(WrittenFile { before, after: Box::new(after), ..written.clone() })
    }

    /// Applies a change atomically.
    ///
    /// # Errors
    ///
    /// [`MfsError`].
    pub async fn apply(&mut self, change: &Change) -> Result<(), MfsError> {
        let root = self.tree.root.clone();
        let applied = match change {
            Change::MakeDirectory { path, parents, cid_format } => {
                self.make_directory(path, *parents, *cid_format).await
            }
            Change::Copy { from, to, parents, force } => self.copy(from, to, *parents, *force).await,
            Change::Move { from, to } => self.rename(from, to).await,
            Change::Remove { path, recursive, force } => self.remove(path, *recursive, *force).await,
            Change::Write(written) => self.insert_written(written).await,
            Change::SetCidFormat(path, cid_format) => self.set_cid_format(path, *cid_format).await,
            Change::SetMode(path, mode) => {
                // Replace only the permission bits. The upper bits of the mode are reserved, so preserve them.
                let merged = |old: Option<u32>| (old.unwrap_or(0) & !PERMISSIONS) | (mode & PERMISSIONS);
                self.set_metadata(path, |message| message.mode = Some(merged(message.mode)).filter(|mode| *mode != 0))
                    .await
            }
            Change::SetTime(path, time) => self.set_metadata(path, |message| message.modified = Some(*time)).await,
        };
        if applied.is_err() {
            self.tree.root = root;
        }
        applied
    }

    /// Stores the draft's new blocks, and returns the new root.
    ///
    /// # Errors
    ///
    /// [`MfsError::Access`]; some of the blocks may be stored.
    pub async fn store(self) -> Result<StoredMfsDraft, MfsError> {
        let MfsTree { blocks: access, root } = self.tree;
        let (cids, blocks): (_, Vec<_>) =
            access.take_below(&root).into_iter().map(|named| (named.cid, named.block)).unzip();
        if !blocks.is_empty() {
            put(&access, blocks).await?;
        }
        Ok(StoredMfsDraft { root, blocks: cids })
    }

    async fn make_directory(
        &mut self,
        path: &MfsPath,
        parents: bool,
        cid_format: Option<CidFormat>,
    ) -> Result<(), MfsError> {
        match self.tree.find(path).await? {
            Some(found) if found.kind != EntryKind::Directory || !parents => return Err(MfsError::Exists),
            Some(_) => {
                return match cid_format.filter(|_| !path.names.is_empty() && !self.only_adds) {
                    Some(cid_format) => self.set_cid_format(path, cid_format).await,
                    None => Ok(()),
                };
            }
            None => {}
        }
        let mut above = MfsPath::ROOT;
        let mut inherited = CidFormat::of(&self.tree.root);
        for name in &path.names {
            above = above.join(name.clone());
            match self.tree.find(&above).await? {
                Some(found) => inherited = CidFormat::of(&found.cid),
                None if parents || above.names == path.names => {
                    self.tree.set_node(&above, &empty_directory(), cid_format.unwrap_or(inherited)).await?;
                }
                None => return Err(MfsError::Absent),
            }
        }
        Ok(())
    }

    async fn copy(&mut self, from: &CopySource, to: &MfsPath, parents: bool, force: bool) -> Result<(), MfsError> {
        let (content, name) = match from {
            CopySource::Path(path) => (self.stat(path).await?, path.names.last().cloned()),
            CopySource::Content(content) => (content.clone(), Some(content.cid.to_string().into())),
        };
        let to = if to.has_slash { to.join(name.ok_or(MfsError::Root)?) } else { to.clone() };
        self.directory_above(&to, parents).await?;
        match self.tree.find(&to).await? {
            Some(_) if !force => return Err(MfsError::Taken),
            Some(found) if found.kind == EntryKind::Directory => return Err(MfsError::NoFile(to)),
            Some(_) => self.check_altering(&to)?,
            None => {}
        }
        self.tree.set(&to, Some(&content)).await
    }

    async fn rename(&mut self, from: &MfsPath, to: &MfsPath) -> Result<(), MfsError> {
        let name = from.names.last().ok_or(MfsError::Root)?;
        let mut to = if to.has_slash { to.join(name.clone()) } else { to.clone() };
        self.directory_above(&to, false).await?;
        let content = self.stat(from).await?;
        self.check_altering(from)?;
        if self.tree.find(&to).await?.is_some_and(|found| found.kind == EntryKind::Directory) {
            to = to.join(name.clone());
            if self.tree.has(&to).await? {
                return Err(MfsError::Taken);
            }
        }
        if to.names == from.names {
            return Ok(());
        }
        if to.names.starts_with(&from.names) {
            return Err(MfsError::IntoItself(from.clone()));
        }
        self.tree.set(&to, Some(&content)).await?;
        self.tree.set(from, None).await
    }

    async fn remove(&mut self, path: &MfsPath, recursive: bool, force: bool) -> Result<(), MfsError> {
        if path.names.is_empty() {
            return Err(MfsError::RootRemoval);
        }
        // With `force`, check only that the entry exists, without reading its block, so that it is removed even if the
        // block isn't UnixFS.
        if force && !self.tree.has(path).await? {
            return Ok(());
        }
        if !force && self.stat(path).await?.kind == EntryKind::Directory && !recursive {
            return Err(MfsError::IsDirectory);
        }
        self.check_altering(path)?;
        self.tree.set(path, None).await
    }

    async fn insert_written(&mut self, written: &WrittenFile) -> Result<(), MfsError> {
        let WrittenFile { path, options, before, after, bytes } = written;
        let now = self.file_to_write(path, *options).await?;
        // Check whether a concurrent change to the file conflicts with this write. A truncating write depends only on
        // the old file's mode and on whether it stores a modification time, so it conflicts only if those have changed.
        let lasting = |file: &MfsStat| (file.metadata.mode, file.metadata.modified.is_some());
        if now.cid == before.cid || (options.truncate && lasting(&now) == lasting(before)) {
            return self.tree.set(path, Some(after)).await;
        }
        if *bytes > QUICK_BYTES_MAX {
            return Err(MfsError::Overtaken);
        }
        let again = self.rewrite(written).await?;
        self.tree.set(path, Some(&again.after)).await
    }

    /// Returns the file as it is before a write. Like `file_to_write`, but leaves no new parent directories in the
    /// draft.
    async fn file_before(&mut self, path: &MfsPath, options: WriteOptions) -> Result<Box<MfsStat>, MfsError> {
        let root = self.tree.root.clone();
        let before = self.file_to_write(path, options).await;
        self.tree.root = root;
        before.map(Box::new)
    }

    /// Returns the existing file at `path`, or a new empty file if there is none and `options.create` is set.
    async fn file_to_write(&mut self, path: &MfsPath, options: WriteOptions) -> Result<MfsStat, MfsError> {
        let no_file = || MfsError::NoFile(path.clone());
        let (above, _) = path.split().ok_or_else(no_file)?;
        if options.parents {
            self.make_directory(&above, true, options.cid_format).await?;
        }
        // Don't check here that the parent is a directory: the file lookup below does that, and a large directory would
        // be decoded twice.
        let (_, dir) = self.tree.trail(&above.names).await?;
        match self.tree.find(path).await? {
            Some(found) if found.kind == EntryKind::File => self.check_altering(path).map(|()| found),
            Some(_) => Err(no_file()),
            None if !options.create => Err(MfsError::Absent),
            None if path.has_slash => Err(no_file()),
            None => {
                let cid_format = options.cid_format.unwrap_or_else(|| CidFormat::of(&dir));
                let (empty, block) = encode(&leaf(UnixFsKind::File, Bytes::new()), Codec::DAG_PB, cid_format);
                self.tree.blocks.add([block]);
                Ok(empty)
            }
        }
    }

    /// Checks that the parent of `path` is a directory, after creating it if `parents` is set.
    async fn directory_above(&mut self, path: &MfsPath, parents: bool) -> Result<(), MfsError> {
        let (above, _) = path.split().ok_or(MfsError::Root)?;
        if parents {
            self.make_directory(&above, true, None).await?;
        }
        if self.stat(&above).await?.kind == EntryKind::Directory { Ok(()) } else { Err(MfsError::NoDirectory(above)) }
    }

    async fn set_cid_format(&mut self, path: &MfsPath, cid_format: CidFormat) -> Result<(), MfsError> {
        let found = self.stat(path).await?;
        if found.kind != EntryKind::Directory {
            return Err(MfsError::NoDirectory(path.clone()));
        }
        self.check_altering(path)?;
        let (node, _) = read_node(&self.tree.blocks, &found.cid).await?;
        self.tree.set_node(path, &node, cid_format).await
    }

    /// Updates the mode or modification time of the entry at `path` with `set`. As in Kubo, the rewritten block gets a
    /// CIDv0.
    async fn set_metadata(&mut self, path: &MfsPath, set: impl FnOnce(&mut UnixFs)) -> Result<(), MfsError> {
        let found = self.stat(path).await?;
        self.check_altering(path)?;
        let (mut node, _) = read_node(&self.tree.blocks, &found.cid).await?;
        set(&mut node.message);
        self.tree.set_node(path, &node, CidFormat::V0).await
    }

    fn check_altering(&self, path: &MfsPath) -> Result<(), MfsError> {
        if self.only_adds { Err(MfsError::Protected(path.clone())) } else { Ok(()) }
    }
}

impl fmt::Debug for MfsDraft<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MfsDraft").field("root", &self.tree.root).finish_non_exhaustive()
    }
}

const PERMISSIONS: u32 = 0o7777;

/// The maximum size in bytes of a write that is redone automatically after a concurrent change to the file. Other MFS
/// changes wait while it is redone.
const QUICK_BYTES_MAX: u64 = 1 << 20;
