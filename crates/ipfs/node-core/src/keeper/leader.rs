//! Passes changed pins to the leader's background tasks, and runs the tasks concurrently.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::{GradualPin, PinId};
use futures::StreamExt;
use futures::future::{Either, join, join_all, join3, select};
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tracing::{debug, warn};

use crate::keeper::backfill::backfill;
use crate::keeper::host::{PinKeeperError, PinKeeperHost, read};
use crate::keeper::pin_queue::PinQueue;
use crate::keeper::refunds::refund_lost_uploads;
use crate::keeper::scan::{PinScan, ScannedPins};
use crate::keeper::tasks::{PinTask, PinTaskNextRun};

/// Runs the leader's background tasks. Never returns: drop the future when the member no longer leads.
///
/// The call reads all pins once, and then only the pins that change, unless it has missed changes.
pub async fn lead(host: Arc<dyn PinKeeperHost>) {
    let task_queues = PinTask::ALL.map(|task| TaskQueue { task, pin_queue: Mutex::default() });
    join3(
        join(follow(&*host, &task_queues), backfill(&*host)),
        join_all(task_queues.iter().map(|task_queue| join(task_queue.run(&host), task_queue.refill(&*host)))),
        join(tidy_fetches(&*host, &task_queues), refund_lost_uploads(&*host)),
    )
    .await;
}

async fn follow(host: &dyn PinKeeperHost, task_queues: &[TaskQueue]) {
    let mut seen = None;
    let mut scan = PinScan::default();
    loop {
        let changes = host.rows().changed_pins(seen);
        scan.is_wanted |= seen.replace(changes.seen).is_none() || changes.pins.is_none();
        let mut pins = ScannedPins::new();
        let mut rest = BEAT;
        if let Some(changed) = changes.pins.filter(|changed| !changed.is_empty()) {
            let records =
                read(host, move |rows| Ok(Vec::from_iter(changed.into_iter().map(|id| (id, rows.gradual_pin(&id))))));
            for (id, record) in records.await.inspect_err(|_| scan.is_wanted = true).unwrap_or_default() {
                scan.is_wanted |= record.is_err();
                pins.extend(record.ok().and_then(|record| record.value).map(|pin| (id, pin)));
            }
        }
        if scan.should_continue() {
            let page = scan.next(host).await.inspect_err(report);
            rest = if page.is_ok() { PAGE_PAUSE } else { FAILURE_REST };
            pins.extend(page.unwrap_or_default());
        }
        for task_queue in task_queues {
            task_queue.offer(&pins, host.now());
        }
        host.sleep(rest).await;
    }
}

/// A task with its own queue, so that no task delays another.
struct TaskQueue {
    task: PinTask,
    pin_queue: Mutex<PinQueue>,
}

impl TaskQueue {
    fn offer(&self, pins: &[(PinId, GradualPin)], now: Duration) {
        let mut pin_queue = self.pin_queue.lock();
        for (id, _) in pins.iter().filter(|(_, pin)| self.task.is_needed_by(pin)) {
            pin_queue.add(*id, now + self.task.delay());
        }
    }

    /// Finds the pins that were left out because the queue was full.
    async fn refill(&self, host: &dyn PinKeeperHost) {
        let mut scan = PinScan::default();
        loop {
            host.sleep(REFILL_PERIOD).await;
            scan.is_wanted |= core::mem::take(&mut self.pin_queue.lock().has_overflowed);
            if scan.should_continue() && self.pin_queue.lock().has_capacity() {
                let page = scan.next(host).await.inspect_err(report);
                self.offer(&page.unwrap_or_default(), host.now());
            }
        }
    }

    async fn run(&self, host: &Arc<dyn PinKeeperHost>) {
        let mut rounds = FuturesUnordered::new();
        loop {
            let mut beat = host.sleep(BEAT);
            loop {
                while rounds.len() < self.task.width() {
                    let Some((pin, mut memory)) = self.pin_queue.lock().take(host.now()) else { break };
                    rounds.push(async move {
                        let next = self.task.run_round(host, pin, &mut memory).await.unwrap_or_else(|error| {
                            debug!(%pin, chore = ?self.task, %error, "pin_not_finished");
                            PinTaskNextRun::Stuck(FAILURE_REST)
                        });
                        self.pin_queue.lock().settle(pin, memory, next, host.now());
                    });
                }
                if rounds.is_empty() {
                    beat.await;
                    break;
                }
                if let Either::Left(_) = select(&mut beat, rounds.next()).await {
                    break;
                }
            }
        }
    }
}

/// Periodically removes outdated fetch records. Only incomplete pins get such records, so the task is idle while there
/// are neither incomplete pins nor records.
async fn tidy_fetches(host: &dyn PinKeeperHost, task_queues: &[TaskQueue]) {
    let mut seen = None;
    let mut has_records = true;
    loop {
        host.sleep(FETCH_PERIOD).await;
        let before = seen.replace(host.rows().changed_pins(None).seen);
        let is_filling = task_queues
            .iter()
            .any(|task_queue| task_queue.task == PinTask::Fill && !task_queue.pin_queue.lock().is_empty());
        if has_records || is_filling || before != seen {
            has_records = host.tidy_fetches().await;
        }
    }
}

fn report(error: &PinKeeperError) {
    warn!(%error, "pins_unreadable");
}

/// The interval at which the pin changes and the queues are polled. Both are in memory.
const BEAT: Duration = Duration::from_millis(500);

/// The pause between two pages of a scan over all pins.
const PAGE_PAUSE: Duration = Duration::from_millis(20);

const REFILL_PERIOD: Duration = Duration::from_secs(1);
const FAILURE_REST: Duration = Duration::from_secs(5);
const FETCH_PERIOD: Duration = Duration::from_secs(5);
