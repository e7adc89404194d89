//! The reads with which a node prepares an MFS commit.

use blockraft_table::table::Table;

use crate::dag::node_id::DagNodeId;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::ReadRowError;

impl<T: Table> CatalogReader<T> {
    /// Whether recursive pins share a hold on a DAG node and on all DAG nodes below, so that a new pin stops there.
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
