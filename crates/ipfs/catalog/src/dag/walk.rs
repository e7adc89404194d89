//! The walk through the graph below a vertex, as recursive pins need it.

use std::collections::{BTreeSet, VecDeque};

use blockraft_blocks::Multihash;

use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::pin::PinLimits;

/// The graph below a root, as far as links are recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DagWalk {
    /// The visible blocks.
    pub(crate) found: BTreeSet<Multihash>,
    /// The missing parts in the order of the walk, nearest to the root first.
    pub(crate) missing: Vec<MissingDagNode>,
    pub(crate) extent: WalkExtent,
}

/// Whether the walk was finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum WalkExtent {
    Whole,
    /// The walk reached the limits.
    TooLarge,
}

/// A vertex that makes a graph incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MissingDagNode {
    /// The vertex.
    pub dag_node: DagNodeId,
    /// The missing part.
    pub lack: MissingPart,
}

/// The missing part of a vertex.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MissingPart {
    /// The block isn't visible.
    Block,
    /// The block is visible, but its links under this codec are not recorded.
    Links,
}

/// The links of a vertex, or the missing part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum LinkLookup {
    Known(DagLinks),
    Lacks(MissingPart),
}

impl DagWalk {
    /// Walks from `root` through the graph below, visiting each vertex once. The result and its order depend only on
    /// the answers of `look`. The walk takes memory for at most `limits.dag_nodes_max` vertices.
    pub(crate) fn from<E>(
        root: DagNodeId,
        limits: PinLimits,
        mut look: impl FnMut(&DagNodeId) -> Result<LinkLookup, E>,
    ) -> Result<Self, E> {
        let mut reach = Self { found: BTreeSet::new(), missing: Vec::new(), extent: WalkExtent::Whole };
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
                reach.extent = WalkExtent::TooLarge;
                return Ok(reach);
            }
            for &link in known.as_slice() {
                if met.insert(link) {
                    ahead.push_back(link);
                }
                if met.len() > limits.dag_nodes_max {
                    reach.extent = WalkExtent::TooLarge;
                    return Ok(reach);
                }
            }
        }
        Ok(reach)
    }
}
