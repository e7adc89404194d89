//! Hashes several pieces of an upload at once, while the next piece arrives.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::pin::pin;
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use futures::stream::FuturesOrdered;
use futures::{FutureExt, StreamExt};
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::offload::{SHORT_BLOCKS_MAX, SHORT_BYTES_MAX, offload_if};

/// The hash jobs of one upload. Results keep the order of the jobs.
///
/// An upload reads further input only while every queued job has a permit from the read-ahead budget. It never waits
/// for permits: without them, the upload alternates between reading and hashing.
pub(crate) struct HashQueue<T> {
    budget: &'static Semaphore,
    jobs: FuturesOrdered<BoxFuture<'static, T>>,
    /// The read-ahead permit of each queued job, oldest first. The newest job may not have one yet.
    permits: VecDeque<SemaphorePermit<'static>>,
    last_bytes: u32,
}

/// The next event that an upload has to handle.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum UploadEvent<T, P> {
    Hashed(T),
    Read(P),
}

/// The size of a hash job's input, in bytes and in blocks.
#[derive(Clone, Copy)]
pub(crate) struct HashJobSize {
    pub(crate) bytes: usize,
    pub(crate) blocks: usize,
}

impl<T: Send + 'static> HashQueue<T> {
    pub(crate) fn within(budget: &'static Semaphore) -> Self {
        Self { budget, jobs: FuturesOrdered::new(), permits: VecDeque::new(), last_bytes: 0 }
    }

    /// Queues a hash job. Call it at most once per [`UploadEvent::Read`].
    pub(crate) fn push(
        &mut self,
        HashJobSize { bytes, blocks }: HashJobSize,
        job: impl FnOnce() -> T + Send + 'static,
    ) {
        self.last_bytes = u32::try_from(bytes.max(blocks.saturating_mul(BLOCK_BYTES_MIN))).unwrap_or(u32::MAX);
        self.jobs.push_back(offload_if(bytes > SHORT_BYTES_MAX || blocks > SHORT_BLOCKS_MAX, job).boxed());
    }

    /// Waits for the oldest hash job or for `reading`, and prefers the job if both are ready. A stalled sender
    /// therefore never delays hash results.
    pub(crate) async fn next_or<F: Future<Output = P> + Unpin, P>(
        &mut self,
        reading: &mut PendingInputRead<F, P>,
    ) -> UploadEvent<T, P> {
        poll_fn(|context| {
            if let Poll::Ready(Some(hashed)) = self.jobs.poll_next_unpin(context) {
                drop(self.permits.pop_front());
                return Poll::Ready(UploadEvent::Hashed(hashed));
            }
            if self.permits.len() < self.jobs.len() {
                let Ok(permit) = self.budget.try_acquire_many(self.last_bytes) else { return Poll::Pending };
                self.permits.push_back(permit);
            }
            reading.advance(context);
            reading.piece.take().map_or(Poll::Pending, |piece| Poll::Ready(UploadEvent::Read(piece)))
        })
        .await
    }

    /// The result of the oldest job, if there is one.
    pub(crate) async fn next(&mut self) -> Option<T> {
        let hashed = self.jobs.next().await;
        drop(self.permits.pop_front());
        hashed
    }
}

/// A read of the upload's next piece of input, which may be in progress or finished.
pub(crate) struct PendingInputRead<F, P> {
    future: F,
    has_begun: bool,
    piece: Option<P>,
}

impl<F: Future<Output = P> + Unpin, P> PendingInputRead<F, P> {
    pub(crate) const fn new(future: F) -> Self {
        Self { future, has_begun: false, piece: None }
    }

    /// Runs `work` while continuing to poll the read, if it has started. Otherwise a slow store could make the read
    /// time out as if the sender had stalled.
    pub(crate) async fn during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            if self.has_begun {
                self.advance(context);
            }
            work.as_mut().poll(context)
        })
        .await
    }

    fn advance(&mut self, context: &mut Context<'_>) {
        self.has_begun = true;
        if self.piece.is_none()
            && let Poll::Ready(piece) = self.future.poll_unpin(context)
        {
            self.piece = Some(piece);
        }
    }
}

/// The number of bytes that all uploads in the process may read ahead in total. With many uploads, the cores are busy
/// even without read-ahead.
pub(crate) static READ_AHEAD: Semaphore = Semaphore::const_new(8 << 20);

/// The minimum read-ahead cost of a block in bytes: roughly the memory of an empty block with its CID.
const BLOCK_BYTES_MIN: usize = 512;
