//! The restore point that a node asks for before a clean stop.
//!
//! If stopping this member will break the quorum, the others acknowledge no more writes, so the point is complete. It
//! fails if the bucket is down, the backlog is too large, a move has paused uploads, or the quorum broke early. The
//! writes are then still on the members' disks.

use core::time::Duration;

use blockraft_catalog::cold::{ColdChange, ColdCommand, HistoryChange, Phase, Tier};
use blockraft_node_core::member::consistency::Consistency;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::cold::host::commit;
use crate::cold::stop_notice::record_stop;
use crate::node::Node;

impl Node {
    /// Waits up to `patience` until the cluster's bucket has all writes, and tells whether it has. True without a bucket.
    ///
    /// Call this method only before [`finish`](Self::finish): the node may refuse writes afterwards. So do all
    /// members, for a while, if their quorum ends with this node.
    pub async fn save_to_bucket(&self, patience: Duration) -> bool {
        // The shutdown begins here. Tasks exit when their writes are refused, and Raft has to outlive them.
        self.shared.tasks.allow_ends();
        if self.attached_tier().is_none() {
            return true;
        }
        if self.superseded_by().is_some() {
            return false;
        }
        // Without a quorum, these timeouts pass in full: one for the notice and three for reads. They must fit together.
        let notice_timeout = self.adaptive_timeout(NOTICE_TIMEOUT, 1).min(NOTICE_TIMEOUT.max(patience / 3));
        let quorum_timeout = self.adaptive_timeout(QUORUM_TIMEOUT, 1).min(QUORUM_TIMEOUT.max(patience / 6));
        let saving = async {
            if self.is_replaced().await {
                return false;
            }
            // The node takes writes during the first point, which may have a long queue to pack. But those writes
            // need most of the time for a point of their own.
            drop(timeout(patience / 5, self.await_point(quorum_timeout)).await);
            self.shared.writer.close_room();
            record_stop(&self.shared.writer, &self.shared.reader, notice_timeout).await;
            self.await_point(quorum_timeout).await;
            // For the writes that were under way.
            self.await_point(quorum_timeout).await;
            true
        };
        let is_saved = timeout(patience, saving).await.unwrap_or(false);
        if !is_saved {
            warn!(advice = ADVICE, "stopping_with_unsaved_writes");
        }
        is_saved
    }

    /// Waits until the bucket has the present state.
    async fn await_point(&self, quorum_timeout: Duration) {
        let (reader, writer) = (&self.shared.reader, &self.shared.writer);
        // The last members of a cluster have no quorum, and go by their own catalogs.
        drop(timeout(quorum_timeout, reader.look_up(Consistency::Linearizable, |rows| rows.tier())).await);
        let Some(Tier { id, changed, .. }) = self.attached_tier() else { return };
        let saved = async {
            while self.attached_tier().is_some_and(|tier| tier.saved() <= changed) {
                sleep(PAUSE).await;
            }
        };
        let ask = async {
            for change in [HistoryChange::Keep, HistoryChange::Want] {
                let command = ColdCommand { tier: id, change: ColdChange::History(change) };
                while commit(writer, reader, command.clone()).await.is_err() {
                    sleep(PAUSE).await;
                }
            }
            core::future::pending::<()>().await;
        };
        tokio::select! {
            biased;
            () = saved => {}
            () = ask => {}
        }
    }

    fn attached_tier(&self) -> Option<Tier> {
        self.shared.rows.tier().ok()?.value.filter(|tier| tier.phase == Phase::Attached)
    }
}

const ADVICE: &str =
    "the bucket may lack the last writes: keep the data directories until `blockraft bucket checkpoint` has succeeded";

/// For a voter whose peers have crashed.
const NOTICE_TIMEOUT: Duration = Duration::from_secs(3);

const QUORUM_TIMEOUT: Duration = Duration::from_millis(300);

const PAUSE: Duration = Duration::from_millis(20);
