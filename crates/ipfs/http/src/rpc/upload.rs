//! Uploads: the parts of a multipart body, as streams.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::http::HeaderMap;
use axum::http::header::{CONTENT_TYPE, EXPECT};
use blockraft_files::internal::MemoryBudget;
use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt, TryStreamExt};
use multer::{Field, Multipart};
use parking_lot::Mutex;
use tokio::io::AsyncRead;
use tokio::time::{Instant, timeout};
use tokio_util::io::StreamReader;

use crate::rpc::error::RpcError;
use crate::rpc::part_headers::{UploadPartKind, UploadPartMetadata, check_encoding, kind_of, path_and_stat_of};
use crate::rpc::upload_rate::paced;

/// The parts of a request's body.
pub(crate) struct MultipartUpload {
    parts: Multipart<'static>,
    pieces: BodyChunks,
}

/// One part of a multipart upload.
pub(crate) struct UploadPart {
    field: Field<'static>,
    pieces: BodyChunks,
    /// The path of the file; empty for a stream without a name.
    pub(crate) path: Bytes,
    pub(crate) kind: UploadPartKind,
    pub(crate) stat: UploadPartMetadata,
}

/// The pieces of a request's body, one at a time.
#[derive(Clone)]
pub(crate) struct BodyChunks {
    body: Arc<Mutex<BoxStream<'static, io::Result<Bytes>>>>,
    /// The number of bytes fed to the multipart parser since it last produced a part or a chunk.
    unread: Arc<AtomicUsize>,
    /// Whether the multipart parser has used up its buffer, and so may be given more of the body.
    is_wanted: Arc<AtomicBool>,
    has_given: bool,
}

impl MultipartUpload {
    pub(crate) fn of(headers: &HeaderMap, pieces: BodyChunks) -> Result<Self, RpcError> {
        let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok()).unwrap_or_default();
        let boundary = multer::parse_boundary(content_type)
            .map_err(|_| RpcError::bad_request("the command needs an upload as multipart/form-data"))?;
        Ok(Self { parts: Multipart::new(pieces.clone().on_demand(), boundary), pieces })
    }

    /// The next part. The previous part must have been dropped.
    pub(crate) async fn next(&mut self) -> Result<Option<UploadPart>, RpcError> {
        let next = poll_fn(|context| self.pieces.feed(|| self.parts.poll_next_field(context))).await;
        let Some(field) = next? else { return Ok(None) };
        check_encoding(field.headers())?;
        let (path, stat) = path_and_stat_of(field.headers())?;
        let kind = kind_of(field.headers());
        Ok(Some(UploadPart { field, pieces: self.pieces.clone(), path, kind, stat }))
    }
}

impl UploadPart {
    /// The content as a stream; `watch` is called with the number of bytes received.
    pub(crate) fn into_read(
        self,
        mut watch: impl FnMut(usize) + Send + Unpin + 'static,
    ) -> impl AsyncRead + Unpin + Send + 'static {
        StreamReader::new(self.into_stream().inspect_ok(move |piece| watch(piece.len())).map_err(io::Error::other))
    }

    /// The whole content; `None` if there are more than `bytes_max` bytes.
    pub(crate) async fn into_bytes(self, bytes_max: usize) -> Result<Option<Bytes>, RpcError> {
        self.into_bytes_within(&MemoryBudget::default(), bytes_max).await
    }

    /// As [`into_bytes`](Self::into_bytes). Long content waits once for memory, and stays charged until it is dropped.
    pub(crate) async fn into_bytes_within(
        self,
        budget: &MemoryBudget,
        bytes_max: usize,
    ) -> Result<Option<Bytes>, RpcError> {
        let mut bytes = BytesMut::new();
        let mut reservation = None;
        let mut content = self.into_stream();
        while let Some(piece) = content.try_next().await? {
            if bytes_max - bytes.len() < piece.len() {
                return Ok(None);
            }
            bytes.extend_from_slice(&piece);
            if reservation.is_none() && bytes.len() > UNCHARGED_BYTES_MAX {
                reservation = Some(budget.reserve(bytes_max).await);
            }
        }
        let mut reservation = reservation.unwrap_or_default();
        reservation.resize(bytes.capacity());
        Ok(Some(reservation.attach(bytes.freeze())))
    }

    fn into_stream(self) -> impl Stream<Item = multer::Result<Bytes>> + Unpin + Send {
        let Self { mut field, pieces, .. } = self;
        stream::poll_fn(move |context| pieces.feed(|| field.poll_next_unpin(context)))
    }
}

impl BodyChunks {
    pub(crate) fn of(body: Body, wait_max: Duration) -> Self {
        let body = paced(body.into_data_stream().map_err(io::Error::other), wait_max).boxed();
        let body = Arc::new(Mutex::new(body));
        Self { body, unread: Arc::default(), is_wanted: Arc::default(), has_given: false }
    }

    /// Returns the parser's input stream, which yields only while the parser needs more bytes. The parser polls its
    /// input at every step, so many small parts would otherwise draw the whole body into its buffer.
    fn on_demand(mut self) -> impl Stream<Item = io::Result<Bytes>> {
        stream::poll_fn(move |context| {
            if self.is_wanted.load(Ordering::Relaxed) { self.poll_next_unpin(context) } else { Poll::Pending }
        })
    }

    /// Polls the multipart parser on its buffered bytes alone. If that gives no result, polls it again and lets it read
    /// from the body; this second poll registers the waker.
    fn feed<T>(&self, mut parse: impl FnMut() -> Poll<T>) -> Poll<T> {
        let mut parsed = parse();
        if parsed.is_pending() {
            self.is_wanted.store(true, Ordering::Relaxed);
            parsed = parse();
            self.is_wanted.store(false, Ordering::Relaxed);
        }
        if parsed.is_ready() {
            self.unread.store(0, Ordering::Relaxed);
        }
        parsed
    }

    /// Reads the rest of the upload after a failure, since many clients read the response only after sending
    /// everything.
    pub(crate) async fn drain(mut self) {
        let mut bytes = 0_usize;
        let began = Instant::now();
        self.unread.store(0, Ordering::Relaxed);
        while let Ok(Some(Ok(piece))) = timeout(DRAINED_PAUSE_MAX, self.next()).await {
            self.unread.store(0, Ordering::Relaxed);
            bytes += piece.len();
            let wait_max = REFUSED_TIMEOUT + Duration::from_secs((bytes / DRAINED_RATE_MIN) as u64);
            if bytes > DRAINED_BYTES_MAX || began.elapsed() > wait_max {
                return;
            }
        }
    }
}

/// Reads the upload of a refused request: many clients read the response only after sending everything. The timeout is
/// short, since the client may be unauthenticated.
///
/// A client that asks first with `Expect: 100-continue` is only told to send the upload once the body is read.
pub(crate) async fn drain_refused(headers: &HeaderMap, body: Body) {
    if headers.contains_key(EXPECT) {
        return;
    }
    let _late = timeout(REFUSED_TIMEOUT, BodyChunks::of(body, REFUSED_TIMEOUT).drain()).await;
}

/// Returns `Pending` once after each chunk. The parser buffers all chunks that are ready, so this keeps its buffer
/// small.
impl Stream for BodyChunks {
    type Item = Result<Bytes, io::Error>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        if self.has_given {
            self.has_given = false;
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        let next = self.body.lock().poll_next_unpin(context);
        let Poll::Ready(Some(Ok(piece))) = next else { return next };
        self.has_given = true;
        if self.unread.fetch_add(piece.len(), Ordering::Relaxed) > UNREAD_BYTES_MAX {
            return Poll::Ready(Some(Err(io::Error::other("the headers of a multipart part are too long"))));
        }
        Poll::Ready(Some(Ok(piece)))
    }
}

/// The maximum size of a part that is read into memory without a reservation from the memory budget.
const UNCHARGED_BYTES_MAX: usize = 64 << 10;

/// The maximum number of bytes that the multipart parser may consume without yielding a new part or any content of the
/// current one.
const UNREAD_BYTES_MAX: usize = 1 << 20;

/// How much of an upload is read after a failure, and how long the client may pause.
const DRAINED_BYTES_MAX: usize = 256 << 20;
const DRAINED_PAUSE_MAX: Duration = Duration::from_millis(500);

/// When an upload is drained after a failure, each time this many bytes arrive extends the timeout by one second.
const DRAINED_RATE_MIN: usize = 64 << 10;

/// The timeout for draining an upload that is refused as a whole.
const REFUSED_TIMEOUT: Duration = Duration::from_secs(10);
