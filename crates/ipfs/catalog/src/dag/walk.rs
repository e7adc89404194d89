//! Traverses the DAG below a root, for recursive pins.

use std::collections::{BTreeSet, VecDeque};

use blockraft_blocks::Multihash;

use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinLimits;

/// The result of traversing the DAG below a root by following the recorded links.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DagWalk {
    /// The blocks that the traversal found in the catalog.
    pub(crate) found: BTreeSet<Multihash>,
    /// The DAG nodes whose block or links are missing, nearest to the root first.
    pub(crate) missing: Vec<MissingDagNode>,
    pub(crate) extent: WalkCompletion,
}

/// Whether the traversal visited every reachable DAG node, or stopped at a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WalkCompletion {
    Whole,
    /// The traversal stopped because the DAG exceeds the `PinLimits`.
    TooLarge,
}

/// A DAG node whose block or links are missing from the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MissingDagNode {
    /// The DAG node whose block or links are missing.
    pub dag_node: DagNodeId,
    /// Whether it is the block or its links that are missing.
    pub lack: MissingDagNodePart,
}

/// What the catalog is missing for a DAG node: its block or its links.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MissingDagNodePart {
    /// The block isn't in the catalog.
    Block,
    /// The block is in the catalog, but its links haven't been recorded for the DAG node's codec.
    Links,
}

/// The result of looking up a DAG node's links: the links, or which data is missing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LinkLookup {
    Known(DagLinks),
    Lacks(MissingDagNodePart),
}

impl DagWalk {
    /// Walks from `root` through the DAG below, visiting each DAG node once. The result and its order depend only on
    /// what `look` returns. The walk takes memory for at most `limits.dag_nodes_max` DAG nodes.
    pub(crate) fn from<E>(
        root: DagNodeId,
        limits: PinLimits,
        mut look: impl FnMut(&DagNodeId) -> Result<LinkLookup, E>,
    ) -> Result<Self, E> {
        let mut reach = Self { found: BTreeSet::new(), missing: Vec::new(), extent: WalkCompletion::Whole };
        let mut met = BTreeSet::from([root]);
        let mut ahead = VecDeque::from([root]);
        let mut links = 0;
        while let Some(dag_node) = ahead.pop_front() {
            let known = match look(&dag_node)? {
                LinkLookup::Known(known) => known,
                LinkLookup::Lacks(missing_part) => {
                    reach.missing.push(MissingDagNode { dag_node, lack: missing_part });
                    continue;
                }
            };
            reach.found.insert(dag_node.multihash);
            links += known.as_slice().len();
            if links > limits.links_max {
                reach.extent = WalkCompletion::TooLarge;
                return Ok(reach);
            }
            for &link in known.as_slice() {
                if met.insert(link) {
                    ahead.push_back(link);
                }
                if met.len() > limits.dag_nodes_max {
                    reach.extent = WalkCompletion::TooLarge;
                    return Ok(reach);
                }
            }
        }
        Ok(reach)
    }
}
