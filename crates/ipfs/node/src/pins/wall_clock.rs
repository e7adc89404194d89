//! Converts times to the catalog's format.

use std::time::{SystemTime, UNIX_EPOCH};

/// Converts `time` to milliseconds since 1970.
pub(crate) fn milliseconds(time: SystemTime) -> u64 {
    u64::try_from(time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()).unwrap_or(u64::MAX)
}
