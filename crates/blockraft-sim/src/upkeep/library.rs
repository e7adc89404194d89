//! What the users' blocks mean, in place of a codec, and which changes of the folders were acknowledged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, Multihash};
use blockraft_catalog::{Target, Vertex};
use parking_lot::Mutex;

use crate::law::{Law, Verdict, demand};

/// Shared by all nodes of a world.
#[derive(Clone, Debug, Default)]
pub(crate) struct Library {
    contents: Arc<Mutex<BTreeMap<Multihash, Content>>>,
    acknowledged: Arc<Mutex<Vec<Change>>>,
    /// The values that the writers of the setting meant, by generation.
    pub(crate) settings: Arc<Mutex<BTreeMap<u64, String>>>,
}

#[derive(Clone, Debug)]
pub(crate) struct Content {
    pub(crate) block: Block,
    pub(crate) links: Vec<Vertex>,
    /// For a root of the folders: the changes that led to it.
    pub(crate) changes: Vec<Change>,
}

/// A change of the folders, named by its new file.
pub(crate) type Change = Vertex;

impl Library {
    /// Makes a new block. One in three is too long to ride in the log.
    pub(crate) fn make(&self, links: Vec<Vertex>, changes: Vec<Change>) -> Vertex {
        let mut contents = self.contents.lock();
        let width = if contents.len().is_multiple_of(3) { 24 } else { 8 };
        let block = Block::hash(HashCode::Sha2_256, format!("content {:width$}", contents.len()));
        let (multihash, codec) = (*block.multihash(), if links.is_empty() { Codec::RAW } else { Codec::DAG_PB });
        contents.insert(multihash, Content { block, links, changes });
        Vertex { multihash, codec }
    }

    pub(crate) fn has(&self, name: &Multihash) -> bool {
        self.contents.lock().contains_key(name)
    }

    pub(crate) fn content(&self, vertex: Vertex) -> Option<Content> {
        self.contents.lock().get(&vertex.multihash).cloned()
    }

    pub(crate) fn links(&self, vertex: Vertex) -> Vec<Vertex> {
        self.content(vertex).map(|content| content.links).unwrap_or_default()
    }

    /// A vertex and all below it.
    pub(crate) fn graph(&self, root: Vertex) -> BTreeSet<Vertex> {
        self.links(root).into_iter().flat_map(|link| self.graph(link)).chain([root]).collect()
    }

    pub(crate) fn folders(&self, root: Option<&Target>) -> Option<Content> {
        self.content(Vertex::of(&root?.0)?)
    }

    pub(crate) fn acknowledge(&self, change: Change) {
        self.acknowledged.lock().push(change);
    }

    pub(crate) fn acknowledged(&self) -> Vec<Change> {
        self.acknowledged.lock().clone()
    }

    /// Demands that a root has each of the `acknowledged` changes once.
    pub(crate) fn judge_changes(&self, root: Option<&Target>, acknowledged: &[Change]) -> Verdict {
        let changes = self.folders(root).map(|content| content.changes).unwrap_or_default();
        acknowledged.iter().try_for_each(|change| {
            let times = changes.iter().filter(|other| *other == change).count();
            demand(times == 1, Law::FoldersKeepChanges, || {
                format!("the write of {change:?} was acknowledged, and {root:?} has it {times} times")
            })
        })
    }
}
