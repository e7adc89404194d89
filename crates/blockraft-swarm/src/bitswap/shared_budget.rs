//! Detects contention for a memory budget that all peers share. A slow peer may keep its memory only while no other
//! peer needs it.

use core::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::sleep;

/// Waits for `CROWDED_TIME_MAX`, and then until another task is waiting for `budget`. A waiting task takes all free
/// permits, so zero free permits indicates contention.
pub(crate) async fn crowded(budget: &Semaphore) {
    sleep(CROWDED_TIME_MAX).await;
    while budget.available_permits() > 0 {
        sleep(POLL_PERIOD).await;
    }
}

const CROWDED_TIME_MAX: Duration = Duration::from_secs(10);

const POLL_PERIOD: Duration = Duration::from_millis(500);
