//! Chooses the blocks to reclaim, and deletes them once a query has confirmed that they aren't in the catalog.

use blockraft_blocks::Multihash;

use crate::payloads::effect::ExchangeEffect;
use crate::payloads::ledger::BlockLedger;
use crate::payloads::ledger::record::{CatalogVisibility, GracePeriodState, StorageState};
use crate::payloads::payload::Payload;
use crate::payloads::ticket::CatalogQueryId;

impl<P: Payload> BlockLedger<P> {
    /// Takes up to `limit` blocks that are due for reclamation, and marks them as awaiting catalog query `ticket`.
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

    /// Handles the catalog query's result for one block: deletes the block if it isn't in the catalog, unless a lease,
    /// an entry or a put has used it since the query began.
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
            // The block isn't in the catalog, but a log entry referenced it, and that entry's outcome is unknown since
            // the restart. Start a grace period instead of deleting the block now.
            record.staged_since = Some(self.now);
        }
        self.settle(name);
    }

    /// Schedules the oldest staged (stored but unreferenced) blocks for immediate reclamation, until their sizes add up
    /// to `bytes`. Spares blocks younger than `evict_ticks_min`.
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
