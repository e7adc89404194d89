//! The record of a DAG node that pins with shared holds hold, or have yet to hold.

use blockraft_table::table::View;
use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;
use crate::pins::pin_id::PinId;
use crate::pins::pin_store::PinStore;
use crate::storage::consistent_view::{ReadRowError, records_of};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{decode, encode};

/// The state and the referrers of a DAG node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DagNodeHoldRecord {
    pub(crate) state: DagNodeHoldState,
    /// The length of the block, once the DAG node is held.
    pub(crate) length: u64,
    /// The newest pin whose counts include the DAG node.
    pub(crate) counted_by: Option<PinId>,
    /// The newest referrers, the newest last.
    pub(crate) near: Vec<DagNodeReferrer>,
    /// The number of further referrers, each of which is stored in a record of its own.
    pub(crate) far: u64,
}

/// How much of a DAG node and its subgraph is held. The order of the variants is part of the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DagNodeHoldState {
    /// No step has found both the block and its links yet.
    #[default]
    Wanted,
    /// Held, and without links.
    Leaf,
    /// Held, but DAG nodes below it may be missing.
    Open,
    /// Held together with all DAG nodes below.
    Whole,
}

/// A held parent or a pin that keeps a DAG node held. The order of the variants is part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DagNodeReferrer {
    Pin(PinId),
    Parent(DagNodeId),
}

impl DagNodeHoldRecord {
    pub(crate) fn is_held(&self) -> bool {
        self.state != DagNodeHoldState::Wanted
    }

    /// Whether the DAG node and everything below it are held, so that a pin needn't descend.
    pub(crate) const fn is_whole(&self) -> bool {
        matches!(self.state, DagNodeHoldState::Leaf | DagNodeHoldState::Whole)
    }

    /// Whether the DAG node is a referrer of other DAG nodes.
    pub(crate) const fn is_parent(&self) -> bool {
        matches!(self.state, DagNodeHoldState::Open | DagNodeHoldState::Whole)
    }

    pub(crate) const fn referrers(&self) -> u64 {
        self.far.saturating_add(self.near.len() as u64)
    }

    /// Adds a new referrer. The caller stores the updated record.
    pub(crate) fn add(&mut self, store: &mut PinStore, dag_node: &DagNodeId, referrer: DagNodeReferrer) {
        if self.near.len() >= NEAR_MAX {
            let oldest = self.near.remove(0);
            store.add(RecordKind::Referrers, oldest.key(store.keys, dag_node), encode(&()));
            self.far += 1;
        }
        // Many shared holds are in memory while entries are applied, and most have one referrer.
        self.near.reserve_exact(1);
        self.near.push(referrer);
    }

    /// Removes a referrer, and returns whether it was present. The caller stores the updated record.
    pub(crate) fn remove(
        &mut self,
        store: &mut PinStore,
        view: &dyn View,
        dag_node: &DagNodeId,
        referrer: DagNodeReferrer,
    ) -> Result<bool, ReadRowError> {
        if let Some(at_index) = self.near.iter().position(|near| *near == referrer) {
            self.near.remove(at_index);
            return Ok(true);
        }
        let key = referrer.key(store.keys, dag_node);
        let is_far = self.far > 0 && store.has(view, &key)?;
        if is_far {
            store.take(RecordKind::Referrers, key);
            self.far -= 1;
        }
        Ok(is_far)
    }
}

impl DagNodeReferrer {
    /// The key of a referrer that doesn't fit into the `DagNodeHoldRecord` record of `dag_node`.
    pub(crate) fn key(&self, keys: KeySpace, dag_node: &DagNodeId) -> Vec<u8> {
        [keys.referrers_of(dag_node), encode(self)].concat()
    }
}

/// The stored `DagNodeHoldRecord` of each DAG node.
pub(crate) fn shares_of(
    view: &dyn View,
    keys: KeySpace,
    dag_nodes: &[DagNodeId],
) -> Result<Vec<Option<DagNodeHoldRecord>>, ReadRowError> {
    let decode = |_: &_, record: &_| decode(record).map_err(|source| ReadRowError::Pin { source });
    records_of(view, dag_nodes, |dag_node| keys.share(dag_node), decode)
}

/// The number of referrers stored inside a `DagNodeHoldRecord`: enough for an old version of a DAG, its successor, and one
/// more.
const NEAR_MAX: usize = 3;
