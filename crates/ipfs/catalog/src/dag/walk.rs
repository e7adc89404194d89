//! Traverses the DAG below a root, for recursive pins.

use std::collections::{BTreeSet, VecDeque};

use blockraft_blocks::Multihash;

use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinLimits;

/// The DAG below a root, as far as links are recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DagWalk {
    /// The visible blocks.
    pub(crate) found: BTreeSet<Multihash>,
    /// The missing parts in the order of the walk, nearest to the root first.
    pub(crate) missing: Vec<MissingDagNode>,
    pub(crate) extent: WalkCompletion,
}

/// Whether the walk was finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WalkCompletion {
    Whole,
    /// The walk reached the limits.
    TooLarge,
}

/// A DAG node that makes a DAG incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MissingDagNode {
    /// The DAG node.
    pub dag_node: DagNodeId,
    /// The missing part.
    pub lack: MissingDagNodePart,
}

/// The missing part of a DAG node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MissingDagNodePart {
    /// The block isn't visible.
    Block,
    /// The block is visible, but its links under this codec are not recorded.
    Links,
}

/// The links of a DAG node, or the missing part.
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
