//! Determines which saved states (checkpoints and restore points) are intact, and which old checkpoints must therefore
//! be kept.
//!
//! The leader checks all checkpoints and the newest restore point against a bucket listing: after its election, after
//! each checkpoint, when a scrub compares the catalogs, and periodically. Except after a checkpoint, it also hashes a
//! 16 MiB sample of their chunks. If the newest checkpoint or point is damaged, it stores a full checkpoint. Older
//! damaged checkpoints are replaced at the checkpoint interval, even in an idle cluster. Checkpoints skip blocks that
//! were lost before they were packed, so the last one from before such a loss is kept until there is a newer complete
//! one, or a purge.
//!
//! An incremental checkpoint depends on a full catalog dump, so the leader also keeps a *spare*: the newest intact
//! checkpoint that builds on a different dump.
//!
//! - If there is no spare, as after the first checkpoint, the leader stores another full checkpoint at once.
//! - Once the spare is a day old and the cluster has changed, the next checkpoint is full, and its predecessor becomes the
//!   spare. Losing the newest dump and all members together can therefore cost about a day of writes.
//! - A purge stores two full checkpoints before it drops the earlier ones.
//! - With `bucket_checkpoints = 1` there is no spare.

use core::time::Duration;

use blockraft_catalog::audit::AUDIT_ROUND;
use blockraft_catalog::tiering::{Checkpoint, CommandPosition};
use blockraft_types::Position;
use tracing::warn;

use crate::packs::layout::{MANIFESTS, POINTS};
use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::error::TieringError;
use crate::tiering::parents::{ChunkChecker, find_manifest, read_manifest, unless_refused};
use crate::tiering::prefix::checkpoint_id;
use crate::tiering::tiering_context::TieringTaskRound;

/// The result of the leader's last check of the published checkpoints and the newest restore point.
#[derive(Debug, Default)]
pub(super) struct CheckpointCheckResult {
    /// The checked checkpoints, newest first.
    found: Vec<CheckedCheckpoint>,
    /// The key of a missing or damaged object that the newest checkpoint or restore point needs.
    pub(super) damage: Option<String>,
    hashed_at: Option<Duration>,
    /// The bucket attachment's id and the log position of the latest catalog audit, both as of the last time that the
    /// checkpoints' chunks were hashed. A change of either triggers a new check, so `blockraft scrub`, which starts an
    /// audit, triggers one too.
    occasion: (u64, Option<Position>),
}

#[derive(Debug)]
struct CheckedCheckpoint {
    checkpoint: Checkpoint,
    /// The timestamp of the full catalog dump that the checkpoint builds on; `None` unless the checkpoint is intact.
    base: Option<u64>,
    /// Whether the checkpoint lacks blocks that the cluster had lost.
    has_gaps: bool,
}

impl CheckpointCheckResult {
    /// Checks the checkpoints and the newest restore point again if that is due: after each checkpoint and each scrub,
    /// and periodically.
    pub(super) async fn refresh(
        &mut self,
        round: &TieringTaskRound<'_>,
        chunks: &mut ChunkChecker,
    ) -> Result<(), TieringError> {
        let tier = &round.tier;
        self.found.retain(|found| tier.checkpoints.contains(&found.checkpoint));
        let Some(newest) = tier.published().next_back() else { return Ok(()) };
        let comparison = round.host.rows().references(AUDIT_ROUND, None, 1)?.value.references;
        let occasion = (tier.id, comparison.first().map(|(_, reference)| reference.set));
        let period = round.policy.scrub_interval.unwrap_or(Duration::MAX).min(round.policy.beat * PERIOD_BEATS);
        let hashes = occasion != self.occasion || round.has_passed(self.hashed_at, period);
        if !hashes && self.found.len() == tier.published().count() {
            return Ok(());
        }

        let prefix = round.prefix().await?;
        let states = read_states(round, newest).await?;
        if hashes {
            let readable: Vec<_> = states.iter().filter_map(|state| state.manifest.as_ref()).collect();
            chunks.hash_sample(round, &readable).await?;
        }
        let listing = chunks.list(&prefix).await?;
        // Make sure that the prefix still exists before trusting the listing: the directory of an unmounted disk looks
        // empty.
        prefix.check_marker().await?;
        // Discard the listing if the recorded checkpoints or restore points have changed: a purge or another leader may
        // have removed one in the meantime, which isn't damage.
        let (now, _) = round.tier_now()?;
        if now.saved() != tier.saved() || !now.published().eq(tier.published()) {
            return Err(TieringError::Outdated);
        }
        self.found = Vec::new();
        self.damage = None;
        for CheckpointCheckTarget { checkpoint, key, manifest } in states {
            let lost = manifest.as_ref().map_or_else(|| Some(key.clone()), |it| it.missing_chunk(&listing));
            if let Some(lost) = lost.as_ref().filter(|_| checkpoint.is_none_or(|it| it.epoch == tier.epoch)) {
                warn!(state = key, key = prefix.path(lost), "saved_state_damaged");
                if checkpoint.is_none_or(|it| it == *newest) {
                    self.damage = Some(lost.clone());
                }
            }
            let has_gaps = manifest.as_ref().is_some_and(|it| it.lost_blocks > 0);
            let base = manifest.filter(|_| lost.is_none()).map(|it| it.base());
            self.found.extend(checkpoint.map(|checkpoint| CheckedCheckpoint { checkpoint, base, has_gaps }));
        }
        if hashes {
            self.hashed_at = Some(round.host.now());
            self.occasion = occasion;
        }
        Ok(())
    }

    /// Whether a full checkpoint is due at once: the newest checkpoint or restore point is damaged, or all checkpoints
    /// depend on the same catalog dump.
    pub(super) fn lacks_dump(&self, round: &TieringTaskRound<'_>) -> bool {
        self.damage.is_some() || wants_spare(round) && !self.found.is_empty() && self.spare(round).is_none()
    }

    /// Whether the next checkpoint should be full, so that the outdated spare checkpoint is replaced and stops
    /// retaining deleted blocks.
    pub(super) fn has_old_spare(&self, round: &TieringTaskRound<'_>) -> bool {
        self.extra_spare(round).is_some_and(|spare| {
            let time = Some(Duration::from_secs(spare.time));
            spare.begun < round.tier.changed && round.has_passed(time, round.policy.beat * SPARE_BEATS)
        })
    }

    /// Whether some checkpoint is damaged, or may retain deleted blocks. Even an idle cluster stores periodic
    /// checkpoints until no such checkpoint is left.
    pub(super) fn has_outdated(&self, round: &TieringTaskRound<'_>) -> bool {
        let may_wait = !self.has_old_spare(round) && self.found.iter().all(|found| !found.has_gaps);
        let excused = self.extra_spare(round).filter(|_| may_wait);
        let mut others = self.found.iter().filter(|found| Some(found.checkpoint) != excused);
        others.any(|found| found.checkpoint.begun < round.tier.changed || found.base.is_none())
    }

    /// Whether a checkpoint is kept although there are enough newer ones: the newest intact one, the spare (which
    /// builds on a different catalog dump), and the last one from before a loss of blocks. A purge drops these too.
    pub(super) fn keeps(&self, round: &TieringTaskRound<'_>, begun: CommandPosition) -> bool {
        let intact = self.found.iter().find(|found| found.base.is_some());
        // Keep both the newest checkpoint that isn't known to lack blocks and the newest such intact one. An unreadable
        // checkpoint may or may not lack blocks, so it must neither be dropped nor displace a readable one.
        let mut gapless = self.found.iter().filter(|it| !it.has_gaps && round.tier.purge_wanted <= round.tier.purged);
        let newest = gapless.clone().next();
        let complete = gapless.find(|found| found.base.is_some());
        [intact, self.spare(round), newest, complete].into_iter().flatten().any(|found| found.checkpoint.begun == begun)
    }

    /// Finds the spare checkpoint: the newest intact one of this epoch that builds on a different catalog dump than the
    /// newest intact checkpoint does.
    fn spare(&self, round: &TieringTaskRound<'_>) -> Option<&CheckedCheckpoint> {
        let mut intact = self.found.iter().filter(|it| it.base.is_some() && it.checkpoint.epoch == round.tier.epoch);
        let newest = intact.next().filter(|_| wants_spare(round))?;
        intact.find(|found| found.base != newest.base)
    }

    /// The spare checkpoint, if it is kept in addition to the configured number of checkpoints.
    fn extra_spare(&self, round: &TieringTaskRound<'_>) -> Option<Checkpoint> {
        let spare = self.spare(round)?.checkpoint;
        self.found.iter().skip(round.policy.checkpoints_kept).any(|found| found.checkpoint == spare).then_some(spare)
    }
}

const fn wants_spare(round: &TieringTaskRound<'_>) -> bool {
    round.policy.checkpoints_kept > 1
}

/// A checkpoint to be checked, or a restore point if `checkpoint` is `None`, with its manifest and the manifest's key.
struct CheckpointCheckTarget {
    checkpoint: Option<Checkpoint>,
    key: String,
    manifest: Option<BackupManifest>,
}

/// Reads the manifests of the published checkpoints, newest first, and of the newest restore point if it is later than
/// all of them.
async fn read_states(
    round: &TieringTaskRound<'_>,
    newest: &Checkpoint,
) -> Result<Vec<CheckpointCheckTarget>, TieringError> {
    let tier = &round.tier;
    let prefix = round.prefix().await?;
    let mut states = Vec::new();
    let lengths = prefix.list(MANIFESTS, manifest::parse_id).await?;
    for checkpoint in tier.published().rev().copied().collect::<Vec<_>>() {
        let id = checkpoint_id(&checkpoint);
        let read = read_manifest(&prefix, MANIFESTS, &id, lengths.get(&id).copied().unwrap_or(0)).await;
        states.push(CheckpointCheckTarget {
            checkpoint: Some(checkpoint),
            key: manifest::key(&id),
            manifest: unless_refused(read)?,
        });
    }
    if let Some(history) = tier.history.filter(|it| newest.epoch == tier.epoch && newest.time < it.newest.time) {
        let id = manifest::id(history.newest.time, tier.epoch.0);
        let read = find_manifest(&prefix, POINTS, &id).await;
        states.push(CheckpointCheckTarget {
            checkpoint: None,
            key: manifest::point_key(&id),
            manifest: unless_refused(read)?,
        });
    }
    Ok(states)
}

/// The number of beats between two periodic checks of the checkpoints: an hour by default. A shorter scrub interval
/// overrides it.
const PERIOD_BEATS: u32 = 36_000;

/// The age in beats at which an outdated spare checkpoint is replaced: a day by default.
const SPARE_BEATS: u32 = 864_000;
