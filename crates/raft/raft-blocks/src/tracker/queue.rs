//! The order in which missing blocks are repaired, in limited memory.
//!
//! Blocks for which reads wait come first, then newly found ones, and then a pass over all missing blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;

use crate::key::Key;
use crate::rows::{BufferedRowTable, KeySet};

/// The callback of a read that waits for a repair. It is called with the fetched block if the store had no space for
/// it, can't read it back, or doesn't respond. Otherwise it is simply dropped when the repair attempt ends.
pub(crate) type RepairWaiter = Box<dyn FnOnce(Bytes) + Send + Sync>;

pub(super) struct RepairQueue {
    waiters: BTreeMap<Key, Vec<RepairWaiter>>,
    /// The reads that timed out in the local store, by key. They get a peer's copy directly.
    relays: BTreeMap<Key, Vec<RepairWaiter>>,
    found: BTreeSet<Key>,
    in_flight: BTreeSet<Key>,
    /// The number of repair batches in progress, which together contain the keys of `in_flight`.
    batches: usize,
    pass: RepairPass,
    needs_pass: bool,
    /// Whether the store has lost a block that it once had.
    pub(super) has_found_damage: bool,
}

enum RepairPass {
    Idle,
    Running { after: Option<Key> },
}

impl RepairQueue {
    pub(super) const fn new() -> Self {
        Self {
            waiters: BTreeMap::new(),
            relays: BTreeMap::new(),
            found: BTreeSet::new(),
            in_flight: BTreeSet::new(),
            batches: 0,
            pass: RepairPass::Idle,
            needs_pass: true,
            has_found_damage: false,
        }
    }

    pub(super) const fn request_pass(&mut self) {
        self.needs_pass = true;
    }

    pub(super) const fn batches(&self) -> usize {
        self.batches
    }

    pub(super) fn add(&mut self, key: &Key) {
        if self.found.len() < FOUND_MAX {
            self.found.insert(key.clone());
        } else {
            self.needs_pass = true;
        }
    }

    pub(super) fn wait(&mut self, key: &Key, waiter: RepairWaiter) {
        self.waiters.entry(key.clone()).or_default().push(waiter);
    }

    pub(super) fn wait_for_relay(&mut self, key: &Key, waiter: RepairWaiter) {
        self.relays.entry(key.clone()).or_default().push(waiter);
    }

    pub(super) fn has_relays(&self) -> bool {
        !self.relays.is_empty()
    }

    pub(super) fn take_relays(&mut self) -> Vec<(Key, Vec<RepairWaiter>)> {
        core::iter::from_fn(|| self.relays.pop_first()).take(REPAIR_KEYS_MAX).collect()
    }

    pub(super) fn is_awaited(&self, key: &Key) -> bool {
        self.waiters.contains_key(key)
    }

    /// Starts a repair batch with the keys that reads are waiting for, and returns them.
    pub(super) fn next_awaited(&mut self) -> Vec<Key> {
        let keys = self.waiters.keys().filter(|key| !self.in_flight.contains(key)).take(REPAIR_KEYS_MAX);
        self.begin(keys.cloned().collect())
    }

    /// Starts a background repair batch, and returns its keys: newly found missing blocks first, then the next page of
    /// the pass over all missing blocks.
    pub(super) fn next(&mut self, rows: &BufferedRowTable) -> io::Result<Vec<Key>> {
        loop {
            let mut keys = Vec::from_iter(core::iter::from_fn(|| self.found.pop_first()).take(REPAIR_KEYS_MAX));
            if keys.is_empty() {
                let after = match core::mem::replace(&mut self.pass, RepairPass::Idle) {
                    RepairPass::Running { after } => after,
                    RepairPass::Idle if core::mem::take(&mut self.needs_pass) => None,
                    RepairPass::Idle => return Ok(keys),
                };
                let mut page = rows.page(KeySet::Missing, after.as_ref(), REPAIR_KEYS_MAX)?;
                if page.keys.len() > REPAIR_KEYS_MAX {
                    page.keys.truncate(REPAIR_KEYS_MAX);
                    page.next = page.keys.last().cloned();
                }
                self.pass = page.next.map_or(RepairPass::Idle, |next| RepairPass::Running { after: Some(next) });
                keys = page.keys;
            }
            keys.retain(|key| !self.in_flight.contains(key));
            if !keys.is_empty() {
                return Ok(self.begin(keys));
            }
        }
    }

    fn begin(&mut self, keys: Vec<Key>) -> Vec<Key> {
        for key in &keys {
            self.found.remove(key);
            self.in_flight.insert(key.clone());
        }
        self.batches += usize::from(!keys.is_empty());
        keys
    }

    /// Ends the repair attempt for a batch, and wakes the reads that wait for its blocks.
    pub(super) fn end(&mut self, keys: &[Key]) {
        self.batches = self.batches.saturating_sub(1);
        for key in keys {
            self.in_flight.remove(key);
            self.waiters.remove(key);
        }
    }

    /// Whether no key is waiting to be repaired.
    pub(super) fn is_idle(&self) -> bool {
        self.waiters.is_empty() && self.found.is_empty() && matches!(self.pass, RepairPass::Idle) && !self.needs_pass
    }

    pub(super) fn take_waiters(&mut self, key: &Key) -> Vec<RepairWaiter> {
        self.waiters.remove(key).unwrap_or_default()
    }

    /// Suspends background repairs until the next pass over the missing blocks is requested. Blocks that reads are
    /// waiting for are still repaired.
    pub(super) fn pause(&mut self) {
        self.found.clear();
        self.pass = RepairPass::Idle;
        self.needs_pass = false;
    }
}

/// The maximum number of keys in one repair request.
pub(crate) const REPAIR_KEYS_MAX: usize = 256;

const FOUND_MAX: usize = 4_096;
