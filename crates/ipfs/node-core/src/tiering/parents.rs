//! Chooses the parent on which the next incremental checkpoint or restore point builds.
//!
//! A checkpoint builds on the last checkpoint, and a point on the last point, so chains stay short. Each falls back on
//! the other kind: the change journal of a member that installed a snapshot may not reach back to the last checkpoint.
//!
//! A checkpoint contains the full catalog only if:
//!
//! - the catalog is 256 KiB or smaller;
//! - the accumulated changes are larger than the last full checkpoint, or 255 increments depend on it;
//! - there were more than 8 million record changes since the last restore point;
//! - a purge, forced recovery or catalog alarm occurred in between;
//! - the leader received a snapshot after the last restore point;
//! - the spare checkpoint is missing, or outdated and a day old;
//! - a chunk of the previous catalog is missing or damaged. The leader checks every hour, but hashes only a sample.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_objects::ErrorKind;
use tracing::warn;

use crate::packs::chunk;
use crate::packs::layout::{CATALOGS, MANIFESTS, POINTS};
use crate::packs::manifest::{self, BackupManifest, DumpLayer};
use crate::tiering::error::TieringError;
use crate::tiering::prefix::{BucketPrefix, checkpoint_id};
use crate::tiering::tiering_context::TieringTaskRound;

/// The cached manifests of the newest checkpoint and the newest restore point.
#[derive(Debug, Default)]
pub(crate) struct ParentManifests {
    pub(crate) checkpoint: Option<BackupManifest>,
    pub(crate) chunks: ChunkChecker,
    pub(crate) point: Option<BackupManifest>,
}

impl ParentManifests {
    /// Chooses the parent of the next checkpoint; `None` if that checkpoint has to be full.
    pub(crate) async fn of_checkpoint(
        &mut self,
        round: &TieringTaskRound<'_>,
    ) -> Result<Option<BackupManifest>, TieringError> {
        let candidates = self.candidates(round).await?.map(|parent| parent.filter(|it| !is_outgrown(round, it)));
        let Some(parent) = first_in_journal(round, candidates).await? else { return Ok(None) };
        self.chunks.hash_sample(round, &[&parent]).await?;
        self.chunks.if_intact(round, parent).await
    }

    /// Chooses the parent of the next restore point; `None` if a checkpoint has to be stored first.
    pub(crate) async fn of_point(
        &mut self,
        round: &TieringTaskRound<'_>,
    ) -> Result<Option<BackupManifest>, TieringError> {
        let [checkpoint, point] = self.candidates(round).await?;
        let layers_max = checkpoint.map_or(0, |it| it.layers().len()) + POINT_LAYERS_MAX;
        let candidates = [point.filter(|it| it.layers().len() < layers_max), checkpoint];
        let Some(below) = first_in_journal(round, candidates).await? else { return Ok(None) };
        self.chunks.if_intact(round, below).await
    }

    /// Returns the possible parents: the newest checkpoint of this epoch, and a later restore point that builds on the
    /// same full dump.
    async fn candidates(&mut self, round: &TieringTaskRound<'_>) -> Result<[Option<&BackupManifest>; 2], TieringError> {
        let tier = &round.tier;
        let newest = tier.published().next_back().filter(|it| it.epoch == tier.epoch);
        let Some((newest, history)) = newest.zip(tier.history) else { return Ok([None, None]) };
        let prefix = round.prefix().await?;
        if self.checkpoint.as_ref().is_none_or(|it| it.time != newest.time) {
            self.checkpoint = find_manifest(&prefix, MANIFESTS, &checkpoint_id(newest)).await?;
        }
        if history.newest.time <= newest.time {
            self.point = None;
        } else if self.point.as_ref().is_none_or(|it| it.time != history.newest.time) {
            self.point = find_manifest(&prefix, POINTS, &manifest::id(history.newest.time, tier.epoch.0)).await?;
        }
        let checkpoint = self.checkpoint.as_ref().filter(|it| history.begun.base <= it.base());
        Ok([checkpoint, self.point.as_ref().filter(|it| Some(it.base()) == checkpoint.map(BackupManifest::base))])
    }
}

async fn first_in_journal(
    round: &TieringTaskRound<'_>,
    candidates: [Option<&BackupManifest>; 2],
) -> Result<Option<BackupManifest>, TieringError> {
    for parent in candidates {
        if let Some(since) = parent.map(|it| it.position.index)
            && round.host.scan(move |rows| rows.knows_changes(since)).await?
        {
            return Ok(parent.cloned());
        }
    }
    Ok(None)
}

/// Checks catalog chunks, and remembers the keys of corrupt ones.
#[derive(Debug, Default)]
pub(crate) struct ChunkChecker(BTreeSet<String>);

impl ChunkChecker {
    /// The lengths of the stored chunks by key, without those that are known to be damaged.
    pub(crate) async fn list(&mut self, prefix: &BucketPrefix) -> Result<BTreeMap<String, u64>, TieringError> {
        let mut listing = prefix.list(CATALOGS, chunk::listed_key).await?;
        self.0.retain(|key| listing.remove(key).is_some());
        Ok(listing)
    }

    /// Verifies the hashes of a random sample of the catalog chunks that the saved `states` need.
    pub(crate) async fn hash_sample(
        &mut self,
        round: &TieringTaskRound<'_>,
        states: &[&BackupManifest],
    ) -> Result<(), TieringError> {
        let distinct: BTreeSet<_> = states.iter().flat_map(|state| state.needed_chunks()).collect();
        let prefix = round.prefix().await?;
        let mut all = Vec::from_iter(distinct);
        let first = round.host.random() as usize % all.len().max(1);
        let mut sampled = 0;
        all.rotate_left(first);
        for (key, length, digest) in all {
            let bytes = unless_refused(prefix.read(&key, 0..length).await.map_err(TieringError::from))?;
            if round.host.aside(move || manifest::digest(&bytes.unwrap_or_default())).await? == digest {
                self.0.remove(&key);
            } else {
                self.0.insert(key);
            }
            sampled += length;
            if sampled >= SAMPLE_BYTES {
                break;
            }
        }
        Ok(())
    }

    /// Returns `parent` if none of its chunks is missing or known to be damaged. Everything built on it would lack such
    /// a chunk too.
    async fn if_intact(
        &mut self,
        round: &TieringTaskRound<'_>,
        parent: BackupManifest,
    ) -> Result<Option<BackupManifest>, TieringError> {
        let prefix = round.prefix().await?;
        let Some(lost) = parent.missing_chunk(&self.list(&prefix).await?) else { return Ok(Some(parent)) };
        prefix.check_marker().await?;
        warn!(state = parent.id, key = prefix.path(&lost), "saved_state_damaged");
        Ok(None)
    }
}

/// Treats an object that the bucket refuses to return as lost, so that it can't block new checkpoints.
pub(crate) fn unless_refused<T>(read: Result<Option<T>, TieringError>) -> Result<Option<T>, TieringError> {
    match read {
        Err(TieringError::Bucket(error)) if error.kind() == ErrorKind::Refused => Ok(None),
        read => read,
    }
}

fn is_outgrown(round: &TieringTaskRound<'_>, parent: &BackupManifest) -> bool {
    let layers = parent.layers();
    let Some((dump, increments)) = layers.split_first() else { return true };
    let bytes = |layer: &DumpLayer| layer.chunks.iter().map(|(length, _)| length).sum::<u64>();
    bytes(dump) <= increments.iter().map(bytes).sum::<u64>().max(round.policy.small_catalog_bytes)
        || layers.len() >= CHECKPOINT_LAYERS_MAX
        // Don't build on a catalog dump from before a purge request: it still lists the multihashes of the purged
        // blocks.
        || dump.position.index < round.tier.purge_wanted.index()
        // During a purge, store only full checkpoints. The purge drops the earlier checkpoints, so the new ones must be
        // independent of each other.
        || round.policy.checkpoints_kept > 1 && round.tier.purged < round.tier.purge_wanted
}

/// Reads the manifest `id` from the given directory of the prefix; `None` if it is missing or damaged.
pub(crate) async fn find_manifest(
    prefix: &BucketPrefix,
    subdirectory: &str,
    id: &str,
) -> Result<Option<BackupManifest>, TieringError> {
    let found = prefix.list(subdirectory, |name| (name == id).then_some(())).await?.remove(&());
    read_manifest(prefix, subdirectory, id, found.unwrap_or(0)).await
}

/// As [`find_manifest`], but skips the listing because the manifest's length is known.
pub(crate) async fn read_manifest(
    prefix: &BucketPrefix,
    subdirectory: &str,
    id: &str,
    length: u64,
) -> Result<Option<BackupManifest>, TieringError> {
    Ok(prefix
        .read(&format!("{subdirectory}/{id}"), 0..length)
        .await?
        .and_then(|bytes| BackupManifest::decode(id, &bytes).ok()))
}

const SAMPLE_BYTES: u64 = 16 << 20;

const CHECKPOINT_LAYERS_MAX: usize = 256;

/// The maximum number of catalog increments that a restore point adds on top of its checkpoint.
const POINT_LAYERS_MAX: usize = 128;
