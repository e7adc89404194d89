//! Finds the missing blocks and links in a DAG of any size.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::Table;

use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{LinkLookup, MissingDagNode, MissingDagNodePart};
use crate::reader::CatalogReader;
use crate::storage::consistent_view::{ReadRowError, link_lookup_in};

/// A depth-first walk of a DAG along the links recorded in the catalog, run in short steps.
///
/// The walk keeps the links along one path, and remembers up to 2^19 visited parent nodes. In a DAG with more parents,
/// a repeated subgraph may be read again, but never so often that the work grows exponentially.
#[derive(Debug)]
pub struct DagCheck {
    ahead: Vec<DagNodeId>,
    /// The visited parent nodes, in a newer and an older generation. When the newer one is full, the older one is
    /// forgotten.
    followed: [BTreeSet<DagNodeId>; 2],
    /// The ancestors whose links are still on the `ahead` stack, each with the stack index at which its links begin.
    path: Vec<(DagNodeId, usize)>,
    /// The DAG nodes that were on the current `path` when the walk forgot its older visited nodes (in `followed`) to
    /// limit memory. These stay marked as visited, since revisiting them would multiply the work.
    kept: BTreeSet<DagNodeId>,
    pub(crate) half_max: usize,
    lost: BTreeSet<Multihash>,
    missing: Vec<MissingDagNode>,
}

impl DagCheck {
    /// A walk that begins at `root`.
    #[must_use]
    pub fn new(root: DagNodeId) -> Self {
        Self {
            ahead: vec![root],
            followed: Default::default(),
            path: Vec::new(),
            kept: BTreeSet::new(),
            half_max: HALF_MAX,
            lost: BTreeSet::new(),
            missing: Vec::new(),
        }
    }

    /// Treats the blocks in `lost` as missing, even though the catalog lists them. The walk still follows their links.
    #[must_use]
    pub fn with_lost(self, lost: BTreeSet<Multihash>) -> Self {
        Self { lost, ..self }
    }

    /// Returns up to [`LIST_LIMIT_MAX`] DAG nodes whose block or links are missing; `None` until the walk has finished.
    #[must_use]
    pub fn missing(&self) -> Option<&[MissingDagNode]> {
        (self.ahead.is_empty() || self.missing.len() >= LIST_LIMIT_MAX).then_some(&self.missing)
    }

    /// Examines the next DAG nodes in the catalog's current state.
    ///
    /// # Errors
    /// The table is damaged or can't be read.
    pub fn step<T: Table>(mut self, reader: &CatalogReader<T>) -> Result<Self, ReadRowError> {
        let view = reader.view();
        let (_, keys) = reader.moment(view.as_ref())?;
        for _ in 0..STEP_DAG_NODES {
            let Some(dag_node) = self.ahead.pop().filter(|_| self.missing.len() < LIST_LIMIT_MAX) else { break };
            let index = self.ahead.len();
            self.path.truncate(self.path.partition_point(|(_, lowest)| *lowest < index));
            let [newer, older] = &mut self.followed;
            if newer.contains(&dag_node) || older.contains(&dag_node) || self.kept.contains(&dag_node) {
                continue;
            }
            match link_lookup_in(view.as_ref(), keys, &dag_node)? {
                LinkLookup::Known(links) if self.lost.contains(&dag_node.multihash) => {
                    self.missing.push(MissingDagNode { dag_node, lack: MissingDagNodePart::Block });
                    self.ahead.extend(links.as_slice().iter().rev());
                }
                LinkLookup::Known(links) if links.as_slice().is_empty() => continue,
                LinkLookup::Known(links) => self.ahead.extend(links.as_slice().iter().rev()),
                LinkLookup::Lacks(missing_part) => self.missing.push(MissingDagNode { dag_node, lack: missing_part }),
            }
            newer.insert(dag_node);
            self.path.push((dag_node, index));
            if newer.len() >= self.half_max {
                self.kept.extend(self.path.iter().map(|(parent, _)| *parent));
                *older = core::mem::take(newer);
            }
        }
        Ok(self)
    }
}

const STEP_DAG_NODES: usize = 4_096;
const HALF_MAX: usize = 1 << 18;
