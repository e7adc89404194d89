//! Sends the pages of an upload.

use core::error::Error as StdError;
use core::fmt;
use std::collections::BTreeMap;
use std::sync::Arc;

use blockraft_raft::ErrorKind;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{Stream, StreamExt};
use parking_lot::Mutex;
use tokio::sync::oneshot;
use tokio::task::{JoinError, JoinSet};

use crate::blobs::Blobs;
use crate::chunks::{Digest, HashedPage, PageCutter, version_of};
use crate::command::{BlobAction, LeasePurpose};
use crate::error::{BlobError, joined};
use crate::info::UploadId;
use crate::leases::Lease;
use crate::records::Timestamp;
use crate::upload::Upload;

/// An upload in progress. Dropping it frees the bytes written so far.
pub struct BlobWriter {
    lease: Lease,
    cutter: PageCutter,
    size: u64,
    pages: u64,
    progress: Arc<Mutex<WriteProgress>>,
}

#[derive(Default)]
struct WriteProgress {
    /// The digests of the replicated pages, by index.
    pages: BTreeMap<u64, Digest>,
    unfinished_writes: usize,
}

impl BlobWriter {
    pub(crate) async fn open(blobs: &Blobs) -> Result<Self, BlobError> {
        let lease = Lease::open(blobs, LeasePurpose::Upload).await?;
        Ok(Self { lease, cutter: PageCutter::default(), size: 0, pages: 0, progress: Arc::default() })
    }

    /// Appends `bytes`. The order of the calls fixes the offsets, so their futures may run concurrently and in any order.
    ///
    /// The writer keeps up to 1 MiB for the next call. For speed, write parts of several MiB, or run several writes at once.
    pub fn write(&mut self, mut bytes: Bytes) -> BoxFuture<'static, Result<(), BlobError>> {
        let pages = Vec::from_iter(core::iter::from_fn(|| self.cut(&mut bytes)));
        let mut sender = self.sender();
        self.progress.lock().unfinished_writes += 1;
        Box::pin(async move {
            for page in pages {
                sender.send(page).await?;
            }
            sender.flush().await?;
            sender.progress.lock().unfinished_writes -= 1;
            Ok(())
        })
    }

    /// Ends the upload. Await all writes first.
    ///
    /// # Errors
    /// [`BlobError::Incomplete`] if a write has failed, was dropped or is still running, and [`BlobError::Expired`].
    pub async fn finish(self) -> Result<Upload, BlobError> {
        if self.progress.lock().unfinished_writes > 0 {
            return Err(BlobError::Incomplete);
        }
        let sender = self.sender();
        self.seal(sender).await
    }

    /// Writes `first` and then `body`, and seals the content.
    pub(crate) async fn write_all<E: Into<Box<dyn StdError + Send + Sync>>>(
        mut self,
        first: Vec<Bytes>,
        mut body: impl Stream<Item = Result<Bytes, E>> + Unpin,
    ) -> Result<Upload, BlobError> {
        let mut sender = self.sender();
        for piece in first {
            self.send_piece(piece, &mut sender).await?;
        }
        while let Some(piece) = next_piece(&mut body).await? {
            self.send_piece(piece, &mut sender).await?;
        }
        self.seal(sender).await
    }

    async fn send_piece(&mut self, mut piece: Bytes, sender: &mut PageSender) -> Result<(), BlobError> {
        while let Some(page) = self.cut(&mut piece) {
            sender.send(page).await?;
        }
        Ok(())
    }

    async fn seal(mut self, mut sender: PageSender) -> Result<Upload, BlobError> {
        let rest = self.cutter.rest();
        if !rest.is_empty() {
            sender.send(self.number(rest)).await?;
        }
        sender.flush().await?;
        let version = version_of(self.progress.lock().pages.values().copied(), self.size);
        let upload = UploadId { content: self.lease.id, version };
        self.lease.blobs.prepare(BlobAction::Seal { upload, size: self.size, time: Timestamp::now() }, &[]).await?;
        Ok(Upload::new(self.lease, version, self.size))
    }

    fn cut(&mut self, piece: &mut Bytes) -> Option<UnsentPage> {
        self.cutter.cut(piece).map(|chunks| self.number(chunks))
    }

    fn number(&mut self, chunks: Vec<Bytes>) -> UnsentPage {
        let page = UnsentPage { index: self.pages, size: chunks.iter().map(|chunk| chunk.len() as u32).sum(), chunks };
        self.pages += 1;
        self.size += u64::from(page.size);
        page
    }

    fn sender(&self) -> PageSender {
        let progress = Arc::clone(&self.progress);
        PageSender { blobs: self.lease.blobs.clone(), content: self.lease.id, progress, tasks: JoinSet::new() }
    }
}

impl fmt::Debug for BlobWriter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("BlobWriter").field("lease", &self.lease.id).finish_non_exhaustive()
    }
}

struct UnsentPage {
    index: u64,
    size: u32,
    chunks: Vec<Bytes>,
}

/// Sends each page in a task of its own. Only those tasks wait for the budget and hold it, so a future that its caller has stopped
/// polling can't block other uploads. Dropping the sender ends the tasks.
struct PageSender {
    blobs: Blobs,
    content: u64,
    progress: Arc<Mutex<WriteProgress>>,
    tasks: JoinSet<Result<(u64, Digest), BlobError>>,
}

impl PageSender {
    /// Returns once the page is in flight.
    async fn send(&mut self, page: UnsentPage) -> Result<(), BlobError> {
        while let Some(sent) = self.tasks.try_join_next() {
            self.record(sent)?;
        }
        let index = page.index.try_into().map_err(|_| ErrorKind::TooLarge.saying("a blob may have at most 4 PiB"))?;
        let action = BlobAction::Page { content: self.content, index };
        let blobs = self.blobs.clone();
        let (admit, admitted) = oneshot::channel::<()>();
        self.tasks.spawn(async move {
            let _permit = blobs.shared.page_budget.acquire_many(page.size).await;
            drop(admit);
            let hashed = HashedPage::of_chunks(page.chunks);
            blobs.prepare(action, &hashed.0).await?;
            Ok((page.index, hashed.digest()))
        });
        let _always_closed = admitted.await;
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), BlobError> {
        while let Some(sent) = self.tasks.join_next().await {
            self.record(sent)?;
        }
        Ok(())
    }

    fn record(&self, sent: Result<Result<(u64, Digest), BlobError>, JoinError>) -> Result<(), BlobError> {
        let (index, digest) = joined(sent)?;
        self.progress.lock().pages.insert(index, digest);
        Ok(())
    }
}

pub(crate) async fn next_piece<E: Into<Box<dyn StdError + Send + Sync>>>(
    body: &mut (impl Stream<Item = Result<Bytes, E>> + Unpin),
) -> Result<Option<Bytes>, BlobError> {
    body.next().await.transpose().map_err(|error| BlobError::Body(error.into()))
}
