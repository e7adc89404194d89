//! Checks that every backup could be restored.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_node_core::packs::layout::{MANIFESTS, PACKS, list};
use blockraft_node_core::packs::manifest::{self, BackupManifest};

use crate::backup::repository::error::BackupError;
use crate::backup::repository::intact::IntactBackupSearchOptions;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy};
use crate::backup::repository::omitted_keys;
use crate::backup::repository::opened::{Listing, Repository};
use crate::backup::repository::recheck::UnreadablePackPolicy;
use crate::backup::repository::restore::OnMissingBlocks;

/// How thoroughly backups are verified.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum VerifyDepth {
    /// Reads manifests, catalogs and indexes, and compares the lengths of packs.
    Names,
    /// Does the checks of `Names`, and also reads and hashes every block.
    Blocks,
    /// Also rewrites the pack indexes to list exactly the intact blocks, so that the next backup uploads the damaged
    /// ones again.
    Repair,
}

/// The result of a verification.
#[derive(Debug)]
#[non_exhaustive]
pub struct VerifyReport {
    /// The id of each backup, with the error that would prevent its restore, if any.
    pub backups: Vec<(String, Result<(), BackupError>)>,
    /// The keys of damaged or missing packs, and of damaged indexes.
    pub damaged: BTreeSet<String>,
    /// If the newest checkpoint or restore point is damaged: the [newest intact](Repository::newest_intact) one.
    pub fallback: Option<BackupManifest>,
    /// By backup id, the [missing keys](BackupManifest::missing_keys) of each backup that has left any out. Checkpoints
    /// never have keys, and aren't listed.
    pub missing_keys: BTreeMap<String, Vec<String>>,
}

impl Repository {
    /// Checks all backups, and the newest restore point.
    ///
    /// Only [`VerifyDepth::Repair`] writes, and never into a cluster's prefix.
    ///
    /// Backups and unneeded packs that are removed meanwhile don't count as damage.
    ///
    /// # Errors
    /// There is no backup, or the check couldn't be finished. Damage is a result, not an error.
    pub async fn verify(&self, depth: VerifyDepth) -> Result<VerifyReport, BackupError> {
        if depth == VerifyDepth::Repair {
            self.refuse_bucket().await?;
        }
        // List manifests before packs: a backup writes its packs first, so the packs of every listed backup are then
        // found.
        let Listing { backups, unreadable } = self.list_with_point(None).await?;
        if backups.is_empty() && unreadable.is_empty() {
            return Err(BackupError::Empty);
        }
        let inventory = PackInventory::load(&self.store, RebuiltIndexPolicy::Read).await?;
        let mut damaged = BTreeSet::from_iter(inventory.damaged.clone());
        let intact_entries = match depth {
            VerifyDepth::Names => inventory.copies.clone(),
            VerifyDepth::Blocks => self.intact_copies(&inventory, &mut damaged).await?,
            VerifyDepth::Repair => {
                let all = (0..inventory.packs.len() as u64).collect();
                self.rewrite_indexes(&inventory, &all, UnreadablePackPolicy::Fail, &mut damaged).await?;
                PackInventory::load(&self.store, RebuiltIndexPolicy::Write).await?.copies.clone()
            }
        };
        let mut results: Vec<_> = unreadable.into_iter().map(|(id, error)| (id, Err(error))).collect();
        let mut missing_keys = BTreeMap::new();
        for backup in backups {
            let missing = self.missing_blocks(&backup, &intact_entries).await;
            // Derive an unencrypted backup's missing keys from its catalog, because release 0.7.0 doesn't list them in
            // the manifest.
            let is_keyless = !self.is_encrypted() && !backup.is_checkpoint && backup.swarm_keys.is_none();
            let keys = match &missing {
                Ok(missing) if is_keyless => omitted_keys::describe(&missing.ipns_keys, omitted_keys::NOT_ENCRYPTED),
                Ok(_) | Err(_) => backup.missing_keys.clone(),
            };
            if !keys.is_empty() {
                missing_keys.insert(backup.id.clone(), keys);
            }
            let blocks = missing.and_then(|it| it.missing_blocks.check(&backup, OnMissingBlocks::Fail));
            match blocks.and(self.swarm_keys(&backup).await.map(drop)) {
                Err(error @ (BackupError::Store(_) | BackupError::Temporary(_))) => return Err(error),
                result => results.push((backup.id, result)),
            }
        }
        if results.iter().any(|(_, result)| result.is_err()) {
            let ids = list(&*self.store, MANIFESTS, manifest::parse_id).await?;
            let points = self.points().await?;
            results.retain(|(id, result)| result.is_ok() || ids.contains_key(id) || points.contains(id));
        }
        if results.is_empty() {
            return Err(BackupError::Replaced);
        }
        // Report missing packs only if a backup is incomplete, because an interrupted prune also leaves indexes without
        // a pack.
        if results.iter().any(|(_, result)| matches!(result, Err(BackupError::Incomplete { .. }))) {
            damaged.extend(inventory.orphans.iter().map(|id| id.pack_key()));
        } else if !damaged.is_empty() {
            let packs = list(&*self.store, PACKS, |name| Some(format!("{PACKS}/{name}"))).await?;
            damaged.retain(|key| !key.starts_with(PACKS) || packs.contains_key(key));
        }
        let fallback = match results.iter().max_by_key(|(id, _)| id) {
            Some((id, Err(error))) if error.is_damage() => {
                self.search(
                    &IntactBackupSearchOptions { up_to: Some(id.clone()), ..IntactBackupSearchOptions::default() },
                    Some(intact_entries),
                )
                .await?
                .state
            }
            _ => None,
        };
        Ok(VerifyReport { backups: results, damaged, fallback, missing_keys })
    }

    /// Returns the saved state that [`newest_intact`](Self::newest_intact) finds, which may be a restore point.
    ///
    /// # Errors
    /// As [`newest_intact`](Self::newest_intact).
    pub async fn whole_checkpoint(&self, depth: VerifyDepth) -> Result<Option<BackupManifest>, BackupError> {
        Ok(self
            .newest_intact(&IntactBackupSearchOptions {
                reads_blocks: depth != VerifyDepth::Names,
                ..IntactBackupSearchOptions::default()
            })
            .await?
            .state)
    }
}
