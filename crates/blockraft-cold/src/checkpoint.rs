//! The leader stores checkpoints, and removes old ones. A checkpoint is a backup that shares the cluster's packs.

use blockraft_catalog::CatalogState;
use blockraft_catalog::cold::{Backfill, Checkpoint, CheckpointState, ColdChange, Placed, Stamp};
use blockraft_packs::chunk;
use blockraft_packs::layout::CATALOGS;
use blockraft_packs::manifest::{self, Backup};
use futures::TryStreamExt;
use tracing::info;

use crate::error::ColdError;
use crate::folder::{Folder, checkpoint_id};
use crate::gather::Batches;
use crate::host::CheckpointPart;
use crate::work::{IDLE, Pause, Round};

#[derive(Debug, Default)]
pub(crate) struct Checkpointer {
    /// The newest checkpoint, and its time, or the earlier time at which this leader saw it: clocks may differ.
    newest: Option<(Stamp, u64)>,
}

impl Checkpointer {
    pub(crate) async fn round(&mut self, round: &Round<'_>) -> Result<Pause, ColdError> {
        for old in round.tier.checkpoints.iter().filter(|checkpoint| is_dispensable(round, checkpoint)) {
            remove(round, old).await?;
        }
        let now = round.host.seconds();
        self.newest = round.tier.published().next_back().map(|newest| {
            let known = self.newest.filter(|(begun, _)| *begun == newest.begun);
            (newest.begun, known.map_or(newest.time, |(_, time)| time).min(now))
        });
        if !is_due(round, self.newest.map_or(0, |(_, time)| now - time)) {
            return Ok(IDLE);
        }
        create(round).await.map(|()| 0)
    }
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

async fn create(round: &Round<'_>) -> Result<(), ColdError> {
    let mut folder = round.folder().await?;
    let turn = round.work.queue_turn.lock().await;
    let begun = round.change(ColdChange::BeginCheckpoint(round.host.seconds())).await?;
    let (tier, _) = round.tier_now()?;
    let checkpoint = tier.checkpoints.iter().find(|other| other.begun == begun).ok_or(ColdError::Outdated)?;
    let hold = round.member.hold_log();
    let mut parts = round.member.view();

    let (mut open, mut through) = (Batches::default(), Stamp::ZERO);
    let first_page = loop {
        match parts.try_next().await?.ok_or(ColdError::Outdated)? {
            CheckpointPart::Queued(blocks) => {
                let batches: Vec<_> = blocks.into_iter().filter_map(|block| open.push(round, block)).collect();
                for batch in batches {
                    through = through.max(pack_all(round, &batch).await?);
                }
            }
            CheckpointPart::Page(page) => break page,
        }
    };
    through = through.max(pack_all(round, &open.take()).await?);
    drop((hold, turn));

    let CatalogState { position, blocks, bytes, .. } = first_page.state().ok_or(ColdError::Outdated)?;
    let cluster = round.member.cluster().to_string();
    let mut backup = Backup::new(checkpoint_id(checkpoint), cluster, checkpoint.time, position, (blocks, bytes));
    backup.is_checkpoint = true;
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
    Ok(())
}

/// Packs blocks of the checkpoint, also those that were deleted since. Returns the pack.
async fn pack_all(round: &Round<'_>, blocks: &[Placed]) -> Result<Stamp, ColdError> {
    match round.pack(blocks).await? {
        (pack, None) => Ok(pack.unwrap_or_default()),
        // The hold on the log has ended, and the next checkpoint lacks the block.
        (_, Some(name)) if round.host.rows().visible(&name)?.value.is_none() => Err(ColdError::Outdated),
        (_, Some(name)) => Err(ColdError::NoCopy { name }),
    }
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
