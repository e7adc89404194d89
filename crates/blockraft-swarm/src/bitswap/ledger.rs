//! The blocks that one peer wants from this node.

use core::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};

use blockraft_blocks::cid::CID_BYTES_MAX;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::bitswap::message::Wantlist;

/// Wants by the bytes of their CIDs. A want stays until its answer, so that a cancel is honoured to the last moment.
#[derive(Debug, Default)]
pub(crate) struct Ledger {
    state: Mutex<State>,
    /// Notified when there are wants to [take](Self::take).
    pub(crate) changed: Notify,
}

#[derive(Debug, Default)]
struct State {
    wants: HashMap<Bytes, (u64, Want)>,
    /// The wants that weren't taken yet, in order.
    queue: BTreeMap<u64, Bytes>,
    next: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Want {
    pub(crate) wants_block: bool,
    pub(crate) wants_absence: bool,
}

impl Ledger {
    /// Wants beyond [`WANTS_MAX`] are dropped, as Kubo does. Peers repeat their wants.
    pub(crate) fn update(&self, Wantlist { mut entries, is_full }: Wantlist) {
        entries.sort_by_key(|entry| (!entry.cancels, Reverse(entry.priority)));
        let State { wants, queue, next } = &mut *self.state.lock();
        if is_full {
            wants.clear();
            queue.clear();
        }
        for entry in entries.into_iter().filter(|entry| entry.cid.len() <= CID_BYTES_MAX) {
            if entry.cancels {
                wants.remove(&entry.cid).and_then(|(place, _)| queue.remove(&place));
                continue;
            }
            if !wants.contains_key(&entry.cid) && wants.len() < WANTS_MAX {
                // A slice would keep the whole message in memory.
                let cid = Bytes::copy_from_slice(&entry.cid);
                *next += 1;
                queue.insert(*next, cid.clone());
                wants.insert(cid, (*next, Want::default()));
            }
            if let Some((_, want)) = wants.get_mut(&entry.cid) {
                want.wants_block |= !entry.wants_presence;
                want.wants_absence |= entry.wants_absence;
            }
        }
        self.changed.notify_one();
    }

    /// The CID of the next want.
    pub(crate) fn take(&self) -> Option<Bytes> {
        self.state.lock().queue.pop_first().map(|(_, cid)| cid)
    }

    /// Removes a want in order to answer it; `None` after a cancel.
    pub(crate) fn finish(&self, cid: &Bytes) -> Option<Want> {
        let mut state = self.state.lock();
        let (place, want) = state.wants.remove(cid)?;
        state.queue.remove(&place);
        Some(want)
    }

    pub(crate) fn clear(&self) {
        *self.state.lock() = State::default();
    }
}

pub(crate) const WANTS_MAX: usize = 1_024;
