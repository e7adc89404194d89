//! Groups concurrent writes into batches called [rounds](WriteRoundSchedule), which share messages and disk syncs. On
//! high-latency links no write waits for a round, because network latency dominates a round's duration.

use core::sync::atomic::{AtomicUsize, Ordering};
use std::sync::Arc;

use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_node_core::member::pacing::rounds::{InFlightRoundWrites, WriteRoundSchedule};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};
use tracing::trace;

use crate::runtime;
use crate::write::round_trip::PeerRoundTrip;

/// Delays writes so that they start together, in batches called rounds.
#[derive(Debug)]
pub(crate) struct WriteRoundPacer {
    peer_round_trip: PeerRoundTrip,
    /// Decides when the next round may begin. Its watchers are notified when a round ends.
    schedule: watch::Sender<WriteRoundSchedule>,
    /// The instant from which `MonotonicTime` values are measured.
    started: Instant,
    load_factor: usize,
}

/// A round of batched writes in progress. Dropping the guard ends the round.
#[derive(Debug)]
pub(crate) struct WriteRoundGuard {
    schedule: watch::Sender<WriteRoundSchedule>,
    writes: InFlightRoundWrites,
    /// The callers of [`WriteRounds::join`] that haven't [started](Self::start_caller) their writes yet.
    unstarted: AtomicUsize,
}

impl WriteRoundPacer {
    pub(crate) fn new(peer_round_trip: PeerRoundTrip) -> Self {
        Self {
            peer_round_trip,
            schedule: watch::Sender::default(),
            started: Instant::now(),
            load_factor: runtime::load_factor(),
        }
    }

    /// Moves items from `queue` to `gathered` until a round is due. `None` once the queue is closed and empty.
    pub(crate) async fn gather<T>(
        &mut self,
        queue: &mut mpsc::Receiver<T>,
        gathered: &mut Vec<T>,
        writes_of: impl Fn(&T) -> usize,
    ) -> Option<()> {
        let mut ends = self.schedule.subscribe();
        loop {
            let writes = gathered.iter().map(|item| writes_of(item) * self.load_factor);
            let until = self.decide(|schedule, now| schedule.wait(now, writes));
            if !gathered.is_empty()
                && (until.is_none() || gathered.len() >= ITEMS_MAX || !self.peer_round_trip.is_short())
            {
                break;
            }
            if !gathered.is_empty() {
                trace!("waited_for_round");
            }
            let until = until.map_or(self.started, |until| self.started + until.0);
            let capacity = ITEMS_MAX - gathered.len();
            tokio::select! {
                biased;
                count = queue.recv_many(gathered, capacity) => if count == 0 { break },
                _ = runtime::ordered(ends.changed()) => {}
                () = sleep_until(until), if !gathered.is_empty() => {}
            }
        }
        // Yield a few times to collect stragglers: tokio's cooperative budget interrupts a task that submits many
        // writes, and its remaining writes should join the same round.
        for _ in 0..YIELDS_MAX {
            if !(2..ITEMS_MAX).contains(&gathered.len()) {
                break;
            }
            yield_now().await;
            if queue.is_empty() {
                break;
            }
            queue.recv_many(gathered, ITEMS_MAX - gathered.len()).await;
        }
        (!gathered.is_empty()).then_some(())
    }

    /// Starts a round (a batch of writes that run together) of `writes` writes.
    pub(crate) fn begin(&mut self, writes: usize) -> WriteRoundGuard {
        let writes = writes * self.load_factor;
        let writes = self.decide(|schedule, now| schedule.begin(now, writes));
        WriteRoundGuard { schedule: self.schedule.clone(), writes, unstarted: AtomicUsize::new(0) }
    }

    /// Calls `decide` on the schedule without notifying its watchers.
    fn decide<T>(&self, decide: impl FnOnce(&mut WriteRoundSchedule, MonotonicTime) -> T) -> T {
        let mut decision = None;
        self.schedule.send_if_modified(|schedule| {
            decision = Some(decide(schedule, MonotonicTime(self.started.elapsed())));
            false
        });
        decision.expect("the channel calls the closure")
    }
}

impl WriteRoundGuard {
    /// Records that a caller has started its writes, and returns whether it is the last of the round.
    pub(crate) fn start_caller(&self) -> bool {
        self.unstarted.fetch_sub(1, Ordering::AcqRel) == 1
    }
}

impl Drop for WriteRoundGuard {
    fn drop(&mut self) {
        self.schedule.send_modify(|schedule| schedule.end(self.writes));
    }
}

/// Batches writes by releasing the waiting callers together, in rounds.
#[derive(Clone, Debug)]
pub(crate) struct WriteRounds {
    callers: mpsc::Sender<(usize, oneshot::Sender<Arc<WriteRoundGuard>>)>,
}

impl WriteRounds {
    /// Spawns the task that forms the rounds. It exits when the last clone of the result is dropped.
    pub(crate) fn start(peer_round_trip: PeerRoundTrip) -> Self {
        let (callers, mut queue) = mpsc::channel::<(usize, oneshot::Sender<Arc<WriteRoundGuard>>)>(ITEMS_MAX);
        runtime::spawn(async move {
            let mut pacer = WriteRoundPacer::new(peer_round_trip);
            let mut gathered = Vec::new();
            while pacer.gather(&mut queue, &mut gathered, |(writes, _)| *writes).await.is_some() {
                let round = Arc::new(pacer.begin(gathered.iter().map(|(writes, _)| writes).sum()));
                round.unstarted.store(gathered.len(), Ordering::Release);
                for (_, caller) in gathered.drain(..) {
                    // The caller may have stopped waiting.
                    let _ = caller.send(Arc::clone(&round));
                }
            }
        });
        Self { callers }
    }

    /// Waits for the next round of writes to begin. The round lasts until all its callers have dropped the returned
    /// guard. Returns `None` if the runtime is shutting down.
    pub(crate) async fn join(&self, writes: usize) -> Option<Arc<WriteRoundGuard>> {
        let (caller, round) = oneshot::channel();
        self.callers.send((writes, caller)).await.ok()?;
        round.await.ok()
    }
}

/// The maximum number of times that a due round yields, so that other tasks can add writes to it.
const YIELDS_MAX: usize = 4;

/// The maximum number of queued items that are gathered into one round of writes.
const ITEMS_MAX: usize = 1_024;

#[cfg(test)]
mod tests;
