//! Tracks whether the local store is full, from the results of writes.
//!
//! A node reports a full disk when a write is rejected, and at startup if less than 1 MiB is free beyond the store's
//! reserved space. It then tries to store a probe block every second, until one fits.

#[derive(Debug)]
pub(crate) struct StoreCapacity {
    /// The tick until which the store counts as full after the last refused write.
    full_until: u64,
    full_ticks: u64,
    /// Whether a write failed for lack of space, and none has succeeded since without using the reserved space.
    is_short: bool,
    /// The size of the largest block that the store has refused since the last successful probe write.
    refused: Option<u32>,
}

impl StoreCapacity {
    pub(crate) const fn new(full_ticks: u64) -> Self {
        Self { full_until: 0, full_ticks, is_short: false, refused: None }
    }

    pub(crate) fn refuse(&mut self, length: u32, now: u64) {
        self.full_until = now.saturating_add(self.full_ticks);
        self.assume_full(length);
    }

    /// Marks the store as full until a probe of `length` bytes is stored.
    pub(crate) fn assume_full(&mut self, length: u32) {
        self.is_short = true;
        self.refused = self.refused.max(Some(length));
    }

    /// Records a write that succeeded without the reserved space. Leaves `refused` set, because the block may have been
    /// small or already present.
    pub(crate) const fn accept(&mut self) {
        self.is_short = false;
    }

    /// Records a failed probe write. It doesn't extend `full_until`: smaller blocks may still fit, and an idle leader
    /// isn't blocking any put.
    pub(crate) const fn probe_failed(&mut self) {
        self.is_short = true;
    }

    pub(crate) const fn probe_succeeded(&mut self, now: u64) {
        if !self.is_full(now) {
            self.is_short = false;
            self.refused = None;
        }
    }

    pub(crate) const fn is_full(&self, now: u64) -> bool {
        now < self.full_until
    }

    pub(crate) const fn is_short(&self) -> bool {
        self.is_short
    }

    pub(crate) const fn refused(&self) -> Option<u32> {
        self.refused
    }
}
