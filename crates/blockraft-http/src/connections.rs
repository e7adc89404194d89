//! Connections of HTTP clients, with bounds on their number, on headers, and on the patience with slow clients.

use std::future::pending;
use std::io;
use std::net::IpAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderValue, Request, header};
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
use crate::drain::{Drain, DrainedListener};
use crate::held::Held;
use crate::http2;
use crate::patience::{HEADER_BYTES_MAX, HEADER_PATIENCE, HEADERS_MAX, LOCAL_HEADER_BYTES_MAX, WRITE_PATIENCE};
use crate::room::{Bounds, Guest, Room};
use crate::tls::{HTTP_2, Tls};

/// The kind of connections to an address.
#[derive(Clone, Debug)]
pub(crate) struct Door {
    pub(crate) reach: Reach,
    /// `None` for plain HTTP.
    pub(crate) tls: Option<Tls>,
}

/// Serves all clients of an address until it is drained. Dropping the future closes all connections.
pub(crate) async fn serve(listener: TcpListener, door: Door, router: Router, drain: Drain) {
    let (mut listener, mut connections) = (drain.listener(listener), JoinSet::new());
    let serving = async {
        accept_all(&mut listener, door, router, &drain, &mut connections).await;
        while connections.join_next().await.is_some() {}
    };
    tokio::select! {
        biased;
        () = serving => return,
        () = drain.timed_out() => {}
    }
    let advice = "if requests need more time, raise drain_timeout_seconds and your supervisor's stop timeout";
    tracing::warn!(connections = connections.len(), advice, "http_requests_cut_off");
    connections.shutdown().await;
}

/// Starts a task for each connection, until the listener closes.
async fn accept_all(
    listener: &mut DrainedListener,
    door: Door,
    router: Router,
    drain: &Drain,
    connections: &mut JoinSet<()>,
) {
    // All programs of this machine have one address.
    let of_a_client = if door.reach == Reach::Loopback { CONNECTIONS_MAX } else { ADDRESS_CONNECTIONS_MAX };
    let (mut room, requests) = (Room::new(Bounds { all: CONNECTIONS_MAX, of_a_client }), Crowd::default());
    while let Some(accepted) = listener.accept().await {
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "http_accept_failed");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        // Further clients wait in the queue of the system.
        let Some(seat) = room.admit(from.ip()).await else { continue };
        let (router, door, requests, drain) = (router.clone(), door.clone(), requests.clone(), drain.clone());
        connections.spawn(async move {
            let guest = seat.guest();
            let ended = tokio::select! {
                biased;
                ended = converse(stream, door, router, seat.guest(), (requests, from.ip()), &drain) => ended,
                () = seat.is_needed() => Ok(()),
                () = drain.unused(&guest) => Ok(()),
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
    drain: &Drain,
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
        return Ok(one_by_one(stream, router, guest, remote, header_bytes_max, drain).await?);
    };
    let stream = timeout(HEADER_PATIENCE, TlsAcceptor::from(tls.config()).accept(stream)).await??;
    if stream.get_ref().1.alpn_protocol() == Some(HTTP_2) {
        Ok(http2::converse(stream, router, guest, client, drain).await?)
    } else {
        Ok(one_by_one(stream, router, guest, remote, header_bytes_max, drain).await?)
    }
}

/// HTTP/1.1: one request after the other.
async fn one_by_one<S>(
    stream: S,
    router: Router,
    guest: Arc<Guest>,
    remote: Option<Remote>,
    header_bytes_max: usize,
    drain: &Drain,
) -> Result<(), hyper::Error>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let service = TowerToHyperService::new(router);
    let (watched, draining) = (Arc::clone(&guest), drain.clone());
    let answer = service_fn(move |mut request: Request<Incoming>| {
        if let Some(remote) = remote {
            request.extensions_mut().insert(remote);
        }
        let answered = guest.begin().map(|running| (service.call(request), running));
        let drain = draining.clone();
        async move {
            // The connection is about to be closed.
            let Some((answered, running)) = answered else { return pending().await };
            answered.await.map(|mut response| {
                if drain.has_begun() {
                    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                }
                response.map(|body| Body::new(Held { body, _until_end: running }))
            })
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_PATIENCE)
        .max_headers(HEADERS_MAX)
        .max_buf_size(header_bytes_max)
        .serve_connection(TokioIo::new(stream), answer);
    let mut connection = pin!(connection);
    // hyper's graceful shutdown closes an idle connection immediately, even if a request is about to arrive.
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        () = drain.idle(&watched) => {}
    }
    connection.as_mut().graceful_shutdown();
    connection.await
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
