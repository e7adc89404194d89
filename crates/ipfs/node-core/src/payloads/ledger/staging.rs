//! Accounts for staged blocks: those in the store that neither a log entry nor the catalog references.
//!
//! A block that is being written was checked against the staging limits, and always counts towards them. A block that
//! is in the store already can become staged without that check: its entry is truncated or compacted while the block
//! isn't in the catalog, a snapshot replaces the catalog, or the sweep finds it after a restart. The log and the store
//! may hold far more of those than the limits allow. Such blocks count only as far as they fit within the limits,
//! because otherwise the node would refuse every put until they are deleted.

use crate::payloads::config::PayloadExchangeConfig;

#[derive(Debug)]
pub(super) struct StagingBudget {
    pub(super) blocks: usize,
    pub(super) bytes: u64,
    pub(super) surplus_blocks: usize,
    blocks_max: usize,
    bytes_max: u64,
}

/// Whether a staged block counts towards the limits of the staging area.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StagingCharge {
    /// The block counts towards the limits of the staging area, with this length in bytes.
    Counted(u32),
    /// The block was already in the store when it became staged, and doesn't count because the limits are reached.
    Surplus,
}

/// Whether a staged block is still being written or is already in the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StagedLocation {
    Arriving,
    Stored,
}

impl StagingBudget {
    pub(super) const fn new(config: &PayloadExchangeConfig) -> Self {
        Self {
            blocks: 0,
            bytes: 0,
            surplus_blocks: 0,
            blocks_max: config.staged_blocks_max,
            bytes_max: config.staged_bytes_max,
        }
    }

    /// Recomputes how a staged block counts against the limits, replacing `previous`. Once counted, a block stays
    /// counted for as long as it is staged.
    pub(super) fn charge(
        &mut self,
        previous: Option<StagingCharge>,
        length: u32,
        location: StagedLocation,
    ) -> StagingCharge {
        self.refund(previous);
        let is_admitted = location == StagedLocation::Arriving || matches!(previous, Some(StagingCharge::Counted(_)));
        let fits = self.blocks < self.blocks_max && self.bytes + u64::from(length) <= self.bytes_max;
        if is_admitted || fits {
            self.blocks += 1;
            self.bytes += u64::from(length);
            StagingCharge::Counted(length)
        } else {
            self.surplus_blocks += 1;
            StagingCharge::Surplus
        }
    }

    pub(super) fn refund(&mut self, charge: Option<StagingCharge>) {
        match charge {
            Some(StagingCharge::Counted(length)) => {
                self.blocks -= 1;
                self.bytes -= u64::from(length);
            }
            Some(StagingCharge::Surplus) => self.surplus_blocks -= 1,
            None => {}
        }
    }
}
