//! The shape of a tree before its directories have CIDs, and the blocks of those directories.

use std::collections::BTreeMap;
use std::{mem, vec};

use bytes::Bytes;
use thiserror::Error;

use crate::dag::directory::{BuildDirectoryError, DirectoryBuilder};
use crate::dag::entry::{Entry, UnsafeName, is_safe_name};
use crate::dag::metadata::Metadata;
use crate::dag::profile::BlockWithCid;
use crate::tree::added::{AddedEntry, AddedTree, EntryKind};
use crate::tree::options::TreeOptions;

/// Why paths don't form a valid tree.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum TreeError {
    /// A name is empty, `.` or `..`, or holds NUL.
    #[error(transparent)]
    Name(#[from] UnsafeName),
    /// A file or link has the path of a directory.
    #[error("{:?} is both a file and a directory", String::from_utf8_lossy(path))]
    FileAndDirectory {
        /// The path that is used for both a directory and a file or link.
        path: Bytes,
    },
    /// Two different files or symlinks have the same path.
    #[error("{:?} is the path of two different files", String::from_utf8_lossy(path))]
    Duplicate {
        /// The path that is used twice.
        path: Bytes,
    },
    /// A directory can't be sharded.
    #[error(transparent)]
    Directory(#[from] BuildDirectoryError),
}

/// A directory tree stored in flat lists, so that deep nesting can't overflow the call stack. Every [`FlatTreeIndex`]
/// is an index into these lists.
#[derive(Debug)]
pub(super) struct FlatDirectoryTree {
    pub(super) options: TreeOptions,
    /// Files and links, in the order of insertion.
    #[expect(clippy::vec_box, reason = "growing a list of a million whole entries would hold the thread")]
    leaves: Vec<Box<AddedEntry>>,
    /// All directories. The first is the top-level directory, at index [`TOP`].
    directories: Vec<FlatTreeDirectory>,
    /// The top-level entries in the order of insertion. Without a wrapping directory, names may repeat.
    top_level: Vec<(Bytes, FlatTreeIndex)>,
    pub(super) directory_path_bytes: usize,
}

#[derive(Debug, Default)]
struct FlatTreeDirectory {
    path: Bytes,
    entries: BTreeMap<Bytes, FlatTreeIndex>,
    /// Whether the directory was inserted explicitly, and not just implied as the parent of another path.
    is_explicit: bool,
    /// The mode and modification time given when the directory was first inserted explicitly.
    own: Metadata,
}

#[derive(Clone, Copy, Debug)]
enum FlatTreeIndex {
    Leaf(usize),
    Directory(usize),
}

/// A directory on the path of the depth-first walk.
struct OpenDirectory {
    name: Bytes,
    path: Bytes,
    /// The entries that the walk has yet to visit.
    rest: vec::IntoIter<(Bytes, FlatTreeIndex)>,
    builder: DirectoryBuilder,
}

impl FlatDirectoryTree {
    pub(super) fn new(options: TreeOptions) -> Self {
        Self {
            options,
            leaves: Vec::new(),
            directories: vec![FlatTreeDirectory::default()],
            top_level: Vec::new(),
            directory_path_bytes: 0,
        }
    }

    pub(super) const fn directory_count(&self) -> usize {
        self.directories.len() - 1
    }

    pub(super) const fn entry_count(&self) -> usize {
        self.directory_count() + self.leaves.len()
    }

    pub(super) fn insert_leaf(&mut self, leaf: AddedEntry) -> Result<(), TreeError> {
        let (parent, name) = self.parent_of(&leaf.path)?;
        let outline_index = FlatTreeIndex::Leaf(self.leaves.len());
        match self.directories[parent].entries.get(&name).copied() {
            _ if self.holds_roots(parent) => self.top_level.push((name, outline_index)),
            None => self.link(parent, name, outline_index),
            Some(FlatTreeIndex::Leaf(earlier)) if self.leaves[earlier].cid == leaf.cid => {}
            Some(FlatTreeIndex::Leaf(_)) => return Err(TreeError::Duplicate { path: leaf.path }),
            Some(FlatTreeIndex::Directory(_)) => return Err(TreeError::FileAndDirectory { path: leaf.path }),
        }
        self.leaves.push(Box::new(leaf));
        Ok(())
    }

    pub(super) fn insert_directory(&mut self, path: Bytes, own: Metadata) -> Result<(), TreeError> {
        let (parent, name) = self.parent_of(&path)?;
        let mut dir = self.directory(parent, name.clone(), path.clone())?;
        if self.holds_roots(parent) && self.directories[dir].is_explicit {
            dir = self.new_directory(parent, name, path);
        }
        let dir = &mut self.directories[dir];
        if !dir.is_explicit {
            dir.is_explicit = true;
            dir.own = own;
        }
        Ok(())
    }

    /// Encodes and hashes all directories. A directory may have a million entries, so entries are copied as little as
    /// possible.
    pub(super) fn build(self) -> Result<(AddedTree, Vec<BlockWithCid>), TreeError> {
        let Self { options, leaves: boxed, directories: mut dirs, mut top_level, .. } = self;
        let mut leaves = Vec::with_capacity(boxed.len() + dirs.len());
        leaves.extend(boxed.into_iter().map(|leaf| *leaf));
        let mut entries = Vec::with_capacity(dirs.len() + if options.directories_last { 0 } else { leaves.len() });
        if options.directories_last {
            top_level.sort_by(|(one, _), (other, _)| one.cmp(other));
        }
        let begin = |name, path, own, rest: Vec<(Bytes, FlatTreeIndex)>| {
            let builder = DirectoryBuilder::with_unixfs_options(options.unixfs_options())
                .with_metadata(options.stored_metadata(own));
            OpenDirectory { name, path, rest: rest.into_iter(), builder }
        };
        let mut open = Vec::new();
        let mut roots = Vec::new();
        let mut blocks = Vec::new();
        if options.wrap {
            open.push(begin(Bytes::new(), Bytes::new(), Metadata::NONE, mem::take(&mut top_level)));
        }
        let mut top_level = top_level.into_iter();
        loop {
            let next = open.last_mut().map_or(&mut top_level, |dir| &mut dir.rest).next();
            let entry = match next {
                Some((name, FlatTreeIndex::Leaf(leaf))) => {
                    let leaf: &AddedEntry = &leaves[leaf];
                    if !options.directories_last {
                        entries.push(leaf.clone());
                    }
                    Entry { name, cid: leaf.cid.clone(), total_size: leaf.total_size }
                }
                Some((name, FlatTreeIndex::Directory(dir))) => {
                    let FlatTreeDirectory { path, entries: below, own, .. } = mem::take(&mut dirs[dir]);
                    let is_root = !options.wrap && path == name;
                    if is_root || !options.skip_empty || !below.is_empty() {
                        open.push(begin(name, path, own, below.into_iter().collect()));
                    }
                    continue;
                }
                None => {
                    let Some(OpenDirectory { name, path, rest, builder }) = open.pop() else { break };
                    drop(rest);
                    let mut built = builder.finish()?;
                    blocks.append(&mut built.blocks);
                    let cid = built.cid.clone();
                    let total_size = built.total_size;
                    entries.push(AddedEntry { path, cid, kind: EntryKind::Directory, total_size });
                    built.into_entry(name)
                }
            };
            match open.last_mut() {
                Some(parent) => drop(parent.builder.add(entry)?),
                None => roots.push(entry.cid),
            }
        }
        if options.directories_last {
            leaves.append(&mut entries);
            entries = leaves;
        }
        Ok((AddedTree { entries, roots }, blocks))
    }

    const fn holds_roots(&self, dir: usize) -> bool {
        dir == TOP && !self.options.wrap
    }

    /// The parent directory of `path`, and the last name. Missing directories are created.
    fn parent_of(&mut self, path: &Bytes) -> Result<(usize, Bytes), TreeError> {
        let mut names = path.split(|byte| *byte == b'/').map(|name| path.slice_ref(name));
        if let Some(name) = names.clone().find(|name| !is_safe_name(name)) {
            return Err(UnsafeName { name }.into());
        }
        let last = names.next_back().unwrap_or_default();
        let mut parent = TOP;
        let mut start = 0;
        for name in names {
            let end = start + name.len();
            parent = self.directory(parent, name, path.slice(..end))?;
            start = end + 1;
        }
        Ok((parent, last))
    }

    fn directory(&mut self, parent: usize, name: Bytes, path: Bytes) -> Result<usize, TreeError> {
        match self.directories[parent].entries.get(&name) {
            Some(FlatTreeIndex::Directory(dir)) => Ok(*dir),
            Some(FlatTreeIndex::Leaf(_)) => Err(TreeError::FileAndDirectory { path }),
            None => Ok(self.new_directory(parent, name, path)),
        }
    }

    fn new_directory(&mut self, parent: usize, name: Bytes, path: Bytes) -> usize {
        let dir = self.directories.len();
        self.directory_path_bytes += path.len();
        self.directories.push(FlatTreeDirectory { path, ..FlatTreeDirectory::default() });
        self.link(parent, name, FlatTreeIndex::Directory(dir));
        dir
    }

    fn link(&mut self, parent: usize, name: Bytes, outline_index: FlatTreeIndex) {
        if parent == TOP {
            self.top_level.push((name.clone(), outline_index));
        }
        self.directories[parent].entries.insert(name, outline_index);
    }
}

/// The index of the directory that wraps all paths.
const TOP: usize = 0;
