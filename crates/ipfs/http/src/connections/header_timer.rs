//! The timeout for the headers of an HTTP/1.1 request.
//!
//! The timer of hyper also runs between requests, so it serves as the idle timeout. This one starts with a request's
//! first byte.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::time::{Instant, Sleep, sleep};

use crate::connections::timeouts::HEADER_TIMEOUT;

/// The deadline for a request's headers. Each request gets a new deadline. A connection counts as idle until the
/// headers are complete, so the timer tells requests apart by the sequence number of the connection's idle period.
pub(crate) struct HeaderTimer {
    /// The sequence number of the connection's idle period for which `deadline` was set.
    period: Option<u64>,
    deadline: Pin<Box<Sleep>>,
}

impl HeaderTimer {
    /// Creates a timer that is already running, because a new connection must send its first request within the
    /// timeout.
    pub(crate) fn new(period: Option<u64>) -> Self {
        Self { period, deadline: Box::pin(sleep(HEADER_TIMEOUT)) }
    }

    /// Passes on the result of a read, or fails if the headers are late. `period` is `None` during a request.
    pub(crate) fn check(
        &mut self,
        context: &mut Context<'_>,
        period: Option<u64>,
        read: Poll<io::Result<()>>,
    ) -> Poll<io::Result<()>> {
        if period.is_none() {
            return read;
        }
        if read.is_pending() && period == self.period {
            ready!(self.deadline.as_mut().poll(context));
            return Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "timed out reading the request headers")));
        }
        if read.is_ready() && period != self.period {
            self.period = period;
            self.deadline.as_mut().reset(Instant::now() + HEADER_TIMEOUT);
        }
        read
    }
}
