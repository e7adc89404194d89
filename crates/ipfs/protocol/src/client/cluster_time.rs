//! The time according to the voters' clocks.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// The cluster's time: the median of the voters' wall clocks. Times are milliseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterTime {
    now: u64,
    latest: u64,
}

impl ClusterTime {
    /// Creates a cluster time. `latest` is later than `now` only if the voters' clocks are evenly split between two
    /// times, so that either may be right.
    #[doc(hidden)]
    #[must_use]
    pub const fn new(now: u64, latest: u64) -> Self {
        Self { now, latest }
    }

    /// Creates a cluster time from a single clock's reading, given as the time since 1970.
    #[doc(hidden)]
    #[must_use]
    pub fn of_clock(time: Duration) -> Self {
        Self::new(milliseconds(time), milliseconds(time))
    }

    /// The current time, in milliseconds since 1970.
    #[must_use]
    pub const fn now(self) -> u64 {
        self.now
    }

    /// Returns the expiry time for a pin that must last for `lifetime`. If the voters' clocks are evenly split between
    /// two times, the later one is used.
    #[must_use]
    pub fn expiry_after(self, lifetime: Duration) -> u64 {
        self.latest.saturating_add(milliseconds(lifetime))
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX)
}
