//! Deletes blocks that the local catalog or log may still reference, but that a committed snapshot has made
//! unnecessary.

use blockraft_blocks::Multihash;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{LedgerRecord, StorageState};
use crate::payloads::payload::Payload;

impl<P: Payload> BlockLedger<P> {
    /// Deletes the block even if the catalog or a log entry references it, unless it is in use or was staged less than
    /// `evict_ticks_min` ago.
    pub(crate) fn shed(&mut self, name: Multihash, out: &mut Vec<ExchangeEffect<P>>) {
        let record = self.records.get_or_insert(name, LedgerRecord::new);
        let is_at_rest = matches!(record.state, StorageState::Unknown | StorageState::Durable | StorageState::Damaged);
        let is_fresh = record.staged_since.is_some_and(|since| self.now < since.saturating_add(self.evict_ticks_min));
        if is_at_rest && !is_fresh && record.leases.total() == 0 && !self.poisoned {
            record.state = StorageState::Reclaiming;
            self.reclaiming += 1;
            out.push(ExchangeEffect::Delete { name });
        }
        self.settle(name);
    }
}
