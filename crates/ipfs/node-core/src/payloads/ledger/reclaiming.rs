//! Chooses the blocks to reclaim, and deletes them once the catalog has confirmed that they have no row.

use blockraft_blocks::Multihash;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{CatalogVisibility, GracePeriodState, StorageState};
use crate::payloads::payload::Payload;
use crate::payloads::ticket::CatalogQueryId;

impl<P: Payload> BlockLedger<P> {
    /// Takes up to `limit` due blocks for a row query with `ticket`.
    pub(crate) fn check_due(&mut self, ticket: CatalogQueryId, limit: usize) -> Vec<Multihash> {
        let names: Vec<Multihash> = core::iter::from_fn(|| self.due.pop(self.now)).take(limit).collect();
        for name in &names {
            if let Some(record) = self.records.get_mut(name) {
                record.due = None;
                record.check = Some(ticket);
            }
        }
        names
    }

    /// Handles the response to the row query for a block: reclaims a block without a row, unless a lease, an entry or a
    /// put came in between.
    pub(crate) fn row_checked(
        &mut self,
        name: Multihash,
        ticket: CatalogQueryId,
        absent: bool,
        out: &mut Vec<ExchangeEffect<P>>,
    ) {
        let Some(record) = self.records.get_mut(&name).filter(|record| record.check == Some(ticket)) else {
            return;
        };
        record.check = None;
        if !absent {
            record.row = CatalogVisibility::Visible;
            record.staged_since = None;
        } else if record.row == CatalogVisibility::Absent || record.staged_since.is_some() {
            record.state = StorageState::Reclaiming;
            self.reclaiming += 1;
            out.push(ExchangeEffect::Delete { name });
        } else {
            // An entry named the block, but its outcome is unknown after the restart: grant the grace period of a
            // staged block.
            record.staged_since = Some(self.now);
        }
        self.settle(name);
    }

    /// Makes the oldest staged blocks due now, until `bytes` are covered; recently staged blocks stay.
    pub(crate) fn evict(&mut self, bytes: u64) {
        self.complete_due();
        let mut freed = 0_u64;
        let mut victims = Vec::new();
        for name in self.due.evictable() {
            let Some(record) = self.records.get(name) else { continue };
            if record.staged_since.is_some_and(|since| since.saturating_add(self.evict_ticks_min) > self.now) {
                break;
            }
            victims.push(*name);
            freed += u64::from(record.length);
            if freed >= bytes {
                break;
            }
        }
        for name in victims {
            if let Some(record) = self.records.get_mut(&name) {
                record.grace = GracePeriodState::Forfeited;
                self.settle(name);
            }
        }
    }
}
