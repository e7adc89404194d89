//! The blocks that one peer wants from this node.
//!
//! A want for a block that isn't stored yet is checked again for two minutes. After that, Kubo repeats its request, but
//! Helia doesn't.

use core::cmp::Reverse;
use core::time::Duration;
use std::collections::{BTreeMap, HashMap};

use blockraft_blocks::cid::CID_BYTES_MAX;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

use crate::bitswap::burst::UnconfirmedBlocks;
use crate::bitswap::message::Wantlist;

/// A peer's wants, keyed by the bytes of their CIDs. A want stays until its response is sent, so that a cancel is
/// honoured until the last moment.
#[derive(Debug, Default)]
pub(crate) struct PeerWantLedger {
    state: Mutex<LedgerState>,
    changed: Notify,
}

#[derive(Debug, Default)]
struct LedgerState {
    wants: HashMap<Bytes, (QueuePosition, Want)>,
    /// The wants that the responder hasn't started on yet, ordered by the time at which they are due.
    queue: BTreeMap<QueuePosition, Bytes>,
    next: u64,
    burst: UnconfirmedBlocks,
}

/// The time at which a want is due, and a sequence number that breaks ties.
type QueuePosition = (Instant, u64);

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Want {
    pub(crate) wants_block: bool,
    pub(crate) wants_absence: bool,
    /// How many times this node has looked for the wanted block in its store without finding it.
    misses: u32,
}

impl PeerWantLedger {
    /// Applies a wantlist received from the peer. Wants beyond [`WANTS_MAX`] are dropped, as in Kubo and Helia.
    pub(crate) fn update(&self, Wantlist { mut entries, is_full }: Wantlist) {
        entries.sort_by_key(|entry| (!entry.cancels, Reverse(entry.priority)));
        let mut state = self.state.lock();
        let now = Instant::now();
        if is_full {
            *state = LedgerState::default();
        }
        for entry in entries.into_iter().filter(|entry| entry.cid.len() <= CID_BYTES_MAX) {
            if entry.cancels || state.wants.get(&entry.cid).is_some_and(|(_, want)| want.misses > 0) {
                state.remove(&entry.cid);
            }
            if entry.cancels {
                state.burst.note_cancel(&entry.cid);
                continue;
            }
            if !state.wants.contains_key(&entry.cid) {
                state.make_space(now);
                // Copy the CID, because a slice would keep the whole message in memory.
                state.insert(Bytes::copy_from_slice(&entry.cid), Want::default(), now);
            }
            if let Some((_, want)) = state.wants.get_mut(&entry.cid) {
                want.wants_block |= !entry.wants_presence;
                want.wants_absence |= entry.wants_absence;
            }
        }
        self.changed.notify_one();
    }

    /// Dequeues the next want that is due, and returns its CID.
    pub(crate) fn take(&self) -> Option<Bytes> {
        let mut state = self.state.lock();
        state.due().filter(|due| *due <= Instant::now())?;
        state.queue.pop_first().map(|(_, cid)| cid)
    }

    /// Waits until a want may be due.
    pub(crate) async fn news(&self) {
        let due = self.state.lock().due();
        match due {
            Some(due) => drop(timeout_at(due, self.changed.notified()).await),
            None => self.changed.notified().await,
        }
    }

    /// Removes and returns a want in order to respond to it; `None` if it was cancelled.
    pub(crate) fn finish(&self, cid: &Bytes) -> Option<Want> {
        self.state.lock().remove(cid)
    }

    /// Records that the block was sent in response to a want.
    pub(crate) fn note_sent(&self, cid: Bytes) {
        self.state.lock().burst.note_sent(cid);
    }

    /// Requeues a want whose block wasn't sent, to check it again at growing intervals. This is needed because Helia
    /// sends a want only once, and Kubo asks for a block only after receiving HAVE.
    pub(crate) fn defer(&self, cid: Bytes, want: Want) {
        let mut state = self.state.lock();
        if want.misses < MISSES_MAX && !state.wants.contains_key(&cid) {
            let due = Instant::now() + FIRST_PAUSE * (1 << want.misses);
            state.insert(cid, Want { wants_absence: false, misses: want.misses + 1, ..want }, due);
        }
    }
}

impl LedgerState {
    /// Returns the time at which the first queued want is due. The [delay for Kubo's last
    /// want](UnconfirmedBlocks::hold) ends as soon as a second want is due.
    fn due(&self) -> Option<Instant> {
        let mut times = self.queue.keys().map(|(due, _)| *due);
        let first = times.next()?;
        let second = times.next();
        Some(self.burst.hold().map_or(first, |end| second.unwrap_or(end).min(end).max(first)))
    }

    fn insert(&mut self, cid: Bytes, want: Want, due: Instant) {
        if self.wants.len() < WANTS_MAX {
            self.next += 1;
            self.queue.insert((due, self.next), cid.clone());
            self.wants.insert(cid, ((due, self.next), want));
        }
    }

    fn remove(&mut self, cid: &Bytes) -> Option<Want> {
        let (position, want) = self.wants.remove(cid)?;
        self.queue.remove(&position);
        Some(want)
    }

    /// If the ledger is full, makes space for a new want by dropping the want that is due last, unless that want is due
    /// already.
    fn make_space(&mut self, now: Instant) {
        if self.wants.len() >= WANTS_MAX
            && let Some(last) = self.queue.last_entry().filter(|last| now < last.key().0)
        {
            self.wants.remove(&last.remove());
        }
    }
}

pub(crate) const WANTS_MAX: usize = 1_024;

/// The maximum number of times that a want for a missing block is checked again. With the growing pauses, that takes
/// about two minutes.
const MISSES_MAX: u32 = 7;

const FIRST_PAUSE: Duration = Duration::from_secs(1);
