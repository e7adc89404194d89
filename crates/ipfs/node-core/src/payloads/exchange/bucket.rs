//! The methods of an exchange for a cluster that keeps blocks in a bucket.

use blockraft_blocks::Multihash;
use blockraft_types::LogIndex;

use crate::payloads::effect::WriteSpaceAllowance;
use crate::payloads::exchange::PayloadExchange;
use crate::payloads::ledger::LocalBlockPresence;
use crate::payloads::ledger::record::PayloadWaiter;
use crate::payloads::payload::Payload;
use crate::payloads::ticket::CatalogQueryId;

impl<P: Payload> PayloadExchange<P> {
    /// Sets two predicates on a snapshot record's [block refs](crate::payloads::ManifestRow::block_refs). A snapshot
    /// import doesn't fetch the payloads that `is_left_out` selects. If the store is full, it also deletes the local
    /// copies that `is_dispensable` selects.
    pub(crate) fn leave_out_payloads(&mut self, is_left_out: fn(&[u8]) -> bool, is_dispensable: fn(&[u8]) -> bool) {
        self.is_left_out = is_left_out;
        self.is_dispensable = is_dispensable;
    }

    /// Begins an eviction of these blocks, and cancels any earlier one. Look the blocks up in the catalog only after
    /// this call, and pass the result to [`evict`](Self::evict).
    pub fn begin_eviction(&mut self, names: &[Multihash]) -> CatalogQueryId {
        let ticket = CatalogQueryId(self.tickets.draw());
        self.eviction.open(ticket, names, &mut self.ledger);
        ticket
    }

    /// Deletes the local copies of the `packed` blocks, which are also in the bucket. Each is given with the index of
    /// the last log entry that needs its local copy. Returns the blocks whose deletion has begun.
    ///
    /// A copy stays if the log still has that entry, if the block is in use or was used since the eviction began, or if
    /// too many deletions are under way.
    pub fn evict(&mut self, ticket: CatalogQueryId, packed: &[(Multihash, LogIndex)]) -> Vec<Multihash> {
        let budget = self.config.reclaims_max.saturating_sub(self.reclamation.checking() + self.ledger.reclaiming());
        self.eviction.close(ticket, packed, budget, (&mut self.ledger, &mut self.out))
    }

    /// Whether a store operation is in progress for any of the blocks.
    #[must_use]
    pub fn is_busy_with(&self, names: &[Multihash]) -> bool {
        names.iter().any(|name| self.ledger.presence(*name) == LocalBlockPresence::Busy)
    }

    /// The blocks whose repair is under way.
    #[must_use]
    pub fn under_repair(&self) -> Vec<Multihash> {
        self.repairs.names()
    }

    /// Requests log compaction up to `through`, capped at the last applied entry. Returns the index through which the
    /// log is already compacted.
    pub fn want_compaction(&mut self, through: LogIndex) -> LogIndex {
        self.eviction.want(through.min(self.applied));
        self.ledger.compacted_through()
    }

    /// As [`ExchangeInput::Repair`](crate::payloads::ExchangeInput::Repair), but uses `payload` as the good copy.
    pub fn repair_with(&mut self, payload: P) {
        self.repair(payload.named());
        if self.repairs.is_open(payload.name()) {
            self.ledger.store(payload, PayloadWaiter::Fetch, WriteSpaceAllowance::Common, &mut self.out);
        }
        self.process_changes();
    }
}
