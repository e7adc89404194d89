//! The wall clock. Only code outside the state machine may read it.

use std::time::UNIX_EPOCH;

/// Milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}
