//! The traits between tiered storage and the process that runs it.

use core::any::Any;
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, Page};
use blockraft_catalog::dump::DumpPage;
use blockraft_catalog::tiering::{BucketTier, CommandPosition, TieredBlock, TieringChange, TieringCommand};
use blockraft_catalog::{CatalogExport, CatalogReader, ReadRowError, ReferenceChange, Table};
use blockraft_types::{ClusterId, LogIndex, NodeId};
use futures::stream::{self, BoxStream};
use tokio::sync::oneshot;

use crate::tiering::error::TieringError;
use crate::tiering::policy::TieringPolicy;
use crate::tiering::prefix::BucketPrefix;

/// The catalog of the member.
pub type TieringCatalog = CatalogReader<Arc<dyn Table>>;

/// What storing packs needs from its environment: a catalog, a way to commit commands, a bucket, a clock and random
/// numbers.
#[async_trait]
pub trait TieringHost: Send + Sync {
    /// Returns a reader of this member's catalog.
    fn rows(&self) -> &TieringCatalog;

    /// Returns the tiered storage settings, which may change between calls.
    fn policy(&self) -> TieringPolicy;

    /// The time since 1970. No block is lost if the clock is wrong.
    fn now(&self) -> Duration;

    /// A random number.
    fn random(&self) -> u32;

    /// Runs blocking work.
    async fn run_offloaded(&self, work: Box<dyn FnOnce() + Send>);

    /// Commits a command, and waits until the local catalog has applied it. Returns the command's position; `None` for
    /// a refused command.
    async fn commit(&self, command: TieringCommand) -> Result<Option<CommandPosition>, TieringError>;

    /// The [opened](BucketPrefix::open) prefix of the cluster.
    async fn prefix(&self, tier: &BucketTier) -> Result<BucketPrefix, TieringError>;
}

/// A running member, with a block store and peers.
#[async_trait]
pub trait TieringMember: TieringHost {
    /// The cluster's id.
    fn cluster(&self) -> ClusterId;

    /// This member's id.
    fn node(&self) -> NodeId;

    /// The ids of the current members, learners included.
    fn members(&self) -> Vec<NodeId>;

    /// Whether this member's catalog may be saved in a checkpoint or restore point: there is no catalog alarm, or the
    /// alarm names only other members and this one has passed the audit's recount of the holders that protect each
    /// block from GC. A true result doesn't permit deleting from the bucket. The default trusts no catalog during an
    /// alarm.
    ///
    /// # Errors
    /// The catalog can't be read.
    fn has_trusted_catalog(&self) -> Result<bool, ReadRowError> {
        Ok(!self.rows().is_suspect()?)
    }

    /// Waits until the local catalog has every committed entry.
    async fn catch_up(&self) -> Result<(), TieringError>;

    /// Commits a change of a reference even in a replaced cluster, and waits until the local catalog has applied it. A
    /// failed compare-and-swap is not an error. The default commits nothing, so a restart forgets that the cluster was
    /// replaced.
    async fn change_reference(&self, _change: ReferenceChange) -> Result<(), TieringError> {
        Ok(())
    }

    /// Sleeps for `time`.
    async fn sleep(&self, time: Duration);

    /// Reads the local copies of the blocks, and verifies their hashes; `None` for a missing or damaged copy.
    async fn copies(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, TieringError>;

    /// Whether each block has a local copy. An implementation needn't verify the hashes.
    async fn has_copies(&self, names: &[Multihash]) -> Result<Vec<bool>, TieringError> {
        Ok(self.copies(names).await?.iter().map(Option::is_some).collect())
    }

    /// The free bytes of the disk under the block store, if known.
    async fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// Lists one page of the blocks in the local store, starting after `after`.
    async fn list_copies(&self, after: Option<Multihash>) -> Result<Page, TieringError>;

    /// Repairs the local copy from a peer, with a short timeout. Returns whether a peer had a copy.
    async fn ask_peers(&self, name: Multihash, length: u32) -> bool;

    /// Whether no member has an intact copy of a block that is in the catalog. False if that is uncertain, for example
    /// while a member is down.
    async fn is_lost(&self, _name: Multihash, _length: u32) -> bool {
        false
    }

    /// Durably stores a local copy of a block that is in the catalog.
    async fn keep(&self, block: Block) -> Result<(), TieringError>;

    /// Announces the eviction of these blocks, as `PayloadExchange::begin_eviction` does. Returns the ticket to pass to
    /// `evict`.
    async fn begin_eviction(&self, names: Vec<Multihash>) -> Result<u64, TieringError>;

    /// Deletes local copies of packed blocks, as `PayloadExchange::evict` does, and waits until they are deleted.
    /// Returns the evicted blocks.
    async fn evict(&self, ticket: u64, packed: Vec<(Multihash, LogIndex)>) -> Result<Vec<Multihash>, TieringError>;

    /// Requests a log compaction up to `through`, as `PayloadExchange::want_compaction` does. Returns the index of the
    /// last compacted entry.
    async fn want_compaction(&self, through: LogIndex) -> Result<LogIndex, TieringError>;

    /// Keeps later entries from being compacted, and so retains the copies of blocks that they delete. This lasts until
    /// the returned guard is dropped, or an eviction needs a compaction.
    fn hold_log(&self) -> Box<dyn Any + Send>;

    /// Streams the [parts](checkpoint_parts) of a consistent catalog view that is no older than this call.
    fn view(&self) -> BoxStream<'static, Result<CheckpointPart, ReadRowError>>;

    /// Like [`view`](Self::view), but streams only the [catalog changes](increment_parts) after log index `since`. The
    /// default implementation reads all parts at once.
    fn view_since(&self, since: LogIndex) -> BoxStream<'static, Result<CheckpointPart, ReadRowError>> {
        let parts = self.rows().export().map(|export| increment_parts(&export, since).collect());
        Box::pin(stream::iter(parts.unwrap_or_else(|error| vec![Err(error)])))
    }
}

/// One item in the stream of a catalog view from which a checkpoint is built.
#[derive(Debug)]
pub enum CheckpointPart {
    /// Blocks that are queued for upload. All of these parts come before the first page.
    Queued(Vec<TieredBlock>),
    /// A page of the catalog dump.
    Page(DumpPage),
}

/// Iterates over the parts of a catalog view: first the queued blocks, then the pages of the dump.
pub fn checkpoint_parts<'a>(
    export: &'a CatalogExport<'_>,
) -> impl Iterator<Item = Result<CheckpointPart, ReadRowError>> + 'a {
    parts(export, export.dump())
}

/// Like [`checkpoint_parts`], but yields only the catalog changes after log index `since` instead of a full dump.
pub fn increment_parts<'a>(
    export: &'a CatalogExport<'_>,
    since: LogIndex,
) -> impl Iterator<Item = Result<CheckpointPart, ReadRowError>> + 'a {
    parts(export, export.increment(since))
}

fn parts<'a>(
    export: &'a CatalogExport<'_>,
    pages: impl Iterator<Item = Result<DumpPage, ReadRowError>> + 'a,
) -> impl Iterator<Item = Result<CheckpointPart, ReadRowError>> + 'a {
    let queued = core::iter::successors(Some(export.queued(None)), |page| {
        page.as_ref().ok()?.last().map(|last| export.queued(Some(last)))
    });
    queued.map(|page| page.map(CheckpointPart::Queued)).chain(pages.map(|page| page.map(CheckpointPart::Page)))
}

impl dyn TieringHost + '_ {
    /// Runs blocking work outside the async runtime, and returns its result.
    pub(crate) async fn aside<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, TieringError> {
        let (done, result) = oneshot::channel();
        self.run_offloaded(Box::new(move || drop(done.send(work())))).await;
        result.await.map_err(|_| TieringError::Local("the node is stopping".into()))
    }

    /// Runs a long catalog read outside the async runtime.
    pub(crate) async fn scan<T: Send + 'static>(
        &self,
        read: impl FnOnce(&TieringCatalog) -> Result<T, ReadRowError> + Send + 'static,
    ) -> Result<T, TieringError> {
        let rows = self.rows().clone();
        Ok(self.aside(move || read(&rows)).await??)
    }

    /// Commits a tiering command that the catalog is expected to accept, and returns its position.
    ///
    /// # Errors
    /// [`TieringError::Outdated`] if the command is refused.
    pub async fn change(&self, tier: &BucketTier, change: TieringChange) -> Result<CommandPosition, TieringError> {
        self.commit(TieringCommand { tier: tier.id, change }).await?.ok_or(TieringError::Outdated)
    }

    pub(crate) fn seconds(&self) -> u64 {
        self.now().as_secs()
    }
}
