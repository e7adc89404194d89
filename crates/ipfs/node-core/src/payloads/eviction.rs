//! Evicts local copies of blocks that are also in a bucket.
//!
//! The caller looks up in the catalog, outside the consensus loop, which blocks are in packs. So an eviction has two
//! steps: before that lookup, the `BlockLedger` starts watching the blocks for any use, and afterwards it evicts only
//! those that stayed unused.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::payload::Payload;
use crate::payloads::ticket::CatalogQueryId;

#[derive(Debug, Default)]
pub(crate) struct PayloadEvictor {
    /// The id of the eviction in progress, whose blocks the ledger is watching for changes.
    open: Option<CatalogQueryId>,
    /// The index through which the log must be compacted before the pending evictions can proceed.
    wanted: LogIndex,
}

impl PayloadEvictor {
    pub(crate) fn open<P: Payload>(
        &mut self,
        ticket: CatalogQueryId,
        names: &[Multihash],
        ledger: &mut BlockLedger<P>,
    ) {
        self.open = Some(ticket);
        ledger.watch(names);
    }

    /// Completes eviction `ticket`: starts deleting at most `budget` of the `packed` blocks, and returns those blocks.
    pub(crate) fn close<P: Payload>(
        &mut self,
        ticket: CatalogQueryId,
        packed: &[(Multihash, LogIndex)],
        budget: usize,
        (ledger, out): (&mut BlockLedger<P>, &mut Vec<ExchangeEffect<P>>),
    ) -> Vec<Multihash> {
        if self.open.take_if(|open| *open == ticket).is_none() {
            return Vec::new();
        }
        let untouched = ledger.end_watch();
        let compacted = ledger.compacted_through();
        let free = packed.iter().filter(|(name, needed)| *needed <= compacted && untouched.contains(name));
        free.map(|(name, _)| *name).filter(|name| ledger.drop_copy(*name, out)).take(budget).collect()
    }

    pub(crate) fn want(&mut self, through: LogIndex) {
        self.wanted = self.wanted.max(through);
    }

    pub(crate) const fn wanted(&self) -> LogIndex {
        self.wanted
    }

    /// Returns the index through which evictions need the log compacted, capped at `floor`; `None` if it is already
    /// compacted that far.
    pub(crate) fn compaction_wanted(&self, compacted: LogIndex, floor: LogIndex) -> Option<LogIndex> {
        Some(self.wanted.min(floor)).filter(|wanted| compacted < *wanted)
    }
}
