//! Begins and ends the repair of a missing or damaged copy.

use blockraft_blocks::Multihash;

use crate::payloads::effect::Effect;
use crate::payloads::exchange::{Exchange, RepairEnd};
use crate::payloads::fetch::Purpose;
use crate::payloads::ledger::record::Holder;
use crate::payloads::payload::{Named, Payload};

impl<P: Payload> Exchange<P> {
    pub(super) fn repair(&mut self, named: Named) {
        if self.repairs.is_open(named.name) {
            return;
        }
        if self.repairs.len() >= self.config.repairs_max || self.ledger.is_poisoned() {
            self.out.push(Effect::RepairFailed { name: named.name });
            return;
        }
        self.repairs.open(named.name, self.now.saturating_add(self.config.repair_ticks_max));
        // Take the lease first: without a lease the ledger would forget a block recorded as visible and healthy.
        self.ledger.lease(named.name, Holder::Reader);
        self.ledger.damaged(named.name, named.length);
        self.fetches.want(named, Purpose::Repair);
        self.may_fetch = true;
    }

    pub(super) fn end_repair(&mut self, name: Multihash, end: RepairEnd) {
        if self.repairs.close(name) {
            self.fetches.unwant(name, Purpose::Repair);
            self.ledger.release(name, Holder::Reader);
            self.out.push(match end {
                RepairEnd::Durable => Effect::Repaired { name },
                RepairEnd::Failed => Effect::RepairFailed { name },
            });
        }
    }
}
