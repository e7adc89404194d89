//! HTTP client connections, with limits on their number and on headers, and timeouts for slow clients.

pub(crate) mod admission;
pub(crate) mod buffering;
pub(crate) mod connection_table;
pub(crate) mod drain;
pub(crate) mod fair_slots;
pub(crate) mod guarded_body;
mod header_timer;
mod http2;
mod read_buffer;
mod socket;
pub(crate) mod source;
pub(crate) mod stall;
pub(crate) mod timeouts;
pub(crate) mod trusted_proxy;

use std::future::{pending, poll_fn};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::Poll;
use std::time::Duration;

use axum::Router;
use axum::body::HttpBody;
use axum::http::{HeaderValue, Request, header};
use blockraft_files::internal::MemoryBudget;
use futures::StreamExt;
use futures::channel::mpsc;
use futures::future::{BoxFuture, join};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{JoinSet, yield_now};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

use crate::caller::AddressScope;
use crate::connections::connection_table::{
    ConnectionHandle, ConnectionKind, ConnectionTable, PerAddressConnectionLimit,
};
use crate::connections::drain::{ConnectionDrain, DrainedListener};
use crate::connections::guarded_body::hold;
use crate::connections::header_timer::HeaderTimer;
use crate::connections::read_buffer::{READ_BUFFER_BYTES_MAX, ReadBudgetStream};
use crate::connections::socket::{ClientSocket, SocketWriteState};
use crate::connections::source::RemoteEndpoint;
use crate::connections::timeouts::{
    HEADER_BYTES_MAX, HEADER_TIMEOUT, HEADERS_MAX, LOCAL_HEADER_BYTES_MAX, LOCAL_READ_BYTES,
};
use crate::connections::trusted_proxy::{TrustedProxy, is_trusted};
use crate::handler_state::HttpConfig;
use crate::tls::{HTTP_2, TlsCertificate};

/// The connection settings of one listener.
#[derive(Clone, Debug)]
pub(crate) struct ListenerSettings {
    pub(crate) scope: AddressScope,
    /// The TLS certificate; `None` for plain HTTP.
    pub(crate) tls: Option<TlsCertificate>,
    pub(crate) proxies: Arc<[TrustedProxy]>,
    pub(crate) idle_timeout: Duration,
    /// The maximum number of connections, not counting the overflow connections that only get a health check or status
    /// 429.
    pub(crate) connections_max: usize,
    pub(crate) budget: MemoryBudget,
}

impl ListenerSettings {
    pub(crate) fn new(scope: AddressScope, config: &HttpConfig, budget: MemoryBudget) -> Self {
        Self {
            scope,
            tls: config.tls.clone().filter(|_| scope == AddressScope::Elsewhere),
            proxies: config.trusted_proxies.as_slice().into(),
            // Cap the timeout, because hyper adds it to the current time and the sum must not overflow.
            idle_timeout: config.idle_timeout.min(Duration::from_secs(u32::MAX.into())),
            connections_max: config.connections_max,
            budget,
        }
    }
}

/// Serves all clients of an address until it is drained. Dropping the future closes all connections.
///
/// This future serves each connection itself, and spawns a task for it only at its first request that isn't a health
/// check. So if the future runs on its own thread, health checks and their TLS handshakes never queue behind transfer
/// tasks.
pub(crate) async fn serve(
    listener: TcpListener,
    listener_settings: ListenerSettings,
    router: Router,
    drain: ConnectionDrain,
) {
    let mut listener = drain.listener(listener);
    let mut connections = JoinSet::new();
    let (accepted, new_connections) = mpsc::unbounded();
    let mut in_use = new_connections.map(AcceptedConnection::until_user_request).buffer_unordered(usize::MAX);
    let running = async {
        while let Some(connection) = in_use.next().await {
            if let Some(connection) = connection {
                connections.spawn(connection);
            }
            while connections.try_join_next().is_some() {}
        }
        while connections.join_next().await.is_some() {}
    };
    tokio::select! {
        biased;
        _ = join(accept_all(&mut listener, listener_settings, router, &drain, accepted), running) => return,
        () = drain.timed_out() => {}
    }
    let advice = "if requests need more time, raise drain_timeout_seconds and your supervisor's stop timeout";
    tracing::warn!(connections = connections.len(), advice, "http_requests_cut_off");
    drop(in_use);
    connections.shutdown().await;
}

/// An accepted connection.
struct AcceptedConnection {
    serving: BoxFuture<'static, ()>,
    has_user_request: Arc<AtomicBool>,
}

impl AcceptedConnection {
    /// Serves the connection until its first request that isn't a health check, and returns the future that serves the
    /// rest. Returns `None` if the connection closes first.
    async fn until_user_request(mut self) -> Option<BoxFuture<'static, ()>> {
        let is_open = poll_fn(|context| match self.serving.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(false),
            Poll::Pending if self.has_user_request.load(Ordering::Relaxed) => Poll::Ready(true),
            Poll::Pending => Poll::Pending,
        });
        is_open.await.then_some(self.serving)
    }
}

/// Accepts connections until the listener closes, and sends them to `connections`. That channel is unbounded, but the
/// connection limits cap its length.
async fn accept_all(
    listener: &mut DrainedListener,
    listener_settings: ListenerSettings,
    router: Router,
    drain: &ConnectionDrain,
    connections: mpsc::UnboundedSender<AcceptedConnection>,
) {
    let mut table = ConnectionTable::new(listener_settings.connections_max, ConnectionKind::Regular);
    let mut overflow = ConnectionTable::new(OVERFLOW_CONNECTIONS_MAX, ConnectionKind::Overflow);
    while let Some(accepted) = listener.accept().await {
        let (stream, from) = match accepted {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(error = &error as &dyn std::error::Error, "http_accept_failed");
                sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let allowance = if is_trusted(&listener_settings.proxies, from.ip()) {
            PerAddressConnectionLimit::All
        } else {
            PerAddressConnectionLimit::Share
        };
        let mut permit = table.admit(from.ip(), allowance).await;
        if permit.is_none() {
            // The connection limit is reached, so admit this as an overflow connection, which serves only one request.
            // Yield first, so that earlier overflow connections can respond before this one evicts them.
            yield_now().await;
            permit = overflow.admit(from.ip(), PerAddressConnectionLimit::All).await;
        }
        let Some(permit) = permit else { continue };
        let proxies = Arc::clone(&listener_settings.proxies);
        let is_overflow = permit.handle().is_overflow();
        let peer = RemoteEndpoint {
            address: from.ip(),
            scope: listener_settings.scope,
            proxies,
            is_overflow,
            has_user_request: Arc::default(),
        };
        let has_user_request = Arc::clone(&peer.has_user_request);
        let router = router.clone();
        let listener_settings = listener_settings.clone();
        let drain = drain.clone();
        let serving = Box::pin(async move {
            let handle = permit.handle();
            let ended = tokio::select! {
                biased;
                ended = serve_http2(stream, listener_settings, router, permit.handle(), peer, &drain) => ended,
                () = permit.is_needed() => Ok(()),
                () = drain.unused(&handle) => Ok(()),
            };
            if let Err(error) = ended {
                tracing::debug!(error = &*error, "http_connection_failed");
            }
        });
        let _server_has_stopped = connections.unbounded_send(AcceptedConnection { serving, has_user_request });
    }
}

async fn serve_http2(
    stream: TcpStream,
    listener_settings: ListenerSettings,
    router: Router,
    handle: Arc<ConnectionHandle>,
    peer: RemoteEndpoint,
    drain: &ConnectionDrain,
) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
    // Disable Nagle's algorithm, which would delay small responses until the client's acknowledgement.
    let _unchanged = stream.set_nodelay(true);
    let writes = SocketWriteState::default();
    let mut stream = ClientSocket::new(stream, Arc::clone(&handle), writes.clone());
    let Some(tls) = &listener_settings.tls else {
        return Ok(serve_http1(stream, router, handle, peer, writes, &listener_settings, drain).await?);
    };
    let mut first = [0];
    timeout(HEADER_TIMEOUT, stream.stream.peek(&mut first)).await??;
    // Detect plain HTTP on a TLS port: an HTTP request starts with an upper-case method, and a TLS handshake with the
    // byte 22.
    if first.iter().all(u8::is_ascii_uppercase) {
        let head = "HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\nconnection: close\r\ncontent-length";
        stream.write_all(format!("{head}: {}\r\n\r\n{NEEDS_TLS}", NEEDS_TLS.len()).as_bytes()).await?;
        return Ok(stream.shutdown().await?);
    }
    let mut stream = timeout(HEADER_TIMEOUT, TlsAcceptor::from(tls.config()).accept(stream)).await??;
    let is_http_2 = stream.get_ref().1.alpn_protocol() == Some(HTTP_2);
    // Use the header timer only for HTTP/1. HTTP/2 exchanges frames even while idle, so it relies on the idle timeout
    // to end unfinished headers.
    stream.get_mut().0.header_timer = (!is_http_2).then(|| HeaderTimer::new(handle.idle_period()));
    if is_http_2 {
        Ok(http2::serve_http2(stream, router, handle, peer, listener_settings.idle_timeout, drain).await?)
    } else {
        Ok(serve_http1(stream, router, handle, peer, writes, &listener_settings, drain).await?)
    }
}

/// Serves an HTTP/1 connection, one request at a time.
async fn serve_http1<S>(
    stream: S,
    router: Router,
    handle: Arc<ConnectionHandle>,
    peer: RemoteEndpoint,
    writes: SocketWriteState,
    listener_settings: &ListenerSettings,
    drain: &ConnectionDrain,
) -> Result<(), hyper::Error>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (header_bytes_max, read_bytes) = match peer.scope {
        AddressScope::Loopback => (LOCAL_HEADER_BYTES_MAX, LOCAL_READ_BYTES),
        AddressScope::Elsewhere => (HEADER_BYTES_MAX, HEADER_BYTES_MAX),
    };
    let is_overflow = peer.is_overflow;
    let service = TowerToHyperService::new(router);
    let watched = Arc::clone(&handle);
    let draining = drain.clone();
    let handler = service_fn(move |mut request: Request<Incoming>| {
        peer.mark(&mut request);
        request.extensions_mut().insert(writes.stall.clone());
        writes.is_upload.store(!request.body().is_end_stream(), Ordering::Relaxed);
        let started = handle.begin().map(|running| (service.call(request), running));
        let drain = draining.clone();
        async move {
            // The connection is about to be closed, so don't start the request. Wait until the future is dropped.
            let Some((started, running)) = started else { return pending().await };
            started.await.map(|mut response| {
                if drain.has_begun() {
                    response.headers_mut().insert(header::CONNECTION, HeaderValue::from_static("close"));
                }
                response.map(|body| hold(body, running))
            })
        }
    });
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(listener_settings.idle_timeout)
        .keep_alive(!is_overflow)
        .max_header_size(header_bytes_max)
        .max_headers(HEADERS_MAX)
        .max_buf_size(READ_BUFFER_BYTES_MAX)
        .serve_connection(
            TokioIo::new(ReadBudgetStream::new(stream, read_bytes, listener_settings.budget.clone())),
            handler,
        );
    let mut connection = pin!(connection);
    // Wait for the drain to consider this connection idle before starting hyper's graceful shutdown, which closes an
    // idle connection immediately, even if a request is about to arrive.
    tokio::select! {
        biased;
        ended = connection.as_mut() => return ended,
        () = drain.idle(&watched) => {}
    }
    connection.as_mut().graceful_shutdown();
    connection.await
}

/// The maximum number of connections beyond a listener's limit. Each serves one health check, or one response with
/// status 429.
const OVERFLOW_CONNECTIONS_MAX: usize = 128;

const NEEDS_TLS: &str = "this port requires HTTPS: use https://, or with `ipfs`, --api /dns4/HOST/tcp/PORT/https\n";

/// The pause after a failed accept, which is usually caused by a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
