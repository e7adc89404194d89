//! Updates the exchange when a log entry has been applied to the catalog.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::effect::WriteSpaceAllowance;
use crate::payloads::exchange::PayloadExchange;
use crate::payloads::ledger::LogProtectionEnd;
use crate::payloads::ledger::record::PayloadWaiter;
use crate::payloads::payload::Payload;
use crate::payloads::retained_log::RetentionCost;

impl<P: Payload> PayloadExchange<P> {
    pub(super) fn entry_applied(&mut self, index: LogIndex, created: &[Multihash], deleted: &[Multihash]) {
        self.applied = self.applied.max(index);
        self.exports.charge(index, RetentionCost::of_commands(created.len() + deleted.len()));
        for name in created {
            self.ledger.created(*name);
        }
        for named in self.log.applied(index, created) {
            self.ledger.log_lost(named.name, LogProtectionEnd::Applied);
        }
        for name in deleted {
            self.ledger.deleted(*name, index);
            self.exports.deleted(*name, index, &mut self.ledger, &mut self.out);
        }
    }

    pub(super) fn inline_applied(&mut self, index: LogIndex, payload: P) {
        self.exports.charge(index, RetentionCost { bytes: payload.length().into(), deleted_blocks: 0 });
        let inline_id = self.inlines.add(index, payload.clone());
        self.ledger.store(payload, PayloadWaiter::Inline(inline_id), WriteSpaceAllowance::Common, &mut self.out);
    }
}
