//! The leader stores checkpoints, and removes old ones. A checkpoint is a backup that shares the cluster's packs.
//!
//! A checkpoint retains all packs that were verified before its catalog view, and packs the view's queued blocks, even
//! those deleted since. Its manifest is written after `CompleteCheckpoint` commits. A damaged pack affects all
//! checkpoints that share it. Checkpoints and restore points continue however many blocks are lost, but restoring them
//! then needs `--accept-data-loss`.
//!
//! A full checkpoint survives a bucket outage of an hour, but starts over after a failover. While a checkpoint uploads,
//! restore points are still stored if they have an earlier state to build on.

mod survey;

use blockraft_catalog::tiering::{
    BackfillProgress, Checkpoint, CheckpointState, CommandPosition, RestorePointHistoryChange, TierPhase, TieringChange,
};
use blockraft_objects::ErrorKind;
use bytes::Bytes;
use tracing::{info, warn};

use crate::packs::chunk;
use crate::packs::layout::CATALOGS;
use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::checkpoint::survey::CheckpointCheckResult;
use crate::tiering::draft::CheckpointDraft;
use crate::tiering::error::{DeferredErrors, TieringError};
use crate::tiering::guard::DeleteGuard;
use crate::tiering::parents::ParentManifests;
use crate::tiering::point::{self, RestorePointTimer};
use crate::tiering::prefix::checkpoint_id;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct Checkpointer {
    /// The log position and the creation time of the newest checkpoint. Clocks may differ, so the time at which this
    /// leader first saw the checkpoint is used if it is earlier.
    newest: Option<(CommandPosition, u64)>,
    survey: CheckpointCheckResult,
    /// Whether old checkpoints can't be removed right now. Periodic checkpoints then pause, because the catalog can
    /// record only a limited number of checkpoints.
    is_removal_blocked: bool,
    /// The number of consecutive checkpoints that each replaced a damaged one. Determines the backoff between them.
    repairs: u32,
    parents: ParentManifests,
    points: RestorePointTimer,
}

impl Checkpointer {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        trust_own_catalog(round)?;
        if round.tier.history.is_none() {
            return point::change(round, RestorePointHistoryChange::Keep).await.map(|_| 0);
        }
        let removed = match self.survey.refresh(round, &mut self.parents.chunks).await {
            Ok(()) => self.remove_old(round).await?.end(),
            // The check of the existing checkpoints failed. Return the error later, and continue: an old object whose
            // reads keep failing must not stop new restore points.
            Err(error @ TieringError::Bucket(_)) => {
                self.survey = CheckpointCheckResult::default();
                Err(error)
            }
            Err(error) => return Err(error),
        };
        let now = round.host.seconds();
        self.newest = round.tier.published().next_back().map(|newest| {
            let known = self.newest.filter(|(begun, _)| *begun == newest.begun);
            (newest.begun, known.map_or(newest.time, |(_, time)| time).min(now))
        });
        let stored = self.store(round, self.newest.map_or(0, |(_, time)| now - time)).await;
        removed.and(stored)
    }

    async fn remove_old(&mut self, round: &TieringTaskRound<'_>) -> Result<DeferredErrors, TieringError> {
        let mut refusals = DeferredErrors::default();
        let is_old = |it: &&Checkpoint| is_dispensable(round, it) && !self.survey.keeps(round, it.begun);
        let old: Vec<_> = round.tier.checkpoints.iter().filter(is_old).collect();
        // During a catalog alarm, or if a second cluster uses the prefix, skip the removal without an error. Other
        // tasks report both, and the backoff after an error would delay restore points.
        self.is_removal_blocked = round.host.rows().is_suspect()?;
        if old.is_empty() || self.is_removal_blocked {
            return Ok(refusals);
        }
        let guard = round.delete_guard().await;
        self.is_removal_blocked = guard.is_err();
        let guard = match guard {
            Err(TieringError::Shared { .. }) => return Ok(refusals),
            guard => guard?,
        };
        for checkpoint in old {
            refusals.attempt(remove(round, &guard, checkpoint)).await?;
        }
        Ok(refusals)
    }

    /// Stores a checkpoint or a restore point, if one is due. `age` is the number of seconds since the newest
    /// checkpoint.
    async fn store(&mut self, round: &TieringTaskRound<'_>, age: u64) -> Result<PauseBeats, TieringError> {
        if round.tier.backfill != BackfillProgress::Done || round.tier.is_in_doubt {
            return Ok(IDLE);
        }
        self.repairs = if self.survey.damage.is_some() { self.repairs } else { 0 };
        if let Some(key) = &self.survey.damage {
            // Before reporting damage, check that no other cluster has replaced this one: that cluster may have deleted
            // the object.
            round.allow_saving().await?;
            let problem = format!("{key} is missing or damaged, so the newest saved state is being replaced");
            round.work.tiering_state.note(TASK, Some(problem));
            // Request a checkpoint to replace the damaged state, unless one is already requested. The request shows in
            // every member's status until a checkpoint succeeds.
            if round.tier.published().any(|it| round.tier.checkpoint_wanted <= it.begun) {
                round.change(TieringChange::WantCheckpoint).await?;
            }
        }
        if !self.is_due(round, age) && self.keep_points_up(round).await? {
            return Ok(IDLE);
        }
        let (begun, backup) = self.create(round).await?;
        if round.tier.history.is_some() {
            point::share(round, begun, self.parents.checkpoint.insert(backup)).await?;
        }
        // Back off exponentially before replacing a damaged checkpoint. If the replacements look damaged too, as when
        // bucket listings lag, full catalog dumps would otherwise run back to back.
        let pause = IDLE * ((1 << self.repairs) - 1);
        self.repairs = (self.repairs + 1).min(REPAIR_DOUBLINGS);
        Ok(pause)
    }

    /// Stores a restore point, if one is due. Returns false if there is no earlier checkpoint or restore point for it
    /// to build on.
    async fn keep_points_up(&mut self, round: &TieringTaskRound<'_>) -> Result<bool, TieringError> {
        if self.points.is_due(round) {
            trust_own_catalog(round)?;
            let Some(parent) = self.parents.of_point(round).await? else { return Ok(false) };
            self.parents.point = Some(point::create(round, &parent).await?);
        }
        Ok(true)
    }

    async fn create(
        &mut self,
        round: &TieringTaskRound<'_>,
    ) -> Result<(CommandPosition, BackupManifest), TieringError> {
        let mut prefix = round.prefix().await?;
        let is_full = self.survey.lacks_dump(round) || self.survey.has_old_spare(round);
        let parent = if is_full { None } else { self.parents.of_checkpoint(round).await? };
        round.allow_saving().await?;
        let lock_guard = round.work.queue_lock.lock().await;
        let begun = round.change(TieringChange::BeginCheckpoint(round.host.seconds())).await?;
        let (tier, _) = round.tier_now()?;
        let checkpoint = tier.checkpoints.iter().find(|other| other.begun == begun).ok_or(TieringError::Outdated)?;
        let mut draft = CheckpointDraft::take(round, checkpoint.time, parent.as_ref()).await?;
        drop(lock_guard);
        while let Some((key, bytes)) = draft.next_chunk(round).await? {
            self.put_chunk(round, &key, bytes, draft.backup.chunks.len() == 1).await?;
        }
        let CheckpointDraft { backup, through, .. } = draft;

        round.change(TieringChange::CompleteCheckpoint(begun, through)).await?;
        // Keep retrying the manifest upload instead of abandoning the checkpoint: once complete, a checkpoint retains
        // its packs until a newer one is published.
        while let Err(error) = prefix.put_checked(&manifest::key(&backup.id), backup.encode()).await {
            pause_after(round, &error).await?;
            prefix = round.prefix().await.unwrap_or(prefix);
        }
        round.change(TieringChange::PublishCheckpoint(begun)).await?;
        info!(id = backup.id, blocks = backup.blocks, is_full = parent.is_none(), "stored_checkpoint");
        if backup.lost_blocks > 0 {
            warn!(id = backup.id, lost = backup.lost_blocks, "checkpoint_lacks_lost_blocks");
        }
        Ok((begun, backup))
    }

    /// Uploads a chunk, retrying during a bucket outage. Also stores the restore points that become due during a long
    /// checkpoint.
    async fn put_chunk(
        &mut self,
        round: &TieringTaskRound<'_>,
        key: &str,
        bytes: Bytes,
        is_first: bool,
    ) -> Result<(), TieringError> {
        let since = round.host.now();
        loop {
            let put = async { round.prefix().await?.put_checked(key, bytes.clone()).await };
            match put.await {
                Ok(()) if is_first => return Ok(()),
                Ok(()) => break,
                Err(TieringError::Bucket(error)) if error.kind() == ErrorKind::Refused => return Err(error.into()),
                Err(error) if round.has_passed(Some(since), round.policy.beat * OUTAGE_BEATS) => return Err(error),
                Err(error) => pause_after(round, &error).await?,
            }
        }
        let now = round.work.round(&[TierPhase::Attached])?.ok_or(TieringError::Outdated)?;
        let failure = self.keep_points_up(&now).await.err();
        if failure.is_some() || self.survey.damage.is_none() {
            round.work.tiering_state.note(TASK, failure.map(|error| error.to_string()));
        }
        Ok(())
    }

    /// Whether a checkpoint is due. `age` is the number of seconds since the newest checkpoint.
    fn is_due(&self, round: &TieringTaskRound<'_>, age: u64) -> bool {
        let tier = &round.tier;
        let Some(newest) = tier.published().next_back() else {
            // Unless requested, the first checkpoint waits until the upload queue is short. A checkpoint delays log
            // compaction while it packs the queue, which at first may contain all blocks of the cluster.
            let is_short = tier.queued.bytes <= FIRST_PACKS_MAX * round.policy.full_pack_bytes();
            return tier.checkpoint_wanted > CommandPosition::ZERO || is_short;
        };
        let is_periodic = round.policy.checkpoint_interval.as_secs() <= age
            && self.survey.has_outdated(round)
            && !self.is_removal_blocked;
        is_periodic || newest.begun < tier.checkpoint_wanted || self.survey.lacks_dump(round)
    }
}

/// Fails if this member's catalog isn't trusted: a copy of a wrong catalog must not become the newest saved state in
/// the bucket.
fn trust_own_catalog(round: &TieringTaskRound<'_>) -> Result<(), TieringError> {
    if round.member.has_trusted_catalog()? { Ok(()) } else { round.trust_catalog() }
}

/// Whether the checkpoint can be removed: it was abandoned, or there are enough newer ones.
fn is_dispensable(round: &TieringTaskRound<'_>, checkpoint: &Checkpoint) -> bool {
    let successors = round.tier.published().filter(|other| checkpoint.begun < other.begun).count();
    match checkpoint.state {
        CheckpointState::Open | CheckpointState::Dropped => true,
        CheckpointState::Complete => successors > 0,
        CheckpointState::Published => round.policy.checkpoints_kept.clamp(1, KEPT_MAX) <= successors,
    }
}

async fn remove(
    round: &TieringTaskRound<'_>,
    guard: &DeleteGuard<'_>,
    checkpoint: &Checkpoint,
) -> Result<(), TieringError> {
    round.change(TieringChange::DropCheckpoint(checkpoint.begun)).await?;
    if round.tier.owns(checkpoint.epoch) {
        let prefix = round.prefix().await?;
        let id = checkpoint_id(checkpoint);
        guard.delete(&manifest::key(&id)).await?;
        let number = |name: &str| name.strip_prefix(&id)?.strip_prefix('.')?.parse().ok();
        // If restore points are enabled, delete the chunks only of a checkpoint that was never completed. Later
        // checkpoints and restore points may build on the chunks of a completed one.
        let (tier, _) = round.tier_now()?;
        let was_open =
            |other: &Checkpoint| other.begun == checkpoint.begun && other.through == CommandPosition(u64::MAX);
        if tier.history.is_none() || tier.checkpoints.iter().any(was_open) {
            for number in prefix.list(CATALOGS, number).await?.into_keys() {
                guard.delete(&chunk::key(&id, number)).await?;
            }
        }
    }
    round.change(TieringChange::ForgetCheckpoint(checkpoint.begun)).await.map(drop)
}

/// Reports a failed bucket request, and waits before the retry.
async fn pause_after(round: &TieringTaskRound<'_>, error: &TieringError) -> Result<(), TieringError> {
    if !round.work.tiering_state.note(TASK, Some(error.to_string())) {
        warn!(chore = TASK, %error, "bucket_chore_failed");
    }
    round.member.sleep(round.policy.beat * IDLE).await;
    round.tier_now().map(drop)
}

pub(crate) const TASK: &str = "storing a checkpoint";

/// How many beats a checkpoint retries a chunk upload during a bucket outage before it gives up; an hour by default.
const OUTAGE_BEATS: u32 = 36_000;

/// The maximum number of times that the pause between replacements of damaged checkpoints doubles. The longest pause is
/// about a minute by default.
const REPAIR_DOUBLINGS: u32 = 6;

const FIRST_PACKS_MAX: u64 = 32;

const KEPT_MAX: usize = 100;
