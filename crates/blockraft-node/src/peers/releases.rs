//! Which members run a release with gradual pins and references.
//!
//! An earlier release can't read commands for gradual pins or references, and a member stops at an entry with such a
//! command. The first command therefore enters the log only when all members are connected and know the command. From
//! then on the catalog remembers the command, and members of an earlier release can't follow the log any more.

use std::sync::Arc;

use blockraft_catalog::CatalogReader;
use blockraft_catalog::table::Table;
use blockraft_transport::Transport;
use blockraft_types::NodeId;

use crate::driver::NodeDriver;
use crate::plane::exchange_frame::GRADUAL_PINS_SINCE;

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
        let memberships = self.driver.memberships();
        let in_force = memberships.borrow();
        let mut others = in_force.membership.members().map(|(node, _)| node).filter(|node| *node != self.node);
        others.find(|node| self.transport.wire_version(*node) < GRADUAL_PINS_SINCE)
    }
}
