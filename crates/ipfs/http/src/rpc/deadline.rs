//! The option `timeout`, which limits a command's duration up to the last byte of the response.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use crate::rpc::error::RpcError;

/// The time at which a request times out; by default, never.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestDeadline {
    end: Option<Instant>,
    remark: Arc<Mutex<Option<String>>>,
}

impl RequestDeadline {
    pub(crate) fn after(timeout: Option<Duration>) -> Self {
        Self { end: timeout.and_then(|timeout| Instant::now().checked_add(timeout)), remark: Arc::default() }
    }

    /// Sets the explanation that is appended to the timeout error. It applies to all clones.
    pub(crate) fn remark(&self, remark: Option<String>) {
        *self.remark.lock() = remark;
    }

    /// Returns a slightly earlier deadline, so that the timeout's explanation reaches a client before its own timer
    /// fires, as with Kubo's command line.
    pub(crate) fn slightly_earlier(&self) -> Self {
        let earlier = |end: Instant| end - (end.saturating_duration_since(Instant::now()) / 10).min(LEAD_MAX);
        Self { end: self.end.map(earlier), remark: Arc::clone(&self.remark) }
    }

    /// Runs `work`, and cancels it with a timeout error at the deadline.
    pub(crate) fn bound<T, F>(self, work: F) -> impl Future<Output = Result<T, RpcError>>
    where
        F: Future<Output = Result<T, RpcError>>,
    {
        let left = self.end.map_or(Duration::MAX, |end| end.saturating_duration_since(Instant::now()));
        timeout(left, work).map(move |done| done.map_err(|_| self.failure())?)
    }

    fn failure(&self) -> RpcError {
        let remark = self.remark.lock().as_ref().map(|remark| format!(": {remark}")).unwrap_or_default();
        // Clients recognise a timeout by this wording.
        RpcError::new(format!("context deadline exceeded{remark}"))
    }
}

const LEAD_MAX: Duration = Duration::from_millis(500);

#[cfg(test)]
mod tests {
    use std::future::pending;
    use std::time::Duration;

    use tokio::time::Instant;

    use super::RequestDeadline;

    #[tokio::test(start_paused = true)]
    async fn a_remark_comes_before_the_clients_own_timer() {
        let start = Instant::now();
        let deadline = RequestDeadline::after(Some(Duration::from_secs(60)));
        deadline.remark(Some("why".to_owned()));
        let failure = deadline.slightly_earlier().bound::<(), _>(pending()).await.unwrap_err();
        assert_eq!((failure.message(), start.elapsed().as_secs()), ("context deadline exceeded: why", 59));
    }
}
