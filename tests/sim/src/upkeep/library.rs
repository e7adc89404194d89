//! The users' blocks, and the responses that users have received.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::{Block, Codec, HashCode, Multihash};
use blockraft_catalog::DagNodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::shared_dag::file_above;

/// Shared by all nodes of a run.
#[derive(Clone, Debug, Default)]
pub(crate) struct WorkloadData {
    contents: Arc<Mutex<BTreeMap<Multihash, Content>>>,
    /// The MFS names that can't exist: a rename from them was acknowledged, or a rename to them was refused.
    pub(crate) dead_names: Arc<Mutex<BTreeSet<String>>>,
    pub(crate) renamed: Arc<Notify>,
    /// The values that the writers of the setting meant, by generation.
    pub(crate) settings: Arc<Mutex<BTreeMap<u64, String>>>,
}

/// A block and its links.
type Content = (Block, Vec<DagNodeId>);

impl WorkloadData {
    /// Makes a new raw block. One in three is too long to be inlined in the log.
    pub(crate) fn leaf(&self) -> DagNodeId {
        let count = self.contents.lock().len();
        let width = if count.is_multiple_of(3) { 24 } else { 8 };
        self.add(Codec::RAW, Block::hash(HashCode::Sha2_256, format!("content {count:width$}")), Vec::new())
    }

    pub(crate) fn file(&self, links: Vec<DagNodeId>) -> DagNodeId {
        self.add(Codec::DAG_PB, file_above(&links), links)
    }

    fn add(&self, codec: Codec, block: Block, links: Vec<DagNodeId>) -> DagNodeId {
        let multihash = *block.multihash();
        self.contents.lock().insert(multihash, (block, links));
        DagNodeId { multihash, codec }
    }

    pub(crate) fn has(&self, name: &Multihash) -> bool {
        self.contents.lock().contains_key(name)
    }

    pub(crate) fn has_links(&self, name: &Multihash) -> bool {
        self.contents.lock().get(name).is_some_and(|(_, links)| !links.is_empty())
    }

    pub(crate) fn block(&self, dag_node: DagNodeId) -> Option<Block> {
        Some(self.contents.lock().get(&dag_node.multihash)?.0.clone())
    }

    /// A DAG node and all below it.
    pub(crate) fn dag(&self, root: DagNodeId) -> BTreeSet<DagNodeId> {
        let links = self.contents.lock().get(&root.multihash).map(|(_, links)| links.clone());
        links.into_iter().flatten().flat_map(|link| self.dag(link)).chain([root]).collect()
    }
}
