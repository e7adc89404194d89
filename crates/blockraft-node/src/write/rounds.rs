//! Groups the writes of a busy node into rounds.
//!
//! Messages, wake-ups and syncs cost about as much for one small write as for dozens. So under load, a round begins
//! when the earlier rounds have ended and their callers have had a moment to bring their next writes. A few concurrent
//! writes never wait. Neither do writes on long lines, where a round takes mostly the time of the line.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::{AnyCommand, AnyRequest, Command};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::yield_now;
use tokio::time::{Instant, sleep_until};

use crate::write::distance::Distance;

/// Decides when the next round begins.
#[derive(Debug)]
pub(crate) struct Pacer {
    distance: Distance,
    /// The writes in rounds that haven't ended.
    open: watch::Sender<usize>,
    /// When the last round began.
    begun: Instant,
    /// The open writes at that time.
    writes: usize,
}

/// A round under way, until dropped.
#[derive(Debug)]
pub(crate) struct Round {
    open: watch::Sender<usize>,
    writes: usize,
}

impl Pacer {
    pub(crate) fn new(distance: Distance) -> Self {
        Self { distance, open: watch::Sender::new(0), begun: Instant::now(), writes: 0 }
    }

    /// Moves items from `queue` to `gathered` until a round is due. `None` once the queue is closed and empty.
    pub(crate) async fn gather<T>(
        &mut self,
        queue: &mut mpsc::Receiver<T>,
        gathered: &mut Vec<T>,
        writes_of: impl Fn(&T) -> usize,
    ) -> Option<()> {
        let mut changes = self.open.subscribe();
        // The waiting writes and those of the earlier rounds, once these rounds have ended.
        let mut expected = None;
        let mut until = self.begun + WAIT_MAX;
        loop {
            let (open, now) = (*changes.borrow_and_update(), Instant::now());
            let writes: usize = gathered.iter().map(&writes_of).sum();
            if open == 0 && expected.is_none() {
                expected = Some(self.writes + writes);
                let took = now - self.begun;
                until = if took < LINGER_MIN { now } else { now + took.min(LINGER_MAX) };
            }
            if 0 < open && until <= now {
                // Rounds that hang no longer count.
                (self.open, self.writes) = (watch::Sender::new(0), 0);
                changes = self.open.subscribe();
                continue;
            }
            let is_urgent = gathered.iter().any(|item| writes_of(item) == 0);
            let is_light = expected.unwrap_or(open + writes) < WRITES_MIN;
            let is_whole = expected.unwrap_or(WRITES_MAX).min(WRITES_MAX) <= writes || ITEMS_MAX <= gathered.len();
            if !gathered.is_empty() && (!self.distance.is_short() || is_urgent || is_light || is_whole || until <= now)
            {
                break;
            }
            let room = ITEMS_MAX - gathered.len();
            tokio::select! {
                biased;
                count = queue.recv_many(gathered, room) => if count == 0 { break },
                _ = changes.changed(), if expected.is_none() => {}
                () = sleep_until(until), if !gathered.is_empty() => {}
            }
        }
        // Tokio's cooperative budget interrupts a task with many writes. The task's other writes join the same round.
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

    /// Begins a round with so many writes.
    pub(crate) fn begin(&mut self, writes: usize) -> Round {
        self.open.send_modify(|open| *open += writes);
        (self.begun, self.writes) = (Instant::now(), *self.open.borrow());
        Round { open: self.open.clone(), writes }
    }
}

impl Drop for Round {
    fn drop(&mut self) {
        self.open.send_modify(|open| *open -= self.writes);
    }
}

/// Lets callers go on together, in rounds.
#[derive(Clone, Debug)]
pub(crate) struct Rounds {
    callers: mpsc::Sender<(usize, oneshot::Sender<Arc<Round>>)>,
}

impl Rounds {
    /// Starts a task that ends with the last clone.
    pub(crate) fn start(distance: Distance) -> Self {
        let (callers, mut queue) = mpsc::channel::<(usize, oneshot::Sender<Arc<Round>>)>(ITEMS_MAX);
        tokio::spawn(async move {
            let (mut pacer, mut gathered) = (Pacer::new(distance), Vec::new());
            while pacer.gather(&mut queue, &mut gathered, |(writes, _)| *writes).await.is_some() {
                let round = Arc::new(pacer.begin(gathered.iter().map(|(writes, _)| writes).sum()));
                for (_, caller) in gathered.drain(..) {
                    // The caller may have gone away.
                    let _ = caller.send(Arc::clone(&round));
                }
            }
        });
        Self { callers }
    }

    /// Waits for the next round, which lasts until all its callers have dropped it. `None` if the runtime is ending.
    pub(crate) async fn join(&self, writes: usize) -> Option<Arc<Round>> {
        let (caller, round) = oneshot::channel();
        self.callers.send((writes, caller)).await.ok()?;
        round.await.ok()
    }
}

/// One for a small put or a delete, otherwise zero. Other commands never wait for a round of their own node.
pub(crate) fn writes_of(request: &AnyRequest) -> usize {
    usize::from(is_write_up_to(SMALL_BYTES_MAX, request))
}

/// The writes of an entry, for the leader's rounds; zero if the entry has a command that must not wait.
pub(crate) fn writes_in(requests: &[AnyRequest]) -> usize {
    if requests.iter().all(|request| is_write_up_to(PROPOSED_BYTES_MAX, request)) { requests.len() } else { 0 }
}

/// Whether the command is a delete, or a put of at most `bytes_max`.
const fn is_write_up_to(bytes_max: usize, request: &AnyRequest) -> bool {
    match request.command {
        AnyCommand::Basic(Command::Put { length, .. }) => length as usize <= bytes_max,
        AnyCommand::Basic(Command::Delete { .. }) => true,
        _ => false,
    }
}

/// Blocks of at most this length share rounds, transfers and writes to the store.
pub(crate) const SMALL_BYTES_MAX: usize = 16 << 10;

/// Entries for blocks of at most this length share the leader's rounds. Beside a longer block, an entry costs little.
const PROPOSED_BYTES_MAX: usize = 512 << 10;

/// Fewer concurrent writes don't wait for each other.
const WRITES_MIN: usize = 4;

/// So many writes are worth a round beside the open ones.
const WRITES_MAX: usize = 256;

/// How long a round may hold up the next.
const WAIT_MAX: Duration = Duration::from_millis(20);

/// The callers of a round get as much time for their next writes as the round took, up to this limit.
const LINGER_MAX: Duration = Duration::from_millis(4);

/// The resolution of the runtime's timer. After a quicker round, the next begins at once.
const LINGER_MIN: Duration = Duration::from_millis(1);

/// How often other tasks may add writes to a round that is due.
const YIELDS_MAX: usize = 4;

/// The most items of a round.
const ITEMS_MAX: usize = 1_024;

#[cfg(test)]
mod tests;
