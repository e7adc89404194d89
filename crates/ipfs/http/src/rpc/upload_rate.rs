//! The minimum rate that an upload must maintain.

use std::error::Error;
use std::time::Duration;
use std::{io, iter};

use bytes::Bytes;
use futures::{Stream, StreamExt, stream};
use thiserror::Error;
use tokio::time::{Instant, timeout};

use crate::connections::stall::StallError;
use crate::connections::timeouts::UPLOAD_RATE_MIN;

/// The client sends too little.
#[derive(Debug, Error)]
#[error("the upload was slower than {UPLOAD_RATE_MIN} bytes a second for {wait_max:?}")]
struct UploadTooSlowError {
    wait_max: Duration,
}

/// Aborts an upload that is too slow, because an upload holds a request slot, and delays GC.
///
/// Waiting for the client uses up the remaining time, and each piece restores some. The time that the server needs for
/// a piece doesn't count.
pub(crate) fn paced(
    body: impl Stream<Item = io::Result<Bytes>> + Send + Unpin,
    wait_max: Duration,
) -> impl Stream<Item = io::Result<Bytes>> + Send {
    let next = move |state: Option<(_, Duration)>| async move {
        let (mut body, time_left) = state?;
        let asked = Instant::now();
        let Ok(next) = timeout(time_left, StreamExt::next(&mut body)).await else {
            return Some((Err(io::Error::new(io::ErrorKind::TimedOut, UploadTooSlowError { wait_max })), None));
        };
        let piece: io::Result<Bytes> = next?;
        let bytes = piece.as_ref().map_or(0, Bytes::len);
        let restored = Duration::from_secs(bytes as u64) / UPLOAD_RATE_MIN;
        let time_left = time_left.saturating_sub(asked.elapsed()) + restored;
        Some((piece, Some((body, time_left.min(wait_max)))))
    };
    stream::unfold(Some((body, wait_max)), next).fuse()
}

/// Whether `error` means that the upload was too slow: either [`paced`] aborted it, or it stalled and lost its slot.
pub(crate) fn is_too_slow(error: &(dyn Error + 'static)) -> bool {
    error.downcast_ref().and_then(io::Error::get_ref).is_some_and(|cause| cause.is::<UploadTooSlowError>())
        || iter::successors(Some(error), |&error| error.source()).any(<dyn Error>::is::<StallError>)
}

#[cfg(test)]
mod tests;
