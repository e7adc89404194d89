//! An HTTP/2 connection: many concurrent requests, with the same limits as an HTTP/1.1 connection.

use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::Router;
use axum::body::{Body, HttpBody};
use axum::http::{Request, Response, StatusCode};
use axum::response::IntoResponse;
use bytes::Bytes;
use http_body::{Frame, SizeHint};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::sync::{mpsc, watch};
use tokio::time::timeout;

use crate::connections::connection_table::{ConnectionHandle, RunningRequest};
use crate::connections::drain::ConnectionDrain;
use crate::connections::source::RemoteEndpoint;
use crate::connections::stall::StallTracker;
use crate::connections::timeouts::{
    HEADER_BYTES_MAX, HEADER_TIMEOUT, HEADERS_MAX, STALL_GRACE, STALL_TIMEOUT, STREAM_BUFFER_BYTES,
};

/// Serves a client until the client disconnects or sends no request for too long, or the server is drained.
pub(crate) async fn serve_http2<S>(
    stream: S,
    router: Router,
    handle: Arc<ConnectionHandle>,
    peer: RemoteEndpoint,
    idle_timeout: Duration,
    drain: &ConnectionDrain,
) -> Result<(), hyper::Error>
where
    S: AsyncRead + AsyncWrite + Unpin + Send + 'static,
{
    let (load, mut watched) = watch::channel(ConnectionLoad::default());
    let is_overflow = peer.is_overflow;
    let service = TowerToHyperService::new(router);
    let handler = service_fn(move |mut request: Request<Incoming>| {
        let running = handle.begin();
        peer.mark(&mut request);
        let stall = StallTracker::default();
        request.extensions_mut().insert(stall.clone());
        let permit = running.map(|running| RequestPermit::take(&load, running));
        let response_future = (request.headers().len() <= HEADERS_MAX).then(|| service.call(request));
        async move {
            // Without a permit, the connection is being evicted, so don't run the request.
            let Some(permit) = permit else { return pending().await };
            let Some(response_future) = response_future else {
                return Ok(StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE.into_response());
            };
            response_future.await.map(|response: Response<Body>| response.map(|body| forward(body, permit, stall)))
        }
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .timer(TokioTimer::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(HEADER_BYTES_MAX as u32)
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_send_buf_size(STREAM_BUFFER_BYTES - 2 * PIECE_BYTES)
        .serve_connection(TokioIo::new(stream), handler);
    let mut connection = pin!(connection);
    let mut stalls = watched.clone();
    tokio::select! {
        ended = connection.as_mut() => return ended,
        () = unused(&mut watched, idle_timeout) => {}
        // Shut down after a stalled response, or the client could keep many responses in memory by sending a new
        // request now and then. Also shut down an overflow connection after its first request: its client must
        // reconnect to get a regular one.
        _ = stalls.wait_for(|load| load.has_stalled || (is_overflow && load.has_begun)) => {}
        () = drain.begun() => {}
    }
    if !drain.has_begun() && !watched.borrow().has_begun {
        return Ok(());
    }
    // Tell the client to reconnect. Running requests, and the last bytes of responses, get time to finish.
    connection.as_mut().graceful_shutdown();
    // Close sooner after a stall, because only closing the connection frees the buffer of an aborted response.
    let linger_time = if watched.borrow().has_stalled { STALL_GRACE } else { LINGER_TIME };
    tokio::select! {
        ended = connection.as_mut() => ended,
        () = idle(&mut watched, linger_time) => Ok(()),
    }
}

/// Resolves if no first request arrives within `HEADER_TIMEOUT`, or if the connection is later idle for `idle_timeout`.
async fn unused(load: &mut watch::Receiver<ConnectionLoad>, idle_timeout: Duration) {
    let has_begun = timeout(HEADER_TIMEOUT, load.wait_for(|load| load.has_begun)).await.is_ok();
    if has_begun {
        idle(load, idle_timeout).await;
    }
}

/// Waits until no request has been under way for the whole of `wait_max`.
async fn idle(load: &mut watch::Receiver<ConnectionLoad>, wait_max: Duration) {
    loop {
        match timeout(wait_max, load.changed()).await {
            Err(_) if load.borrow().running == 0 => return,
            Ok(Err(_)) => return,
            Err(_) | Ok(Ok(())) => {}
        }
    }
}

/// The request activity on one HTTP/2 connection.
#[derive(Clone, Copy, Debug, Default)]
struct ConnectionLoad {
    running: usize,
    has_begun: bool,
    /// Whether a response was aborted because the client accepted no bytes.
    has_stalled: bool,
}

/// Counts a request as running on its connection until this value is dropped.
struct RequestPermit {
    load: watch::Sender<ConnectionLoad>,
    running: Option<RunningRequest>,
}

impl RequestPermit {
    fn take(load: &watch::Sender<ConnectionLoad>, running: RunningRequest) -> Self {
        load.send_modify(|load| {
            load.running += 1;
            load.has_begun = true;
        });
        Self { load: load.clone(), running: Some(running) }
    }
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        self.load.send_modify(|load| load.running -= 1);
        if let Some(running) = self.running.take() {
            running.rest();
        }
    }
}

/// Forwards a response body, and drops it when its stall is aborted or times out.
///
/// While a client accepts no bytes, the connection never polls the body, so only a separate task can notice. The pieces
/// are short copies, because a slice that waits for the flow-control window would keep a whole block in memory.
fn forward(mut body: Body, permit: RequestPermit, stall: StallTracker) -> Body {
    if body.is_end_stream() {
        return body;
    }
    let hint = body.size_hint();
    let (pieces, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        let pass_on = async |piece| {
            let mut sending = pin!(pieces.send(piece));
            let watched = poll_fn(|context| {
                let attempt = sending.as_mut().poll(context);
                stall.watch(context, attempt, |_| PIECE_BYTES)
            });
            let Ok(Ok(sent)) = timeout(STALL_TIMEOUT, watched).await else {
                permit.load.send_modify(|load| load.has_stalled = true);
                return false;
            };
            sent.is_ok()
        };
        loop {
            let frame = tokio::select! {
                frame = body.frame() => frame,
                () = pieces.closed() => return,
            };
            let Some(frame) = frame else {
                pass_on(None).await;
                return;
            };
            match frame.map(Frame::into_data) {
                Ok(Ok(data)) => {
                    for piece in data.chunks(PIECE_BYTES) {
                        if !pass_on(Some(Ok(Frame::data(Bytes::copy_from_slice(piece))))).await {
                            return;
                        }
                    }
                }
                Ok(Err(trailers)) => {
                    if !pass_on(Some(Ok(trailers))).await {
                        return;
                    }
                }
                Err(error) => {
                    pass_on(Some(Err(error))).await;
                    return;
                }
            }
        }
    });
    Body::new(ForwardedBody { pieces: receiver, hint })
}

/// A response body that a task forwards through a channel. The task sends `None` at the end; if the channel closes
/// without it, the response was cut off.
struct ForwardedBody {
    pieces: mpsc::Receiver<Option<Result<Frame<Bytes>, axum::Error>>>,
    /// The size of the original body. Valid only before the first chunk, which is when the length is sent.
    hint: SizeHint,
}

impl HttpBody for ForwardedBody {
    type Data = Bytes;
    type Error = axum::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, axum::Error>>> {
        self.hint = SizeHint::default();
        let cut_off = || axum::Error::new(io::Error::new(io::ErrorKind::TimedOut, "the client stopped reading"));
        Poll::Ready(ready!(self.pieces.poll_recv(context)).unwrap_or_else(|| Some(Err(cut_off()))))
    }

    fn size_hint(&self) -> SizeHint {
        self.hint
    }
}

/// How long a closing connection stays open to send the last bytes of its responses.
const LINGER_TIME: Duration = Duration::from_secs(60);

/// The maximum number of concurrent requests on a connection.
const STREAMS_MAX: u32 = 64;

/// A stream's flow-control window: the maximum number of request bytes that may arrive before a command reads them.
const STREAM_WINDOW: u32 = STREAM_BUFFER_BYTES as u32;

/// The connection's flow-control window. It covers all stream windows, so that streams that wait for memory can't block
/// the streams that hold it.
const CONNECTION_WINDOW: u32 = STREAMS_MAX * STREAM_WINDOW;

/// The maximum size of one chunk of a response body.
const PIECE_BYTES: usize = 32 << 10;
