//! `Blobs`, the handle for all calls.

use core::convert::Infallible;
use core::error::Error as StdError;
use core::fmt;
use core::ops::Bound;
use core::pin::pin;
use core::time::Duration;
use std::sync::Arc;

use blockraft_raft::RaftNode;
use blockraft_raft_blocks::{BlocksWithState, CidStore};
use bytes::Bytes;
use futures::stream::{self, BoxStream, Stream, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use tokio::sync::{Notify, Semaphore, oneshot};

use crate::background::{self, Timing};
use crate::chunks::{HashedPage, PageCutter, page_bytes};
use crate::command::{NameChange, Outcome};
use crate::download::Download;
use crate::error::{BlobError, BlobRefusal};
use crate::info::{BlobInfo, BlobUsage};
use crate::leases::LeasePool;
use crate::logic::BlobLogic;
use crate::member::{BlobMember, ReadKind};
use crate::options::{ByteRange, Condition, PutOptions, check_name};
use crate::records::{BlobHeader, NameRecord, Record, Timestamp, UsageRecord, blobs_from};
use crate::upload::Upload;
use crate::writer::{BlobWriter, next_piece};

/// Reads and writes blobs at any member of a group. Clones are cheap, and share one background task.
///
/// All calls are linearizable. A write is repeated through failovers and overload for 30 seconds, and takes effect at most once.
/// Only after that time, or if the member stops, can its [outcome be unknown](BlobError::is_outcome_unknown). Dropping the future of
/// a write leaves its outcome unknown too.
///
/// # Errors
///
/// Every call fails with [`BlobError::InvalidName`] for an empty or too long name, and with [`BlobError::Block`] if its request fails.
#[derive(Clone)]
pub struct Blobs {
    pub(crate) shared: Arc<SharedBlobState>,
    /// Ends the background task when the last clone is dropped.
    _alive: Arc<oneshot::Sender<Infallible>>,
}

pub(crate) struct SharedBlobState {
    pub(crate) member: Box<dyn BlobMember>,
    pub(crate) timing: Timing,
    pub(crate) leases: Mutex<LeasePool>,
    pub(crate) lease_dropped: Notify,
    /// One permit for each byte of the pages that all uploads may have in flight.
    pub(crate) page_budget: Semaphore,
}

impl Blobs {
    /// Creates the handle, and starts the background task that expires abandoned uploads and frees deleted blobs.
    ///
    /// **Call it on every member, and keep a clone**: that work needs the tasks of the leader and of a majority of the voters. The
    /// task ends when the member stops, or when all clones and their transfers are dropped. Like a `RaftNode`, a handle keeps its
    /// member running.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use = "the background task ends when the last clone is dropped"]
    pub fn new<L: BlobLogic, S: CidStore>(node: &RaftNode<BlocksWithState<L, S>>) -> Self {
        Self::start(Box::new(node.clone()), Timing::with_second(Duration::from_secs(1)))
    }

    pub(crate) fn start(member: Box<dyn BlobMember>, timing: Timing) -> Self {
        let page_budget = Semaphore::new((PAGES_IN_FLIGHT_MAX * page_bytes()) as usize);
        let shared =
            SharedBlobState { member, timing, leases: Mutex::default(), lease_dropped: Notify::new(), page_budget };
        let shared = Arc::new(shared);
        let (alive, handles_dropped) = oneshot::channel();
        tokio::spawn(background::run(Arc::clone(&shared), handles_dropped));
        Self { shared, _alive: Arc::new(alive) }
    }

    /// Writes `bytes` under `name`, in place of any blob with that name.
    ///
    /// # Errors
    /// The condition doesn't hold, or the metadata is too large.
    pub async fn put(
        &self,
        name: &str,
        bytes: impl Into<Bytes>,
        options: impl Into<PutOptions>,
    ) -> Result<BlobInfo, BlobError> {
        let bytes = bytes.into();
        if bytes.len() as u64 > page_bytes() {
            return Box::pin(self.put_stream(name, stream::iter([Ok::<_, Infallible>(bytes)]), options)).await;
        }
        let options = options.into().checked(name)?;
        self.put_page(name, HashedPage::of_bytes(&bytes), options).await
    }

    /// As [`put`](Self::put), for a body of any size. The name changes, and the condition is checked, after the body has ended.
    ///
    /// # Errors
    /// Also [`BlobError::Body`] and [`BlobError::Expired`]. The bytes sent so far are then freed.
    pub async fn put_stream<E: Into<Box<dyn StdError + Send + Sync>>>(
        &self,
        name: &str,
        body: impl Stream<Item = Result<Bytes, E>>,
        options: impl Into<PutOptions>,
    ) -> Result<BlobInfo, BlobError> {
        let options = options.into().checked(name)?;
        let mut body = pin!(body);
        let mut cutter = PageCutter::default();
        let mut full_page = None;
        while let Some(mut piece) = next_piece(&mut body).await? {
            full_page = full_page.or_else(|| cutter.cut(&mut piece));
            if let Some(first) = full_page.take_if(|_| !piece.is_empty()) {
                let upload = self.writer().await?.write_all(first.into_iter().chain([piece]).collect(), body);
                return upload.await?.commit(name, options).await;
            }
        }
        self.put_page(name, HashedPage::of_chunks(full_page.unwrap_or_else(|| cutter.rest())), options).await
    }

    async fn put_page(&self, name: &str, page: HashedPage, options: PutOptions) -> Result<BlobInfo, BlobError> {
        let PutOptions { condition, metadata } = options;
        let header = BlobHeader { size: page.size(), version: page.version(), modified: Timestamp::now(), metadata };
        let put = NameChange::Put { name: name.to_owned(), condition, header: header.clone() };
        self.change(put, &page.0).await?.check(name).map(|()| header.named(name))
    }

    /// Stores a body without a name, for [`Upload::commit`] or [`link_blob`](crate::BlobTransaction::link_blob).
    ///
    /// # Errors
    /// [`BlobError::Body`] and [`BlobError::Expired`].
    pub async fn upload<E: Into<Box<dyn StdError + Send + Sync>>>(
        &self,
        body: impl Stream<Item = Result<Bytes, E>>,
    ) -> Result<Upload, BlobError> {
        self.writer().await?.write_all(Vec::new(), pin!(body)).await
    }

    /// Begins an upload whose parts you pass in yourself.
    ///
    /// # Errors
    /// The request failed.
    pub async fn writer(&self) -> Result<BlobWriter, BlobError> {
        BlobWriter::open(self).await
    }

    /// Reads a whole blob.
    ///
    /// # Errors
    /// As [`get_range`](Self::get_range).
    pub async fn get(&self, name: &str) -> Result<Download, BlobError> {
        self.get_range(name, 0..).await
    }

    /// Reads a part of a blob. The download has the bytes that the name had during this call, whatever happens to it later.
    ///
    /// A range of up to 1 MiB is read before the call returns, and writes nothing to the log. A longer one takes a [lease](crate#leases).
    ///
    /// # Errors
    /// The blob doesn't exist, the range is invalid, or a chunk is lost.
    pub async fn get_range(&self, name: &str, range: impl Into<ByteRange>) -> Result<Download, BlobError> {
        check_name(name)?;
        Download::open(self, name, range.into()).await
    }

    /// Describes a blob.
    ///
    /// # Errors
    /// The blob doesn't exist.
    pub async fn head(&self, name: &str) -> Result<BlobInfo, BlobError> {
        check_name(name)?;
        let id = name.to_owned();
        let record = self.shared.member.read(ReadKind::Lookup, |view| NameRecord::find(&view.state(), id)).await?;
        Ok(record.map_err(|refusal| refusal.about(name))?.header.named(name))
    }

    /// The blobs whose names begin with `prefix`, sorted by name. Each 1,000 of them are one [`list_page`](Self::list_page), so a long
    /// listing may or may not show a concurrent change. The stream ends after an error.
    #[must_use]
    pub fn list(&self, prefix: &str) -> BoxStream<'static, Result<BlobInfo, BlobError>> {
        let start = Some((self.clone(), prefix.to_owned(), Bound::<String>::Unbounded));
        let pages = stream::try_unfold(start, |cursor| async move {
            let Some((blobs, prefix, first)) = cursor else { return Ok::<_, BlobError>(None) };
            let page = blobs.list_page(&prefix, first.as_ref().map(String::as_str), LISTED_BLOBS_MAX).await?;
            let next = page.get(LISTED_BLOBS_MAX - 1).map(|last| (blobs, prefix, Bound::Excluded(last.name.clone())));
            Ok(Some((stream::iter(page).map(Ok), next)))
        });
        pages.try_flatten().boxed()
    }

    /// Up to `limit` blobs, and at most 1,000, whose names begin with `prefix`, from the name `first` on. They are sorted by name, and
    /// come from one linearizable read. A shorter result is the last.
    ///
    /// # Errors
    /// The request failed, or a record is damaged.
    pub async fn list_page(&self, prefix: &str, first: Bound<&str>, limit: usize) -> Result<Vec<BlobInfo>, BlobError> {
        let prefix = prefix.to_owned();
        let first = match first {
            Bound::Included(name) => name.to_owned(),
            Bound::Excluded(name) => format!("{name}\0"),
            Bound::Unbounded => String::new(),
        };
        let page = self.shared.member.read(ReadKind::Scan, move |view| {
            blobs_from(&view.state(), prefix, &first).take(limit.min(LISTED_BLOBS_MAX)).collect::<Result<_, _>>()
        });
        page.await?.map_err(|_| BlobError::Damaged)
    }

    /// Deletes a blob. Its chunks are freed unless another blob or a transfer has them, those of a large blob within seconds.
    ///
    /// # Errors
    /// The blob doesn't exist, or the condition doesn't hold.
    pub async fn delete(&self, name: &str, condition: Condition) -> Result<(), BlobError> {
        check_name(name)?;
        self.change(NameChange::Delete { name: name.to_owned(), condition }, &[]).await?.check(name)
    }

    /// Gives the bytes and the metadata of `from` the name `to` as well. No bytes move.
    ///
    /// # Errors
    /// `from` doesn't exist, or the condition doesn't hold for `to`.
    pub async fn copy(&self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobError> {
        let copy = NameChange::Copy { from: from.to_owned(), to: to.to_owned(), condition, time: Timestamp::now() };
        self.change_two_names(from, to, copy).await
    }

    /// As [`copy`](Self::copy), and deletes `from` in the same step. The blob keeps its time.
    ///
    /// # Errors
    /// As [`copy`](Self::copy).
    pub async fn rename(&self, from: &str, to: &str, condition: Condition) -> Result<BlobInfo, BlobError> {
        self.change_two_names(from, to, NameChange::Rename { from: from.to_owned(), to: to.to_owned(), condition })
            .await
    }

    async fn change_two_names(&self, from: &str, to: &str, change: NameChange) -> Result<BlobInfo, BlobError> {
        check_name(from)?;
        check_name(to)?;
        match self.change(change, &[]).await? {
            Outcome::Named(header) => Ok(header.named(to)),
            Outcome::Refused(refusal) => Err(refusal.about(if refusal == BlobRefusal::NotFound { from } else { to })),
            Outcome::Done | Outcome::Opened(_) | Outcome::Forgotten => Err(BlobError::Damaged),
        }
    }

    /// How much the group stores. This is one lookup, however many blobs there are.
    ///
    /// # Errors
    /// The request failed.
    pub async fn usage(&self) -> Result<BlobUsage, BlobError> {
        let record = self.shared.member.read(ReadKind::Lookup, |view| UsageRecord::load(&view.state(), [])).await?;
        let UsageRecord { blobs, chunks, chunk_bytes } = record.map_err(|_| BlobError::Damaged)?.unwrap_or_default();
        Ok(BlobUsage { blobs, chunks, chunk_bytes })
    }
}

impl fmt::Debug for Blobs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Blobs").field("member", &self.shared.member.stats().node_id).finish_non_exhaustive()
    }
}

const PAGES_IN_FLIGHT_MAX: u64 = 16;
const LISTED_BLOBS_MAX: usize = 1000;
