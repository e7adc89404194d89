//! Catalog reads that a node uses to prepare an MFS commit.

use blockraft_table::table::Table;

use crate::dag::node_id::DagNodeId;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::ReadRowError;

impl<T: Table> CatalogReader<T> {
    /// Whether a DAG node and its entire subgraph are already protected by records that recursive pins share, so that a
    /// new pin needn't traverse it.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn is_held_whole(&self, dag_node: &DagNodeId) -> Result<ValueAtLogPosition<bool>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition {
            position,
            value: SharedHoldsView::new(view.as_ref(), keys).share(dag_node)?.is_whole(),
        })
    }
}
