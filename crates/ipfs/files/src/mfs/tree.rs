//! An MFS root with its new blocks. Finds the entry at a path, and replaces it by rebuilding the directories up to the
//! root.

use blockraft_blocks::{Cid, Codec};
use bytes::Bytes;

use crate::access::BlockAccess;
use crate::dag::directory::{DirectoryEdit, DirectoryLookup, ReadDirectoryError};
use crate::dag::entry::Entry;
use crate::dag::node::UnixFsNode;
use crate::dag::unixfs::{UnixFs, UnixFsKind};
use crate::fetch::drive;
use crate::mfs::cid_format::CidFormat;
use crate::mfs::error::MfsError;
use crate::mfs::overlay::BlockOverlay;
use crate::mfs::path::MfsPath;
use crate::mfs::stat::{MfsStat, encode};

/// One version of the MFS tree.
pub(super) struct MfsTree<'a> {
    pub(super) blocks: BlockOverlay<'a>,
    pub(super) root: Cid,
}

impl<'a> MfsTree<'a> {
    /// Opens the tree at `root`. If `root` is `None`, the tree is an empty directory with the same CID as Kubo's.
    pub(super) fn new(access: &'a dyn BlockAccess, root: Option<Cid>) -> Self {
        let blocks = BlockOverlay::on(access);
        let root = root.unwrap_or_else(|| {
            let (empty, block) = encode(&empty_directory(), Codec::DAG_PB, CidFormat::V0);
            blocks.add([block]);
            empty.cid
        });
        Self { blocks, root }
    }

    /// The entry at `path`; `None` if a name on the way is absent.
    pub(super) async fn find(&self, path: &MfsPath) -> Result<Option<MfsStat>, MfsError> {
        match self.trail(&path.names).await {
            Ok((_, end)) => MfsStat::read(&self.blocks, &end).await.map(Some),
            Err(MfsError::Absent) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Whether an entry exists at `path`. Doesn't read the entry's own block.
    pub(super) async fn has(&self, path: &MfsPath) -> Result<bool, MfsError> {
        match self.trail(&path.names).await {
            Err(MfsError::Absent) => Ok(false),
            trail => trail.map(|_| true),
        }
    }

    /// Makes a block of `node`, and sets the entry at `path` to that block.
    pub(super) async fn set_node(
        &mut self,
        path: &MfsPath,
        node: &UnixFsNode,
        cid_format: CidFormat,
    ) -> Result<(), MfsError> {
        let (stat, block) = encode(node, Codec::DAG_PB, cid_format);
        self.blocks.add([block]);
        self.set(path, Some(&stat)).await
    }

    /// Adds, replaces or removes the entry at `path`, whose directory has to exist.
    pub(super) async fn set(&mut self, path: &MfsPath, content: Option<&MfsStat>) -> Result<(), MfsError> {
        let mut below = content.map(|content| (content.cid.clone(), content.total_size));
        if let Some((above, _)) = path.split() {
            let (mut dirs, last) = self.trail(&above.names).await?;
            dirs.push(last);
            for (dir, name) in dirs.into_iter().zip(&path.names).rev() {
                let unixfs_options = CidFormat::of(&dir).unixfs_options();
                let name = name.clone();
                let mut edit = match below {
                    Some((cid, total_size)) => DirectoryEdit::set(dir, unixfs_options, Entry { name, cid, total_size }),
                    None => DirectoryEdit::remove(dir, unixfs_options, name),
                };
                let built: Result<_, MfsError> =
                    drive(&self.blocks, &mut edit, DirectoryEdit::step, DirectoryEdit::give).await;
                let built = built?;
                self.blocks.add(built.blocks);
                below = Some((built.cid, built.total_size));
            }
        }
        self.root = below.ok_or(MfsError::Root)?.0;
        Ok(())
    }

    /// Resolves a path. Returns the directories along it from the root, and the CID at its end.
    pub(super) async fn trail(&self, names: &[Bytes]) -> Result<(Vec<Cid>, Cid), MfsError> {
        let mut dirs = Vec::new();
        let mut end = self.root.clone();
        for name in names {
            let mut lookup = DirectoryLookup::new(end.clone(), name.clone());
            let entry = match drive(&self.blocks, &mut lookup, DirectoryLookup::step, DirectoryLookup::give).await {
                Err(MfsError::Directory(ReadDirectoryError::Node(_) | ReadDirectoryError::Kind { .. })) => {
                    let names = names.iter().take(dirs.len()).cloned().collect();
                    return Err(MfsError::NoDirectory(MfsPath { names, has_slash: false }));
                }
                found => found?.ok_or(MfsError::Absent)?,
            };
            dirs.push(std::mem::replace(&mut end, entry.cid));
        }
        Ok((dirs, end))
    }
}

pub(super) const fn empty_directory() -> UnixFsNode {
    UnixFsNode { links: Vec::new(), message: UnixFs::new(UnixFsKind::Directory) }
}
