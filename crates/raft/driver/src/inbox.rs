//! The driver loop's input queue, which the loop drains all at once.

use core::pin::pin;
use core::task::Waker;
use std::collections::{BTreeSet, VecDeque};
use std::time::Instant;

use blockraft_core::MessageTransitProgress;
use blockraft_log::Anchor;
use blockraft_types::{LogIndex, MembershipChange, Message, NodeId, PersistReceipt, Term};
use bytes::Bytes;
use parking_lot::{Condvar, Mutex, MutexGuard};
use tokio::sync::{Notify, oneshot};

use crate::change::ChangeResponder;
use crate::condition::MemberHealthReport;
use crate::effect::{LogReadId, RangeResult};
use crate::proposals::ProposalResponder;
use crate::read::{FollowerReadState, ReadError};
use crate::stop::StopReason;

/// The driver loop's input queue. Any thread may push; only the loop takes.
///
/// Peers' messages are limited by number and bytes, and further messages are dropped. The same limits apply to data
/// that peers send to the `AppendGate`: further messages are dropped, and further payloads wait unread. Proposals are
/// limited by their permits. All other items are responses to the loop's requests, or are limited by the number of
/// callers.
#[derive(Debug)]
pub(crate) struct Inbox<O, E> {
    waiting: Mutex<InboxQueue<O, E>>,
    arrived: Condvar,
    /// Notified when the queue may have capacity for gate payloads again.
    freed: Notify,
    messages_max: usize,
    message_bytes_max: usize,
}

#[derive(Debug)]
struct InboxQueue<O, E> {
    items: VecDeque<InboxItem<O, E>>,
    messages: InboxLoad,
    gate_messages: InboxLoad,
    gate_payloads: InboxLoad,
    messages_dropped: u64,
    /// Whether a loop that runs as a thread should take the items now, instead of at its next tick.
    is_urgent: bool,
    /// Set while a loop that runs as a future waits for an item.
    waker: Option<Waker>,
    /// Set once, when the loop exits: from then on every item is refused.
    ended: bool,
}

/// The number and total size in bytes of the queued items of one kind, such as peers' messages.
#[derive(Clone, Copy, Debug, Default)]
struct InboxLoad {
    items: usize,
    bytes: usize,
}

/// An item for the loop.
#[derive(Debug)]
pub(crate) enum InboxItem<O, E> {
    Message { from: NodeId, message: Message, bodies: Vec<Bytes> },
    InTransit { peer: NodeId, term: Term, transit: MessageTransitProgress },
    Condition { from: NodeId, condition: MemberHealthReport },
    Propose { term: Option<Term>, body: Bytes, responder: ProposalResponder<O> },
    Read(Option<FollowerReadState>, oneshot::Sender<Result<LogIndex, ReadError>>),
    Change { change: MembershipChange, responder: ChangeResponder },
    SetVoters { voters: BTreeSet<NodeId>, based_on: LogIndex, responder: ChangeResponder },
    Gate(E),
    Transfer { to: NodeId },
    PeerConnected(NodeId),
    PeerDisconnected(NodeId),
    Persisted(PersistReceipt),
    Compacted(Anchor),
    CompactionRefused { index: LogIndex, what: String },
    EntriesRead { request: LogReadId, result: RangeResult },
    Applied(LogIndex),
    Flushed(LogIndex),
    Installed(Anchor),
    Shutdown,
    Failed(StopReason),
}

impl<O, E> Inbox<O, E> {
    pub(crate) fn new(messages_max: usize, message_bytes_max: usize) -> Self {
        let waiting = InboxQueue {
            items: VecDeque::new(),
            messages: InboxLoad::default(),
            gate_messages: InboxLoad::default(),
            gate_payloads: InboxLoad::default(),
            messages_dropped: 0,
            is_urgent: false,
            waker: None,
            ended: false,
        };
        let arrived = Condvar::new();
        let freed = Notify::new();
        Self { waiting: Mutex::new(waiting), arrived, freed, messages_max, message_bytes_max }
    }

    /// Queues `item`, or returns the item if the loop has exited.
    pub(crate) fn push(&self, item: InboxItem<O, E>) -> Result<(), InboxItem<O, E>> {
        let waiting = self.waiting.lock();
        if waiting.ended {
            return Err(item);
        }
        self.append(waiting, item);
        Ok(())
    }

    /// As [`push`](Self::push), but doesn't wake a loop that runs as a thread: the loop takes the item with the next
    /// pushed item, after [`wake`](Self::wake), or at its next tick. A loop that runs as a future is woken as usual,
    /// since that needs no thread switch.
    pub(crate) fn push_quietly(&self, item: InboxItem<O, E>) -> Result<(), InboxItem<O, E>> {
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

    /// Queues a peer's message if the queue has capacity.
    pub(crate) fn push_message(&self, from: NodeId, message: Message, bodies: Vec<Bytes>) -> bool {
        let bytes: usize = bodies.iter().map(Bytes::len).sum();
        self.push_from_peer(InboxItem::Message { from, message, bodies }, bytes)
    }

    /// Queues an item of `bytes` bytes from a peer, unless the limits for peer messages are reached. Returns whether it
    /// was queued.
    pub(crate) fn push_from_peer(&self, item: InboxItem<O, E>, bytes: usize) -> bool {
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

    /// Queues a peer's message for the gate if the queue has capacity.
    pub(crate) fn push_gate_message(&self, event: E, bytes: usize) -> bool {
        let mut waiting = self.waiting.lock();
        if waiting.ended {
            return false;
        }
        if !self.admit(&mut waiting.gate_messages, bytes) {
            waiting.messages_dropped += 1;
            return false;
        }
        self.append(waiting, InboxItem::Gate(event));
        true
    }

    /// Queues a peer's payload for the `AppendGate` as soon as the queue has capacity. Returns whether the loop is
    /// still running.
    ///
    /// If the future is cancelled before the payload is queued, the payload is dropped.
    pub(crate) async fn push_gate_payload(&self, event: E, bytes: usize) -> bool {
        let mut event = Some(event);
        loop {
            let mut freed = pin!(self.freed.notified());
            // Register for `freed` before checking the capacity, so that no notification in between is missed.
            freed.as_mut().enable();
            {
                let mut waiting = self.waiting.lock();
                if waiting.ended {
                    return false;
                }
                if self.admit(&mut waiting.gate_payloads, bytes) {
                    if let Some(event) = event.take() {
                        self.append(waiting, InboxItem::Gate(event));
                    }
                    return true;
                }
            }
            freed.await;
        }
    }

    /// Adds an item of `bytes` bytes to `load` if it fits the limits, and returns whether it did. The first item always
    /// fits, whatever its size.
    const fn admit(&self, load: &mut InboxLoad, bytes: usize) -> bool {
        let fits = load.items < self.messages_max
            && (load.items == 0 || load.bytes.saturating_add(bytes) <= self.message_bytes_max);
        if fits {
            load.items += 1;
            load.bytes = load.bytes.saturating_add(bytes);
        }
        fits
    }

    fn append(&self, mut waiting: MutexGuard<'_, InboxQueue<O, E>>, item: InboxItem<O, E>) {
        waiting.items.push_back(item);
        self.wake_with(waiting);
    }

    fn wake_with(&self, mut waiting: MutexGuard<'_, InboxQueue<O, E>>) {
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

    /// Waits until an item requires waking the loop, or until `deadline`, and then moves all queued items into `items`.
    pub(crate) fn take(&self, items: &mut VecDeque<InboxItem<O, E>>, deadline: Instant) {
        let mut waiting = self.waiting.lock();
        self.arrived.wait_while_until(&mut waiting, |waiting| !waiting.is_urgent, deadline);
        self.hand_out(waiting, items);
    }

    /// Takes all waiting items into `items`, without a wait.
    pub(crate) fn take_now(&self, items: &mut VecDeque<InboxItem<O, E>>) {
        self.hand_out(self.waiting.lock(), items);
    }

    /// Registers `waker` to be woken by the next item. Returns `false` instead if an item is already queued.
    pub(crate) fn wake_on_arrival(&self, waker: &Waker) -> bool {
        let mut waiting = self.waiting.lock();
        waiting.waker = waiting.items.is_empty().then(|| waker.clone());
        waiting.waker.is_some()
    }

    fn hand_out(&self, mut waiting: MutexGuard<'_, InboxQueue<O, E>>, items: &mut VecDeque<InboxItem<O, E>>) {
        waiting.waker = None;
        waiting.is_urgent = false;
        waiting.messages = InboxLoad::default();
        waiting.gate_messages = InboxLoad::default();
        let payloads = core::mem::take(&mut waiting.gate_payloads);
        core::mem::swap(items, &mut waiting.items);
        drop(waiting);
        if payloads.items > 0 {
            self.freed.notify_waiters();
        }
    }

    /// Refuses all items from now on and returns the waiting items.
    pub(crate) fn end(&self) -> VecDeque<InboxItem<O, E>> {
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
pub(crate) trait LogReportReceiver: Send + Sync {
    fn persisted(&self, receipt: PersistReceipt);
    fn compacted(&self, anchor: Anchor);
    fn compaction_refused(&self, index: LogIndex, what: String);
    fn entries_read(&self, request: LogReadId, result: RangeResult);
    fn failed(&self, reason: StopReason);
}

impl<O: Send, E: Send> LogReportReceiver for Inbox<O, E> {
    // These methods ignore a failed push: it means that the loop has exited, and needs no more reports.
    fn persisted(&self, receipt: PersistReceipt) {
        let _ = self.push(InboxItem::Persisted(receipt));
    }

    fn compacted(&self, anchor: Anchor) {
        let _ = self.push(InboxItem::Compacted(anchor));
    }

    fn compaction_refused(&self, index: LogIndex, what: String) {
        let _ = self.push(InboxItem::CompactionRefused { index, what });
    }

    fn entries_read(&self, request: LogReadId, result: RangeResult) {
        let _ = self.push(InboxItem::EntriesRead { request, result });
    }

    fn failed(&self, reason: StopReason) {
        let _ = self.push(InboxItem::Failed(reason));
    }
}

#[cfg(test)]
mod tests;
