//! The bucket of a restored cluster: attached and filled before the node first runs.

use core::time::Duration;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{
    BackfillProgress, BlockOffsets, BlockTotals, BucketTier, ClusterHistoryEpoch, CommandPosition, TieringChange,
    TieringCommand,
};
use blockraft_catalog::{ClusterVersion, Label, Names, RequestCommand};
use blockraft_node::BucketOpener;
use blockraft_node_core::tiering::{
    BucketPrefix, BucketTakeoverWait, PackUploader, TieringError, TieringHost, inherit,
};
use blockraft_objects::ObjectStore;
use blockraft_types::ClusterId;
use futures::FutureExt;

use crate::backup::offline_host::{OfflineTieringHost, RestoredCatalog};
use crate::backup::packer::RestorePacker;
use crate::backup::repository::{BackupManifest, MissingBlocks, OnMissingBlocks, OutageRetry, Repository};
use crate::backup::unfinished::UnfinishedRestore;

/// The bucket prefix that a restored cluster takes over from the original cluster, with all its packs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BucketTakeover {
    /// The name of the prefix in [the bucket](crate::backup::RestoreOptions::bucket). The checkpoint must come from
    /// that prefix.
    pub folder: String,
    /// How long the takeover waits for a response from the original cluster, in case it is still running; 45 seconds by
    /// default. Its members check the prefix for a takeover twice a minute.
    pub wait: Duration,
}

impl BucketTakeover {
    /// Creates a takeover of the prefix with this name.
    #[must_use]
    pub fn new(prefix: impl Into<String>) -> Self {
        Self { folder: prefix.into(), wait: Duration::from_secs(45) }
    }

    /// Lets the original cluster attach to this prefix of `bucket` again.
    ///
    /// # Errors
    /// The bucket fails, or the new cluster is running, has adopted the prefix, or has writes whose loss isn't accepted.
    #[doc(hidden)]
    pub async fn undo(&self, opener: &dyn BucketOpener, bucket: &str, accepts_loss: bool) -> Result<(), anyhow::Error> {
        let prefix = BucketPrefix::new(opener.open(bucket).await?, self.folder.clone(), None);
        Ok(prefix.undo_takeover(self.hearing(), accepts_loss).await?)
    }

    fn hearing(&self) -> BucketTakeoverWait {
        BucketTakeoverWait { time: self.wait, sleep: |time| tokio::time::sleep(time).boxed() }
    }
}

/// The opened bucket that the restored cluster will use.
pub(super) struct RestoreTargetBucket {
    store: Arc<dyn ObjectStore>,
    address: Label,
}

impl RestoreTargetBucket {
    /// Opens the bucket at `address` without writing to it.
    pub(super) async fn open(
        opener: &dyn BucketOpener,
        address: &str,
        retry: &OutageRetry,
    ) -> Result<Self, anyhow::Error> {
        let label = Label::new(address).context("the address of a bucket may have at most 255 bytes")?;
        let store = opener.open(address).await?;
        ensure!(
            !Repository::new(Arc::clone(&store)).is_cluster_prefix().await?,
            "{address} is a cluster's own prefix: specify the bucket and the prefix without the last component"
        );
        Ok(Self { store: retry.around(store), address: label })
    }

    /// Copies the backup's blocks into the new cluster's own bucket prefix. Returns the missing blocks and the address
    /// of the prefix. Packs that earlier restore attempts uploaded are kept.
    pub(super) async fn copy(
        &self,
        (dir, cluster): (&Path, ClusterId),
        catalog: RestoredCatalog,
        source: (&Repository, &BackupManifest),
        on_missing: OnMissingBlocks,
    ) -> Result<(MissingBlocks, String), anyhow::Error> {
        let unfinished = UnfinishedRestore::open(dir, cluster, &self.store, |name| self.address_of(name)).await?;
        let host = Arc::new(OfflineTieringHost::new(catalog, unfinished.prefix.clone(), Some(unfinished.journal()?)));
        let tier = self.attach(&host, unfinished.id).await.context("attaching the bucket")?;
        let address = self.address_of(&BucketPrefix::name(cluster, tier.id));
        let filling = async {
            inherit(&*host, &tier, CommandPosition::ZERO, &|key| unfinished.packs.contains(key)).await?;
            let missing = pack_queue(host, tier, source, on_missing).await?;
            unfinished.end(&self.store).await.map(|()| missing)
        };
        let missing =
            filling.await.with_context(|| format!("uploading to {address} (a retry reuses the uploaded packs)"))?;
        Ok((missing, address))
    }

    /// Takes over the checkpoint's bucket prefix, and returns its address. Only blocks that no usable pack index lists
    /// are copied.
    pub(super) async fn take_over(
        &self,
        (takeover, cluster): (&BucketTakeover, ClusterId),
        catalog: RestoredCatalog,
        (repository, backup): (&Repository, &BackupManifest),
        on_missing: OnMissingBlocks,
    ) -> Result<(MissingBlocks, String), anyhow::Error> {
        let epoch = ClusterHistoryEpoch(rand::random());
        let holder = Label::new(format!("{cluster}-{:08x}", epoch.0))?;
        let prefix = BucketPrefix::new(Arc::clone(&self.store), takeover.folder.clone(), Some(&holder));
        let offline = Arc::new(OfflineTieringHost::new(catalog, prefix.clone(), None));
        let tier = self.attach(&offline, rand::random()).await.context("attaching the bucket")?;
        offline.apply(RequestCommand::RaiseVersion(ClusterVersion::NEWEST).into())?;
        let host: &dyn TieringHost = &*offline;
        let address = self.address_of(&takeover.folder);
        let taken = prefix.take_over(&backup.id, epoch, takeover.hearing()).await;
        ensure!(
            !matches!(taken, Err(TieringError::Outdated)),
            "{address} lacks {}: if its cluster has just replaced that checkpoint, stop the cluster and repeat the restore",
            backup.id
        );
        let change = taken?;
        let filling = async {
            host.change(&tier, change).await?;
            inherit(host, &tier, CommandPosition::end_of(backup.position.index), &|_| true).await?;
            let missing = pack_queue(Arc::clone(&offline), tier, (repository, backup), on_missing).await?;
            prefix.check_marker().await?;
            Ok::<_, anyhow::Error>(missing)
        };
        let missing = filling
            .await
            .with_context(|| format!("taking over {address} (the original cluster can no longer use it)"))?;
        Ok((missing, address))
    }

    fn address_of(&self, prefix: &str) -> String {
        format!("{}/{prefix}", self.address.as_str().trim_end_matches('/'))
    }

    /// Attaches the bucket to the restored catalog in the same way as a running cluster does, but doesn't run the
    /// [`backfill`].
    async fn attach(&self, offline: &OfflineTieringHost, id: u64) -> Result<BucketTier, anyhow::Error> {
        offline.apply(RequestCommand::Enable.into())?;
        let host: &dyn TieringHost = offline;
        host.commit(TieringCommand { tier: id, change: TieringChange::Propose(self.address.clone()) }).await?;
        let tier = host.rows().tier()?.value.context("the catalog didn't record the new bucket")?;
        host.change(&tier, TieringChange::Attach(tier.since)).await?;
        Ok(tier)
    }
}

/// Packs the blocks that have no location in the bucket yet.
async fn pack_queue(
    host: Arc<OfflineTieringHost>,
    tier: BucketTier,
    (repository, backup): (&Repository, &BackupManifest),
    on_missing: OnMissingBlocks,
) -> Result<MissingBlocks, anyhow::Error> {
    backfill(&*host, &tier).await?;
    if host.rows().tier()?.value.is_some_and(|tier| tier.queued.blocks == 0) {
        return Ok(MissingBlocks::default());
    }
    let packer = RestorePacker::new(Arc::<OfflineTieringHost>::clone(&host), tier.clone());
    let packing = async {
        let missing = repository.restore_blocks(backup, &packer, on_missing).await?;
        packer.finish().await?;
        if missing.blocks > QUEUED_LOSSES_MAX {
            record_as_damaged(&*host, &tier).await?;
        }
        Ok(missing)
    };
    let packed = packing.await;
    packer.close().await;
    packed
}

/// Queues for upload the blocks that aren't in any pack inherited from the original cluster. After a takeover there are
/// usually none, and the scan of the catalog is skipped.
async fn backfill(host: &dyn TieringHost, tier: &BucketTier) -> Result<(), anyhow::Error> {
    let rows = host.rows();
    if rows.tier()?.value.is_some_and(|tier| tier.packed.blocks == rows.state().blocks) {
        host.change(tier, TieringChange::Enqueue(Names::new(Vec::new())?, BackfillProgress::Done)).await?;
        return Ok(());
    }
    let mut after = None;
    loop {
        let page = rows.list(after, LIST_LIMIT_MAX)?.value;
        let names: Vec<_> = page.rows.iter().map(|(name, _)| *name).collect();
        let locations = rows.locations(&names)?;
        let names = Names::new(
            names.into_iter().zip(locations).filter_map(|(name, at)| at.is_none().then_some(name)).collect(),
        )?;
        host.change(
            tier,
            TieringChange::Enqueue(names, page.next.map_or(BackfillProgress::Done, BackfillProgress::Through)),
        )
        .await?;
        after = page.next;
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Moves the blocks that are still in the upload queue into packs that are marked as damaged and have no object in the
/// bucket, as if a running cluster had lost them.
///
/// Left in the queue, these lost blocks would count as a backlog, and every checkpoint and restore point would search
/// for them again.
async fn record_as_damaged(host: &dyn TieringHost, tier: &BucketTier) -> Result<(), anyhow::Error> {
    let mut after = None;
    loop {
        let mut written = BlockTotals::default();
        let mut offsets = Vec::new();
        for block in host.rows().contents(None, after.as_ref())?.value {
            if PackUploader::is_full(&host.policy(), written, block.length) {
                break;
            }
            offsets.push((block.name, u32::try_from(written.bytes)?));
            written.add(block.length);
            after = Some(block);
        }
        if offsets.is_empty() {
            return Ok(());
        }
        let nonce = host.random();
        let length = u32::try_from(written.bytes)?;
        let time = host.now().as_secs();
        let id = host.change(tier, TieringChange::Reserve { nonce, length, written, seen: tier.since, time }).await?;
        host.change(tier, TieringChange::MarkDamaged(id)).await?;
        for offsets in BlockOffsets::lists(&offsets) {
            host.change(tier, TieringChange::Locate(id, offsets)).await?;
        }
        host.change(tier, TieringChange::Seal(id)).await?;
    }
}

/// The maximum number of lost blocks that may stay in the upload queue. A leader asks its peers for all of them at
/// once.
const QUEUED_LOSSES_MAX: u64 = 32;
