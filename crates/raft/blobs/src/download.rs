//! Reads the chunks of a byte range.

use core::fmt;
use core::ops::Range;
use core::pin::Pin;
use core::task::{Context, Poll, ready};

use blockraft_raft::ErrorKind;
use blockraft_raft_blocks::BlockError;
use bytes::Bytes;
use futures::future::try_join_all;
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};

use crate::blobs::Blobs;
use crate::chunks::{PAGE_CHUNKS, chunk_bytes, chunk_length, page_bytes};
use crate::command::LeasePurpose;
use crate::error::{BlobError, joined};
use crate::info::BlobInfo;
use crate::leases::Lease;
use crate::member::{BlobView, ChunkRead, ReadKind};
use crate::options::ByteRange;
use crate::records::{BlobData, NameRecord, PageRecord, Record, page_id};

/// The bytes of a blob or of a range, as a stream of verified pieces.
///
/// The stream has exactly the bytes of [`range`](Self::range), or else ends with an error. It outlives a delete of its blob as long as
/// its member reaches the majority at least once a minute. Until it ends or is dropped, the blob's space isn't freed.
pub struct Download {
    info: BlobInfo,
    range: Range<u64>,
    pieces: BoxStream<'static, Result<Bytes, BlobError>>,
    lease: Option<Lease>,
}

impl Download {
    pub(crate) async fn open(blobs: &Blobs, name: &str, range: ByteRange) -> Result<Self, BlobError> {
        let mut failed = None;
        for _ in 0..ATTEMPTS_MAX {
            let id = name.to_owned();
            let range = range.clone();
            let (record, range, reads) =
                blobs.shared.member.read(ReadKind::Lookup, move |view| look_up(view, &id, &range)).await??;
            match Self::start(blobs, name, &record, range, reads).await {
                // A chunk or the content is gone. That is no damage if the name has changed since the lookup.
                Err(BlobError::Expired) if failed.as_ref() == Some(&record) => return Err(BlobError::Damaged),
                Err(BlobError::Expired) => failed = Some(record),
                result => return result,
            }
        }
        Err(ErrorKind::Unavailable.saying(format_args!("the blob {name:?} keeps changing: repeat the read")).into())
    }

    async fn start(
        blobs: &Blobs,
        name: &str,
        record: &NameRecord,
        range: Range<u64>,
        reads: RangeReads,
    ) -> Result<Self, BlobError> {
        let info = record.header.clone().named(name);
        let part = BlobPart { size: info.size, range: range.clone() };
        let content = match reads {
            RangeReads::Started(reads) => {
                let pieces =
                    try_join_all(part.chunks().zip(reads).map(|(index, read)| part.piece(index, read))).await?;
                return Ok(Self { info, range, pieces: stream::iter(pieces).map(Ok).boxed(), lease: None });
            }
            RangeReads::Later { content } => content,
        };
        let lease = match Lease::open(blobs, LeasePurpose::Download(content)).await {
            Err(error) if error.raft_kind() == Some(ErrorKind::StorageFull) => None,
            lease => Some(lease?),
        };
        // Each read has a task, so that its timeouts don't depend on how often the caller polls the stream.
        let blobs = blobs.clone();
        let tasks =
            part.chunks().map(move |index| tokio::spawn(read_piece(blobs.clone(), content, part.clone(), index)));
        Ok(Self { info, range, pieces: stream::iter(tasks).buffered(READ_AHEAD_CHUNKS).map(joined).boxed(), lease })
    }

    /// The whole blob.
    #[must_use]
    pub const fn info(&self) -> &BlobInfo {
        &self.info
    }

    /// The offsets of the bytes that the stream has.
    #[must_use]
    pub fn range(&self) -> Range<u64> {
        self.range.clone()
    }

    /// Collects the rest of the stream in memory.
    ///
    /// # Errors
    /// A chunk is lost, the download has expired, or the member has stopped.
    pub async fn bytes(self) -> Result<Bytes, BlobError> {
        let pieces: Vec<Bytes> = self.try_collect().await?;
        Ok(if let [only] = pieces.as_slice() { only.clone() } else { pieces.concat().into() })
    }
}

impl Stream for Download {
    type Item = Result<Bytes, BlobError>;

    fn poll_next(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        let piece = ready!(self.pieces.poll_next_unpin(context));
        if !matches!(piece, Some(Ok(_))) {
            self.pieces = stream::empty().boxed();
            self.lease = None;
        }
        Poll::Ready(piece)
    }
}

impl fmt::Debug for Download {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Download").field("info", &self.info).field("range", &self.range).finish_non_exhaustive()
    }
}

enum RangeReads {
    Started(Vec<ChunkRead>),
    /// The range is too long to keep in memory.
    Later {
        content: u64,
    },
}

fn look_up(
    view: &dyn BlobView,
    name: &str,
    range: &ByteRange,
) -> Result<(NameRecord, Range<u64>, RangeReads), BlobError> {
    let record = NameRecord::find(&view.state(), name).map_err(|refusal| refusal.about(name))?;
    let part = BlobPart { size: record.header.size, range: range.within(record.header.size)? };
    let reads = match record.data {
        BlobData::Content(content) if part.range.end - part.range.start > page_bytes() => RangeReads::Later { content },
        BlobData::Content(_) | BlobData::Chunks(_) => {
            let reads =
                part.chunks().map(|index| start_read(view, &record.data, index).map_err(|_| BlobError::Damaged));
            RangeReads::Started(reads.collect::<Result<_, _>>()?)
        }
    };
    Ok((record, part.range, reads))
}

async fn read_piece(blobs: Blobs, content: u64, part: BlobPart, index: u64) -> Result<Bytes, BlobError> {
    // A sealed content never changes, and this member has seen it.
    let read =
        blobs.shared.member.read(ReadKind::Local, move |view| start_read(view, &BlobData::Content(content), index));
    let read = read.await??;
    part.piece(index, read).await
}

fn start_read(view: &dyn BlobView, data: &BlobData, index: u64) -> Result<ChunkRead, BlobError> {
    let digest = match data {
        BlobData::Chunks(chunks) => chunks.get(index as usize).copied(),
        BlobData::Content(content) => {
            let page = PageRecord::load(&view.state(), page_id(*content, index / PAGE_CHUNKS))
                .map_err(|_| BlobError::Damaged)?;
            page.ok_or(BlobError::Expired)?.chunks.get((index % PAGE_CHUNKS) as usize).copied()
        }
    };
    Ok(view.chunk(&digest.ok_or(BlobError::Damaged)?))
}

/// A valid range of a blob of `size` bytes.
#[derive(Clone)]
struct BlobPart {
    size: u64,
    range: Range<u64>,
}

impl BlobPart {
    fn chunks(&self) -> Range<u64> {
        if self.range.is_empty() {
            0..0
        } else {
            self.range.start / chunk_bytes()..self.range.end.div_ceil(chunk_bytes())
        }
    }

    /// The bytes of the range within the chunk at `index`.
    async fn piece(&self, index: u64, read: ChunkRead) -> Result<Bytes, BlobError> {
        let chunk = read.await.map_err(BlockError::from)?.ok_or(BlobError::Expired)?;
        let length = chunk_length(self.size, index);
        if chunk.len() as u64 != length {
            return Err(BlobError::Damaged);
        }
        let within = |offset: u64| offset.saturating_sub(index * chunk_bytes()).min(length) as usize;
        Ok(chunk.slice(within(self.range.start)..within(self.range.end)))
    }
}

const ATTEMPTS_MAX: usize = 32;
const READ_AHEAD_CHUNKS: usize = 8;
