//! Bodies of unknown length, produced during the transfer.

use std::convert::Infallible;

use axum::body::Body;
use bytes::Bytes;
use futures::{Stream, TryStreamExt, stream};
use tokio::task::yield_now;

/// A body of `pieces`. An error breaks the connection, after the client received all pieces before the error.
pub(crate) fn streamed<E>(pieces: impl Stream<Item = Result<Bytes, E>> + Send + 'static) -> Body
where
    E: std::error::Error + Send + Sync + 'static,
{
    Body::from_stream(pieces.or_else(async |error| {
        tracing::debug!(error = &error as &dyn std::error::Error, "http_answer_cut_off");
        // Yield once, so that the earlier bytes are sent: hyper flushes its buffer only when the body is pending, and
        // drops the buffer at an error.
        yield_now().await;
        Err(error)
    }))
}

/// The body of a response to HEAD. An empty body would announce the length 0.
pub(crate) fn unsent() -> Body {
    Body::from_stream(stream::empty::<Result<Bytes, Infallible>>())
}
