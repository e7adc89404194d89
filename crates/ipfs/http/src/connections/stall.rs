//! Measures how long a client has kept the node waiting, and aborts that wait when the client's slot is needed.
//!
//! A stall is the time that the node has waited for a client to send or accept bytes since the last [`PROGRESS_BYTES`].
//! The time that the node itself needs doesn't count.
//!
//! The node sees progress only when the client's receive window opens again, so a very slow reader looks stalled: on
//! loopback, one below about 8 kB/s.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, Wake, Waker, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::Request;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use parking_lot::Mutex;
use thiserror::Error;
use tokio::time::Instant;

/// The stall of one direction of a transfer. Clones share it.
#[derive(Clone, Debug, Default)]
pub(crate) struct StallTracker(Arc<Mutex<StallState>>);

#[derive(Debug, Default)]
struct StallState {
    /// The start of the current wait, and the task that waits.
    waiting: Option<(Instant, Waker)>,
    /// The total time of the finished waits, and the bytes transferred, since the transfer last made progress.
    waited: Duration,
    bytes: usize,
    is_ended: bool,
}

/// The error of a transfer that was aborted because it stalled.
#[derive(Debug, Error)]
#[error("the client stalled for too long")]
pub(crate) struct StallError;

impl StallTracker {
    /// Returns the stall tracker that the request's connection uses for the response.
    pub(crate) fn of_response(request: &Request) -> Self {
        request.extensions().get().cloned().unwrap_or_default()
    }

    /// Records an attempt to transfer bytes, and passes on its outcome. Fails after [`end`](Self::end).
    pub(crate) fn watch<T>(
        &self,
        context: &Context<'_>,
        attempt: Poll<T>,
        bytes: impl FnOnce(&T) -> usize,
    ) -> Poll<Result<T, StallError>> {
        let mut state = self.0.lock();
        if state.is_ended {
            return Poll::Ready(Err(StallError));
        }
        state.stop_waiting();
        let Poll::Ready(outcome) = attempt else {
            state.waiting = Some((Instant::now(), context.waker().clone()));
            return Poll::Pending;
        };
        state.bytes += bytes(&outcome);
        if state.bytes >= PROGRESS_BYTES {
            *state = StallState::default();
        }
        Poll::Ready(Ok(outcome))
    }

    /// Wraps a request body so that this tracker records the waits for its bytes.
    pub(crate) fn watch_upload(&self, body: Body) -> Body {
        if body.is_end_stream() { body } else { Body::new(StallTrackedBody { body, stall: self.clone() }) }
    }

    /// How long the stall has lasted. Zero unless the node is waiting now. An aborted stall counts as the longest of
    /// all.
    pub(crate) fn duration(&self, now: Instant) -> Duration {
        let state = self.0.lock();
        if state.is_ended {
            return Duration::MAX;
        }
        state.waiting.as_ref().map_or(Duration::ZERO, |(since, _)| state.waited + now.duration_since(*since))
    }

    /// Makes the transfer fail if the node is waiting for it. Returns whether it was ended, now or before.
    pub(crate) fn end(&self) -> bool {
        let mut state = self.0.lock();
        if let Some((_, task)) = state.waiting.take() {
            state.is_ended = true;
            task.wake();
        }
        state.is_ended
    }
}

impl StallState {
    fn stop_waiting(&mut self) {
        self.waited += self.waiting.take().map_or(Duration::ZERO, |(since, _)| since.elapsed());
    }
}

struct StallTrackedBody {
    body: Body,
    stall: StallTracker,
}

/// A waker that ends the recorded wait as soon as upload bytes arrive. A command that reads ahead may be too busy to
/// poll its upload again.
struct UploadWaker {
    stall: StallTracker,
    task: Waker,
}

impl Wake for UploadWaker {
    fn wake(self: Arc<Self>) {
        self.stall.0.lock().stop_waiting();
        self.task.wake_by_ref();
    }
}

impl HttpBody for StallTrackedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        // Record the start of the wait before polling the body, since another thread may call the waker at any time
        // after the poll.
        if let Poll::Ready(Err(stalled)) = self.stall.watch(context, Poll::<()>::Pending, |()| 0) {
            return Poll::Ready(Some(Err(axum::Error::new(stalled))));
        }
        let waker = Waker::from(Arc::new(UploadWaker { stall: self.stall.clone(), task: context.waker().clone() }));
        let frame = ready!(Pin::new(&mut self.body).poll_frame(&mut Context::from_waker(&waker)));
        let watched = self.stall.watch(context, Poll::Ready(frame), |frame| match frame {
            Some(Ok(frame)) => frame.data_ref().map_or(0, Bytes::len),
            Some(Err(_)) | None => 0,
        });
        Poll::Ready(ready!(watched).unwrap_or_else(|stalled| Some(Err(axum::Error::new(stalled)))))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

impl Drop for StallTrackedBody {
    fn drop(&mut self) {
        self.stall.0.lock().stop_waiting();
    }
}

/// The minimum number of bytes that ends a stall, so that a client can't keep a slot by trickling bytes.
const PROGRESS_BYTES: usize = 16 << 10;

#[cfg(test)]
mod tests {
    use std::io;
    use std::time::Duration;

    use axum::body::Body;
    use futures::channel::mpsc;
    use futures::poll;
    use http_body_util::BodyExt;
    use tokio::time::{Instant, advance};

    use super::StallTracker;

    #[tokio::test(start_paused = true)]
    async fn an_upload_is_not_stalled_while_its_bytes_wait_for_the_node() {
        let (client, pieces) = mpsc::unbounded::<io::Result<&'static str>>();
        let stall = StallTracker::default();
        let mut upload = stall.watch_upload(Body::from_stream(pieces));
        let minute = Duration::from_secs(60);
        assert!(poll!(upload.frame()).is_pending());
        advance(minute).await;
        assert_eq!(stall.duration(Instant::now()), minute);
        client.unbounded_send(Ok("x")).unwrap();
        advance(minute).await;
        assert!(stall.duration(Instant::now()).is_zero() && !stall.end());
        upload.frame().await.unwrap().unwrap();
        assert!(poll!(upload.frame()).is_pending());
        assert_eq!(stall.duration(Instant::now()), minute, "one byte is no progress");
        assert!(stall.end() && upload.frame().await.unwrap().is_err());
    }
}
