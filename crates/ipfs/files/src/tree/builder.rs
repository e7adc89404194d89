//! Collects files, links and directories by path, and puts the blocks of the directories.

use std::mem;

use bytes::Bytes;
use tokio::runtime::Handle;
use tokio::task::yield_now;

use crate::add::AddedFile;
use crate::dag::directory::{BuiltUnixFsNode, symlink_with};
use crate::dag::metadata::Metadata;
use crate::offload::{SHORT_BLOCKS_MAX, SHORT_BYTES_MAX, offload_if};
use crate::tree::added::{AddedEntry, AddedTree, EntryKind};
use crate::tree::options::TreeOptions;
use crate::tree::outline::{FlatDirectoryTree, TreeError};
use crate::writing::BlockSink;

/// Makes directories from paths in any order, inside of [`write()`](crate::write()).
///
/// A path is a sequence of names separated by `/`, and implies its parent directories. Every path and CID is kept in
/// memory, so a caller with untrusted paths has to limit their number and length.
#[derive(Debug)]
pub struct TreeBuilder<'a> {
    pub(crate) sink: &'a BlockSink,
    outline: FlatDirectoryTree,
    insertions: usize,
}

impl<'a> TreeBuilder<'a> {
    /// A tree without entries.
    #[must_use]
    pub fn new(sink: &'a BlockSink, options: TreeOptions) -> Self {
        Self { sink, outline: FlatDirectoryTree::new(options), insertions: 0 }
    }

    /// Inserts a file from [`add_file`](crate::add_file).
    ///
    /// # Errors
    ///
    /// [`TreeError`] if a name is unsafe, or a different entry already exists at `path`.
    pub async fn insert_file(&mut self, path: Bytes, file: AddedFile) -> Result<(), TreeError> {
        self.share_thread().await;
        self.outline.insert_leaf(AddedEntry { path, cid: file.cid, kind: EntryKind::File, total_size: file.total_size })
    }

    /// Inserts a symbolic link, whose target isn't checked. The options decide whether the link's own time is stored.
    ///
    /// # Errors
    ///
    /// As [`Self::insert_file`].
    pub async fn insert_link(&mut self, path: Bytes, target: Bytes, own: Metadata) -> Result<(), TreeError> {
        self.share_thread().await;
        let options = self.options();
        let is_long = target.len() > SHORT_BYTES_MAX;
        let build = move || symlink_with(&options.unixfs_options(), target, options.stored_metadata(own));
        let BuiltUnixFsNode { blocks, cid, total_size } = offload_if(is_long, build).await;
        for named in blocks {
            self.sink.put(named.block).await;
        }
        self.outline.insert_leaf(AddedEntry { path, cid, kind: EntryKind::Link, total_size })
    }

    /// Inserts a directory. If the tree has no wrapping directory, inserting a top-level directory again starts another
    /// root with the same name. Inserting any other directory again does nothing.
    ///
    /// # Errors
    ///
    /// As [`Self::insert_file`].
    pub async fn insert_directory(&mut self, path: Bytes) -> Result<(), TreeError> {
        self.insert_directory_with(path, Metadata::NONE).await
    }

    /// As [`Self::insert_directory`], with the directory's own mode and time. The options decide whether they are
    /// stored.
    ///
    /// # Errors
    ///
    /// As [`Self::insert_file`].
    pub async fn insert_directory_with(&mut self, path: Bytes, own: Metadata) -> Result<(), TreeError> {
        self.share_thread().await;
        self.outline.insert_directory(path, own)
    }

    /// The number of directories so far, including parents that were created implicitly.
    #[must_use]
    pub const fn directory_count(&self) -> usize {
        self.outline.directory_count()
    }

    /// The total length in bytes of all directory paths so far, including parents that were created implicitly.
    #[must_use]
    pub const fn directory_path_bytes(&self) -> usize {
        self.outline.directory_path_bytes
    }

    /// Builds all directories. The blocks are stored only when [`write()`](crate::write()) is done.
    ///
    /// # Errors
    ///
    /// [`TreeError::Directory`] if two names in a sharded directory have the same hash.
    pub async fn finish(mut self) -> Result<AddedTree, TreeError> {
        let is_large = self.is_large();
        let outline = self.take();
        let (tree, blocks) = offload_if(is_large, move || outline.build()).await?;
        for named in blocks {
            self.sink.put(named.block).await;
        }
        Ok(tree)
    }

    pub(crate) const fn options(&self) -> TreeOptions {
        self.outline.options
    }

    /// Yields to other tasks every few insertions, because a source of small entries may never wait for I/O.
    async fn share_thread(&mut self) {
        self.insertions += 1;
        if self.insertions.is_multiple_of(SHORT_BLOCKS_MAX) {
            yield_now().await;
        }
    }

    const fn is_large(&self) -> bool {
        self.outline.entry_count() > SHORT_BLOCKS_MAX
    }

    fn take(&mut self) -> FlatDirectoryTree {
        let empty = FlatDirectoryTree::new(self.options());
        mem::replace(&mut self.outline, empty)
    }
}

/// Frees a large unfinished tree on a blocking thread, because that can take long.
impl Drop for TreeBuilder<'_> {
    fn drop(&mut self) {
        if self.is_large()
            && let Ok(runtime) = Handle::try_current()
        {
            let outline = self.take();
            runtime.spawn_blocking(move || drop(outline));
        }
    }
}
