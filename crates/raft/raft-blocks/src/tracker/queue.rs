//! The order in which missing blocks are repaired, in limited memory.
//!
//! Blocks for which reads wait come first, then newly found ones, and then a pass over all missing blocks.

use std::collections::{BTreeMap, BTreeSet};

use crate::key::Key;
use crate::tracker::ticket::{Ticket, Tickets};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RepairQueue<Waiter> {
    waiters: BTreeMap<Key, Vec<Waiter>>,
    /// The reads that timed out in the local store, by key. They get a peer's copy directly.
    relays: BTreeMap<Key, Vec<Waiter>>,
    found: BTreeSet<Key>,
    in_flight: BTreeSet<Key>,
    /// The repair batches in progress, which together contain the keys of `in_flight`.
    pub(super) running: Tickets<RepairBatch>,
    pass: RepairPass,
    needs_pass: bool,
    /// Whether the store has lost a block that it once had.
    pub(super) has_found_damage: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct RepairBatch {
    pub(super) keys: Vec<Key>,
    /// Whether a new inquiry has begun during this batch, so that the peers' denials don't count.
    pub(super) is_outdated: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum RepairPass {
    Idle,
    Running { after: Option<Key> },
}

/// Where the next background repair batch comes from.
pub(super) enum RepairSource {
    Keys(Vec<Key>),
    /// The page of missing blocks after this key.
    Page(Option<Key>),
}

impl<Waiter> RepairQueue<Waiter> {
    pub(super) const fn new() -> Self {
        Self {
            waiters: BTreeMap::new(),
            relays: BTreeMap::new(),
            found: BTreeSet::new(),
            in_flight: BTreeSet::new(),
            running: Tickets::new(),
            pass: RepairPass::Idle,
            needs_pass: true,
            has_found_damage: false,
        }
    }

    pub(super) const fn request_pass(&mut self) {
        self.needs_pass = true;
    }

    pub(super) fn batches(&self) -> usize {
        self.running.len()
    }

    pub(super) fn add(&mut self, key: &Key) {
        if self.found.len() < FOUND_MAX {
            self.found.insert(key.clone());
        } else {
            self.needs_pass = true;
        }
    }

    pub(super) fn wait(&mut self, key: &Key, waiter: Waiter) {
        self.waiters.entry(key.clone()).or_default().push(waiter);
    }

    pub(super) fn wait_for_relay(&mut self, key: &Key, waiter: Waiter) {
        self.relays.entry(key.clone()).or_default().push(waiter);
    }

    pub(super) fn has_relays(&self) -> bool {
        !self.relays.is_empty()
    }

    pub(super) fn take_relays(&mut self) -> Vec<(Key, Vec<Waiter>)> {
        core::iter::from_fn(|| self.relays.pop_first()).take(REPAIR_KEYS_MAX).collect()
    }

    pub(super) fn is_awaited(&self, key: &Key) -> bool {
        self.waiters.contains_key(key)
    }

    /// The next keys that reads are waiting for, and that no running batch has.
    pub(super) fn awaited(&self) -> Vec<Key> {
        self.waiters.keys().filter(|key| !self.in_flight.contains(key)).take(REPAIR_KEYS_MAX).cloned().collect()
    }

    /// Takes the newly found missing blocks, or else continues the pass over all missing blocks.
    pub(super) fn next_source(&mut self) -> Option<RepairSource> {
        let keys = Vec::from_iter(core::iter::from_fn(|| self.found.pop_first()).take(REPAIR_KEYS_MAX));
        if !keys.is_empty() {
            return Some(RepairSource::Keys(keys));
        }
        match core::mem::replace(&mut self.pass, RepairPass::Idle) {
            RepairPass::Running { after } => Some(RepairSource::Page(after)),
            RepairPass::Idle => core::mem::take(&mut self.needs_pass).then_some(RepairSource::Page(None)),
        }
    }

    /// Moves the pass over a page of missing blocks, and returns those of its keys that fit into one batch.
    pub(super) fn advance_pass(&mut self, mut keys: Vec<Key>, mut next: Option<Key>) -> Vec<Key> {
        if keys.len() > REPAIR_KEYS_MAX {
            keys.truncate(REPAIR_KEYS_MAX);
            next = keys.last().cloned();
        }
        self.pass = next.map_or(RepairPass::Idle, |next| RepairPass::Running { after: Some(next) });
        keys
    }

    /// Starts a batch with those of `keys` that no running batch has, if there are any.
    pub(super) fn begin(&mut self, mut keys: Vec<Key>) -> Option<(Ticket, Vec<Key>)> {
        keys.retain(|key| !self.in_flight.contains(key));
        for key in &keys {
            self.found.remove(key);
            self.in_flight.insert(key.clone());
        }
        (!keys.is_empty()).then(|| (self.running.issue(RepairBatch { keys: keys.clone(), is_outdated: false }), keys))
    }

    /// Ends a batch. Returns it, and the reads that wait for its blocks.
    pub(super) fn end(&mut self, ticket: Ticket) -> Option<(RepairBatch, Vec<Waiter>)> {
        let batch = self.running.redeem(ticket)?;
        let mut waiters = Vec::new();
        for key in &batch.keys {
            self.in_flight.remove(key);
            waiters.extend(self.take_waiters(key));
        }
        Some((batch, waiters))
    }

    pub(super) fn into_waiters(self) -> Vec<Waiter> {
        self.waiters.into_values().chain(self.relays.into_values()).flatten().collect()
    }

    /// Whether no key is waiting to be repaired.
    pub(super) fn is_idle(&self) -> bool {
        self.waiters.is_empty() && self.found.is_empty() && matches!(self.pass, RepairPass::Idle) && !self.needs_pass
    }

    pub(super) fn take_waiters(&mut self, key: &Key) -> Vec<Waiter> {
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
