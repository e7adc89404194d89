//! Time since this node started, including time in which the machine slept.
//!
//! The last proof that this replica was up to date must also age while the machine sleeps. Linux's monotonic clock
//! stops then, so the boot-time clock is read as well. On other systems only the monotonic clock is read.

use core::time::Duration;

use blockraft_node_core::member::freshness::MonotonicTime;
use tokio::time::Instant;

use crate::runtime::since_boot;

/// The node's start time, by the monotonic clock and by the boot-time clock.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Uptime {
    begun: Instant,
    begun_since_boot: Option<Duration>,
}

impl Uptime {
    /// Starts measuring the uptime from now.
    pub(crate) fn begin() -> Self {
        Self { begun: Instant::now(), begun_since_boot: since_boot() }
    }

    /// The time since the node started, including time in which the machine slept.
    pub(crate) fn now(&self) -> MonotonicTime {
        self.at(self.begun.elapsed(), since_boot())
    }

    fn at(&self, awake: Duration, since_boot: Option<Duration>) -> MonotonicTime {
        let with_sleep = since_boot.zip(self.begun_since_boot).map(|(now, begun)| now.saturating_sub(begun));
        MonotonicTime(awake.max(with_sleep.unwrap_or_default()))
    }
}

#[cfg(test)]
mod tests {
    use core::time::Duration;

    use blockraft_node_core::member::freshness::MonotonicTime;

    use super::{Uptime, since_boot};

    #[test]
    fn time_in_which_the_machine_slept_counts() {
        let begun = since_boot();
        let uptime = Uptime { begun_since_boot: begun, ..Uptime::begin() };
        let second = Duration::from_secs(1);
        assert_eq!(uptime.at(second, None), MonotonicTime(second));
        if let Some(begun) = begun {
            assert_eq!(
                uptime.at(second, Some(begun + 60 * second)),
                MonotonicTime(60 * second),
                "it slept for a minute"
            );
            assert_eq!(uptime.at(second, Some(begun)), MonotonicTime(second));
        }
        assert!(uptime.now() <= uptime.now());
    }
}
