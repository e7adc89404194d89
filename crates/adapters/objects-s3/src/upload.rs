//! Sends a request with a body, which may take any time as long as it makes progress.

use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use object_store::client::{HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpResponseBody};
use reqwest::{Body, Client};
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::short_body;

/// Sends the request and returns the response, or `None` if the upload stalled for too long.
pub(crate) async fn send(
    client: &Client,
    request: HttpRequest,
    pause_max: Duration,
) -> Option<Result<HttpResponse, HttpError>> {
    let (moved, moved_at) = watch::channel(Instant::now());
    let exchange = async {
        let (head, body) = request.into_parts();
        let body =
            Body::wrap_stream(pieces(HttpResponseBody::new(body).bytes().await?, moved).map(Ok::<_, Infallible>));
        let request = client.request(head.method, head.uri.to_string()).headers(head.headers).body(body);
        let http_response = request.send().await.map_err(failure)?;
        let status = http_response.status();
        let headers = http_response.headers().clone();
        let mut response =
            HttpResponse::new(short_body::read(http_response.bytes_stream()).await.map_err(failure)?.into());
        (*response.status_mut(), *response.headers_mut()) = (status, headers);
        Ok(response)
    };
    while_moving(exchange, moved_at, pause_max).await
}

/// Splits an upload's body into chunks, and sends the current time to `moved` whenever the connection consumes a chunk.
pub(crate) fn pieces(bytes: Bytes, moved: watch::Sender<Instant>) -> impl Stream<Item = Bytes> {
    stream::iter((0..bytes.len()).step_by(PIECE_BYTES)).map(move |start| {
        moved.send_replace(Instant::now());
        bytes.slice(start..bytes.len().min(start + PIECE_BYTES))
    })
}

pub(crate) async fn while_moving<T>(
    work: impl Future<Output = T>,
    moved_at: watch::Receiver<Instant>,
    pause_max: Duration,
) -> Option<T> {
    let mut work = pin!(work);
    let start = Instant::now();
    loop {
        let last = *moved_at.borrow();
        // Extend the stall timeout by the duration of the upload so far: we can't observe the send buffers draining,
        // and that takes longer on a slow link.
        match timeout_at(last + pause_max + last.saturating_duration_since(start), &mut work).await {
            Ok(done) => return Some(done),
            Err(_) if *moved_at.borrow() == last => return None,
            Err(_) => {}
        }
    }
}

/// Converts an HTTP error to the kind `Interrupted`, so that `object_store` retries the put.
fn failure(error: reqwest::Error) -> HttpError {
    HttpError::new(HttpErrorKind::Interrupted, error.without_url())
}

const PIECE_BYTES: usize = 16 << 10;
