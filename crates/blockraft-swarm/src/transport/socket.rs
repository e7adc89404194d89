//! The byte streams on top of which a connection's Noise encryption runs.

use core::pin::Pin;
use core::task::{Context, Poll, ready};
use std::io;

use futures::{AsyncRead, AsyncWrite};

pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Wraps `socket` so that a read fails if `accepts` returns `false` for the bytes read.
pub(super) fn checked(socket: impl Socket, accepts: impl FnMut(&[u8]) -> bool + Send + Unpin) -> impl Socket {
    CheckedSocket { socket, accepts }
}

struct CheckedSocket<S, F> {
    socket: S,
    accepts: F,
}

impl<S: Socket, F: FnMut(&[u8]) -> bool + Unpin> AsyncRead for CheckedSocket<S, F> {
    fn poll_read(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &mut [u8]) -> Poll<io::Result<usize>> {
        let length = ready!(Pin::new(&mut self.socket).poll_read(context, bytes))?;
        let is_accepted = bytes.get(..length).is_some_and(&mut self.accepts);
        Poll::Ready(if is_accepted { Ok(length) } else { Err(io::ErrorKind::InvalidData.into()) })
    }
}

impl<S: Socket, F: Unpin> AsyncWrite for CheckedSocket<S, F> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_close(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_close(context)
    }
}
