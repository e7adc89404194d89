//! Limits how long a leader's state machine may lag behind a voter's before the leader transfers leadership.
//!
//! Followers compute their own replies, and a forwarded batch is acknowledged as soon as it commits. So a slow state
//! machine on the leader delays only the leader's own callers. A transfer would cancel its `while_leader` work, which
//! the next leader must start again, so it is worthwhile only if `apply` seems to hang.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::internal::LeaderLagLimit;

#[derive(Debug)]
pub(crate) struct LeaderApplyLagLimit {
    /// Set while a change to the state is blocked by a running read, or by the start of a snapshot. The lag isn't
    /// limited meanwhile.
    waits_for_reader: Arc<AtomicBool>,
    ticks_max: u64,
}

impl LeaderApplyLagLimit {
    pub(crate) fn new(waits_for_reader: Arc<AtomicBool>, request_timeout: Duration, tick: Duration) -> Self {
        let ticks_max = request_timeout.max(HANG_TIME_MIN).as_nanos() / tick.as_nanos().max(1);
        Self { waits_for_reader, ticks_max: u64::try_from(ticks_max).unwrap_or(u64::MAX) }
    }

    pub(crate) fn limit(&self) -> LeaderLagLimit {
        if self.waits_for_reader.load(Ordering::Relaxed) {
            LeaderLagLimit::Unlimited
        } else {
            LeaderLagLimit::Ticks(self.ticks_max)
        }
    }
}

/// The minimum time after which an `apply` is considered to hang; equal to the default request timeout. A shorter
/// request timeout only means that callers want to fail early, not that a slow `apply` hangs.
const HANG_TIME_MIN: Duration = Duration::from_secs(10);
