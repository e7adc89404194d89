//! The rule for memory that all peers share: a slow peer keeps its part only while nobody else needs it.

use core::time::Duration;

use tokio::sync::Semaphore;
use tokio::time::sleep;

/// Resolves when a message has been in transit for a while, and others wait for `budget`. A waiter takes all free
/// permits, so none being free shows that somebody waits.
pub(crate) async fn crowded(budget: &Semaphore) {
    sleep(CROWDED_TIME_MAX).await;
    while budget.available_permits() > 0 {
        sleep(POLL_PERIOD).await;
    }
}

const CROWDED_TIME_MAX: Duration = Duration::from_secs(10);

const POLL_PERIOD: Duration = Duration::from_millis(500);
