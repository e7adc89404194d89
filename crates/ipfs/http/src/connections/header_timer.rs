//! The timeout for the headers of an HTTP/1.1 request.
//!
//! The timer of hyper also runs between requests, so it serves as the idle timeout. This one starts with a request's
//! first byte.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::time::{Instant, Sleep, sleep};

use crate::connections::timeouts::HEADER_TIMEOUT;

/// A connection is idle until a request's headers are complete. Each idle period has a number.
pub(crate) struct HeaderTimer {
    /// The idle period to which the deadline applies.
    period: Option<u64>,
    deadline: Pin<Box<Sleep>>,
}

impl HeaderTimer {
    /// Starts at once: a new connection must send a request.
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
