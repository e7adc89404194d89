//! Connections of HTTP clients, with bounds on their number, on headers, and on the patience with slow clients.

use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::Request;
use blockraft_files::MemoryBudget;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, Sleep, sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::admission::Remote;
use crate::caller::Reach;
use crate::crowd::Crowd;
use crate::held::Held;
use crate::http2;
use crate::patience::{HEADER_BYTES_MAX, HEADER_PATIENCE, HEADERS_MAX, LOCAL_HEADER_BYTES_MAX, WRITE_PATIENCE};
use crate::read_buffer::{BudgetedReads, READ_BUFFER_BYTES_MAX};
use crate::room::{Bounds, Guest, Room};
use crate::tls::{HTTP_2, Tls};

/// The kind of connections to an address.
#[derive(Clone, Debug)]
pub(crate) struct Door {
    pub(crate) reach: Reach,
    /// `None` for plain HTTP.
    pub(crate) tls: Option<Tls>,
    pub(crate) budget: MemoryBudget,
}

/// Serves all clients of an address. Dropping the future closes all connections.
pub(crate) async fn serve(listener: TcpListener, door: Door, router: Router) -> Infallible {
    // All programs of this machine have one address.
    let of_a_client = if door.reach == Reach::Loopback { CONNECTIONS_MAX } else { ADDRESS_CONNECTIONS_MAX };
    let (mut room, requests) = (Room::new(Bounds { all: CONNECTIONS_MAX, of_a_client }), Crowd::default());
    let mut connections = JoinSet::new();
    loop {
        let (stream, from) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "http_accept_failed");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // Further clients wait in the queue of the system.
        let Some(seat) = room.admit(from.ip()).await else { continue };
        let (router, door, requests) = (router.clone(), door.clone(), requests.clone());
        connections.spawn(async move {
            let ended = tokio::select! {
                ended = converse(stream, door, router, seat.guest(), (requests, from.ip())) => ended,
                () = seat.is_needed() => Ok(()),
            };
            if let Err(error) = ended {
                tracing::debug!(error = &*error, "http_connection_failed");
            }
        });
        while connections.try_join_next().is_some() {}
    }
}

async fn converse(
    stream: TcpStream,
    door: Door,
    router: Router,
    guest: Arc<Guest>,
    client: (Crowd, IpAddr),
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    // Small answers would wait for the client's acknowledgement otherwise.
    let _unchanged = stream.set_nodelay(true);
    let stalled = Box::pin(sleep(WRITE_PATIENCE));
    let stream = Impatient { stream, guest: Arc::clone(&guest), stalled, is_stalled: false, lingering: None };
    let header_bytes_max = match door.reach {
        Reach::Loopback => LOCAL_HEADER_BYTES_MAX,
        Reach::Elsewhere => HEADER_BYTES_MAX,
    };
    let remote = (door.reach == Reach::Elsewhere).then_some(Remote(client.1));
    let Some(tls) = door.tls else {
        return Ok(one_by_one(stream, router, guest, remote, header_bytes_max, door.budget).await?);
    };
    let stream = timeout(HEADER_PATIENCE, TlsAcceptor::from(tls.config()).accept(stream)).await??;
    if stream.get_ref().1.alpn_protocol() == Some(HTTP_2) {
        Ok(http2::converse(stream, router, guest, client).await?)
    } else {
        Ok(one_by_one(stream, router, guest, remote, header_bytes_max, door.budget).await?)
    }
}

/// HTTP/1.1: one request after the other.
async fn one_by_one<S>(
    stream: S,
    router: Router,
    guest: Arc<Guest>,
    remote: Option<Remote>,
    header_bytes_max: usize,
    budget: MemoryBudget,
) -> Result<(), hyper::Error>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let service = TowerToHyperService::new(router);
    let answer = service_fn(move |mut request: Request<Incoming>| {
        if let Some(remote) = remote {
            request.extensions_mut().insert(remote);
        }
        let answered = guest.begin().map(|running| (service.call(request), running));
        async move {
            // The connection is about to be closed.
            let Some((answered, running)) = answered else { return pending().await };
            answered.await.map(|response| response.map(|body| Body::new(Held { body, _until_end: running })))
        }
    });
    http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_PATIENCE)
        .max_headers(HEADERS_MAX)
        .max_header_size(header_bytes_max)
        .max_buf_size(READ_BUFFER_BYTES_MAX)
        .serve_connection(TokioIo::new(BudgetedReads::new(stream, header_bytes_max, budget)), answer)
        .await
}

/// A stream that fails when the client takes no bytes for too long.
struct Impatient {
    stream: TcpStream,
    guest: Arc<Guest>,
    stalled: Pin<Box<Sleep>>,
    is_stalled: bool,
    /// The time limit for the client's last bytes, once our half is closed.
    lingering: Option<Pin<Box<Sleep>>>,
}

impl Impatient {
    fn judge<T>(&mut self, context: &mut Context<'_>, written: Poll<io::Result<T>>) -> Poll<io::Result<T>> {
        if written.is_ready() {
            self.is_stalled = false;
            return written;
        }
        if !self.is_stalled {
            self.is_stalled = true;
            self.stalled.as_mut().reset(Instant::now() + WRITE_PATIENCE);
        }
        ready!(self.stalled.as_mut().poll(context));
        Poll::Ready(Err(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading")))
    }
}

impl AsyncRead for Impatient {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl AsyncWrite for Impatient {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.judge(context, written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, pieces);
        self.judge(context, written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        // All that was written before has left the buffers above.
        self.guest.rest();
        Pin::new(&mut self.stream).poll_flush(context)
    }

    /// Closes our half, and discards input until the client closes too. A socket that is closed with unread bytes resets
    /// the connection, and a client that is still uploading would see a broken pipe instead of the answer.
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

/// The most connections of one client from elsewhere.
pub(crate) const ADDRESS_CONNECTIONS_MAX: usize = 64;

/// The most connections to an address.
pub(crate) const CONNECTIONS_MAX: usize = 1024;

/// How long a client may go on sending after the last answer.
const LINGER_TIME_MAX: Duration = Duration::from_secs(5);

/// The pause after a failure to accept, for want of file descriptors as a rule.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
