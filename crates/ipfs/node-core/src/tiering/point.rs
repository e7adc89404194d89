//! The leader stores restore points between the checkpoints.
//!
//! A saved state (a checkpoint or restore point) stores the catalog in *layers*: a full dump, followed by increments
//! with the new value or a tombstone for each changed record. Increments hold records rather than log entries, because
//! replaying a log needs sessions, imports and a writable catalog, and because entries contain inlined blocks that a
//! purge would have to find.
//!
//! 1. Each member writes the keys of changed records to a local journal, atomically with the change. So any member has a
//!    journal when it becomes the leader.
//! 2. The leader chooses an intact parent state that its journal covers, and commits `Begin`.
//! 3. It opens a fixed view of the catalog, packs the queued blocks, and uploads the increment.
//! 4. It uploads the manifest and commits `Publish`. To make a checkpoint a restore point, it just copies the manifest.
//! 5. After the retention period, it deletes the old manifests, commits `Expire`, and deletes unused chunks.
//!
//! The catalog has one record for all points, because there are 1,440 a day and the record is rewritten with every batch.
//!
//! # Rules
//!
//! The mutation tests cite the first four as `point rule 1` to `point rule 4`.
//!
//! 1. **Merging the layers gives the same result as a full dump at that position.** An increment is never built from a
//!    journal with a gap, or on a parent from another epoch. A catalog alarm leaves a gap in every journal. A batch that
//!    spans the parent's position is a gap too, because the journal has only the batch's net changes.
//! 2. **A pack is kept while its last change is newer than the oldest point.** The oldest point only moves forward, and
//!    never past the newest. Later points have later states, because a leader discards its view if another point was
//!    started in the meantime.
//! 3. **A chunk is kept while it may be part of a layer.** The catalog rejects a point that builds on an older dump than an
//!    earlier point does. Older chunks can therefore belong only to checkpoints, whose manifests are read before a delete.
//! 4. **After a graceful shutdown, the last point has every acknowledged write.** That point needs a quorum, so a stopping
//!    member waits for it. A voter commits `SetStopping` first, and clears it after its next start. While the remaining
//!    voters are no quorum, the leader acknowledges only bucket commands, for up to 30 seconds.
//! 5. **No state builds on a missing chunk.** The leader lists `catalogs/` before each increment. If the parent lacks a
//!    chunk, the leader stores a checkpoint that doesn't need it.
//!
//! # During a catalog alarm
//!
//! A leader continues to store points if it has passed the recount and the alarm names only other members. It starts with
//! a full checkpoint, because of rule 1. Nothing is deleted during an alarm, and the catalog records at most 128
//! checkpoints, so periodic checkpoints pause. They also pause while a second cluster in the prefix prevents deletes.

use core::time::Duration;

use blockraft_catalog::tiering::{CommandPosition, RestorePointHistoryChange, TieringChange};
use tracing::debug;

use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::draft::CheckpointDraft;
use crate::tiering::error::TieringError;
use crate::tiering::tiering_context::TieringTaskRound;

/// Decides when a restore point is due, from the log position and the creation time of the newest one. Clocks may
/// differ, so the time at which this leader first saw the point is used if it is earlier.
#[derive(Debug, Default)]
pub(crate) struct RestorePointTimer(Option<(CommandPosition, Duration)>);

impl RestorePointTimer {
    pub(crate) fn is_due(&mut self, round: &TieringTaskRound<'_>) -> bool {
        let Some(history) = round.tier.history else { return false };
        let newest = history.newest;
        let now = round.host.now();
        let known = self.0.filter(|(stamp, _)| *stamp == newest.stamp);
        let time = known.map_or(Duration::from_secs(newest.time), |(_, time)| time).min(now);
        self.0 = Some((newest.stamp, time));
        // Storing a restore point also packs the queued blocks, so wait at least `pack_delay`, or packs would be closed
        // early.
        let is_old = round.policy.point_interval.max(round.policy.pack_delay) <= now.saturating_sub(time);
        let lags =
            |checkpoint: CommandPosition| newest.stamp < checkpoint || is_old && newest.stamp < round.tier.changed;
        newest.stamp < history.wanted || round.tier.published().next_back().is_some_and(|it| lags(it.begun))
    }
}

/// Stores a restore point: the current catalog, as an increment over `parent`.
pub(crate) async fn create(
    round: &TieringTaskRound<'_>,
    parent: &BackupManifest,
) -> Result<BackupManifest, TieringError> {
    let prefix = round.prefix().await?;
    // Check that the bucket is reachable before committing `Begin`. Otherwise each failed attempt during an outage
    // would use up a restore point timestamp, and the timestamps would run ahead of the clock.
    prefix.check_marker().await?;
    round.allow_saving().await?;
    let lock_guard = round.work.queue_lock.lock().await;
    let begun = change(round, RestorePointHistoryChange::Begin(round.host.seconds(), parent.base())).await?;
    let history = round.tier_now()?.0.history.filter(|it| it.begun.stamp == begun).ok_or(TieringError::Outdated)?;
    let mut draft = CheckpointDraft::take(round, history.begun.time, Some(parent)).await?;
    drop(lock_guard);
    while let Some((key, bytes)) = draft.next_chunk(round).await? {
        prefix.put_checked(&key, bytes).await?;
    }
    publish(round, begun, &draft.backup).await?;
    Ok(draft.backup)
}

/// Publishes the checkpoint `begun` as a restore point too, which can outlast the checkpoint. If the catalog refuses
/// that as outdated, requests a new restore point instead.
pub(crate) async fn share(
    round: &TieringTaskRound<'_>,
    begun: CommandPosition,
    backup: &BackupManifest,
) -> Result<(), TieringError> {
    match change(round, RestorePointHistoryChange::Share(begun, backup.base())).await {
        Ok(_) => publish(round, begun, backup).await,
        Err(TieringError::Outdated) => change(round, RestorePointHistoryChange::Want).await.map(drop),
        Err(error) => Err(error),
    }
}

async fn publish(
    round: &TieringTaskRound<'_>,
    begun: CommandPosition,
    backup: &BackupManifest,
) -> Result<(), TieringError> {
    round.prefix().await?.put_checked(&manifest::point_key(&backup.id), backup.encode()).await?;
    change(round, RestorePointHistoryChange::Publish(begun)).await?;
    debug!(id = backup.id, "stored_restore_point");
    Ok(())
}

pub(crate) async fn change(
    round: &TieringTaskRound<'_>,
    change: RestorePointHistoryChange,
) -> Result<CommandPosition, TieringError> {
    round.change(TieringChange::History(change)).await
}
