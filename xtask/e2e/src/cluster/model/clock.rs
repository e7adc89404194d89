//! Logical time for the clients of a race.

use std::sync::atomic::{AtomicU64, Ordering};

/// Orders all invocations and returns.
#[derive(Debug, Default)]
pub(crate) struct Clock(AtomicU64);

impl Clock {
    /// A time above 0, and above all earlier ones.
    pub(crate) fn tick(&self) -> u64 {
        self.0.fetch_add(1, Ordering::SeqCst) + 1
    }
}
