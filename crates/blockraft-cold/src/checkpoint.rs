//! The leader stores checkpoints, and removes old ones. A checkpoint is a backup that shares the cluster's packs.

use std::collections::BTreeMap;

use blockraft_catalog::ClusterVersion;
use blockraft_catalog::cold::{Backfill, Checkpoint, CheckpointState, ColdChange, HistoryChange, Phase, Stamp};
use blockraft_objects::ErrorKind;
use blockraft_packs::chunk;
use blockraft_packs::layout::{CATALOGS, MANIFESTS};
use blockraft_packs::manifest::{self, Backup};
use bytes::Bytes;
use tracing::{info, warn};

use crate::draft::Draft;
use crate::error::{ColdError, Refusals};
use crate::folder::checkpoint_id;
use crate::parents::{Parents, find_manifest};
use crate::point::{self, PointTimer};
use crate::work::{IDLE, Pause, Round};

#[derive(Debug, Default)]
pub(crate) struct Checkpointer {
    /// The newest checkpoint, and its time, or the earlier time at which this leader saw it: clocks may differ.
    newest: Option<(Stamp, u64)>,
    /// Whether published checkpoints lack lost blocks, as far as their manifests are known.
    has_gaps: BTreeMap<Stamp, bool>,
    parents: Parents,
    points: PointTimer,
}

impl Checkpointer {
    pub(crate) async fn round(&mut self, round: &Round<'_>) -> Result<Pause, ColdError> {
        // Copies of a wrong catalog mustn't displace the sound ones.
        round.trust_catalog()?;
        if round.tier.history.is_none() && ClusterVersion::Upkeep <= round.host.rows().cluster_version()?.value {
            return point::change(round, HistoryChange::Keep).await.map(|_| 0);
        }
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
        let stored = self.store(round, self.newest.map_or(0, |(_, time)| now - time)).await;
        refusals.end().and(stored)
    }

    /// Stores a checkpoint or a restore point, if one is due. `age` has the seconds since the newest checkpoint.
    async fn store(&mut self, round: &Round<'_>, age: u64) -> Result<Pause, ColdError> {
        if round.tier.backfill != Backfill::Done || round.tier.is_in_doubt {
            return Ok(IDLE);
        }
        if !is_due(round, age) && self.keep_points_up(round).await? {
            return Ok(IDLE);
        }
        let (begun, backup) = self.create(round).await?;
        self.has_gaps.insert(begun, 0 < backup.lost_blocks);
        if round.tier.history.is_some() {
            point::share(round, begun, self.parents.checkpoint.insert(backup)).await?;
        }
        Ok(0)
    }

    /// Stores a restore point, if one is due. False if the point has nothing to build on.
    async fn keep_points_up(&mut self, round: &Round<'_>) -> Result<bool, ColdError> {
        if self.points.is_due(round) {
            round.trust_catalog()?;
            let Some(parent) = self.parents.of_point(round).await? else { return Ok(false) };
            self.parents.point = Some(point::create(round, &parent).await?);
        }
        Ok(true)
    }

    async fn create(&mut self, round: &Round<'_>) -> Result<(Stamp, Backup), ColdError> {
        let mut folder = round.folder().await?;
        let parent = self.parents.of_checkpoint(round).await?;
        let turn = round.work.queue_turn.lock().await;
        let begun = round.change(ColdChange::BeginCheckpoint(round.host.seconds())).await?;
        let (tier, _) = round.tier_now()?;
        let checkpoint = tier.checkpoints.iter().find(|other| other.begun == begun).ok_or(ColdError::Outdated)?;
        let mut draft = Draft::take(round, checkpoint.time, parent.as_ref()).await?;
        drop(turn);
        while let Some((key, bytes)) = draft.next_chunk(round).await? {
            self.put_chunk(round, &key, bytes, draft.backup.chunks.len() == 1).await?;
        }
        let Draft { backup, through, .. } = draft;

        round.change(ColdChange::CompleteCheckpoint(begun, through)).await?;
        // A complete checkpoint holds its packs until a newer one is published, so the leader doesn't give this one up.
        while let Err(error) = folder.put_checked(&manifest::key(&backup.id), backup.encode()).await {
            pause_after(round, &error).await?;
            folder = round.folder().await.unwrap_or(folder);
        }
        round.change(ColdChange::PublishCheckpoint(begun)).await?;
        info!(id = backup.id, blocks = backup.blocks, is_full = parent.is_none(), "stored_checkpoint");
        if 0 < backup.lost_blocks {
            warn!(id = backup.id, lost = backup.lost_blocks, "checkpoint_lacks_lost_blocks");
        }
        Ok((begun, backup))
    }

    /// Outlasts an outage, and stores the restore points that fall due during a long checkpoint.
    async fn put_chunk(&mut self, round: &Round<'_>, key: &str, bytes: Bytes, is_first: bool) -> Result<(), ColdError> {
        let since = round.host.now();
        loop {
            let put = async { round.folder().await?.put_checked(key, bytes.clone()).await };
            match put.await {
                Ok(()) if is_first => return Ok(()),
                Ok(()) => break,
                Err(ColdError::Bucket(error)) if error.kind() == ErrorKind::Refused => return Err(error.into()),
                Err(error) if round.has_passed(Some(since), round.policy.beat * OUTAGE_BEATS) => return Err(error),
                Err(error) => pause_after(round, &error).await?,
            }
        }
        let now = round.work.round(&[Phase::Attached])?.ok_or(ColdError::Outdated)?;
        let failure = self.keep_points_up(&now).await.err();
        round.work.gauge.note(CHORE, failure.map(|error| error.to_string()));
        Ok(())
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
    find_manifest(&round.folder().await?, MANIFESTS, &checkpoint_id(checkpoint)).await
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
        // Later states may build on a checkpoint that was ever complete.
        let (tier, _) = round.tier_now()?;
        let was_open = |other: &Checkpoint| other.begun == checkpoint.begun && other.through == Stamp(u64::MAX);
        if tier.history.is_none() || tier.checkpoints.iter().any(was_open) {
            for number in folder.list(CATALOGS, number).await?.into_keys() {
                folder.delete(&chunk::key(&id, number)).await?;
            }
        }
    }
    round.change(ColdChange::ForgetCheckpoint(checkpoint.begun)).await.map(drop)
}

/// Reports a failed request, and waits before its repetition.
async fn pause_after(round: &Round<'_>, error: &ColdError) -> Result<(), ColdError> {
    if !round.work.gauge.note(CHORE, Some(error.to_string())) {
        warn!(chore = CHORE, %error, "bucket_chore_failed");
    }
    round.member.sleep(round.policy.beat * IDLE).await;
    round.tier_now().map(drop)
}

pub(crate) const CHORE: &str = "storing a checkpoint";

/// How long a checkpoint keeps its view of the catalog in an outage; an hour by default.
const OUTAGE_BEATS: u32 = 36_000;

const FIRST_PACKS_MAX: u64 = 32;

const KEPT_MAX: usize = 100;
