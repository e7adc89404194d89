//! Begins and ends the repair of a missing or damaged copy.

use blockraft_blocks::Multihash;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::exchange::{PayloadExchange, RepairOutcome};
use crate::payloads::fetch::FetchPurpose;
use crate::payloads::ledger::record::LeaseHolder;
use crate::payloads::payload::{BlockDescriptor, Payload};

impl<P: Payload> PayloadExchange<P> {
    pub(super) fn repair(&mut self, named: BlockDescriptor) {
        if self.repairs.is_open(named.name) {
            return;
        }
        if self.repairs.len() >= self.config.repairs_max || self.ledger.is_poisoned() {
            self.out.push(ExchangeEffect::RepairFailed { name: named.name });
            return;
        }
        self.repairs.open(named.name, self.now.saturating_add(self.config.repair_ticks_max));
        // Lease the block before marking it as damaged, so that the ledger keeps its record: the ledger forgets a
        // healthy block that is in the catalog and has no lease.
        self.ledger.lease(named.name, LeaseHolder::Reader);
        self.ledger.damaged(named.name, named.length);
        self.fetches.want(named, FetchPurpose::Repair);
        self.may_fetch = true;
    }

    pub(super) fn end_repair(&mut self, name: Multihash, end: RepairOutcome) {
        if self.repairs.close(name) {
            self.fetches.remove_purpose(name, FetchPurpose::Repair);
            self.ledger.release(name, LeaseHolder::Reader);
            self.out.push(match end {
                RepairOutcome::Durable => ExchangeEffect::Repaired { name },
                RepairOutcome::Failed => ExchangeEffect::RepairFailed { name },
            });
        }
    }
}
