//! A client's socket, which fails when the client stalls or sends its headers too slowly.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use socket2::SockRef;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::{Instant, Sleep, sleep};

use crate::connections::connection_table::ConnectionHandle;
use crate::connections::header_timer::HeaderTimer;
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::{STALL_GRACE, STALL_TIMEOUT};

pub(crate) struct ClientSocket {
    pub(crate) stream: TcpStream,
    pub(crate) header_timer: Option<HeaderTimer>,
    handle: Arc<ConnectionHandle>,
    writes: SocketWriteState,
    limits_unsent_bytes: bool,
    /// The timer for retrying a blocked write.
    retry: Option<Pin<Box<Sleep>>>,
    /// How long to keep discarding the client's input after the write half has been closed.
    lingering: Option<Pin<Box<Sleep>>>,
}

/// The state that a socket shares with its HTTP/1.1 requests.
#[derive(Clone, Debug, Default)]
pub(crate) struct SocketWriteState {
    pub(crate) stall: StallTracker,
    /// Whether the current request has a body.
    pub(crate) is_upload: Arc<AtomicBool>,
}

impl ClientSocket {
    pub(crate) fn new(stream: TcpStream, handle: Arc<ConnectionHandle>, writes: SocketWriteState) -> Self {
        let header_timer = Some(HeaderTimer::new(handle.idle_period()));
        Self { stream, header_timer, handle, writes, limits_unsent_bytes: false, retry: None, lingering: None }
    }

    /// Limits the unsent bytes that the kernel queues for this socket. Linux would queue 4 MiB for each paused client.
    /// Under that memory pressure it shrinks all send buffers, and slow readers look stalled. Uploads are exempt, since
    /// many clients read only after they have sent everything.
    fn limit_unsent_bytes(&mut self) {
        let is_wanted = !self.writes.is_upload.load(Ordering::Relaxed);
        if self.limits_unsent_bytes != is_wanted {
            self.limits_unsent_bytes = is_wanted;
            // Set `TCP_NOTSENT_LOWAT`; zero restores the system's default limit on unsent bytes.
            #[cfg(target_os = "linux")]
            let _unchanged = SockRef::from(&self.stream).set_tcp_notsent_lowat(if is_wanted { 256 << 10 } else { 0 });
        }
    }

    /// Linux reports a socket as writable only after much of its buffer has drained, which can take a slow client
    /// minutes. But it accepts bytes as soon as the client has taken any, so a blocked write is retried on a timer.
    fn poll_retry(&mut self, context: &mut Context<'_>, pieces: &[IoSlice<'_>]) -> Poll<io::Result<usize>> {
        loop {
            ready!(self.retry.get_or_insert_with(|| Box::pin(sleep(RETRY_INTERVAL))).as_mut().poll(context));
            self.retry = None;
            match SockRef::from(&self.stream).send_vectored(pieces) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                written => return Poll::Ready(written),
            }
            if self.writes.stall.duration(Instant::now()) >= STALL_TIMEOUT {
                self.writes.stall.end();
            }
        }
    }
}

impl Drop for ClientSocket {
    /// Resets a stalled connection, or the system would keep its unsent bytes for minutes.
    fn drop(&mut self) {
        if self.writes.stall.duration(Instant::now()) >= STALL_GRACE {
            let _unchanged = SockRef::from(&self.stream).set_linger(Some(Duration::ZERO));
        }
    }
}

impl AsyncRead for ClientSocket {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let Self { stream, handle, header_timer, .. } = self.get_mut();
        let read = Pin::new(stream).poll_read(context, buffer);
        match header_timer {
            Some(timer) => timer.check(context, handle.idle_period(), read),
            None => read,
        }
    }
}

impl AsyncWrite for ClientSocket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.limit_unsent_bytes();
        let mut written = Pin::new(&mut self.stream).poll_write_vectored(context, pieces);
        if written.is_pending() {
            written = self.poll_retry(context, pieces);
        }
        let watched = self.writes.stall.watch(context, written, |written| *written.as_ref().unwrap_or(&0));
        Poll::Ready(ready!(watched).unwrap_or_else(|stalled| Err(io::Error::new(io::ErrorKind::TimedOut, stalled))))
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // The connection may become idle now: a flush means that the HTTP and TLS layers have written out all their
        // buffered data.
        self.handle.rest();
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Closes our half, and discards input until the client closes too. A socket that is closed with unread bytes
    /// resets the connection, and a client that is still uploading would see a broken pipe instead of the response.
    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let Self { stream, lingering, .. } = self.get_mut();
        if lingering.is_none() {
            ready!(Pin::new(&mut *stream).poll_shutdown(context))?;
        }
        let limit = lingering.get_or_insert_with(|| Box::pin(sleep(LINGER_TIME_MAX)));
        let mut discarded = [0; 8 << 10];
        while limit.as_mut().poll(context).is_pending() {
            let mut buffer = ReadBuf::new(&mut discarded);
            if ready!(Pin::new(&mut *stream).poll_read(context, &mut buffer)).is_err() || buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(Ok(()))
    }
}

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a client may continue sending after the last response.
const LINGER_TIME_MAX: Duration = Duration::from_secs(5);
