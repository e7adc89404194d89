//! The option `timeout`, which bounds a command up to the last byte of the answer.

use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, timeout};

use crate::rpc::failure::Failure;

/// The end of a client's patience; by default, never.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Deadline(Option<Instant>);

impl Deadline {
    pub(crate) fn after(patience: Option<Duration>) -> Self {
        Self(patience.and_then(|patience| Instant::now().checked_add(patience)))
    }

    /// Drops `work` at the deadline.
    pub(crate) fn bound<T, F>(self, work: F) -> impl Future<Output = Result<T, Failure>>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let left = self.0.map_or(Duration::MAX, |end| end.saturating_duration_since(Instant::now()));
        // The words by which clients know a timeout.
        timeout(left, work).map(|done| done.map_err(|_| Failure::new("context deadline exceeded"))?)
    }
}
