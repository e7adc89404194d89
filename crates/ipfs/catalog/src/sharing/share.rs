//! The record that recursive pins share for each DAG node that they protect or have yet to protect.

use blockraft_table::table::View;
use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;
use crate::pins::pin_id::PinId;
use crate::pins::pin_store::PinStore;
use crate::storage::consistent_view::{ReadRowError, records_of};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::record::{decode, encode};

/// The shared pin state of a DAG node, and the parents and pins that refer to it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DagNodeHoldRecord {
    pub(crate) state: DagNodeHoldState,
    /// The length of the block in bytes. Set once the DAG node is protected.
    pub(crate) length: u64,
    /// The newest pin whose recorded size includes this DAG node.
    pub(crate) counted_by: Option<PinId>,
    /// The most recently added parents and pins that refer to the DAG node, newest last.
    pub(crate) near: Vec<DagNodeReferrer>,
    /// The number of referring parents and pins that don't fit in `near`. Each is stored in a separate record.
    pub(crate) far: u64,
}

/// How much of a DAG node and its subgraph is protected by pins. The order of the variants is part of the format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DagNodeHoldState {
    /// Not protected yet: no pin step has found both the block and its links.
    #[default]
    Wanted,
    /// The DAG node is protected, and has no links.
    Leaf,
    /// The DAG node is protected, but some of its descendants may not be yet.
    Open,
    /// The DAG node and all its descendants are protected.
    Whole,
}

/// Something that keeps a DAG node protected: a protected parent, or a pin rooted at the DAG node. The order of the
/// variants is part of the format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum DagNodeReferrer {
    Pin(PinId),
    Parent(DagNodeId),
}

impl DagNodeHoldRecord {
    pub(crate) fn is_held(&self) -> bool {
        self.state != DagNodeHoldState::Wanted
    }

    /// Whether the DAG node and all its descendants are protected, so that a new pin needn't traverse them.
    pub(crate) const fn is_whole(&self) -> bool {
        matches!(self.state, DagNodeHoldState::Leaf | DagNodeHoldState::Whole)
    }

    /// Whether the DAG node is protected and has links, so that its children list it as a parent.
    pub(crate) const fn is_parent(&self) -> bool {
        matches!(self.state, DagNodeHoldState::Open | DagNodeHoldState::Whole)
    }

    pub(crate) const fn referrers(&self) -> u64 {
        self.far.saturating_add(self.near.len() as u64)
    }

    /// Adds a parent or pin that refers to the DAG node. The caller must store the updated record.
    pub(crate) fn add(&mut self, store: &mut PinStore, dag_node: &DagNodeId, referrer: DagNodeReferrer) {
        if self.near.len() >= NEAR_MAX {
            let oldest = self.near.remove(0);
            store.add(RecordKind::Referrers, oldest.key(store.keys, dag_node), encode(&()));
            self.far += 1;
        }
        // Avoid spare capacity: many of these records are in memory while entries are applied, and most have one
        // element here.
        self.near.reserve_exact(1);
        self.near.push(referrer);
    }

    /// Removes a parent or pin that refers to the DAG node, and returns whether it was present. The caller must store
    /// the updated record.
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
    /// The key under which this parent or pin is stored when it doesn't fit into the `DagNodeHoldRecord` of `dag_node`.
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

/// The maximum number of referring parents and pins stored inline in a `DagNodeHoldRecord`: enough for an old version
/// of a DAG, its successor, and one more.
const NEAR_MAX: usize = 3;
