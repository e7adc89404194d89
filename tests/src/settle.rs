//! Waiting for a condition, with a time limit. The unit tests of other crates include this file too.

use core::time::Duration;

use tokio::time::{interval, timeout};

/// Calls `look` repeatedly until there is a result.
///
/// # Panics
/// If `look` has no result within `limit`; `what` names the condition.
pub async fn settle<T>(what: &str, limit: Duration, mut look: impl AsyncFnMut() -> Option<T>) -> T {
    let mut looks = interval(Duration::from_millis(5));
    let looking = async {
        loop {
            looks.tick().await;
            if let Some(found) = look().await {
                return found;
            }
        }
    };
    let found = timeout(limit, looking).await;
    assert!(found.is_ok(), "not within {limit:?}: {what}");
    found.expect("checked above")
}

/// As [`settle`], for a `look` that doesn't wait.
pub async fn eventually<T>(what: &str, limit: Duration, mut look: impl FnMut() -> Option<T>) -> T {
    settle(what, limit, async || look()).await
}

/// Waits up to [`TEST_TIMEOUT`] for a condition. A failure names the caller's line.
#[track_caller]
pub fn until(mut holds: impl AsyncFnMut() -> bool) -> impl Future<Output = ()> {
    let caller = core::panic::Location::caller().to_string();
    async move { settle(&caller, TEST_TIMEOUT, async || holds().await.then_some(())).await }
}

/// How long a cluster may take to settle.
pub const TEST_TIMEOUT: Duration = Duration::from_secs(20);

/// Turns a hang in real time into a failure. No test comes near this limit, even on a busy machine.
pub const WATCHDOG: Duration = Duration::from_secs(120);
