//! The health of this node's disk and copies, and the members without room.

use core::time::Duration;

use blockraft_exchange::status::{SnapshotImportStatus, StoreStatus};
use blockraft_exchange::{Reserve, reserve};
use blockraft_types::NodeId;
use blockraft_wire::client::{NodeHealth, StoreHealth};
use tokio::time::timeout;

use crate::node::Node;

impl Node {
    /// The health of this node's disk and copies. Waits half a second at most for the disk.
    pub async fn health(&self) -> NodeHealth {
        let mut health = NodeHealth::default();
        health.free_bytes = timeout(DISK_PATIENCE, self.free_bytes()).await.ok().flatten();
        self.shared.reader.scrub.borrow().report(&mut health);
        let exchange = self.shared.exchange.borrow();
        health.store = match exchange.store {
            StoreStatus::Working => StoreHealth::Working,
            StoreStatus::Full => StoreHealth::Full,
            StoreStatus::Stalled => StoreHealth::Stalled,
            StoreStatus::Poisoned => StoreHealth::Failed,
        };
        health.lacks_copies |= 0 < exchange.repairs;
        health.snapshot_blocks =
            (exchange.import == SnapshotImportStatus::Running).then(|| self.shared.gauges.snapshot_blocks());
        health
    }

    /// The members with a full store, this node included. Members of release 0.1.0 don't report a full store.
    #[must_use]
    pub fn full_members(&self) -> Vec<NodeId> {
        let mut full = self.shared.gauges.full_peers.lock().clone();
        full.extend((self.shared.exchange.borrow().store == StoreStatus::Full).then_some(self.shared.identity.node));
        full
    }

    /// As [`Status::reserve`](crate::Status::reserve), but a [full](Self::full_members) voter counts as far behind.
    #[must_use]
    pub fn reserve(&self) -> Option<Reserve> {
        let (status, full) = (self.status(), self.full_members());
        let with_room: Vec<_> = status.debts().iter().filter(|debt| !full.contains(&debt.node)).copied().collect();
        (!status.debts().is_empty()).then(|| reserve(&status.driver.core.membership, &with_room))
    }
}

const DISK_PATIENCE: Duration = Duration::from_millis(500);
