//! Batches concurrent small writes into shared requests.
//!
//! A request costs the client and the node several times as much as a small block in it. So beyond [`ALONE_MAX`]
//! concurrent writes, further writes wait until the earlier requests have ended, and are sent together in the next
//! request. An additional request begins once it is full, or once a write has waited for [`WAIT_MAX`].

use std::collections::VecDeque;
use std::pin::pin;
use std::time::Duration;

use blockraft_blocks::Multihash;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::sync::{Notify, oneshot};
use tokio::task::yield_now;
use tokio::time::{Instant, timeout, timeout_at};

/// Small writes of one kind, with items `T` and outcomes `O`.
#[derive(Debug)]
pub(crate) struct WriteBatcher<T, O> {
    state: Mutex<BatcherState<T, O>>,
    /// Notified when a shared request ends.
    ended: Notify,
}

/// How a client `C` carries out writes of one kind.
pub(crate) struct BatchedWriteKind<C: 'static, T: 'static, O: 'static> {
    pub(crate) write_batcher: fn(&C) -> &WriteBatcher<T, O>,
    /// Returns the multihash of the block that an item writes.
    pub(crate) name: fn(&T) -> Multihash,
    /// Writes all items in one request, before the deadline. Returns an outcome per item, in the order given.
    pub(crate) write: fn(C, Vec<T>, Instant) -> BoxFuture<'static, Vec<O>>,
    /// How long `write` may continue after the deadline.
    pub(crate) overtime: Duration,
    /// The outcome for a caller whose request timed out, or was cancelled because its runtime shut down.
    pub(crate) unknown: fn(&C) -> O,
}

/// A client, cheap to clone.
pub(crate) trait BatchingClient: Clone + Send + Sync + 'static {}

impl<C: Clone + Send + Sync + 'static> BatchingClient for C {}

#[derive(Debug)]
struct BatcherState<T, O> {
    waiting: VecDeque<QueuedWrite<T, O>>,
    /// The sequence number to assign to the next queued write.
    next: u64,
    /// The number of small-write requests in flight.
    requests: usize,
    /// How many of the requests in flight contain a single write that was never queued.
    alone: usize,
    /// Whether an extra request, beyond the usual limit, has been started for the queued writes.
    is_one_more: bool,
    /// The last time that a write was still queued after [`WAIT_MAX`].
    late_at: Option<Instant>,
    shared: Vec<SharedBatchRequest>,
}

/// A write that waits for a request.
#[derive(Debug)]
struct QueuedWrite<T, O> {
    number: u64,
    since: Instant,
    deadline: Instant,
    item: T,
    requester: oneshot::Sender<O>,
}

/// A request in flight for several callers. It contains the writes with the sequence numbers `first` to `last`.
#[derive(Debug)]
struct SharedBatchRequest {
    first: u64,
    last: u64,
    /// The multihashes of writes whose callers were cancelled. These writes are still part of the request, which
    /// continues for the other callers.
    abandoned: Vec<Multihash>,
}

/// A permit for a request with a single write. On drop, the permit passes to the waiting writes.
struct BatchPermit<'a, C: BatchingClient, T: Send + 'static, O: Send + 'static> {
    client: &'a C,
    kind: &'static BatchedWriteKind<C, T, O>,
}

/// Holds a request permit and sends the waiting writes. Dropping the sender releases the permit, even if the runtime
/// shuts down.
struct BatchSender<C: BatchingClient, T: Send + 'static, O: Send + 'static> {
    client: C,
    kind: &'static BatchedWriteKind<C, T, O>,
    /// The sequence number of the first write in the shared request that is in flight, if any.
    sending: Option<u64>,
    has_permit: bool,
}

/// A guard held by a caller whose write is queued or part of a shared request. Dropping the guard abandons the write.
struct BatchedWriteGuard<'a, T, O> {
    write_batcher: &'a WriteBatcher<T, O>,
    number: u64,
    name: Multihash,
}

impl<T, O> Default for WriteBatcher<T, O> {
    fn default() -> Self {
        let state = BatcherState {
            waiting: VecDeque::new(),
            next: 0,
            requests: 0,
            alone: 0,
            is_one_more: false,
            late_at: None,
            shared: Vec::new(),
        };
        Self { state: Mutex::new(state), ended: Notify::new() }
    }
}

impl<C: BatchingClient, T: Send + 'static, O: Send + 'static> BatchedWriteKind<C, T, O> {
    /// Writes `item`: in its own request if a permit is free, otherwise batched with other writes.
    pub(crate) async fn carry_out(&'static self, client: &C, item: T, deadline: Instant) -> O {
        let write_batcher = (self.write_batcher)(client);
        let name = (self.name)(&item);
        let (requester, mut outcome) = oneshot::channel();
        let caller = match write_batcher.enter(item, requester, deadline) {
            Ok(item) => {
                let _index = BatchPermit { client, kind: self };
                let mut outcomes = (self.write)(client.clone(), vec![item], deadline).await;
                return outcomes.pop().expect("one write has one outcome");
            }
            Err(number) => BatchedWriteGuard { write_batcher, number, name },
        };
        if write_batcher.is_one_more_full() {
            tokio::spawn(BatchSender::new(client.clone(), self).run());
        }
        let outcome = match timeout(WAIT_MAX, &mut outcome).await {
            Ok(outcome) => outcome,
            Err(_elapsed) => {
                if write_batcher.needs_one_more(caller.number) {
                    tokio::spawn(BatchSender::new(client.clone(), self).run());
                }
                // Wait a little beyond this caller's deadline: a shared request runs until the latest deadline of its
                // callers, and only then reports whether it was ever sent.
                match timeout_at(deadline + 2 * WAIT_MAX + self.overtime, outcome).await {
                    Ok(outcome) => outcome,
                    Err(_elapsed) => return (self.unknown)(client),
                }
            }
        };
        outcome.unwrap_or_else(|_| (self.unknown)(client))
    }
}

impl<C: BatchingClient, T: Send + 'static, O: Send + 'static> BatchSender<C, T, O> {
    /// Creates a sender that takes over a request permit that the caller has already acquired.
    const fn new(client: C, kind: &'static BatchedWriteKind<C, T, O>) -> Self {
        Self { client, kind, sending: None, has_permit: true }
    }

    /// Sends waiting writes until none are left.
    async fn run(mut self) {
        let write_batcher = (self.kind.write_batcher)(&self.client);
        loop {
            // Yield first, so that the callers of the last request can queue their next writes for this batch.
            yield_now().await;
            let Some((first, writes)) = write_batcher.next_request() else {
                self.has_permit = false;
                return;
            };
            self.sending = Some(first);
            let deadline = writes.iter().map(|write| write.deadline).max().unwrap_or_else(Instant::now);
            let (items, mut requesters): (Vec<_>, Vec<_>) =
                writes.into_iter().map(|write| (write.item, write.requester)).unzip();
            let outcomes = tokio::select! {
                outcomes = (self.kind.write)(self.client.clone(), items, deadline) => outcomes,
                () = all_gone(&mut requesters) => Vec::new(),
            };
            self.sending = None;
            write_batcher.end(first);
            for (requester, outcome) in requesters.into_iter().zip(outcomes) {
                // Ignore a send error: the caller may have been cancelled.
                let _ = requester.send(outcome);
            }
        }
    }
}

impl<T, O> WriteBatcher<T, O> {
    /// Waits until no shared request contains an abandoned write of the same blocks. Returns whether the wait ended
    /// before the deadline.
    ///
    /// An abandoned write must not be applied after a later write of the same block, so the later write waits for it.
    pub(crate) async fn without_abandoned(&self, names: &[Multihash], deadline: Instant) -> bool {
        loop {
            let mut ended = pin!(self.ended.notified());
            // Register for notifications before checking the condition, so that none is missed.
            ended.as_mut().enable();
            let is_ours = |abandoned: &Multihash| names.contains(abandoned);
            if !self.state.lock().shared.iter().any(|shared| shared.abandoned.iter().any(is_ours)) {
                return true;
            }
            if timeout_at(deadline, ended).await.is_err() {
                return false;
            }
        }
    }

    /// Takes a permit to send this write in its own request, or else queues the write and assigns it a sequence number.
    fn enter(&self, item: T, requester: oneshot::Sender<O>, deadline: Instant) -> Result<T, u64> {
        let mut state = self.state.lock();
        let is_light = state.requests == state.alone && state.alone < ALONE_MAX && state.waiting.is_empty();
        if is_light || state.requests < state.requests_max() {
            state.alone += 1;
            state.requests += 1;
            return Ok(item);
        }
        let number = state.next;
        state.next += 1;
        state.waiting.push_back(QueuedWrite { number, since: Instant::now(), deadline, item, requester });
        Err(number)
    }

    /// Takes a permit if the queue has just grown by enough writes to fill another request. Returns whether it did.
    fn is_one_more_full(&self) -> bool {
        let mut state = self.state.lock();
        let waiting = state.waiting.len();
        let is_full = waiting > 0 && waiting.is_multiple_of(WRITES_MAX) && state.requests < REQUESTS_MAX;
        state.requests += usize::from(is_full);
        is_full
    }

    /// Lets write `number`, which has waited too long, start a request beyond the limit on concurrent requests. Returns
    /// false if the write has left the queue, or if another write has already taken the one extra permit.
    fn needs_one_more(&self, number: u64) -> bool {
        let mut state = self.state.lock();
        let needs = !state.is_one_more && state.queue_index_of(number).is_some();
        if needs {
            state.is_one_more = true;
            state.late_at = Some(Instant::now());
            state.requests += 1;
        }
        needs
    }

    /// Dequeues the writes for the next request, and returns them with the first one's sequence number. Releases the
    /// permit and returns `None` if the queue is empty, or other requests will take the writes soon.
    fn next_request(&self) -> Option<(u64, Vec<QueuedWrite<T, O>>)> {
        let mut state = self.state.lock();
        let requests_max = if state.waiting.len() < WRITES_MAX { state.requests_max() } else { REQUESTS_MAX };
        let is_spare = state.requests > requests_max
            && state.waiting.front().is_some_and(|oldest| oldest.since.elapsed() < WAIT_MAX);
        state.is_one_more = false;
        let count = state.waiting.len().min(WRITES_MAX);
        let numbers = state.waiting.front().zip(state.waiting.get(count.saturating_sub(1)));
        let Some((first, last)) = numbers.map(|(first, last)| (first.number, last.number)).filter(|_| !is_spare) else {
            state.requests -= 1;
            return None;
        };
        state.shared.push(SharedBatchRequest { first, last, abandoned: Vec::new() });
        Some((first, state.waiting.drain(..count).collect()))
    }

    fn end(&self, first: u64) {
        self.state.lock().shared.retain(|shared| shared.first != first);
        self.ended.notify_waiters();
    }
}

impl<T, O> BatcherState<T, O> {
    /// The maximum number of requests in flight before writes are queued. It is raised after a write has waited too
    /// long, so that a hanging request doesn't hold the only permit.
    fn requests_max(&self) -> usize {
        if self.late_at.is_some_and(|late| late.elapsed() < LATE_MEMORY) { 2 } else { 1 }
    }

    /// The index of a write in the queue, if it still waits.
    fn queue_index_of(&self, number: u64) -> Option<usize> {
        self.waiting.binary_search_by_key(&number, |waiting| waiting.number).ok()
    }
}

impl<C: BatchingClient, T: Send + 'static, O: Send + 'static> Drop for BatchPermit<'_, C, T, O> {
    fn drop(&mut self) {
        let mut state = (self.kind.write_batcher)(self.client).state.lock();
        state.alone -= 1;
        match Handle::try_current() {
            Ok(runtime) if !state.waiting.is_empty() => {
                // Hand this write's permit to a `BatchSender` for the queued writes. Unlock first: a runtime that is
                // shutting down drops the `BatchSender` at once, and its destructor takes the lock.
                drop(state);
                runtime.spawn(BatchSender::new(self.client.clone(), self.kind).run());
            }
            // Release this write's request permit: either no writes are queued, or there is no runtime left to send
            // them.
            _ => state.requests -= 1,
        }
    }
}

impl<C: BatchingClient, T: Send + 'static, O: Send + 'static> Drop for BatchSender<C, T, O> {
    fn drop(&mut self) {
        let write_batcher = (self.kind.write_batcher)(&self.client);
        if let Some(first) = self.sending {
            write_batcher.end(first);
        }
        if self.has_permit {
            let mut state = write_batcher.state.lock();
            state.requests -= 1;
            // A write that has waited too long may start one request beyond the concurrency limit. Allow that again,
            // since the request that just ended may have been that extra one.
            state.is_one_more = false;
        }
    }
}

impl<T, O> Drop for BatchedWriteGuard<'_, T, O> {
    fn drop(&mut self) {
        let mut state = self.write_batcher.state.lock();
        if let Some(index) = state.queue_index_of(self.number) {
            state.waiting.remove(index);
            return;
        }
        let is_ours = |shared: &&mut SharedBatchRequest| (shared.first..=shared.last).contains(&self.number);
        // If the write's shared request is still in flight, mark the write as abandoned. Finished requests are no
        // longer in the list.
        if let Some(shared) = state.shared.iter_mut().find(is_ours) {
            shared.abandoned.push(self.name);
        }
    }
}

/// Waits until every caller has stopped waiting for its outcome.
async fn all_gone<O>(requesters: &mut [oneshot::Sender<O>]) {
    for requester in requesters {
        requester.closed().await;
    }
}

/// Up to this many concurrent writes of one kind each get their own request.
const ALONE_MAX: usize = 2;

/// The maximum number of full requests of one kind in flight, until a write has waited for `WAIT_MAX`.
const REQUESTS_MAX: usize = 8;

/// The maximum number of writes in a request.
const WRITES_MAX: usize = 64;

/// How long a queued write waits for the requests in flight to end, before an additional request is started for it.
const WAIT_MAX: Duration = Duration::from_millis(50);

/// How long the request limit stays raised to two after a write has waited for `WAIT_MAX`.
const LATE_MEMORY: Duration = Duration::from_secs(1);

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use blockraft_blocks::{HashCode, Multihash};
    use tokio::sync::oneshot;

    use super::{ALONE_MAX, BatchSender, BatchedWriteKind, Instant, WriteBatcher};

    type Numbers = WriteBatcher<usize, ()>;

    static KIND: BatchedWriteKind<Arc<Numbers>, usize, ()> = BatchedWriteKind {
        write_batcher: |client| client,
        name: |number| Multihash::of(HashCode::Sha2_256, &number.to_le_bytes()),
        write: |_, numbers, _| Box::pin(async move { vec![(); numbers.len()] }),
        overtime: std::time::Duration::ZERO,
        unknown: |_| (),
    };

    #[test]
    fn one_more_request_can_begin_after_one_that_ended_with_its_runtime() {
        let client = Arc::new(Numbers::default());
        let waiting: Vec<u64> = (0..=ALONE_MAX)
            .filter_map(|number| client.enter(number, oneshot::channel().0, Instant::now()).err())
            .collect();
        assert_eq!(waiting, [0]);
        assert!(client.needs_one_more(0) && !client.needs_one_more(0));
        drop(BatchSender::new(Arc::clone(&client), &KIND));
        assert!(client.needs_one_more(0));
    }
}
