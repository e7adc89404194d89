//! Tracks whether a sender is alive. Activity on any of its streams counts for all, since they share one link.
//!
//! If the memory for incoming blocks is full and throughput is at most a quarter of its peak, the node disconnects
//! peers that take over 10 s to send a message.

use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;
use std::io;

use futures::{AsyncRead, AsyncReadExt};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep_until};

#[derive(Debug)]
pub(crate) struct SenderLiveness {
    /// When bytes last arrived from the peer, on any stream.
    heard: Mutex<Instant>,
    /// When this sender last delivered a block that this node wanted.
    pub(crate) delivered: Mutex<Instant>,
    /// The number of messages with blocks that are arriving, or waiting for memory in this node.
    pub(crate) arriving: AtomicUsize,
}

/// Counts a message as arriving, until the value is dropped.
pub(crate) struct MessageArrivalGuard<'a>(&'a SenderLiveness);

impl Default for SenderLiveness {
    fn default() -> Self {
        Self { heard: Mutex::new(Instant::now()), delivered: Mutex::new(Instant::now()), arriving: AtomicUsize::new(0) }
    }
}

impl SenderLiveness {
    pub(crate) fn arrival(&self) -> MessageArrivalGuard<'_> {
        self.arriving.fetch_add(1, Ordering::Relaxed);
        MessageArrivalGuard(self)
    }

    /// Whether the peer's messages are arriving or arrived recently, in which case a late ping may just be queued
    /// behind them.
    pub(crate) fn is_active(&self) -> bool {
        self.arriving.load(Ordering::Relaxed) > 0 || self.heard.lock().elapsed() < BEAT_TIME
    }

    /// Reads until `buffer` is full or the stream ends, and returns the length. Calls `count` with the length of each
    /// read.
    pub(crate) async fn fill(
        &self,
        stream: &mut (impl AsyncRead + Unpin),
        buffer: &mut [u8],
        count: impl Fn(usize),
    ) -> io::Result<usize> {
        let mut filled = 0;
        while let Some(rest) = buffer.get_mut(filled..).filter(|rest| !rest.is_empty()) {
            let end = |begun: Instant| (begun.max(*self.heard.lock()) + SILENCE_MAX).min(begun + STREAM_SILENCE_MAX);
            let length = tokio::select! {
                biased;
                length = stream.read(rest) => length?,
                () = until(end) => return Err(io::ErrorKind::TimedOut.into()),
            };
            if length == 0 {
                break;
            }
            *self.heard.lock() = Instant::now();
            count(length);
            filled += length;
        }
        Ok(filled)
    }

    /// Resolves when the peer's response to a want is overdue. The peer may send other blocks first, so incoming bytes
    /// extend the deadline.
    pub(crate) async fn silence(&self, silence_timeout: Duration) {
        until(|begun| {
            if self.arriving.load(Ordering::Relaxed) > 0 {
                return Instant::now() + silence_timeout;
            }
            (begun.max(*self.heard.lock()) + silence_timeout).min(begun.max(*self.delivered.lock()) + RESPONSE_TIME_MAX)
        })
        .await;
    }
}

impl Drop for MessageArrivalGuard<'_> {
    fn drop(&mut self) {
        self.0.arriving.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Waits for a deadline that may be extended meanwhile. `end` computes the current deadline from the time at which the
/// wait began.
async fn until(end: impl Fn(Instant) -> Instant) {
    let begun = Instant::now();
    while Instant::now() < end(begun) {
        sleep_until(end(begun)).await;
    }
}

/// How long a sender may be silent in the middle of a message.
const SILENCE_MAX: Duration = Duration::from_secs(60);

/// How long one stream may be silent while the sender's other streams deliver bytes.
const STREAM_SILENCE_MAX: Duration = Duration::from_secs(300);

/// The response timeout for a sender that keeps sending messages, but no wanted blocks.
const RESPONSE_TIME_MAX: Duration = Duration::from_secs(120);

const BEAT_TIME: Duration = Duration::from_secs(45);
