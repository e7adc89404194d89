//! The removal of blocks whose rows and entries a committed snapshot has superseded.

use blockraft_blocks::Multihash;

use crate::payloads::effect::Effect;
use crate::payloads::ledger::Ledger;
use crate::payloads::ledger::record::{Record, State};
use crate::payloads::payload::Payload;

impl<P: Payload> Ledger<P> {
    /// Deletes the block in spite of rows and entries, unless the block is in use or was staged just now.
    pub(crate) fn shed(&mut self, name: Multihash, out: &mut Vec<Effect<P>>) {
        let record = self.records.get_or_insert(name, Record::new);
        let is_at_rest = matches!(record.state, State::Unknown | State::Durable | State::Damaged);
        let is_fresh = record.staged_since.is_some_and(|since| self.now < since.saturating_add(self.evict_ticks_min));
        if is_at_rest && !is_fresh && record.leases.total() == 0 && !self.poisoned {
            record.state = State::Reclaiming;
            self.reclaiming += 1;
            out.push(Effect::Delete { name });
        }
        self.settle(name);
    }
}
