//! Which commands all members can apply.
//!
//! Commands for gradual pins and references, and later request commands, came with new releases. A member stops at an
//! entry that it can't read. The first command of each kind therefore enters the log only when all members are connected
//! and know the command. From then on the catalog remembers the command, and earlier releases can't follow the log.

use std::sync::Arc;

use blockraft_catalog::cold::{ColdChange, ColdCommand};
use blockraft_catalog::table::Table;
use blockraft_catalog::{AnyCommand, AnyRequest, CatalogReader, GraphCommand, RequestCommand};
use blockraft_transport::Transport;
use blockraft_types::NodeId;

use crate::driver::NodeDriver;
use crate::plane::exchange_frame::{BUCKET_SINCE, GRADUAL_PINS_SINCE, REQUESTS_SINCE};

/// Looks at the members in force, as seen by this node.
#[derive(Clone, Debug)]
pub(crate) struct Releases {
    pub(crate) node: NodeId,
    pub(crate) driver: NodeDriver,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) rows: CatalogReader<Arc<dyn Table>>,
}

impl Releases {
    /// The first member that isn't known to run a release with gradual pins; `None` if commands for them may be
    /// proposed.
    pub(crate) fn without_gradual_pins(&self) -> Option<NodeId> {
        if self.rows.knows_gradual_pins().unwrap_or_default() {
            return None;
        }
        self.older_than(GRADUAL_PINS_SINCE)
    }

    /// The first member that isn't known to run a release with request commands.
    pub(crate) fn without_requests(&self) -> Option<NodeId> {
        if self.knows_requests() { None } else { self.older_than(REQUESTS_SINCE) }
    }

    /// The first member that isn't known to run a release with buckets.
    pub(crate) fn without_buckets(&self) -> Option<NodeId> {
        self.older_than(BUCKET_SINCE)
    }

    /// Whether this node has applied a request command.
    pub(crate) fn knows_requests(&self) -> bool {
        self.rows.knows_requests().is_ok_and(|known| known.value)
    }

    /// Whether a leader may propose a batch with graph commands.
    pub(crate) fn allow(&self, requests: &[AnyRequest]) -> bool {
        let proposes_bucket = |request: &AnyRequest| {
            matches!(
                request.command,
                AnyCommand::Graph(GraphCommand::Cold(ColdCommand { change: ColdChange::Propose(_), .. }))
            )
        };
        if requests.iter().any(proposes_bucket) {
            return self.without_buckets().is_none();
        }
        let mut commands = requests.iter().filter_map(|request| match &request.command {
            AnyCommand::Graph(GraphCommand::Request(command)) => Some(command),
            _ => None,
        });
        match commands.next() {
            Some(RequestCommand::Enable) => self.without_requests().is_none(),
            // The sender has applied `Enable`, which a new leader may have yet to apply.
            Some(_) => true,
            None => self.without_gradual_pins().is_none(),
        }
    }

    fn older_than(&self, wire_version: u16) -> Option<NodeId> {
        let memberships = self.driver.memberships();
        let in_force = memberships.borrow();
        let mut others = in_force.membership.members().map(|(node, _)| node).filter(|node| *node != self.node);
        others.find(|node| self.transport.wire_version(*node) < wire_version)
    }
}
