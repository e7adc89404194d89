//! The order in which missing blocks are repaired, in limited memory.
//!
//! Blocks for which reads wait come first, then newly found ones, and then a pass over all missing blocks.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;

use crate::key::Key;
use crate::rows::{Rows, Set};

/// Called or dropped when an attempt at a repair has ended. It gets the block if the store had no space for it, or can't
/// read it back.
pub(crate) type Waiter = Box<dyn FnOnce(Bytes) + Send + Sync>;

pub(crate) struct Queue {
    /// `None` while no repairer runs. Otherwise, whether a snapshot may block its thread until a repair ends.
    pub(crate) has_threads: Option<bool>,
    waiters: BTreeMap<Key, Vec<Waiter>>,
    found: BTreeSet<Key>,
    in_flight: BTreeSet<Key>,
    pass: Pass,
    pub(crate) needs_pass: bool,
    /// Whether the store has lost a block that it once had.
    pub(crate) has_found_damage: bool,
}

enum Pass {
    Idle,
    Running { after: Option<Key> },
}

impl Queue {
    pub(crate) fn new() -> Self {
        let (waiters, found, in_flight) = Default::default();
        Self {
            has_threads: None,
            waiters,
            found,
            in_flight,
            pass: Pass::Idle,
            needs_pass: true,
            has_found_damage: false,
        }
    }

    pub(crate) fn add(&mut self, key: &Key) {
        if self.found.len() < FOUND_MAX {
            self.found.insert(key.clone());
        } else {
            self.needs_pass = true;
        }
    }

    pub(crate) fn wait(&mut self, key: &Key, waiter: Waiter) {
        if self.has_threads.is_some() {
            self.waiters.entry(key.clone()).or_default().push(waiter);
        }
    }

    pub(crate) fn is_awaited(&self, key: &Key) -> bool {
        self.waiters.contains_key(key)
    }

    /// Takes keys for which reads wait.
    pub(crate) fn next_awaited(&mut self) -> Vec<Key> {
        let keys = self.waiters.keys().filter(|key| !self.in_flight.contains(key)).take(REPAIR_KEYS_MAX);
        self.begin(keys.cloned().collect())
    }

    /// Takes other keys.
    pub(crate) fn next(&mut self, rows: &Rows) -> io::Result<Vec<Key>> {
        loop {
            let mut keys = Vec::from_iter(core::iter::from_fn(|| self.found.pop_first()).take(REPAIR_KEYS_MAX));
            if keys.is_empty() {
                let after = match core::mem::replace(&mut self.pass, Pass::Idle) {
                    Pass::Running { after } => after,
                    Pass::Idle if core::mem::take(&mut self.needs_pass) => None,
                    Pass::Idle => return Ok(keys),
                };
                let mut page = rows.page(Set::Missing, after.as_ref(), REPAIR_KEYS_MAX)?;
                if REPAIR_KEYS_MAX < page.keys.len() {
                    page.keys.truncate(REPAIR_KEYS_MAX);
                    page.next = page.keys.last().cloned();
                }
                self.pass = page.next.map_or(Pass::Idle, |next| Pass::Running { after: Some(next) });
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
        keys
    }

    /// Ends the attempt for a key, and the wait of its reads.
    pub(crate) fn end(&mut self, key: &Key) {
        self.in_flight.remove(key);
        self.waiters.remove(key);
    }

    /// Whether no key waits for its turn.
    pub(crate) fn is_idle(&self) -> bool {
        self.waiters.is_empty() && self.found.is_empty() && matches!(self.pass, Pass::Idle) && !self.needs_pass
    }

    pub(crate) fn take_waiters(&mut self, key: &Key) -> Vec<Waiter> {
        self.waiters.remove(key).unwrap_or_default()
    }

    /// Leaves all but the awaited blocks to the next pass.
    pub(crate) fn pause(&mut self) {
        (self.found, self.pass, self.needs_pass) = (BTreeSet::new(), Pass::Idle, false);
    }
}

/// The keys in one repair request.
pub(crate) const REPAIR_KEYS_MAX: usize = 256;

const FOUND_MAX: usize = 4_096;
