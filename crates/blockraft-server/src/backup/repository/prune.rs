//! Removes backups and unused blocks.
//!
//! Manifests are deleted first. A pack is deleted once its needed blocks have been read back from new packs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_node_core::packs::layout::{CATALOGS, INDEXES, MANIFESTS, PACKS, PackId, list};
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_objects_age::SUFFIX;
use futures::TryStreamExt;

use crate::backup::repository::clock::now;
use crate::backup::repository::entries::{EntrySorter, SortKey, SortedEntries};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy, StoredPack};
use crate::backup::repository::lock::{LockPurpose, RepositoryLock, require_unlocked};
use crate::backup::repository::opened::Repository;
use crate::backup::repository::pack_writer::{PackUploadCheck, PackWriter};
use crate::backup::repository::retention::RetentionPolicy;
use crate::backup::repository::swarm_keys;

/// The result of a prune.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PruneReport {
    /// The ids of the removed backups.
    pub removed: Vec<String>,
    /// The number of backups that remain after the prune.
    pub kept: usize,
    /// The net number of bytes that the prune freed.
    pub freed_bytes: u64,
    /// The ids of the backups that are kept only because they are the newest to contain some peer or IPNS key.
    pub kept_for_keys: Vec<String>,
}

/// The packs that a prune deletes outright, and those that it rewrites. Packs in neither list are kept.
struct PrunePlan {
    unused: Vec<StoredPack>,
    rewritten: Vec<StoredPack>,
    /// The blocks to copy out of the rewritten packs: one copy of each block that is still needed, sorted by location.
    moved: SortedEntries,
}

#[derive(Default)]
struct PackUsage {
    /// The total size of the pack's blocks that a retained backup still needs.
    bytes: u64,
    has_duplicates: bool,
}

impl Repository {
    /// A dry run of [`prune`](Self::prune), which doesn't compute the freed bytes. It makes the same checks as a prune
    /// does before its first deletion, including the check for conflicting locks.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn preview_prune(&self, retention: &RetentionPolicy) -> Result<PruneReport, BackupError> {
        self.refuse_bucket().await?;
        let (kept, pruned) = self.select(retention).await?;
        require_unlocked(&*self.store, self.lock_lifetime).await?;
        self.prepare_prune(&kept, RebuiltIndexPolicy::Read).await?;
        Ok(pruned)
    }

    /// Removes backups according to `retention`, and the leftovers of interrupted backups and prunes.
    ///
    /// # Errors
    /// See [`BackupError`]. No object is removed while a retained backup is unreadable or inconsistent, or lacks
    /// more than its [lost blocks](BackupManifest::lost_blocks).
    pub async fn prune(&self, retention: &RetentionPolicy) -> Result<PruneReport, BackupError> {
        // Refuse a cluster's bucket prefix before taking the lock, so that no lock object is written there.
        self.refuse_bucket().await?;
        retention.split(self.list().await?, now())?;
        let lock = RepositoryLock::store(&self.direct, self.outage_retry(), LockPurpose::Prune).await?;
        lock.around(self.lock_lifetime, self.prune_locked(retention, &lock)).await
    }

    async fn prune_locked(
        &self,
        retention: &RetentionPolicy,
        lock: &RepositoryLock<'_>,
    ) -> Result<PruneReport, BackupError> {
        let (kept, pruned) = self.select(retention).await?;
        let (inventory, PrunePlan { unused, rewritten, moved }) =
            self.prepare_prune(&kept, RebuiltIndexPolicy::Write).await?;
        for id in &pruned.removed {
            self.delete(lock, &manifest::key(id)).await?;
        }
        let mut freed_bytes = self.delete_catalogs(lock, &kept).await?;
        for id in &inventory.orphans {
            self.delete(lock, &id.index_key()).await?;
        }
        for prefix in [PACKS, INDEXES, CATALOGS, MANIFESTS] {
            self.store.remove_unfinished_of(prefix, is_own).await?;
        }
        // Unused packs are deleted before any pack is written, because the store may be full.
        freed_bytes += self.delete_packs(lock, &unused).await?;
        let written = self.repack(&inventory, &moved).await?;
        freed_bytes += self.delete_packs(lock, &rewritten).await?;
        Ok(PruneReport { freed_bytes: freed_bytes.saturating_sub(written), ..pruned })
    }

    /// Applies `retention`. Returns the backups to keep, and a report whose `freed_bytes` is still 0.
    async fn select(&self, retention: &RetentionPolicy) -> Result<(Vec<BackupManifest>, PruneReport), BackupError> {
        let listing = self.list().await?;
        let all = listing.backups.clone();
        let (mut kept, mut removed) = retention.split(listing, now())?;
        let mut kept_for_keys = Vec::new();
        for history in retention.histories(&all) {
            for (backup, _) in self.latest_keys(&history).await? {
                if let Some(index) = removed.iter().position(|id| *id == backup.id) {
                    kept_for_keys.push(removed.remove(index));
                    kept.push(backup.clone());
                }
            }
        }
        let pruned = PruneReport { removed, kept: kept.len(), freed_bytes: 0, kept_for_keys };
        Ok((kept, pruned))
    }

    /// Checks the backups to keep, and decides for each pack whether it is kept, rewritten or deleted.
    async fn prepare_prune(
        &self,
        kept: &[BackupManifest],
        access: RebuiltIndexPolicy,
    ) -> Result<(Arc<PackInventory>, PrunePlan), BackupError> {
        let inventory = PackInventory::load(&self.store, access).await?;
        let plan = plan(&inventory, &self.needed(&inventory, kept).await?)?;
        Ok((inventory, plan))
    }

    /// Returns a bitmap over the inventory's block copies, in which the first copy of each block used by `backups` is
    /// set.
    async fn needed(&self, inventory: &PackInventory, backups: &[BackupManifest]) -> Result<Vec<u8>, BackupError> {
        let mut bits = vec![0; inventory.copies.count.div_ceil(8) as usize];
        for backup in backups {
            self.swarm_keys(backup).await?;
            let mut pages = self.checked_catalog(backup);
            let mut copies = inventory.copies.cursor();
            let mut excused = backup.lost_blocks;
            while let Some(page) = pages.try_next().await? {
                for row in page.rows() {
                    let number = copies.seek(&row.multihash)?.map(|_| copies.position() - 1);
                    match number.and_then(|number| Some((bits.get_mut((number / 8) as usize)?, number % 8))) {
                        Some((byte, bit)) => *byte |= 1 << bit,
                        None if excused > 0 => excused -= 1,
                        None => return Err(BackupError::KeptIncomplete { id: backup.id.clone() }),
                    }
                }
            }
        }
        Ok(bits)
    }

    /// Copies blocks into new packs, and returns the number of bytes written.
    async fn repack(&self, inventory: &Arc<PackInventory>, moved: &SortedEntries) -> Result<u64, BackupError> {
        let mut packs = PackWriter::new(&self.store, PackUploadCheck::ReadBack);
        let mut spans = inventory.spans(moved);
        let mut done = 0;
        while let Some(span) = spans.try_next().await? {
            for (entry, block) in inventory.repair(span).await? {
                packs.push(block.ok_or(BackupError::Incomplete { blocks: 1, first: entry.name })?).await?;
                done += u64::from(entry.length);
            }
            (self.progress)(done, moved.bytes);
        }
        packs.finish().await
    }

    async fn delete_catalogs(&self, lock: &RepositoryLock<'_>, kept: &[BackupManifest]) -> Result<u64, BackupError> {
        let kept: BTreeSet<&str> = kept.iter().map(|backup| backup.id.as_str()).collect();
        let unused = |name: &str| {
            backup_of_chunk(name).filter(|id| !kept.contains(id.as_str())).map(|_| format!("{CATALOGS}/{name}"))
        };
        let chunks = list(&*self.store, CATALOGS, unused).await?;
        for key in chunks.keys() {
            self.delete(lock, key).await?;
        }
        Ok(chunks.values().sum())
    }

    async fn delete_packs(&self, lock: &RepositoryLock<'_>, packs: &[StoredPack]) -> Result<u64, BackupError> {
        for pack in packs {
            self.delete(lock, &pack.id.pack_key()).await?;
            self.store.delete(&pack.id.index_key()).await?;
        }
        Ok(packs.iter().map(|pack| pack.bytes + pack.index_bytes).sum())
    }

    async fn delete(&self, lock: &RepositoryLock<'_>, key: &str) -> Result<(), BackupError> {
        lock.guard(|| self.direct.delete(key)).await
    }
}

/// Whether `key` is an object key that a backup or a prune could have written, with or without encryption.
pub(crate) fn is_own(key: &str) -> bool {
    match key.strip_suffix(SUFFIX).unwrap_or(key).split_once('/') {
        Some((PACKS, name)) => name.strip_suffix(".car").and_then(PackId::parse).is_some(),
        Some((INDEXES, name)) => PackId::parse(name).is_some(),
        Some((CATALOGS, name)) => backup_of_chunk(name).is_some(),
        Some((MANIFESTS, name)) => manifest::parse_id(name).is_some(),
        _ => false,
    }
}

fn backup_of_chunk(name: &str) -> Option<String> {
    let (id, number) = name.split_once('.')?;
    let is_number = number.parse::<usize>().is_ok_and(|parsed| parsed.to_string() == number);
    manifest::parse_id(id).filter(|_| is_number || number == swarm_keys::SUFFIX)
}

/// Decides which packs to delete or rewrite. Mostly unused packs are rewritten, and so are packs with duplicate blocks,
/// because only a read shows which of two copies is intact.
fn plan(inventory: &PackInventory, needed: &[u8]) -> std::io::Result<PrunePlan> {
    let needed_blocks = || {
        let mut next = 0;
        let blocks =
            inventory.copies.cursor().batches(|copies, other| copies.iter().all(|copy| copy.name == other.name));
        blocks.filter(move |copies| {
            let number = next;
            next += copies.as_ref().map_or(0, Vec::len);
            copies.is_err() || needed.get(number / 8).is_some_and(|byte| byte & (1 << (number % 8)) != 0)
        })
    };
    let mut usages: BTreeMap<u64, PackUsage> = BTreeMap::new();
    for copies in needed_blocks() {
        let copies = copies?;
        for copy in &copies {
            let usage = usages.entry(copy.group).or_default();
            usage.bytes += u64::from(copy.length) + copy.name.as_bytes().len() as u64;
            usage.has_duplicates |= copies.len() > 1;
        }
    }
    let mut unused = Vec::new();
    let mut rewritten = BTreeMap::new();
    for (group, &pack) in (0..).zip(&inventory.packs) {
        match usages.get(&group) {
            None => unused.push(pack),
            Some(usage) if usage.has_duplicates || 2 * usage.bytes + HEADER_BYTES_MAX < pack.bytes => {
                rewritten.insert(group, pack);
            }
            Some(_) => {}
        }
    }
    let mut moved = EntrySorter::new(SortKey::Location)?;
    for copies in needed_blocks() {
        if let Some(copy) = copies?.first().filter(|copy| rewritten.contains_key(&copy.group)) {
            moved.push(*copy)?;
        }
    }
    Ok(PrunePlan { unused, rewritten: rewritten.into_values().collect(), moved: moved.finish()? })
}

/// The maximum size of a pack's header, which a rewrite can't free.
const HEADER_BYTES_MAX: u64 = 128;
