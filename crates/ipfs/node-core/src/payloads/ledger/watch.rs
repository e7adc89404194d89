//! Watches blocks for changes while their eviction is being decided.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::payload::Payload;

impl<P: Payload> BlockLedger<P> {
    /// Starts watching `names` for changes, replacing any earlier set. A block leaves the set as soon as its ledger
    /// record changes.
    pub(crate) fn watch(&mut self, names: &[Multihash]) {
        self.watched = names.iter().copied().collect();
    }

    /// Stops watching, and returns the watched blocks whose ledger records haven't changed.
    pub(crate) fn end_watch(&mut self) -> BTreeSet<Multihash> {
        core::mem::take(&mut self.watched)
    }

    /// Deletes the local copy of a block, unless it is in use or a log entry references it. Returns whether the
    /// deletion has begun.
    pub(crate) fn drop_copy(&mut self, name: Multihash, out: &mut Vec<ExchangeEffect<P>>) -> bool {
        let is_logged = self.records.get(&name).is_some_and(|record| record.log_entries > 0);
        let before = out.len();
        if !is_logged {
            self.shed(name, out);
        }
        before < out.len()
    }

    /// Returns the index of the last log entry whose deleted blocks are kept until the log is compacted.
    pub(crate) fn last_delete(&self) -> Option<LogIndex> {
        self.held.last_key_value().map(|(index, _)| *index)
    }

    /// The index through which the log has been durably compacted.
    pub(crate) const fn compacted_through(&self) -> LogIndex {
        self.compacted
    }
}
