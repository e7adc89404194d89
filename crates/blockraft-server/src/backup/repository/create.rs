//! Creates a backup: uploads the blocks that the repository lacks, then the catalog, then the manifest.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::CatalogState;
use blockraft_catalog::dump::DumpPage;
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_types::Position;
use futures::{StreamExt, TryStreamExt, stream};
use tokio::sync::mpsc;

use crate::backup::repository::catalog_chunks::DumpSpool;
use crate::backup::repository::clock::now;
use crate::backup::repository::dry_import::DumpPageValidator;
use crate::backup::repository::entries::{BlockEntry, EntrySorter, SortKey, SortedEntries};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy};
use crate::backup::repository::lock::{LockPurpose, RepositoryLock};
use crate::backup::repository::opened::Repository;
use crate::backup::repository::pack_writer::{PackUploadCheck, PackWriter};
use crate::backup::repository::recheck::PackRecheckReport;
use crate::backup::repository::restore::OnMissingBlocks;
use crate::backup::repository::source::{BackupSource, BackupSourcePage};
use crate::backup::repository::swarm_keys::KeyStore;
use crate::backup::repository::{bootstrap_id, lineage, omitted_keys};

/// A newly created backup, with statistics on the data that was read and written for it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct CreatedBackup {
    /// The manifest of the new backup.
    pub backup: BackupManifest,
    /// The number of blocks that this backup copied into the repository.
    pub new_blocks: u64,
    /// The total size of the new packs, indexes and catalog chunks.
    pub written_bytes: u64,
    /// The first 10,000 of the [lost blocks](BackupManifest::lost_blocks).
    pub lost: Vec<Multihash>,
    /// The total size of the existing packs that were reread to check them for damage.
    pub reread_bytes: u64,
    /// The object keys of existing packs that this backup read back and found damaged. Their blocks were copied again
    /// from the source, if it still has them.
    pub damaged_packs: Vec<String>,
}

/// A complete dump of the cluster's catalog at one log position, and the metadata extracted from it.
struct CatalogDump {
    state: CatalogState,
    bootstrap_id: Option<u64>,
    ancestors: BTreeMap<String, Position>,
    /// The names of the cluster's IPNS keys.
    ipns_keys: Vec<String>,
    spool: DumpSpool,
    /// The blocks that aren't in the repository yet. They are sorted by log index, so that the blocks of one file end
    /// up in the same packs.
    lacking: SortedEntries,
}

impl Repository {
    /// Backs up a consistent snapshot of `source` that is no older than the call.
    ///
    /// First rereads some of the existing packs, so that the blocks of damaged ones are copied again. It rereads at
    /// least 1 GiB, and beyond that at most a quarter of the packs. With a backup at least every week, each pack is
    /// reread every 30 days.
    ///
    /// A call that fails or is dropped leaves its uploaded packs behind, and the next call reuses them.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn create(&self, source: &mut dyn BackupSource) -> Result<CreatedBackup, BackupError> {
        self.create_with(source, OnMissingBlocks::Fail).await
    }

    /// As [`create`](Self::create). With [`OnMissingBlocks::GoOn`], the backup is made without the blocks that the source has
    /// [lost](CreatedBackup::lost).
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn create_with(
        &self,
        source: &mut dyn BackupSource,
        on_missing: OnMissingBlocks,
    ) -> Result<CreatedBackup, BackupError> {
        self.refuse_bucket().await?;
        self.mark_if_encrypted().await?;
        let lock = RepositoryLock::store(&self.direct, self.outage_retry(), LockPurpose::Create).await?;
        lock.around(self.lock_lifetime, self.create_locked(source, on_missing, &lock)).await
    }

    async fn create_locked(
        &self,
        source: &mut dyn BackupSource,
        on_missing: OnMissingBlocks,
        lock: &RepositoryLock<'_>,
    ) -> Result<CreatedBackup, BackupError> {
        let mut new_blocks = 0;
        let mut written_bytes = 0;
        let mut missed = EntrySorter::new(SortKey::Name)?.finish()?;
        let start = source.time().await.unwrap_or_else(now);
        let PackRecheckReport { record, bytes: reread_bytes, damaged: damaged_packs, inventory: mut loaded } =
            self.recheck(start).await?;
        for _ in 0..PASSES_MAX {
            let inventory = match loaded.take() {
                Some(inventory) => inventory,
                None => PackInventory::load(&self.store, RebuiltIndexPolicy::Write).await?,
            };
            let time = source.time().await.unwrap_or_else(now);
            let Some(CatalogDump { state, bootstrap_id, ancestors, ipns_keys, spool, lacking }) =
                read_dump(source, &inventory).await?
            else {
                continue;
            };
            let (missing, written) = self.copy(source, &lacking).await?;
            new_blocks += lacking.count - missing.count;
            written_bytes += written;
            let earlier = std::mem::replace(&mut missed, missing);
            // A block that is missing for the first time may have been deleted since the dump. Retry with a new dump,
            // which omits deleted blocks and adds few new ones.
            let Some(lost) = missed_twice(&earlier, &missed)? else { continue };
            if let (Some(&first), OnMissingBlocks::Fail) = (lost.first(), on_missing) {
                return Err(BackupError::Lost { blocks: missed.count, first });
            }
            let (id, CatalogState { position, blocks, bytes, .. }) = (manifest::id(time, rand::random()), state);
            let chunks = spool.upload(&*self.store, &id).await?;
            written_bytes += chunks.iter().map(|(length, _)| length).sum::<u64>();
            let cluster = source.cluster().to_string();
            let mut backup = BackupManifest::new(id, cluster, time, position, (blocks, bytes));
            backup.chunks = chunks;
            backup.formation = bootstrap_id;
            backup.lost_blocks = missed.count;
            backup.ancestors = ancestors;
            backup.recheck = Some(record);
            match KeyStore::of(self) {
                Some(store) => written_bytes += store.save(source, &mut backup).await?,
                None => backup.missing_keys = omitted_keys::describe(&ipns_keys, omitted_keys::NOT_ENCRYPTED),
            }
            if backup.swarm_keys.is_none() && backup.missing_keys.is_empty() {
                backup.missing_keys = omitted_keys::describe(&ipns_keys, omitted_keys::NO_SWARM);
            }
            self.publish(&backup, lock).await?;
            return Ok(CreatedBackup { backup, new_blocks, written_bytes, lost, reread_bytes, damaged_packs });
        }
        Err(BackupError::Outrun)
    }

    /// Copies the `lacking` blocks from the source into new packs. Returns the blocks that the source no longer has,
    /// sorted by multihash, and the number of bytes written.
    async fn copy(
        &self,
        source: &dyn BackupSource,
        lacking: &SortedEntries,
    ) -> Result<(SortedEntries, u64), BackupError> {
        let fetch = |batch: std::io::Result<Vec<BlockEntry>>| async move {
            let batch = batch?;
            let wanted = batch.iter().map(|entry| (entry.name, entry.length)).collect();
            let mut blocks = source.blocks(wanted).await.map_err(BackupError::Source)?;
            blocks.resize(batch.len(), None);
            Ok::<Vec<_>, BackupError>(batch.into_iter().zip(blocks).collect())
        };
        // Start a block request only when the channel has a slot for its response, so that no request times out while a
        // slow upload holds up the channel.
        let (response_sender, mut response_receiver) = mpsc::channel(REQUESTS_MAX);
        let fetching = async move {
            let permits = stream::iter(lacking.cursor().batches(joins_request)).then(|batch| {
                let permit = response_sender.reserve();
                async move { (permit.await, batch) }
            });
            let requests =
                permits.map(|(permit, batch)| async move { fetch(batch).await.map(|blocks| (permit, blocks)) });
            let mut requests = std::pin::pin!(requests.buffered(REQUESTS_MAX));
            while let Some((Ok(permit), blocks)) = requests.try_next().await? {
                permit.send(blocks);
            }
            Ok::<_, BackupError>(())
        };
        let packing = async move {
            let mut packs = PackWriter::new(&self.store, PackUploadCheck::Acknowledged);
            let mut bytes = 0;
            let mut missing = EntrySorter::new(SortKey::Name)?;
            while let Some(blocks) = response_receiver.recv().await {
                for (entry, block) in blocks {
                    let Some(block) = block else {
                        missing.push(entry)?;
                        continue;
                    };
                    bytes += block.bytes().len() as u64;
                    packs.push(block).await?;
                }
                (self.progress)(bytes, lacking.bytes);
            }
            Ok((missing.finish()?, packs.finish().await?))
        };
        let (fetched, packed) = tokio::join!(fetching, packing);
        fetched.and(packed)
    }

    /// Stores the manifest, checking the repository lock before and after. If a prune breaks the lock after the second
    /// check, it sees the manifest, and so keeps the backup's packs.
    async fn publish(&self, backup: &BackupManifest, lock: &RepositoryLock<'_>) -> Result<(), BackupError> {
        let key = manifest::key(&backup.id);
        let checked = match lock.guard(|| self.direct.put(&key, backup.encode())).await {
            Ok(()) => lock.check().await,
            failed => failed,
        };
        if let Err(BackupError::LockLost) = checked {
            self.store.delete(&key).await?;
        }
        checked
    }
}

/// Reads and validates a new catalog dump from `source`. Returns `None` if the dump became unavailable before its last
/// page.
async fn read_dump(
    source: &mut dyn BackupSource,
    inventory: &PackInventory,
) -> Result<Option<CatalogDump>, BackupError> {
    let mut spool = DumpSpool::new()?;
    let mut lacking = EntrySorter::new(SortKey::Location)?;
    let mut copies = inventory.copies.cursor();
    let mut state = None;
    let mut bootstrap_id = None;
    let mut ancestors = BTreeMap::new();
    let mut import = DumpPageValidator::new();
    let mut ipns_keys = Vec::new();
    for number in 0.. {
        let bytes = match source.page(number).await.map_err(BackupError::Source)? {
            BackupSourcePage::Next(bytes) => bytes,
            BackupSourcePage::End => break,
            BackupSourcePage::Lost => return Ok(None),
        };
        let page = DumpPage::decode(&bytes).map_err(|error| BackupError::Source(error.into()))?;
        import.put(&page).map_err(BackupError::InconsistentSource)?;
        state = state.or(page.state());
        bootstrap_id = bootstrap_id.or_else(|| bootstrap_id::on_page(&page));
        ancestors.extend(lineage::on_page(&page));
        ipns_keys.extend(omitted_keys::on_page(&page));
        for row in page.rows() {
            let name = row.multihash;
            let length = row.row.length;
            if copies.seek(&name)?.is_none() {
                lacking.push(BlockEntry { name, group: row.row.created.index.0, offset: 0, length })?;
            }
        }
        spool.push(&bytes)?;
    }
    import.finish().map_err(BackupError::InconsistentSource)?;
    let state =
        state.ok_or_else(|| BackupError::InconsistentSource("the catalog dump lacks its state record".into()))?;
    Ok(Some(CatalogDump { state, bootstrap_id, ancestors, ipns_keys, spool, lacking: lacking.finish()? }))
}

/// Returns up to `LISTED_MAX` blocks of `missed` if the previous attempt missed all of them too, with identical
/// entries. Such blocks are lost, not deleted. Returns `None` if any block is newly missing.
fn missed_twice(earlier: &SortedEntries, missed: &SortedEntries) -> std::io::Result<Option<Vec<Multihash>>> {
    let mut earlier = earlier.cursor();
    let mut missed = missed.cursor();
    let mut lost = Vec::new();
    while let Some(entry) = missed.next()? {
        if earlier.seek(&entry.name)? != Some(entry) {
            return Ok(None);
        }
        if lost.len() < LISTED_MAX {
            lost.push(entry.name);
        }
    }
    Ok(Some(lost))
}

fn joins_request(batch: &[BlockEntry], next: &BlockEntry) -> bool {
    let bytes: u64 = batch.iter().chain([next]).map(|entry| u64::from(entry.length)).sum();
    batch.len() < REQUEST_BLOCKS_MAX && bytes <= REQUEST_BYTES_MAX
}

/// The maximum number of attempts per backup, each with a new catalog dump.
const PASSES_MAX: usize = 10;

const LISTED_MAX: usize = 10_000;

const REQUESTS_MAX: usize = 6;

const REQUEST_BLOCKS_MAX: usize = 256;

const REQUEST_BYTES_MAX: u64 = 2 << 20;
