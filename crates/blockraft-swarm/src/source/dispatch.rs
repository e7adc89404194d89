//! Sends the requests that a fetch's schedule decides on.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};

use crate::bitswap::wants::ReceivedBlock;
use crate::source::schedule::{FetchSchedule, NeededBlockId, SupplierRequest, SupplierResponse, SupplierRetention};
use crate::supplier::BlockSupplier;

#[derive(Debug, Default)]
pub(crate) struct FetchDispatcher {
    pub(super) schedule: Mutex<FetchSchedule>,
    changed: Notify,
    /// Publishes the CIDs of the blocks for which the fetch should search for more suppliers.
    pub(crate) unsupplied: watch::Sender<Vec<Cid>>,
}

/// Removes a needed block from the schedule when its waiter is dropped.
struct BlockWaiterGuard<'a>(&'a FetchDispatcher, NeededBlockId);

impl FetchDispatcher {
    /// Waits until a supplier has sent the block.
    pub(crate) async fn get(&self, cid: &Cid) -> ReceivedBlock {
        let (reply, received) = oneshot::channel();
        let _waiting = BlockWaiterGuard(self, self.schedule.lock().add(cid.clone(), reply));
        self.changed.notify_one();
        received.await.expect("a block request stays scheduled until it is fulfilled or cancelled")
    }

    pub(crate) fn offer(&self, supplier: Arc<dyn BlockSupplier>, retention: SupplierRetention) {
        self.schedule.lock().offer(supplier, retention);
        self.changed.notify_one();
    }

    /// Adds a supplier to the schedule and clears its backoff, so that it is asked immediately even if it has just
    /// failed.
    pub(super) fn offer_anew(&self, supplier: Arc<dyn BlockSupplier>) {
        let mut schedule = self.schedule.lock();
        if let Some(lane) = schedule.offer(supplier, SupplierRetention::Kept) {
            schedule.revive(lane);
        }
        self.changed.notify_one();
    }

    /// Sends the requests that the schedule chooses, and passes the responses back to it. Never returns.
    pub(crate) async fn run(&self) {
        let mut open = FuturesUnordered::new();
        let mut paused = FuturesUnordered::new();
        loop {
            let (unsupplied, period) = {
                let mut schedule = self.schedule.lock();
                open.extend(schedule.questions().into_iter().map(ask));
                (schedule.unsupplied(), if schedule.is_racing() { RACING_PERIOD } else { PERIOD })
            };
            if *self.unsupplied.borrow() != unsupplied {
                self.unsupplied.send_replace(unsupplied);
            }
            let mut completed = tokio::select! {
                Some(completed) = open.next() => Some(completed),
                Some(Ok(lane)) = paused.next() => {
                    self.schedule.lock().revive(lane);
                    None
                }
                () = self.changed.notified() => None,
                () = sleep(period) => None,
            };
            while let Some((question, response)) = completed {
                if let Some(end) = self.schedule.lock().settle(&question, response) {
                    let SupplierRequest { supplier, lane, .. } = question;
                    paused.push(timeout_at(end, async move { supplier.returned().map(|()| lane).await }));
                }
                completed = open.next().now_or_never().flatten();
            }
        }
    }
}

async fn ask(question: SupplierRequest) -> (SupplierRequest, SupplierResponse) {
    let asking = async {
        question.supplier.reach().await?;
        let begun = Instant::now();
        Ok((question.supplier.ask(&question.cid, question.wanted).await?, begun.elapsed()))
    };
    let response = question.needless.run_until_cancelled(asking).await;
    (question, response)
}

impl Drop for BlockWaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.schedule.lock().remove(self.1);
    }
}

/// How often the dispatcher checks the schedule for due requests if no event wakes it earlier.
const PERIOD: Duration = Duration::from_millis(250);

const RACING_PERIOD: Duration = Duration::from_millis(20);
