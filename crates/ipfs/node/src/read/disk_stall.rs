//! Detects a stalled disk, and ends the reads that wait for it, so that their clients ask another member.

use core::pin::pin;
use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_node_core::payloads::status::{ExchangeStatus, StoreStatus};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};
use tracing::{info, warn};

use crate::driver::NodeDriver;
use crate::read::read_error::{DISK_STALLED, ReadError};

/// Tracks whether this node's disks are stalled, in which case reads give up.
#[derive(Clone, Debug)]
pub(crate) struct DiskStallDetector {
    driver: NodeDriver,
    refuses_reads: Arc<AtomicBool>,
}

impl DiskStallDetector {
    pub(crate) fn new(driver: NodeDriver) -> Self {
        Self { driver, refuses_reads: Arc::default() }
    }

    /// Periodically checks whether the block store, the log or the catalog has stalled. Never returns.
    pub(crate) async fn watch(self, exchange: watch::Receiver<ExchangeStatus>) {
        let mut applied = self.driver.applied_index();
        let mut stalled_checks = 0_u32;
        loop {
            sleep(CHECK_INTERVAL).await;
            let status = self.driver.status();
            let before = core::mem::replace(&mut applied, self.driver.applied_index());
            let has_work = status.persists_inflight > 0 || applied < status.commit_index();
            let is_stalled = exchange.borrow().store == StoreStatus::Stalled || (has_work && applied == before);
            stalled_checks = if is_stalled { stalled_checks.saturating_add(1) } else { 0 };
            // This node's disk is stalled, but refuse reads only if another member is the leader; otherwise no member
            // is known to be in better shape. A stalled leader transfers leadership if it can.
            let has_other_leader = status.role().leader.is_some_and(|leader| leader != status.node());
            let refuses = stalled_checks >= STALLED_CHECKS_MIN && has_other_leader;
            match (self.refuses_reads.swap(refuses, Ordering::Relaxed), refuses) {
                (false, true) => warn!("stalled_disk_refuses_reads"),
                (true, false) => info!("stalled_disk_refusals_ended"),
                (false, false) | (true, true) => {}
            }
        }
    }

    /// Waits for `work`, which may need a disk. `None` at the deadline, and an error if the disk is stalled.
    pub(crate) async fn wait<F: Future>(&self, deadline: Instant, work: F) -> Result<Option<F::Output>, ReadError> {
        let mut work = pin!(work);
        loop {
            let until = deadline.min(Instant::now() + WAIT_MIN);
            match timeout_at(until, &mut work).await {
                Ok(done) => return Ok(Some(done)),
                Err(_) if until == deadline => return Ok(None),
                Err(_) if self.refuses_reads.load(Ordering::Relaxed) => {
                    let leader = self.driver.roles().borrow().leader;
                    return Err(ReadError::NotConfirmed { within: WAIT_MIN, reason: DISK_STALLED, leader });
                }
                Err(_) => {}
            }
        }
    }
}

const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// The number of consecutive checks without progress, three seconds in total, after which a disk is considered stalled.
/// Most HTTP clients don't fail over, so for a shorter stall they are better off waiting.
const STALLED_CHECKS_MIN: u32 = 12;

/// The minimum wait even on a stalled disk, since reads often still work while writes hang. Also keeps a caller that
/// retries from spinning.
const WAIT_MIN: Duration = Duration::from_millis(100);
