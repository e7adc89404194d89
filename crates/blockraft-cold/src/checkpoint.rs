//! The leader stores checkpoints, and removes old ones. A checkpoint is a backup that shares the cluster's packs.

use std::collections::BTreeMap;

use blockraft_catalog::CatalogState;
use blockraft_catalog::cold::{Backfill, Checkpoint, CheckpointState, ColdChange, Placed, Stamp};
use blockraft_packs::chunk;
use blockraft_packs::layout::{CATALOGS, MANIFESTS};
use blockraft_packs::manifest::{self, Backup};
use futures::TryStreamExt;
use futures::future::join_all;
use tracing::{info, warn};

use crate::error::{ColdError, Refusals};
use crate::folder::{Folder, checkpoint_id};
use crate::gather::{ASKED_MAX, Batches};
use crate::host::CheckpointPart;
use crate::work::{IDLE, Pause, Round};

#[derive(Debug, Default)]
pub(crate) struct Checkpointer {
    /// The newest checkpoint, and its time, or the earlier time at which this leader saw it: clocks may differ.
    newest: Option<(Stamp, u64)>,
    /// Whether published checkpoints lack lost blocks, as far as their manifests are known.
    has_gaps: BTreeMap<Stamp, bool>,
}

impl Checkpointer {
    pub(crate) async fn round(&mut self, round: &Round<'_>) -> Result<Pause, ColdError> {
        // Copies of a wrong catalog mustn't displace the sound ones.
        round.trust_catalog()?;
        let mut refusals = Refusals::default();
        for old in round.tier.checkpoints.iter().filter(|checkpoint| is_dispensable(round, checkpoint)) {
            if !self.is_last_without_gaps(round, old).await? {
                refusals.attempt(remove(round, old)).await?;
            }
        }
        let now = round.host.seconds();
        self.newest = round.tier.published().next_back().map(|newest| {
            let known = self.newest.filter(|(begun, _)| *begun == newest.begun);
            (newest.begun, known.map_or(newest.time, |(_, time)| time).min(now))
        });
        if !is_due(round, self.newest.map_or(0, |(_, time)| now - time)) {
            return refusals.end().map(|()| IDLE);
        }
        let created = create(round).await;
        let (begun, lost_blocks) = refusals.end().and(created)?;
        self.has_gaps.insert(begun, 0 < lost_blocks);
        Ok(0)
    }

    /// Whether `old` is the last state from before a loss of blocks. Only a purge removes that checkpoint.
    async fn is_last_without_gaps(&mut self, round: &Round<'_>, old: &Checkpoint) -> Result<bool, ColdError> {
        let tier = &round.tier;
        self.has_gaps.retain(|begun, _| tier.published().any(|other| other.begun == *begun));
        if old.state != CheckpointState::Published || tier.purged < tier.purge_wanted {
            return Ok(false);
        }
        for checkpoint in tier.published().rev() {
            let has_gaps = match self.has_gaps.get(&checkpoint.begun) {
                Some(known) => *known,
                None => read_manifest(round, checkpoint).await?.is_some_and(|backup| 0 < backup.lost_blocks),
            };
            self.has_gaps.insert(checkpoint.begun, has_gaps);
            if !has_gaps {
                return Ok(checkpoint.begun == old.begun);
            }
        }
        Ok(false)
    }
}

async fn read_manifest(round: &Round<'_>, checkpoint: &Checkpoint) -> Result<Option<Backup>, ColdError> {
    let (folder, id) = (round.folder().await?, checkpoint_id(checkpoint));
    let Some(length) = folder.list(MANIFESTS, manifest::parse_id).await?.remove(&id) else { return Ok(None) };
    Ok(folder.read(&manifest::key(&id), 0..length).await?.and_then(|bytes| Backup::decode(&id, &bytes).ok()))
}

/// Whether the checkpoint was given up, or has enough successors.
fn is_dispensable(round: &Round<'_>, checkpoint: &Checkpoint) -> bool {
    let successors = round.tier.published().filter(|other| checkpoint.begun < other.begun).count();
    match checkpoint.state {
        CheckpointState::Open | CheckpointState::Dropped => true,
        CheckpointState::Complete => 0 < successors,
        CheckpointState::Published => round.policy.checkpoints_kept.clamp(1, KEPT_MAX) <= successors,
    }
}

/// `age` has the seconds since the newest checkpoint.
fn is_due(round: &Round<'_>, age: u64) -> bool {
    let tier = &round.tier;
    if tier.backfill != Backfill::Done || tier.is_in_doubt {
        return false;
    }
    let Some((oldest, newest)) = tier.published().next().zip(tier.published().next_back()) else {
        // A checkpoint holds the log while it packs the queue, which may begin with all blocks of the cluster.
        return Stamp::ZERO < tier.checkpoint_wanted
            || tier.queued.bytes <= FIRST_PACKS_MAX * round.policy.full_pack_bytes();
    };
    // An old checkpoint holds deleted blocks, so a cluster at rest goes on until all checkpoints are alike.
    let is_outdated = oldest.begun < tier.changed;
    let interval = round.policy.checkpoint_interval.as_secs();
    newest.begun < tier.checkpoint_wanted || is_outdated && interval <= age
}

async fn remove(round: &Round<'_>, checkpoint: &Checkpoint) -> Result<(), ColdError> {
    round.change(ColdChange::DropCheckpoint(checkpoint.begun)).await?;
    if round.tier.owns(checkpoint.epoch) {
        let (folder, id) = (round.folder().await?, checkpoint_id(checkpoint));
        folder.delete(&manifest::key(&id)).await?;
        let number = |name: &str| name.strip_prefix(&id)?.strip_prefix('.')?.parse().ok();
        for number in folder.list(CATALOGS, number).await?.into_keys() {
            folder.delete(&chunk::key(&id, number)).await?;
        }
    }
    round.change(ColdChange::ForgetCheckpoint(checkpoint.begun)).await.map(drop)
}

/// Returns the checkpoint, and the number of its lost blocks.
async fn create(round: &Round<'_>) -> Result<(Stamp, u64), ColdError> {
    let mut folder = round.folder().await?;
    let turn = round.work.queue_turn.lock().await;
    let begun = round.change(ColdChange::BeginCheckpoint(round.host.seconds())).await?;
    let (tier, _) = round.tier_now()?;
    let checkpoint = tier.checkpoints.iter().find(|other| other.begun == begun).ok_or(ColdError::Outdated)?;
    let hold = round.member.hold_log();
    let mut parts = round.member.view();

    let (mut open, mut through, mut lost) = (Batches::default(), Stamp::ZERO, 0);
    let first_page = loop {
        match parts.try_next().await?.ok_or(ColdError::Outdated)? {
            CheckpointPart::Queued(blocks) => {
                let batches: Vec<_> = blocks.into_iter().filter_map(|block| open.push(round, block)).collect();
                for batch in batches {
                    through = through.max(pack_all(round, &batch, &mut lost).await?);
                }
            }
            CheckpointPart::Page(page) => break page,
        }
    };
    through = through.max(pack_all(round, &open.take(), &mut lost).await?);
    drop((hold, turn));

    let CatalogState { position, blocks, bytes, .. } = first_page.state().ok_or(ColdError::Outdated)?;
    let cluster = round.member.cluster().to_string();
    let mut backup = Backup::new(checkpoint_id(checkpoint), cluster, checkpoint.time, position, (blocks, bytes));
    (backup.is_checkpoint, backup.lost_blocks) = (true, lost);
    let mut pages = chunk::frame(&first_page.encode());
    while let Some(CheckpointPart::Page(page)) = parts.try_next().await? {
        let page = chunk::frame(&page.encode());
        if CHUNK_BYTES_MAX < pages.len() + page.len() {
            put_chunk(round, &folder, &mut backup, core::mem::take(&mut pages)).await?;
        }
        pages.extend(page);
    }
    put_chunk(round, &folder, &mut backup, pages).await?;

    round.change(ColdChange::CompleteCheckpoint(begun, through.max(Stamp::end_of(position.index)))).await?;
    // A complete checkpoint holds its packs until a newer one is published, so the leader doesn't give this one up.
    while let Err(error) = folder.put_checked(&manifest::key(&backup.id), backup.encode()).await {
        round.work.gauge.note(CHORE, Some(error.to_string()));
        round.member.sleep(round.policy.beat * IDLE).await;
        folder = round.folder().await.unwrap_or(folder);
        round.tier_now()?;
    }
    round.change(ColdChange::PublishCheckpoint(begun)).await?;
    info!(id = backup.id, blocks, "stored_checkpoint");
    if 0 < lost {
        warn!(id = backup.id, lost, "checkpoint_lacks_lost_blocks");
    }
    Ok((begun, lost))
}

/// Packs blocks of the checkpoint, also those that were deleted since. Returns the pack, and counts the `lost` blocks.
async fn pack_all(round: &Round<'_>, blocks: &[Placed], lost: &mut u64) -> Result<Stamp, ColdError> {
    let (pack, lacking) = round.pack(blocks).await?;
    for group in lacking.chunks(ASKED_MAX) {
        for block in group {
            // The hold on the log has ended, and the next checkpoint lacks the block.
            round.host.rows().visible(&block.name)?.value.ok_or(ColdError::Outdated)?;
        }
        let are_lost = join_all(group.iter().map(|block| round.member.is_lost(block.name, block.length))).await;
        if let Some((block, _)) = group.iter().zip(are_lost).find(|(_, is_lost)| !is_lost) {
            return Err(ColdError::NoCopy { name: block.name });
        }
    }
    *lost += lacking.len() as u64;
    Ok(pack.unwrap_or_default())
}

async fn put_chunk(round: &Round<'_>, folder: &Folder, backup: &mut Backup, pages: Vec<u8>) -> Result<(), ColdError> {
    let (digest, pages) = round.host.aside(move || (manifest::digest(&pages), pages)).await?;
    let key = chunk::key(&backup.id, backup.chunks.len());
    backup.chunks.push((pages.len() as u64, digest));
    folder.put_checked(&key, pages.into()).await
}

pub(crate) const CHORE: &str = "storing a checkpoint";

const CHUNK_BYTES_MAX: usize = 8 << 20;

const FIRST_PACKS_MAX: u64 = 32;

const KEPT_MAX: usize = 100;
