//! Reads the bodies of errors, listings and responses to uploads, up to a limit.

use std::pin::pin;

use bytes::Bytes;
use futures::{Stream, StreamExt};

/// Reads the first `BYTES_MAX` bytes of a response body, enough to get an S3 error code. The rest stays unread.
pub(crate) async fn read<E>(pieces: impl Stream<Item = Result<Bytes, E>>) -> Result<Bytes, E> {
    read_up_to(pieces, BYTES_MAX).await
}

pub(crate) async fn read_up_to<E>(pieces: impl Stream<Item = Result<Bytes, E>>, limit: usize) -> Result<Bytes, E> {
    let mut pieces = pin!(pieces);
    let mut body = Vec::new();
    while body.len() < limit
        && let Some(piece) = pieces.next().await
    {
        body.extend_from_slice(&piece?);
    }
    body.truncate(limit);
    Ok(body.into())
}

pub(crate) const BYTES_MAX: usize = 64 << 10;
