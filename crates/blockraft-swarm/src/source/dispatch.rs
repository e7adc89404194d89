//! Asks the questions of a fetch's schedule.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Cid;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot, watch};
use tokio::time::{Instant, sleep, timeout_at};

use crate::bitswap::wants::Received;
use crate::source::schedule::{Answer, NeedId, Question, Schedule, Standing};
use crate::supplier::Supplier;

#[derive(Debug, Default)]
pub(crate) struct Dispatch {
    pub(super) schedule: Mutex<Schedule>,
    changed: Notify,
    /// The blocks for which more suppliers are needed.
    pub(crate) unsupplied: watch::Sender<Vec<Cid>>,
}

/// Ends a need when its waiter leaves.
struct Waiting<'a>(&'a Dispatch, NeedId);

impl Dispatch {
    /// Waits until a supplier has sent the block.
    pub(crate) async fn get(&self, cid: &Cid) -> Received {
        let (reply, received) = oneshot::channel();
        let _waiting = Waiting(self, self.schedule.lock().add(cid.clone(), reply));
        self.changed.notify_one();
        received.await.expect("a need ends only with its block or its waiter")
    }

    pub(crate) fn offer(&self, supplier: Arc<dyn Supplier>, standing: Standing) {
        self.schedule.lock().offer(supplier, standing);
        self.changed.notify_one();
    }

    /// Offers a supplier that is asked at once, even if it has just failed.
    pub(super) fn offer_anew(&self, supplier: Arc<dyn Supplier>) {
        let mut schedule = self.schedule.lock();
        if let Some(lane) = schedule.offer(supplier, Standing::Kept) {
            schedule.revive(lane);
        }
        self.changed.notify_one();
    }

    /// Never ends.
    pub(crate) async fn run(&self) {
        let (mut open, mut paused) = (FuturesUnordered::new(), FuturesUnordered::new());
        loop {
            let (unsupplied, period) = {
                let mut schedule = self.schedule.lock();
                open.extend(schedule.questions().into_iter().map(ask));
                (schedule.unsupplied(), if schedule.is_racing() { RACING_PERIOD } else { PERIOD })
            };
            if *self.unsupplied.borrow() != unsupplied {
                self.unsupplied.send_replace(unsupplied);
            }
            let mut answered = tokio::select! {
                Some(answered) = open.next() => Some(answered),
                Some(Ok(lane)) = paused.next() => {
                    self.schedule.lock().revive(lane);
                    None
                }
                () = self.changed.notified() => None,
                () = sleep(period) => None,
            };
            while let Some((question, answer)) = answered {
                if let Some(end) = self.schedule.lock().settle(&question, answer) {
                    let Question { supplier, lane, .. } = question;
                    paused.push(timeout_at(end, async move { supplier.returned().map(|()| lane).await }));
                }
                answered = open.next().now_or_never().flatten();
            }
        }
    }
}

async fn ask(question: Question) -> (Question, Answer) {
    let asking = async {
        question.supplier.reach().await?;
        let begun = Instant::now();
        Ok((question.supplier.ask(&question.cid, question.wanted).await?, begun.elapsed()))
    };
    let answer = question.needless.run_until_cancelled(asking).await;
    (question, answer)
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.schedule.lock().remove(self.1);
    }
}

/// How often the schedule is consulted without news.
const PERIOD: Duration = Duration::from_millis(250);

const RACING_PERIOD: Duration = Duration::from_millis(20);
