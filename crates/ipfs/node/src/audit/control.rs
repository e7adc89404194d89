//! Checks of the catalog on request.

use blockraft_catalog::audit::GraphCheck;
use blockraft_catalog::{GraphCommand, GraphOutcome, Missing, ReferenceChange, Vertex};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::{AuditScope, CatalogAudit};
use blockraft_types::NodeId;

use crate::audit::records::Records;
use crate::node::Node;
use crate::read::read_error::ReadError;
use crate::scrub::state::now;

impl Node {
    /// Begins a comparison of all members' catalogs, in place of one under way. Writes go on meanwhile.
    /// [`catalog_audit`](Self::catalog_audit) tells the progress and the result.
    ///
    /// # Errors
    /// See [`WriteError`]. The call may be repeated after any error.
    pub async fn begin_catalog_audit(&self, scope: AuditScope) -> Result<(), WriteError> {
        let read = || self.shared.reader.look_up(Consistency::Linearizable, Records::read);
        for _ in 0..ATTEMPTS_MAX {
            let records = read().await.map_err(|error| self.unread(&error))?.value;
            if self.change_audit(records.begin(scope, now())).await? && read().await.is_ok() {
                return Ok(());
            }
        }
        Err(WriteError::Unknown { reason: "other comparisons of the catalogs began at the same time" })
    }

    /// The latest comparison of the members' catalogs, by this node's catalog. Needs no quorum.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn catalog_audit(&self) -> Result<CatalogAudit, ReadError> {
        let mut audit = self.shared.reader.read_aside(Records::read).await?.value.audit(&self.audited_members());
        (audit.is_reading, audit.underflows) = (self.shared.readings.is_reading(), self.shared.rows.underflows());
        Ok(audit)
    }

    /// The first blocks and links that this node lacks below `root`, in a graph of any size: those that aren't in its
    /// catalog, and the [unrepairable blocks](Self::unrepairable_blocks).
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn missing_below(&self, root: Vertex) -> Result<Vec<Missing>, ReadError> {
        let lost = self.shared.reader.scrub.borrow().unrepairable().copied().collect();
        let mut check = GraphCheck::new(root).with_lost(lost);
        loop {
            check = self.shared.reader.read_aside(move |rows| check.step(rows)).await?;
            if let Some(missing) = check.missing() {
                return Ok(missing.to_vec());
            }
        }
    }

    /// Whether the reference was as expected. Uses no session, since the members' sessions may differ.
    pub(super) async fn change_audit(&self, change: ReferenceChange) -> Result<bool, WriteError> {
        Ok(self.graph_command(GraphCommand::MoveReference(change)).await?.0 == GraphOutcome::ReferenceMoved)
    }

    pub(super) fn audited_members(&self) -> Vec<NodeId> {
        let mut members: Vec<_> =
            self.shared.driver.memberships().borrow().membership.members().map(|(node, _)| node).collect();
        members.sort_unstable();
        members.dedup();
        members
    }
}

const ATTEMPTS_MAX: usize = 4;
