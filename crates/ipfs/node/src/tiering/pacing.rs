//! Backpressure: slows puts down to the rate of the uploads to the bucket.
//!
//! A put is throttled only by the local size limit of the node that receives it, which is why all members should have
//! the same `local_bytes`. A put waits until uploads free space, or the leader reports that they are failing.

use core::time::Duration;

use blockraft_node_core::tiering::is_draining;
use tokio::time::{Instant, sleep};

use crate::read::reader::BlockReader;

impl BlockReader {
    /// Whether puts should wait: the local capacity is nearly used up, and uploads to the bucket will free space.
    pub(crate) fn paces_puts(&self) -> bool {
        let (policy, leader) = (*self.bucket.policy.lock(), self.driver.roles().borrow().leader);
        let tier = || self.rows.tier().ok()?.value;
        self.bucket.gauge.is_nearly_full(&policy)
            && tier().zip(leader).is_some_and(|(tier, leader)| is_draining(&policy, &tier, leader))
    }

    /// Delays a put while uploads to the bucket make progress, and then a little longer, so that the uploaded blocks
    /// can be evicted from the local disk. Never fails: the block store decides whether the put fits.
    pub(crate) async fn wait_for_space(&self) {
        let gauge = &self.bucket.gauge;
        let begun = Instant::now();
        let enough = gauge.local_bytes().saturating_sub(RELIEF_BYTES);
        let mut paced_at = begun;
        while enough < gauge.local_bytes() && begun.elapsed() < WAIT_MAX {
            let policy = *self.bucket.policy.lock();
            if self.paces_puts() {
                paced_at = Instant::now();
            } else {
                // Keep waiting for a few polling intervals (`beat`) after the uploads finish: the in-memory tiering
                // state learns of the last pack slightly later than the catalog does.
                let is_fresh =
                    begun < paced_at && paced_at.elapsed() < 5 * policy.beat && gauge.is_nearly_full(&policy);
                let expects_space = is_fresh || gauge.should_delay_put(&policy, self.clock.now());
                if !expects_space || paced_at.elapsed() >= self.limits.request_timeout / 2 {
                    return;
                }
            }
            sleep((begun.elapsed() / 16).clamp(PAUSE_MIN, PAUSE_MAX)).await;
        }
    }
}

/// A waiting put continues once this many bytes have been freed. It doesn't wait for the whole backlog, which may take
/// hours after an outage.
const RELIEF_BYTES: u64 = 64 << 20;

/// The maximum time that a put waits for local space to be freed, in case the object store neither responds nor fails.
const WAIT_MAX: Duration = Duration::from_secs(3_600);

const PAUSE_MIN: Duration = Duration::from_millis(20);

const PAUSE_MAX: Duration = Duration::from_millis(200);
