//! Inlined bodies of applied entries that are not yet durable in the store.
//!
//! The log holds the only copy of such a body, so the log must not be compacted past its entry.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_types::{BootNonce, LogIndex};

use crate::name_map::{NameMap, name_map};
use crate::payload::Payload;

#[derive(Debug)]
pub(crate) struct Inlines<P> {
    pending: BTreeMap<LogIndex, NameMap<P>>,
    boot: BootNonce,
    /// Bodies whose write failed for lack of space.
    failed: BTreeSet<(LogIndex, Multihash)>,
    bytes: u64,
    replay: Replay,
}

/// Whether replay may still report further bodies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Replay {
    Running,
    Finished,
}

impl<P: Payload> Inlines<P> {
    pub(crate) const fn new(boot: BootNonce) -> Self {
        Self { pending: BTreeMap::new(), boot, failed: BTreeSet::new(), bytes: 0, replay: Replay::Running }
    }

    pub(crate) fn add(&mut self, index: LogIndex, payload: P) {
        let length = u64::from(payload.length());
        if self.pending.entry(index).or_insert_with(|| name_map(self.boot)).insert(payload.name(), payload).is_none() {
            self.bytes += length;
        }
    }

    pub(crate) fn durable(&mut self, index: LogIndex, name: Multihash) {
        self.failed.remove(&(index, name));
        if let Some(bodies) = self.pending.get_mut(&index) {
            if let Some(payload) = bodies.swap_remove(&name) {
                self.bytes -= u64::from(payload.length());
            }
            if bodies.is_empty() {
                self.pending.remove(&index);
            }
        }
    }

    pub(crate) fn failed(&mut self, index: LogIndex, name: Multihash) {
        if self.pending.get(&index).is_some_and(|bodies| bodies.contains_key(&name)) {
            self.failed.insert((index, name));
        }
    }

    /// Takes up to `count` failed bodies for another attempt, lowest index first.
    pub(crate) fn take_failed(&mut self, count: usize) -> Vec<(LogIndex, P)> {
        let failed = core::iter::from_fn(|| self.failed.pop_first()).take(count);
        failed.filter_map(|(index, name)| Some((index, self.pending.get(&index)?.get(&name)?.clone()))).collect()
    }

    /// The highest index the log may be compacted to without losing a body.
    pub(crate) fn floor(&self) -> LogIndex {
        match self.replay {
            Replay::Running => LogIndex::ZERO,
            Replay::Finished => {
                self.pending.first_key_value().map_or(LogIndex(u64::MAX), |(index, _)| index.previous())
            }
        }
    }

    pub(crate) const fn replay_finished(&mut self) {
        self.replay = Replay::Finished;
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }
}
