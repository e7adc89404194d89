//! Reads the bodies of errors and of answers to uploads.

use std::pin::pin;

use bytes::Bytes;
use futures::{Stream, StreamExt};

/// The beginning of a body, which has the code of an error. The rest stays unread.
pub(crate) async fn read<E>(pieces: impl Stream<Item = Result<Bytes, E>>) -> Result<Bytes, E> {
    let (mut pieces, mut body) = (pin!(pieces), Vec::new());
    while body.len() < BYTES_MAX
        && let Some(piece) = pieces.next().await
    {
        body.extend_from_slice(&piece?);
    }
    body.truncate(BYTES_MAX);
    Ok(body.into())
}

pub(crate) const BYTES_MAX: usize = 64 << 10;
