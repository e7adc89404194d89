//! The removal of copies that a bucket has too.
//!
//! The owner learns from the catalog which blocks are in packs, outside the loop. So an eviction has two steps: the
//! ledger watches the blocks from before that look, and evicts only those that nothing has touched since.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::payload::Payload;
use crate::payloads::ticket::CheckTicket;

#[derive(Debug, Default)]
pub(crate) struct Eviction {
    /// The ticket of the blocks that the ledger watches.
    open: Option<CheckTicket>,
    /// The last entry that stands in the way of an eviction.
    wanted: LogIndex,
}

impl Eviction {
    pub(crate) fn open<P: Payload>(&mut self, ticket: CheckTicket, names: &[Multihash], ledger: &mut BlockLedger<P>) {
        self.open = Some(ticket);
        ledger.watch(names);
    }

    /// Begins at most `budget` deletions, and returns their blocks.
    pub(crate) fn close<P: Payload>(
        &mut self,
        ticket: CheckTicket,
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

    /// The part of the wanted compaction that `floor` allows, unless it is done.
    pub(crate) fn compaction_wanted(&self, compacted: LogIndex, floor: LogIndex) -> Option<LogIndex> {
        Some(self.wanted.min(floor)).filter(|wanted| compacted < *wanted)
    }
}
