//! The directories of an upload: parts have paths, and the directories between come of themselves.

use std::collections::BTreeMap;

use blockraft_blocks::Cid;
use blockraft_graph::directory::DirectoryBuilder;
use blockraft_graph::entry::Entry;
use blockraft_graph::profile::{NamedBlock, Profile};

use crate::rpc::failure::Failure;

/// Files and directories below one root.
#[derive(Debug, Default)]
pub(crate) struct Tree {
    root: Directory,
    directories: usize,
    /// The bytes of the paths of all directories, also of those without a part. The answer names each.
    path_bytes: usize,
}

#[derive(Debug, Default)]
struct Directory {
    names: BTreeMap<String, Branch>,
}

#[derive(Debug)]
enum Branch {
    Leaf { cid: Cid, total_size: u64 },
    Directory(Directory),
}

/// A finished file or directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Added {
    pub(crate) path: String,
    pub(crate) cid: Cid,
    pub(crate) total_size: u64,
}

/// The names of a path.
pub(crate) fn names_of(path: &str) -> Result<Vec<&str>, Failure> {
    if PATH_BYTES_MAX < path.len() {
        return Err(Failure::bad_request(format!("a path of an upload has at most {PATH_BYTES_MAX} bytes")));
    }
    let names: Vec<&str> = path.split('/').filter(|name| !matches!(*name, "" | ".")).collect();
    if names.contains(&"..") || DEPTH_MAX < names.len() {
        return Err(Failure::bad_request(format!("{path:?} can't be the path of an upload")));
    }
    Ok(names)
}

impl Tree {
    pub(crate) fn add_file(&mut self, file: &Added) -> Result<(), Failure> {
        let names = names_of(&file.path)?;
        let Some((name, above)) = names.split_last() else { return Ok(()) };
        let leaf = Branch::Leaf { cid: file.cid.clone(), total_size: file.total_size };
        match self.directory(above)?.names.insert((*name).to_owned(), leaf) {
            Some(Branch::Directory(_)) => Err(twice(&file.path)),
            Some(Branch::Leaf { .. }) | None => Ok(()),
        }
    }

    pub(crate) fn add_directory(&mut self, path: &str) -> Result<(), Failure> {
        self.directory(&names_of(path)?).map(drop)
    }

    fn directory(&mut self, names: &[&str]) -> Result<&mut Directory, Failure> {
        let Self { root, directories, path_bytes } = self;
        let mut directory = root;
        let mut length = 0;
        for name in names {
            length += name.len() + 1;
            let branch = directory.names.entry((*name).to_owned()).or_insert_with(|| {
                *directories += 1;
                *path_bytes += length;
                Branch::Directory(Directory::default())
            });
            // The memory of a directory is a hundred times that of its name.
            if DIRECTORIES_MAX < *directories {
                return Err(Failure::bad_request(format!("more than {DIRECTORIES_MAX} directories in one upload")));
            }
            if ALL_PATH_BYTES_MAX < *path_bytes {
                let refusal = format!("more than {ALL_PATH_BYTES_MAX} bytes of paths of directories in one upload");
                return Err(Failure::bad_request(refusal));
            }
            let Branch::Directory(next) = branch else { return Err(twice(name)) };
            directory = next;
        }
        Ok(directory)
    }

    /// Makes all directories. Each of them comes behind those below, and the tree itself last, under the path `""`.
    pub(crate) fn finish(self, profile: Profile, blocks: &mut Vec<NamedBlock>) -> Result<Vec<Added>, Failure> {
        let mut added = Vec::new();
        self.root.build(String::new(), profile, blocks, &mut added)?;
        Ok(added)
    }
}

impl Directory {
    /// The depth of the calls is bounded by [`DEPTH_MAX`].
    fn build(
        self,
        path: String,
        profile: Profile,
        blocks: &mut Vec<NamedBlock>,
        added: &mut Vec<Added>,
    ) -> Result<(Cid, u64), Failure> {
        let mut builder = DirectoryBuilder::new(profile);
        for (name, branch) in self.names {
            let (cid, total_size) = match branch {
                Branch::Leaf { cid, total_size } => (cid, total_size),
                Branch::Directory(tree) => {
                    let below = if path.is_empty() { name.clone() } else { format!("{path}/{name}") };
                    tree.build(below, profile, blocks, added)?
                }
            };
            builder.add(Entry { name: name.into(), cid, total_size })?;
        }
        let built = builder.finish()?;
        blocks.extend(built.blocks);
        added.push(Added { path, cid: built.cid.clone(), total_size: built.total_size });
        Ok((built.cid, built.total_size))
    }
}

fn twice(path: &str) -> Failure {
    Failure::bad_request(format!("{path:?} is both a file and a directory in the upload"))
}

const DIRECTORIES_MAX: usize = 1 << 17;

const PATH_BYTES_MAX: usize = 4096;

const ALL_PATH_BYTES_MAX: usize = 32 << 20;

/// The most names of a path.
const DEPTH_MAX: usize = 128;

#[cfg(test)]
mod tests {
    use super::{DEPTH_MAX, DIRECTORIES_MAX, Tree};

    #[test]
    fn the_paths_of_implied_directories_are_bounded() {
        let mut tree = Tree::default();
        let below = format!("{}{}", "x".repeat(3_800), "/a".repeat(DEPTH_MAX - 1));
        assert!((0..200).any(|number| tree.add_directory(&format!("{number}{below}")).is_err()));
    }

    #[test]
    fn directories_are_bounded_however_deep() {
        let mut tree = Tree::default();
        let added = |number: usize| format!("{number}{}", "/a".repeat(DEPTH_MAX - 1));
        for number in 0..DIRECTORIES_MAX / DEPTH_MAX {
            tree.add_directory(&added(number)).unwrap();
            tree.add_directory(&added(number)).unwrap();
        }
        assert!(tree.add_directory("one more").is_err());
    }
}
