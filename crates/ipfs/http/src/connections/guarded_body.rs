//! A response body that keeps a value alive, such as a request slot, until its last byte has left the connection's
//! buffers.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use http_body::{Frame, SizeHint};

/// Wraps `body` so that `value` stays alive until the body and all the chunks that it has yielded are dropped.
pub(crate) fn hold<T: Send + Sync + 'static>(body: Body, value: T) -> Body {
    Body::new(GuardHoldingBody { body, value: Arc::new(value) })
}

struct GuardHoldingBody<T> {
    body: Body,
    value: Arc<T>,
}

struct GuardHoldingChunk<T> {
    bytes: Bytes,
    _value: Arc<T>,
}

impl<T> AsRef<[u8]> for GuardHoldingChunk<T> {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl<T: Send + Sync + 'static> HttpBody for GuardHoldingBody<T> {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        let polled = Pin::new(&mut self.body).poll_frame(context);
        polled.map_ok(|frame| {
            frame.map_data(|bytes| Bytes::from_owner(GuardHoldingChunk { bytes, _value: Arc::clone(&self.value) }))
        })
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
