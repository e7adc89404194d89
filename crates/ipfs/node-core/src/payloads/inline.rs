//! Blocks inlined in applied entries that are not yet durable in the store.
//!
//! The log holds the only copy of such a block, so it must not be compacted past the block's entry.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_types::LogIndex;

use crate::payloads::payload::Payload;

#[derive(Debug)]
pub(crate) struct PendingInlineBodies<P> {
    pending: BTreeMap<LogIndex, EntryInlineBodies<P>>,
    /// The inlined blocks whose write failed for lack of space.
    failed: BTreeSet<InlineBodyId>,
    bytes: u64,
    replay: ReplayState,
}

/// Identifies a pending inlined block, so that it can be found without searching by multihash. A block that occurs
/// twice in an entry gets two ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InlineBodyId {
    pub(crate) index: LogIndex,
    number: usize,
}

/// The inlined blocks of one entry, in the order in which they were reported. A slot becomes `None` once its block is
/// durable.
#[derive(Debug)]
struct EntryInlineBodies<P> {
    payloads: Vec<Option<P>>,
    left: usize,
}

/// Whether the startup replay of the log may still report more inlined blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReplayState {
    Running,
    Finished,
}

impl<P: Payload> PendingInlineBodies<P> {
    pub(crate) const fn new() -> Self {
        Self { pending: BTreeMap::new(), failed: BTreeSet::new(), bytes: 0, replay: ReplayState::Running }
    }

    pub(crate) fn add(&mut self, index: LogIndex, payload: P) -> InlineBodyId {
        self.bytes += u64::from(payload.length());
        let bodies = self.pending.entry(index).or_insert(EntryInlineBodies { payloads: Vec::new(), left: 0 });
        bodies.payloads.push(Some(payload));
        bodies.left += 1;
        InlineBodyId { index, number: bodies.payloads.len() - 1 }
    }

    pub(crate) fn durable(&mut self, inline_id: InlineBodyId) {
        let Some(bodies) = self.pending.get_mut(&inline_id.index) else { return };
        let Some(payload) = bodies.payloads.get_mut(inline_id.number).and_then(Option::take) else { return };
        self.bytes -= u64::from(payload.length());
        bodies.left -= 1;
        if bodies.left == 0 {
            self.pending.remove(&inline_id.index);
        }
    }

    pub(crate) fn failed(&mut self, inline_id: InlineBodyId) {
        self.failed.insert(inline_id);
    }

    /// Takes up to `count` inlined blocks whose write failed, to retry them, lowest log index first.
    pub(crate) fn take_failed(&mut self, count: usize) -> Vec<(InlineBodyId, P)> {
        let failed = core::iter::from_fn(|| self.failed.pop_first()).take(count);
        let payload =
            |inline_id: InlineBodyId| self.pending.get(&inline_id.index)?.payloads.get(inline_id.number)?.clone();
        failed.filter_map(|inline_id| Some((inline_id, payload(inline_id)?))).collect()
    }

    /// The highest index to which the log may be compacted without losing an inlined block.
    pub(crate) fn floor(&self) -> LogIndex {
        match self.replay {
            ReplayState::Running => LogIndex::ZERO,
            ReplayState::Finished => {
                self.pending.first_key_value().map_or(LogIndex(u64::MAX), |(index, _)| index.previous())
            }
        }
    }

    pub(crate) const fn replay_finished(&mut self) {
        self.replay = ReplayState::Finished;
    }

    pub(crate) const fn bytes(&self) -> u64 {
        self.bytes
    }
}
