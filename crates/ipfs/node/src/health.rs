//! The health of this node's disk and copies, and the members without room.

use core::sync::atomic::Ordering;
use core::time::Duration;

use blockraft_node_core::payloads::status::{SnapshotImportStatus, StoreStatus};
use blockraft_node_core::payloads::{Reserve, reserve};
use blockraft_protocol::client::{NodeHealth, StoreHealth};
use blockraft_types::NodeId;
use tokio::sync::oneshot;
use tokio::time::timeout;

use crate::node::Node;
use crate::plane::group_gate::Inputs;

impl Node {
    /// The health of this node's disk and copies. Waits half a second at most for the disk.
    pub async fn health(&self) -> NodeHealth {
        let mut health = NodeHealth::default();
        let (free_bytes, awaits_copies) =
            tokio::join!(timeout(DISK_PATIENCE, self.free_bytes()), timeout(DISK_PATIENCE, self.awaits_copies()));
        health.free_bytes = free_bytes.ok().flatten();
        self.shared.reader.scrub.borrow().report(&mut health);
        health.store = self.store_health();
        health.is_shutting_down = self.is_shutting_down();
        let exchange = self.shared.exchange.borrow();
        health.lacks_copies |= awaits_copies.unwrap_or(true);
        health.snapshot_blocks = (exchange.import == SnapshotImportStatus::Running).then_some(exchange.snapshot_blocks);
        health
    }

    /// Reports the disk as full if no large block fits beside the store's reserve, until a probe finds space.
    ///
    /// Call this method at a start. Otherwise the node learns of a full disk only from the next write that fails.
    #[doc(hidden)]
    pub async fn check_free_space(&self, reserve_bytes: u64) {
        let needed = reserve_bytes.saturating_add(LARGE_BLOCK_BYTES.into());
        if self.free_bytes().await.is_none_or(|free| needed <= free) {
            return;
        }
        let call = Inputs::Call(Box::new(|exchange| exchange.assume_full(LARGE_BLOCK_BYTES)));
        let _stopped = self.shared.reader.driver.gate(call);
        // The status is a few ticks old, and the first client must not be told that the disk works.
        let mut status = self.shared.exchange.clone();
        let is_reported = async { status.wait_for(|status| status.store != StoreStatus::Working).await.is_ok() };
        let _has_space = timeout(DISK_PATIENCE, is_reported).await;
    }

    /// From now on, the node isn't ready, and `can-stop` doesn't rely on it. It continues to work as a full member.
    #[doc(hidden)]
    pub fn announce_shutdown(&self) {
        self.shared.is_shutting_down.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_shutting_down(&self) -> bool {
        self.shared.is_shutting_down.load(Ordering::Relaxed)
    }

    pub(crate) fn store_health(&self) -> StoreHealth {
        match self.shared.exchange.borrow().store {
            StoreStatus::Working => StoreHealth::Working,
            StoreStatus::Full => StoreHealth::Full,
            StoreStatus::Stalled => StoreHealth::Stalled,
            StoreStatus::Poisoned => StoreHealth::Failed,
        }
    }

    /// Whether a needed copy is under repair. A cold read that asks the peers opens a repair too, but a block in a sound
    /// pack needs no copy.
    async fn awaits_copies(&self) -> bool {
        let (reader, repairs) = (&self.shared.reader, self.shared.exchange.borrow().repairs);
        if repairs == 0 || !reader.rows.tier().is_ok_and(|tier| tier.value.is_some_and(|tier| tier.is_in_use())) {
            return 0 < repairs;
        }
        let (answer, answered) = oneshot::channel();
        // A stopped driver drops the call, which ends the wait.
        let _ = reader.driver.gate(Inputs::Call(Box::new(move |exchange| drop(answer.send(exchange.under_repair())))));
        let Ok(names) = answered.await else { return true };
        let count = names.len();
        reader.are_cold(names).await.into_iter().filter(|is_cold| *is_cold).count() < count
    }

    /// The members with a full store, this node included.
    #[must_use]
    pub fn full_members(&self) -> Vec<NodeId> {
        let exchange = self.shared.exchange.borrow();
        let mut full = exchange.full_peers.clone();
        full.extend((exchange.store == StoreStatus::Full).then_some(self.shared.identity.node));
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

/// The largest chunk that IPFS tools make of a file.
const LARGE_BLOCK_BYTES: u32 = 1 << 20;
