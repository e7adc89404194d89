//! The choice of the stored state on which the next checkpoint or restore point builds.
//!
//! A checkpoint builds on the last checkpoint, and a point on the last point, so chains stay short. Each falls back on the
//! other kind: the journal of a member that took a snapshot may not reach the last checkpoint.

use blockraft_packs::chunk;
use blockraft_packs::layout::{CATALOGS, MANIFESTS, POINTS};
use blockraft_packs::manifest::{self, Backup, Layer};

use crate::error::ColdError;
use crate::folder::{Folder, checkpoint_id};
use crate::work::Round;

/// The manifests of the newest checkpoint and point, as far as this leader knows them.
#[derive(Debug, Default)]
pub(crate) struct Parents {
    pub(crate) checkpoint: Option<Backup>,
    pub(crate) point: Option<Backup>,
}

impl Parents {
    /// `None` if a full checkpoint is due.
    pub(crate) async fn of_checkpoint(&mut self, round: &Round<'_>) -> Result<Option<Backup>, ColdError> {
        let candidates = self.candidates(round).await?.map(|parent| parent.filter(|it| !is_outgrown(round, it)));
        let Some(parent) = first_in_journal(round, candidates).await? else { return Ok(None) };
        Ok(is_sound(round, &parent).await?.then_some(parent))
    }

    /// `None` if a checkpoint has to come first.
    pub(crate) async fn of_point(&mut self, round: &Round<'_>) -> Result<Option<Backup>, ColdError> {
        let [checkpoint, point] = self.candidates(round).await?;
        let layers_max = checkpoint.map_or(0, |it| it.layers().len()) + POINT_LAYERS_MAX;
        first_in_journal(round, [point.filter(|it| it.layers().len() < layers_max), checkpoint]).await
    }

    /// The newest checkpoint of this epoch, and a later point with the same base.
    async fn candidates(&mut self, round: &Round<'_>) -> Result<[Option<&Backup>; 2], ColdError> {
        let tier = &round.tier;
        let newest = tier.published().next_back().filter(|it| it.epoch == tier.epoch);
        let Some((newest, history)) = newest.zip(tier.history) else { return Ok([None, None]) };
        let folder = round.folder().await?;
        if self.checkpoint.as_ref().is_none_or(|it| it.time != newest.time) {
            self.checkpoint = find_manifest(&folder, MANIFESTS, &checkpoint_id(newest)).await?;
        }
        if history.newest.time <= newest.time {
            self.point = None;
        } else if self.point.as_ref().is_none_or(|it| it.time != history.newest.time) {
            self.point = find_manifest(&folder, POINTS, &manifest::id(history.newest.time, tier.epoch.0)).await?;
        }
        let checkpoint = self.checkpoint.as_ref().filter(|it| history.begun.base <= it.base());
        Ok([checkpoint, self.point.as_ref().filter(|it| Some(it.base()) == checkpoint.map(Backup::base))])
    }
}

async fn first_in_journal(round: &Round<'_>, candidates: [Option<&Backup>; 2]) -> Result<Option<Backup>, ColdError> {
    for parent in candidates {
        if let Some(since) = parent.map(|it| it.position.index)
            && round.host.scan(move |rows| rows.knows_changes(since)).await?
        {
            return Ok(parent.cloned());
        }
    }
    Ok(None)
}

/// Whether all chunks are there, and a sample has the right bytes. All later states would share a damaged chunk.
async fn is_sound(round: &Round<'_>, parent: &Backup) -> Result<bool, ColdError> {
    let (folder, mut all) = (round.folder().await?, Vec::new());
    for Layer { id, chunks, .. } in parent.layers() {
        all.extend((0..chunks.len()).map(|number| chunk::key(&id, number)).zip(chunks));
    }
    let stored = folder.list(CATALOGS, |name| Some(format!("{CATALOGS}/{name}"))).await?;
    if all.iter().any(|(key, (length, _))| stored.get(key) != Some(length)) {
        return Ok(false);
    }
    let (first, mut sampled) = (round.host.random() as usize % all.len().max(1), 0);
    all.rotate_left(first);
    for (key, (length, digest)) in all {
        let bytes = folder.read(&key, 0..length).await?.unwrap_or_default();
        if round.host.aside(move || manifest::digest(&bytes)).await? != digest {
            return Ok(false);
        }
        sampled += length;
        if SAMPLE_BYTES <= sampled {
            break;
        }
    }
    Ok(true)
}

fn is_outgrown(round: &Round<'_>, parent: &Backup) -> bool {
    let layers = parent.layers();
    let Some((dump, increments)) = layers.split_first() else { return true };
    let bytes = |layer: &Layer| layer.chunks.iter().map(|(length, _)| length).sum::<u64>();
    bytes(dump) <= increments.iter().map(bytes).sum::<u64>().max(round.policy.small_catalog_bytes)
        || CHECKPOINT_LAYERS_MAX <= layers.len()
        // The dump has the names of the purged blocks.
        || dump.position.index < round.tier.purge_wanted.index()
}

/// `None` if the manifest is missing or damaged.
pub(crate) async fn find_manifest(folder: &Folder, subfolder: &str, id: &str) -> Result<Option<Backup>, ColdError> {
    let found = folder.list(subfolder, |name| (name == id).then_some(())).await?.remove(&());
    read_manifest(folder, subfolder, id, found.unwrap_or(0)).await
}

/// As [`find_manifest`], with a known length.
pub(crate) async fn read_manifest(
    folder: &Folder,
    subfolder: &str,
    id: &str,
    length: u64,
) -> Result<Option<Backup>, ColdError> {
    Ok(folder.read(&format!("{subfolder}/{id}"), 0..length).await?.and_then(|bytes| Backup::decode(id, &bytes).ok()))
}

const SAMPLE_BYTES: u64 = 16 << 20;

const CHECKPOINT_LAYERS_MAX: usize = 256;

/// The layers of a point above those of its checkpoint.
const POINT_LAYERS_MAX: usize = 128;
