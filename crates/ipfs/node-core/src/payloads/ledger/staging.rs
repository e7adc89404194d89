//! The staging area: its usage, and which blocks count towards its limits.
//!
//! A block that is being written was admitted, and always counts. A block that is in the store already can become staged
//! without any admission: its entry is truncated or compacted without a row, a snapshot replaces the rows, or the sweep
//! finds it after a restart. The log and the store may hold far more of those than the limits allow. They count only as
//! far as they fit, because otherwise the node would refuse every put until they are deleted.

use crate::payloads::config::Config;

#[derive(Debug)]
pub(super) struct Staging {
    pub(super) blocks: usize,
    pub(super) bytes: u64,
    pub(super) surplus_blocks: usize,
    blocks_max: usize,
    bytes_max: u64,
}

/// How a staged block is accounted for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Charge {
    /// The block counts towards the limits, with this length.
    Counted(u32),
    /// The block was in the store already, and doesn't fit.
    Surplus,
}

/// Where the bytes of a staged block are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Location {
    Arriving,
    Stored,
}

impl Staging {
    pub(super) const fn new(config: &Config) -> Self {
        Self {
            blocks: 0,
            bytes: 0,
            surplus_blocks: 0,
            blocks_max: config.staged_blocks_max,
            bytes_max: config.staged_bytes_max,
        }
    }

    /// Replaces a block's previous charge. A block that counts keeps counting for as long as it is staged.
    pub(super) fn charge(&mut self, previous: Option<Charge>, length: u32, location: Location) -> Charge {
        self.refund(previous);
        let is_admitted = location == Location::Arriving || matches!(previous, Some(Charge::Counted(_)));
        let fits = self.blocks < self.blocks_max && self.bytes + u64::from(length) <= self.bytes_max;
        if is_admitted || fits {
            self.blocks += 1;
            self.bytes += u64::from(length);
            Charge::Counted(length)
        } else {
            self.surplus_blocks += 1;
            Charge::Surplus
        }
    }

    pub(super) fn refund(&mut self, charge: Option<Charge>) {
        match charge {
            Some(Charge::Counted(length)) => {
                self.blocks -= 1;
                self.bytes -= u64::from(length);
            }
            Some(Charge::Surplus) => self.surplus_blocks -= 1,
            None => {}
        }
    }
}
