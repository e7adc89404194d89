//! Streams bytes to a client that may be slow. A blocked download releases its blocks, and reads them again later.

use std::ops::Range;

use blockraft_blocks::{Cid, Codec, Multihash};
use bytes::Bytes;
use futures::StreamExt;
use futures::stream::{self, BoxStream};
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::Instant;

use crate::access::BlockAccess;
use crate::cat::{CatError, ConsumerReadRate, cat_at};
use crate::memory_budget::{MemoryBudget, SLOW_AFTER};

/// As [`cat`](crate::cat()), but the memory budget may reclaim the buffered blocks between two pieces; they are then
/// read again. The caller must keep polling while the stream is pending, and must [charge](MemoryBudget::charge_buffer)
/// any buffers in which it queues pieces to the budget.
pub fn download<A: BlockAccess + Clone + 'static>(access: A, root: Cid, range: Range<u64>) -> PieceStream {
    FileDownload::new(access, root, range).into_stream()
}

/// As [`download`], but first reads through `opened`, which already has some of the blocks in memory. If the budget
/// reclaims memory, `opened` is dropped too, and reading continues through `access`.
pub fn download_opened<A, B>(opened: B, access: A, root: Cid, range: Range<u64>) -> PieceStream
where
    A: BlockAccess + Clone + 'static,
    B: BlockAccess + Clone + 'static,
{
    let later = Some(cat_at(ConsumerReadRate::Fast, opened, root.clone(), range.clone()).boxed());
    FileDownload { later, ..FileDownload::new(access, root, range) }.into_stream()
}

/// As [`download`], for a single block whose `bytes` the caller has already read. `name` is its multihash, used to read
/// it again if its memory is reclaimed.
pub fn download_block<A: BlockAccess + Clone + 'static>(access: A, name: Multihash, bytes: Bytes) -> PieceStream {
    if bytes.len() <= COPY_BYTES {
        return stream::iter([Ok(bytes)]).boxed();
    }
    let mut download = FileDownload::new(access, Cid::v1(Codec::RAW, name), 0..bytes.len() as u64);
    download.piece = download.budget.charge(bytes.len()).attach(bytes);
    download.later = Some(stream::empty().boxed());
    download.into_stream()
}

type PieceStream = BoxStream<'static, Result<Bytes, CatError>>;

struct FileDownload<A> {
    access: A,
    budget: MemoryBudget,
    root: Cid,
    /// The byte range of the file that hasn't been returned to the caller yet.
    range: Range<u64>,
    /// The buffered bytes at the start of `range`. `read_at` is when they were read.
    piece: Bytes,
    read_at: Instant,
    /// The stream of the file's bytes after `piece`; `None` before the first read, and after the budget has reclaimed
    /// the memory.
    later: Option<PieceStream>,
    read_rate: ConsumerReadRate,
    /// The number of bytes that the client has consumed since it was last slow. At `RECOVERY_BYTES`, read-ahead
    /// resumes.
    quick_bytes: usize,
    permit: Option<OwnedSemaphorePermit>,
}

impl<A: BlockAccess + Clone + 'static> FileDownload<A> {
    fn new(access: A, root: Cid, range: Range<u64>) -> Self {
        let budget = access.memory_budget();
        let piece = Bytes::new();
        let read_at = Instant::now();
        Self {
            access,
            budget,
            root,
            range,
            piece,
            read_at,
            later: None,
            read_rate: ConsumerReadRate::Fast,
            quick_bytes: 0,
            permit: None,
        }
    }

    fn into_stream(self) -> PieceStream {
        let park = |download: Self| {
            let budget = download.budget.clone();
            let since = download.read_at;
            budget.park(download, since, Self::release)
        };
        let pieces = stream::unfold(Some(park(self)), move |parked| async move {
            let mut download = parked?.resume();
            let next = download.next().await?;
            let parked = next.is_ok().then(|| park(download));
            Some((next, parked))
        });
        pieces.fuse().boxed()
    }

    fn release(&mut self) {
        self.piece = Bytes::new();
        self.later = None;
        self.permit = None;
        self.read_rate = ConsumerReadRate::Slow;
        self.quick_bytes = 0;
    }

    async fn next(&mut self) -> Option<Result<Bytes, CatError>> {
        if self.piece.is_empty() {
            match self.read().await? {
                Ok(piece) => {
                    self.piece = piece;
                    self.read_at = Instant::now();
                }
                Err(error) => return Some(Err(error)),
            }
        }
        // A slice keeps its whole block in memory until the client consumes it. So return one only to a fast client, if
        // the budget allows, and otherwise copy a small piece.
        let length = self.piece.len();
        let lent = if self.read_rate == ConsumerReadRate::Fast && length > COPY_BYTES {
            self.budget.lend(length)
        } else {
            None
        };
        let piece = if let Some(lent) = lent {
            lent.attach(std::mem::take(&mut self.piece))
        } else {
            // Don't reserve memory for this copy: the caller charges the buffers in which it queues pieces to the
            // memory budget.
            Bytes::copy_from_slice(&self.piece.split_to(length.min(COPY_BYTES)))
        };
        if self.piece.is_empty() {
            // Even an empty slice keeps its block in memory, so replace it.
            self.piece = Bytes::new();
        }
        self.range.start += piece.len() as u64;
        self.quick_bytes = self.quick_bytes.saturating_add(piece.len());
        Some(Ok(piece))
    }

    async fn read(&mut self) -> Option<Result<Bytes, CatError>> {
        if self.read_rate == ConsumerReadRate::Slow {
            if self.range.is_empty() {
                return None;
            } else if self.later.is_none() {
                self.permit = self.budget.reread_permit().await;
            } else if self.read_at.elapsed() >= SLOW_AFTER {
                self.quick_bytes = 0;
            } else if self.quick_bytes >= RECOVERY_BYTES {
                self.read_rate = ConsumerReadRate::Fast;
                self.later = None;
                self.permit = None;
            }
        }
        let later = self.later.get_or_insert_with(|| {
            cat_at(self.read_rate, self.access.clone(), self.root.clone(), self.range.clone()).boxed()
        });
        later.next().await
    }
}

/// The maximum size in bytes of a piece that is copied out of its block.
const COPY_BYTES: usize = 32 << 10;

/// The number of bytes that a slow client must consume quickly to get read-ahead again. It is more than socket buffers
/// can absorb.
const RECOVERY_BYTES: usize = 8 << 20;
