//! Lets the read buffer of an HTTP/1.1 connection grow for uploads, as far as the memory budget allows.
//!
//! hyper doubles its buffer whenever a read fills it. Shorter reads therefore keep the buffer small.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use blockraft_files::internal::{MemoryBudget, MemoryReservation};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// A stream whose reads are short until the budget has granted [`READ_BUFFER_BYTES_MAX`].
pub(crate) struct ReadBudgetStream<S> {
    stream: S,
    short_bytes: usize,
    budget: MemoryBudget,
    /// The memory reserved for the large read buffer. It is kept until the connection closes, because hyper keeps its
    /// buffer that long.
    reservation: Option<MemoryReservation>,
}

impl<S> ReadBudgetStream<S> {
    pub(crate) const fn new(stream: S, short_bytes: usize, budget: MemoryBudget) -> Self {
        Self { stream, short_bytes, budget, reservation: None }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for ReadBudgetStream<S> {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, short_bytes, budget, reservation } = self.get_mut();
        if reservation.is_some() || buffer.remaining() < *short_bytes {
            return Pin::new(stream).poll_read(context, buffer);
        }
        let mut short = ReadBuf::new(buffer.initialize_unfilled_to(*short_bytes));
        ready!(Pin::new(stream).poll_read(context, &mut short))?;
        let read = short.filled().len();
        buffer.advance(read);
        // The read filled the small buffer, so reserve memory for a large one, but only while ample memory is spare.
        // Idle connections keep their buffers, so read buffers may take only half of the budget's share for read-ahead.
        if read == *short_bytes && budget.total() / 6 < budget.spare() {
            *reservation = budget.try_reserve(READ_BUFFER_BYTES_MAX);
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for ReadBudgetStream<S> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

/// The largest read buffer of a connection.
pub(crate) const READ_BUFFER_BYTES_MAX: usize = 256 << 10;

#[cfg(test)]
mod tests;
