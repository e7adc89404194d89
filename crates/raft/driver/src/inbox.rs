//! The loop's queue of waiting items, ordered and taken as a whole.

use core::pin::pin;
use core::task::Waker;
use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use blockraft_core::Transit;
use blockraft_log::Anchor;
use blockraft_types::{LogIndex, MembershipChange, Message, NodeId, PersistReceipt, Term};
use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use crate::change::ChangePromise;
use crate::condition::Condition;
use crate::effect::{RangeRead, RangeResult};
use crate::proposals::Promise;
use crate::read::{Following, ReadError};
use crate::stop::StopReason;

/// The loop's queue. Any thread may push; only the loop takes.
///
/// Bounds: peers' messages by number and bytes (further messages are dropped), what peers send to the gate in the same
/// way (further messages are dropped, and further payloads wait unread), proposals by their permits. All other items
/// answer requests of the loop, or are bounded by the number of callers.
#[derive(Debug)]
pub(crate) struct Inbox<O, E> {
    waiting: Mutex<Waiting<O, E>>,
    arrived: Condvar,
    /// Told when payloads for the gate may find room again.
    freed: Notify,
    messages_max: usize,
    message_bytes_max: usize,
}

#[derive(Debug)]
struct Waiting<O, E> {
    items: VecDeque<Item<O, E>>,
    messages: Load,
    gate_messages: Load,
    gate_payloads: Load,
    messages_dropped: u64,
    /// Whether a loop that runs as a thread should take the items now, instead of at its next tick.
    is_urgent: bool,
    /// Set while a loop that runs as a future waits for an item.
    waker: Option<Waker>,
    /// Set once, when the loop ends: from then on every item is refused.
    ended: bool,
}

/// Waiting items of one kind.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    items: usize,
    bytes: usize,
}

/// An item for the loop.
#[derive(Debug)]
pub(crate) enum Item<O, E> {
    Message { from: NodeId, message: Message, bodies: Vec<Bytes> },
    InTransit { peer: NodeId, term: Term, transit: Transit },
    Condition { from: NodeId, condition: Condition },
    Propose { term: Option<Term>, body: Bytes, promise: Promise<O> },
    Read(Option<Following>, oneshot::Sender<Result<LogIndex, ReadError>>),
    Change { change: MembershipChange, promise: ChangePromise },
    SetVoters { voters: BTreeSet<NodeId>, based_on: LogIndex, promise: ChangePromise },
    Gate(E),
    Transfer { to: NodeId },
    PeerConnected(NodeId),
    PeerDisconnected(NodeId),
    Persisted(PersistReceipt),
    Compacted(Anchor),
    CompactionRefused { index: LogIndex, what: String },
    EntriesRead { request: RangeRead, result: RangeResult },
    Applied(LogIndex),
    Flushed(LogIndex),
    Installed(Anchor),
    Shutdown,
    Failed(StopReason),
}

impl<O, E> Inbox<O, E> {
    pub(crate) fn new(messages_max: usize, message_bytes_max: usize) -> Self {
        let waiting = Waiting {
            items: VecDeque::new(),
            messages: Load::default(),
            gate_messages: Load::default(),
            gate_payloads: Load::default(),
            messages_dropped: 0,
            is_urgent: false,
            waker: None,
            ended: false,
        };
        let (arrived, freed) = (Condvar::new(), Notify::new());
        Self { waiting: Mutex::new(waiting), arrived, freed, messages_max, message_bytes_max }
    }

    /// Queues `item`, or returns the item if the loop has ended.
    pub(crate) fn push(&self, item: Item<O, E>) -> Result<(), Item<O, E>> {
        let waiting = self.waiting.lock();
        if waiting.ended {
            return Err(item);
        }
        self.append(waiting, item);
        Ok(())
    }

    /// As [`push`](Self::push), but a sleeping thread takes the item only with a later one, after [`wake`](Self::wake) or
    /// at its next tick. A future is woken as usual, since that needs no change of threads.
    pub(crate) fn push_quietly(&self, item: Item<O, E>) -> Result<(), Item<O, E>> {
        let mut waiting = self.waiting.lock();
        if waiting.ended {
            return Err(item);
        }
        waiting.items.push_back(item);
        let waker = waiting.waker.take();
        drop(waiting);
        waker.into_iter().for_each(Waker::wake);
        Ok(())
    }

    /// Wakes the loop if any item waits.
    pub(crate) fn wake(&self) {
        self.wake_with(self.waiting.lock());
    }

    /// Queues a peer's message if there is room.
    pub(crate) fn push_message(&self, from: NodeId, message: Message, bodies: Vec<Bytes>) -> bool {
        let bytes: usize = bodies.iter().map(Bytes::len).sum();
        self.push_from_peer(Item::Message { from, message, bodies }, bytes)
    }

    /// Queues an item within the limits for peers' messages.
    pub(crate) fn push_from_peer(&self, item: Item<O, E>, bytes: usize) -> bool {
        let mut waiting = self.waiting.lock();
        if waiting.ended {
            return false;
        }
        if !self.admit(&mut waiting.messages, bytes) {
            waiting.messages_dropped += 1;
            return false;
        }
        self.append(waiting, item);
        true
    }

    /// Queues a peer's message for the gate if there is room.
    pub(crate) fn push_gate_message(&self, event: E, bytes: usize) -> bool {
        let mut waiting = self.waiting.lock();
        if waiting.ended {
            return false;
        }
        if !self.admit(&mut waiting.gate_messages, bytes) {
            waiting.messages_dropped += 1;
            return false;
        }
        self.append(waiting, Item::Gate(event));
        true
    }

    /// Queues a peer's payload for the gate as soon as there is room. Returns whether the loop goes on.
    ///
    /// Cancellation: the payload is queued or dropped.
    pub(crate) async fn push_gate_payload(&self, event: E, bytes: usize) -> bool {
        let mut event = Some(event);
        loop {
            let mut freed = pin!(self.freed.notified());
            // From here on no notice is missed.
            freed.as_mut().enable();
            {
                let mut waiting = self.waiting.lock();
                if waiting.ended {
                    return false;
                }
                if self.admit(&mut waiting.gate_payloads, bytes) {
                    if let Some(event) = event.take() {
                        self.append(waiting, Item::Gate(event));
                    }
                    return true;
                }
            }
            freed.await;
        }
    }

    /// Counts an item if there is room. A single item always fits, whatever its size.
    const fn admit(&self, load: &mut Load, bytes: usize) -> bool {
        let fits = load.items < self.messages_max
            && (load.items == 0 || load.bytes.saturating_add(bytes) <= self.message_bytes_max);
        if fits {
            load.items += 1;
            load.bytes = load.bytes.saturating_add(bytes);
        }
        fits
    }

    fn append(&self, mut waiting: MutexGuard<'_, Waiting<O, E>>, item: Item<O, E>) {
        waiting.items.push_back(item);
        self.wake_with(waiting);
    }

    fn wake_with(&self, mut waiting: MutexGuard<'_, Waiting<O, E>>) {
        if waiting.items.is_empty() {
            return;
        }
        let was_urgent = core::mem::replace(&mut waiting.is_urgent, true);
        let waker = waiting.waker.take();
        drop(waiting);
        if let Some(waker) = waker {
            waker.wake();
        } else if !was_urgent {
            self.arrived.notify_one();
        }
    }

    /// Takes all waiting items into `items`; if none is urgent, waits for one that is until `deadline`.
    pub(crate) fn take(&self, items: &mut VecDeque<Item<O, E>>, deadline: Instant) {
        let mut waiting = self.waiting.lock();
        self.arrived.wait_while_until(&mut waiting, |waiting| !waiting.is_urgent, deadline);
        self.hand_out(waiting, items);
    }

    /// Takes all waiting items into `items`, without a wait.
    pub(crate) fn take_now(&self, items: &mut VecDeque<Item<O, E>>) {
        self.hand_out(self.waiting.lock(), items);
    }

    /// Lets the next item wake `waker`. Returns `false` instead if an item waits already.
    pub(crate) fn wake_on_arrival(&self, waker: &Waker) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.waker = waiting.items.is_empty().then(|| waker.clone());
        waiting.waker.is_some()
    }

    fn hand_out(&self, mut waiting: MutexGuard<'_, Waiting<O, E>>, items: &mut VecDeque<Item<O, E>>) {
        waiting.waker = None;
        waiting.is_urgent = false;
        waiting.messages = Load::default();
        waiting.gate_messages = Load::default();
        let payloads = core::mem::take(&mut waiting.gate_payloads);
        core::mem::swap(items, &mut waiting.items);
        drop(waiting);
        if 0 < payloads.items {
            self.freed.notify_waiters();
        }
    }

    /// Refuses all items from now on and returns the waiting items.
    pub(crate) fn end(&self) -> VecDeque<Item<O, E>> {
        let mut waiting = self.waiting.lock();
        waiting.ended = true;
        waiting.waker = None;
        self.freed.notify_waiters();
        core::mem::take(&mut waiting.items)
    }

    pub(crate) fn messages_dropped(&self) -> u64 {
        self.waiting.lock().messages_dropped
    }
}

/// The receiver of reports from the log's threads, independent of the types of state machine and gate.
pub(crate) trait LogClient: Send + Sync {
    fn persisted(&self, receipt: PersistReceipt);
    fn compacted(&self, anchor: Anchor);
    fn compaction_refused(&self, index: LogIndex, what: String);
    fn entries_read(&self, request: RangeRead, result: RangeResult);
    fn failed(&self, reason: StopReason);
}

impl<O: Send, E: Send> LogClient for Inbox<O, E> {
    // A loop that has ended needs no reports: a failed push is no error.
    fn persisted(&self, receipt: PersistReceipt) {
        let _ = self.push(Item::Persisted(receipt));
    }

    fn compacted(&self, anchor: Anchor) {
        let _ = self.push(Item::Compacted(anchor));
    }

    fn compaction_refused(&self, index: LogIndex, what: String) {
        let _ = self.push(Item::CompactionRefused { index, what });
    }

    fn entries_read(&self, request: RangeRead, result: RangeResult) {
        let _ = self.push(Item::EntriesRead { request, result });
    }

    fn failed(&self, reason: StopReason) {
        let _ = self.push(Item::Failed(reason));
    }
}

#[cfg(test)]
mod tests;
