//! The removal of blocks whose rows and entries a committed snapshot has superseded.

use blockraft_blocks::Multihash;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{LedgerRecord, StorageState};
use crate::payloads::payload::Payload;

impl<P: Payload> BlockLedger<P> {
    /// Deletes the block in spite of rows and entries, unless the block is in use or was staged just now.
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
