//! Small objects in the bucket prefix that record where a new epoch, begun by a takeover or a forced recovery, forked
//! from the old cluster's history, and whether the new epoch has adopted that history.
//!
//! The catalog isn't enough: it soon forgets the fork, and the old cluster can't see an adoption in the new cluster's
//! catalog.
//!
//! - `forks/ID-EPOCH` is written by a takeover or forced recovery whose new epoch continues the state `ID`. It lets
//!   `bucket adopt` refuse to discard later states without the operator's consent.
//! - `adoptions/EPOCH` is written after `bucket adopt`, so that returning members of the old cluster see that they were
//!   replaced.
//!
//! A restore skips the states that an epoch saved after the fork of an adopted history. A fork alone discards nothing,
//! because the recovery may be a rehearsal. An adoption counts only while its epoch has a saved state.

use std::collections::BTreeMap;

use blockraft_catalog::tiering::{BucketTier, ClusterHistoryEpoch};
use bytes::Bytes;

use crate::packs::chunk;
use crate::packs::forks::{FORKS, adoption_key, fork_key, origins, parse_fork};
use crate::packs::layout::{CATALOGS, MANIFESTS, POINTS};
use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::error::TieringError;
use crate::tiering::prefix::{BucketPrefix, epoch_of};

impl BucketPrefix {
    /// Finds the id of the newest checkpoint or restore point that `bucket adopt` would remove, and whose last writes
    /// this cluster never had.
    ///
    /// A state counts if its catalog is complete: even without some packs, a restore can save the other blocks.
    ///
    /// # Errors
    /// A request to the bucket failed.
    pub async fn later_state(&self, tier: &BucketTier) -> Result<Option<String>, TieringError> {
        let forks = self.forks(tier).await?;
        let is_later = |id: &String| {
            let fork = forks.iter().find(|fork| epoch_of(fork) == epoch_of(id)).or(forks.first());
            epoch_of(id).is_some_and(|epoch| tier.former.contains(&epoch)) && fork.is_some_and(|fork| fork < id)
        };
        let mut later = BTreeMap::new();
        for directory in [MANIFESTS, POINTS] {
            let parse = |name: &str| Some((manifest::parse_id(name).filter(is_later)?, format!("{directory}/{name}")));
            later.extend(self.list(directory, parse).await?);
        }
        let chunks = self.list(CATALOGS, chunk::listed_key).await?;
        for ((id, key), length) in later.into_iter().rev() {
            if let Some(bytes) = self.read(&key, 0..length).await?
                && BackupManifest::decode(&id, &bytes).is_ok_and(|state| state.missing_chunk(&chunks).is_none())
            {
                return Ok(Some(id));
            }
        }
        Ok(None)
    }

    /// Writes a fork notice, which records that `epoch` continues from the checkpoint or restore point `id`.
    pub(crate) async fn note_fork(&self, id: &str, epoch: ClusterHistoryEpoch) -> Result<(), TieringError> {
        self.put(&fork_key(id, epoch.0), Bytes::from_static(NOTICE)).await
    }

    /// Writes the fork notice of a forced recovery, or the adoption notice, if `tier` shows that one has happened.
    pub(crate) async fn update_notices(&self, tier: &BucketTier) -> Result<(), TieringError> {
        if let Some(id) = recovered_state(tier).filter(|_| tier.is_in_doubt) {
            self.note_fork(&id, tier.epoch).await?;
        }
        if !tier.adopted.is_empty() && !self.has_adopted(tier.epoch).await? {
            self.put(&adoption_key(tier.epoch.0), Bytes::from_static(NOTICE)).await?;
        }
        Ok(())
    }

    pub(crate) async fn has_adopted(&self, epoch: ClusterHistoryEpoch) -> Result<bool, TieringError> {
        Ok(self.read(&adoption_key(epoch.0), 0..1).await?.is_some())
    }

    /// Returns the ids of the saved states at which the history forked: the one that the current epoch continues from,
    /// then the one that its predecessor continued from, and so on back to the last adoption.
    async fn forks(&self, tier: &BucketTier) -> Result<Vec<String>, TieringError> {
        let mut notices = origins(self.list(FORKS, parse_fork).await?.into_keys());
        let mut forks = Vec::from_iter(notices.remove(&tier.epoch.0).or_else(|| recovered_state(tier)));
        while let Some(epoch) = forks.last().map(String::as_str).and_then(epoch_of)
            && let Some(earlier) = notices.remove(&epoch.0)
            && !self.has_adopted(epoch).await?
        {
            forks.push(earlier);
        }
        Ok(forks)
    }
}

/// The id of the last checkpoint or restore point that was begun before a forced recovery. Valid only until the new
/// epoch begins one.
fn recovered_state(tier: &BucketTier) -> Option<String> {
    Some(manifest::id(tier.checkpoint_time, tier.former.last()?.0))
}

/// The content of a notice object. The content is only a filler: all information is in the object's key.
const NOTICE: &[u8] = b"\n";
