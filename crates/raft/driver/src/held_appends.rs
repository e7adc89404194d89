//! The queue of received appends that wait for the gate to admit them, in the order of arrival.

use std::collections::VecDeque;

use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{Entry, EntryMetadata, LogIndex, NodeId, Term};
use bytes::Bytes;

/// The appends that wait for the `AppendGate` to admit them to the log, all from one `AppendStream`. Invariants: the
/// appends are contiguous, and each has at least one entry, so the queue is empty when no entry waits.
#[derive(Debug)]
pub(crate) struct HeldAppends {
    stream: Option<AppendStream>,
    queue: VecDeque<HeldAppend>,
    bytes: u64,
    bytes_max: u64,
    dropped: u64,
}

/// An append message that waits because the gate hasn't admitted its first entry yet.
#[derive(Debug)]
pub(crate) struct HeldAppend {
    /// The append message without its entries. Its `prev` is the position just before the first of `entries`.
    pub(crate) start: AppendEntries,
    pub(crate) entries: Vec<Entry>,
}

/// Identifies a stream of appends from a leader. A follower must process streams in ascending order of term and epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct AppendStream {
    term: Term,
    epoch: ReplicationStreamEpoch,
    from: NodeId,
}

/// What to do with an arriving append, given the appends that already wait for the gate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppendAction {
    /// No other append is waiting, so offer this one to the gate.
    Enter,
    /// The append belongs to a newer stream, or overlaps the waiting appends, so discard those.
    Replace,
    /// The append directly follows the waiting appends, so queue it behind them.
    Queue,
    /// The append is outdated or has no new entries, so pass it to the core without entries, for the core to respond.
    Bare,
    /// The append is dropped, and the leader sends it again: it leaves a gap, is from an old stream, or exceeds the
    /// queue's capacity.
    Drop,
}

impl HeldAppends {
    pub(crate) const fn new(bytes_max: u64) -> Self {
        Self { stream: None, queue: VecDeque::new(), bytes: 0, bytes_max, dropped: 0 }
    }

    pub(crate) fn classify(&self, from: NodeId, append: &AppendEntries, bytes: u64) -> AppendAction {
        let (Some(held), Some(first)) = (self.stream, self.queue.front()) else { return AppendAction::Enter };
        if append.term != held.term {
            return if append.term < held.term { AppendAction::Bare } else { AppendAction::Replace };
        }
        // A second leader in the same term is a protocol violation. Pass its append to the core, which raises an alarm.
        if from != held.from {
            return AppendAction::Bare;
        }
        if append.stream != held.epoch {
            return if append.stream < held.epoch { AppendAction::Drop } else { AppendAction::Replace };
        }
        if append.heads.is_empty() {
            return if append.prev.index <= first.start.prev.index { AppendAction::Bare } else { AppendAction::Drop };
        }
        if append.prev.index < self.last_index() {
            return AppendAction::Replace;
        }
        let fits = self.bytes.saturating_add(bytes) <= self.bytes_max;
        if append.prev.index == self.last_index() && fits { AppendAction::Queue } else { AppendAction::Drop }
    }

    /// Adds an append from the leader `from` to the back of the queue.
    pub(crate) fn push(&mut self, from: NodeId, append: HeldAppend) {
        assert!(!append.entries.is_empty(), "a held append must have entries");
        self.stream = Some(AppendStream { term: append.start.term, epoch: append.start.stream, from });
        self.bytes += body_bytes(&append.entries);
        self.queue.push_back(append);
    }

    pub(crate) fn front(&self) -> Option<&HeldAppend> {
        self.queue.front()
    }

    pub(crate) fn from(&self) -> Option<NodeId> {
        self.stream.map(|stream| stream.from)
    }

    /// Removes and returns the first `admitted` entries of the front append. That append stays in the queue while it
    /// has entries left.
    pub(crate) fn admit(&mut self, admitted: usize) -> Option<HeldAppend> {
        let first = self.queue.front_mut()?;
        let rest = first.entries.split_off(admitted);
        let mut start = first.start.clone();
        let entries = core::mem::replace(&mut first.entries, rest);
        self.bytes -= body_bytes(&entries);
        if let Some(last) = entries.last() {
            first.start.prev = last.head.position;
            first.start.prev_chain = last.head.chain;
        }
        if first.entries.is_empty() {
            self.queue.pop_front();
        }
        if self.queue.is_empty() {
            self.stream = None;
        }
        start.heads = Vec::new();
        Some(HeldAppend { start, entries })
    }

    /// Empties the queue and returns the appends.
    pub(crate) fn clear(&mut self) -> VecDeque<HeldAppend> {
        self.stream = None;
        self.bytes = 0;
        self.dropped += self.queue.len() as u64;
        core::mem::take(&mut self.queue)
    }

    /// Counts an append that was dropped on arrival.
    pub(crate) const fn count_dropped(&mut self) {
        self.dropped += 1;
    }

    /// The first entry that waits for admission.
    pub(crate) fn waiting_index(&self) -> Option<LogIndex> {
        self.queue.front().map(|first| first.start.prev.index.next())
    }

    pub(crate) fn term(&self) -> Option<Term> {
        self.stream.map(|stream| stream.term)
    }

    pub(crate) fn len(&self) -> usize {
        self.queue.len()
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) const fn dropped(&self) -> u64 {
        self.dropped
    }

    fn last_index(&self) -> LogIndex {
        let last = self.queue.back().and_then(|append| append.entries.last());
        last.map_or(LogIndex::ZERO, |entry| entry.head.position.index)
    }
}

impl HeldAppend {
    /// Pairs each entry's metadata in `append` with its body. Fails with the metadata of the first entry whose body is
    /// missing or doesn't match.
    pub(crate) fn verified(mut append: AppendEntries, bodies: Vec<Bytes>) -> Result<Self, EntryMetadata> {
        let mut bodies = bodies.into_iter();
        let mut entries = Vec::with_capacity(append.heads.len());
        // Drain `heads` instead of consuming it: its allocation is reused when the append is passed to the core.
        for head in append.heads.drain(..) {
            let Some(body) = bodies.next() else { return Err(head) };
            let entry = Entry { head, body };
            if !entry.body_matches_head() {
                return Err(entry.head);
            }
            entries.push(entry);
        }
        Ok(Self { start: append, entries })
    }
}

pub(crate) fn body_bytes(entries: &[Entry]) -> u64 {
    entries.iter().map(|entry| entry.body.len() as u64).sum()
}
