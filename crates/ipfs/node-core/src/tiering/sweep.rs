//! The leader compares the bucket with the catalog: it marks missing packs, and removes objects without a record.
//!
//! An object without a record waits for the removal delay, counted from when this process first listed it. Only a purge
//! deletes it immediately.
//!
//! After a forced recovery, eviction waits until the recorded packs have been compared with the bucket, and unrecorded
//! and unfinished packs have been searched for missing blocks. Those packs are kept until the epoch's first checkpoint.
//! Before an unrecorded pack is deleted, the chosen copies of its blocks are verified. Until `bucket adopt`, the
//! cluster rejects a purge, doesn't rewrite intact old packs, and neither caches nor evicts their blocks.

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{
    BucketTier, ClusterHistoryEpoch, CommandPosition, PackRecord, PackState, TierLocation, TieringChange,
};
use blockraft_types::LogIndex;
use tracing::{info, warn};

use crate::packs::index::Index;
use crate::packs::layout::{CATALOGS, INDEXES, MANIFESTS, PACKS, POINTS, PackId};
use crate::packs::manifest;
use crate::tiering::error::{DeferredErrors, TieringError};
use crate::tiering::expiry::unused_chunks;
use crate::tiering::gather::{PackBatcher, spans};
use crate::tiering::orphans::is_manifest;
use crate::tiering::prefix::{BucketPrefix, checkpoint_id, epoch_of, object_of, origin_of, pack_key};
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};
use crate::tiering::upload::PackBuffer;

#[derive(Debug, Default)]
pub(crate) struct BucketSweeper {
    swept_at: Option<Duration>,
    /// The number of adopted epochs at the last sweep, and whether the current epoch had a checkpoint then.
    saw: (usize, bool),
}

/// Why the bucket is swept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SweepReason {
    /// A periodic sweep. No object is removed while a pack is damaged: an operator may find the last copy of a block
    /// there.
    Time,
    /// A sweep for a purge. Orphans don't wait for the removal delay.
    Purge,
}

impl BucketSweeper {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let beats = if round.tier.damaged_packs > 0 { DAMAGED_BEATS } else { SWEEP_BEATS };
        let adopted = round.tier.adopted.len();
        let saw = (adopted, adopted > 0 && has_checkpoint(&round.tier));
        let mut interval = round.policy.beat * beats;
        if !round.work.orphans.lock().is_empty() {
            interval = interval.min(round.policy.removal_delay);
        }
        if round.tier.is_in_doubt || saw != self.saw || round.has_passed(self.swept_at, interval) {
            sweep(round, SweepReason::Time).await?;
            *self = Self { swept_at: Some(round.host.now()), saw };
        }
        Ok(IDLE)
    }
}

/// Whether the current epoch has published a checkpoint. That proves that the cluster needs no unrecorded object of an
/// earlier epoch.
pub(crate) fn has_checkpoint(tier: &BucketTier) -> bool {
    tier.published().any(|checkpoint| checkpoint.epoch == tier.epoch)
}

/// Whether the pack may contain the only copy of a queued block: its upload may have finished before a forced recovery,
/// in log entries that this catalog never applied.
pub(crate) fn may_have_unplaced_blocks(tier: &BucketTier, pack: &PackRecord) -> bool {
    let lacks_locations = pack.state == PackState::Open || pack.dead_since == Some(pack.id);
    lacks_locations && pack.epoch != tier.epoch && !has_checkpoint(tier)
}

pub(crate) async fn sweep(round: &TieringTaskRound<'_>, cause: SweepReason) -> Result<(), TieringError> {
    let prefix = round.prefix().await?;
    prefix.check_marker().await?;
    prefix.update_notices(&round.tier).await?;
    let mut packs = prefix.list(PACKS, |name| PackId::parse(name.strip_suffix(".car")?)).await?;
    let mut indexes = prefix.list(INDEXES, PackId::parse).await?;
    // Compare the bucket listing with the catalog's pack records. The records are read after the listing, and reflect
    // at least the log position `round.seen`.
    let mut after = CommandPosition::ZERO;
    let mut unfinished = BTreeMap::new();
    loop {
        let page = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
        let Some(last) = page.last() else { break };
        after = last.id;
        for pack in &page {
            // Also search packs with superseded copies for missing blocks. A takeover may have chosen a different copy
            // of a block than the original cluster kept, and an outdated mirror of the bucket may have a block only in
            // a pack that was repacked since.
            let has_spares = (is_inherited(&round.tier, pack) || pack.live.blocks == 0) && pack.dead_since.is_some();
            if has_spares || may_have_unplaced_blocks(&round.tier, pack) {
                unfinished.extend(indexes.get_key_value(&object_of(pack)).map(|(object, length)| (*object, *length)));
            }
            indexes.remove(&object_of(pack));
            if packs.remove(&object_of(pack)) != Some(pack.length.into()) && pack.live.blocks > 0 && !pack.is_damaged {
                confirm_missing(round, &prefix, pack).await?;
            }
        }
    }
    let is_recovering = !has_checkpoint(&round.tier) && round.tier.former.len() + round.tier.adopted.len() > 0;
    if !is_recovering && round.tier.holder().is_some() {
        for (object, length) in indexes.iter().filter(|(it, _)| round.tier.adopted.contains(&origin_of(**it).0)) {
            check_chosen_copies(round, &prefix, *object, *length).await?;
        }
    }
    if is_recovering || round.tier_now()?.0.damaged_packs > 0 {
        rescue(round, &prefix, &unfinished).await?;
        rescue(round, &prefix, &indexes).await?;
    }
    if round.tier.is_in_doubt {
        round.change(TieringChange::Surveyed(round.tier.epoch)).await?;
    }
    if is_recovering {
        return Ok(());
    }
    let is_orphan = |object: &PackId| {
        let (epoch, id) = origin_of(*object);
        // A pack whose id (a log position) is after `round.seen` isn't an orphan: it may have a catalog record that
        // this member has yet to apply.
        if epoch == round.tier.epoch { id <= round.seen } else { round.tier.owns(epoch) }
    };
    let packs = packs.into_keys().filter(is_orphan).map(PackId::pack_key);
    let orphans = packs.chain(indexes.into_keys().filter(is_orphan).map(PackId::index_key)).collect();
    match remove_orphans(round, &prefix, orphans, cause).await {
        // Ignore a prefix that is shared with a second cluster: the ownership check reports it, and repeating the sweep
        // wouldn't help.
        Err(TieringError::Shared { .. }) if cause == SweepReason::Time => Ok(()),
        removed => removed,
    }
}

/// Removes the `orphans` among the packs and indexes, and the checkpoints and restore points that have no record in the
/// catalog.
async fn remove_orphans(
    round: &TieringTaskRound<'_>,
    prefix: &BucketPrefix,
    mut orphans: Vec<String>,
    cause: SweepReason,
) -> Result<(), TieringError> {
    for subdirectory in [CATALOGS, POINTS, MANIFESTS] {
        let names = prefix
            .list(subdirectory, |name| is_stale(&round.tier, subdirectory, name).then(|| name.to_owned()))
            .await?;
        orphans.extend(names.into_keys().map(|name| format!("{subdirectory}/{name}")));
    }
    if cause == SweepReason::Time && round.tier_now()?.0.damaged_packs > 0 {
        if !orphans.iter().any(|key| is_manifest(key)) {
            round.work.orphans.lock().cleared_epochs = round.tier.adopted.len();
        }
        return Ok(());
    }
    let guard = round.delete_guard().await?;
    let delay = if cause == SweepReason::Purge { Duration::ZERO } else { round.policy.removal_delay };
    let Some(orphans) = round.work.orphans.lock().due(orphans, round.host.now(), delay) else { return Ok(()) };
    let mut refusals = DeferredErrors::default();
    // Delete the orphaned manifests first. If one can't be deleted, stop, because it may still refer to the remaining
    // objects.
    for key in orphans.iter().rev() {
        let delete = guard.delete(key);
        if key.starts_with(MANIFESTS) { delete.await } else { refusals.attempt(delete).await }?;
    }
    round.work.orphans.lock().cleared_epochs = round.tier.adopted.len();
    for key in unused_chunks(&round.tier, prefix).await? {
        refusals.attempt(guard.delete(&key)).await?;
    }
    refusals.end()?;
    if !orphans.is_empty() {
        info!(objects = orphans.len(), "removed_orphans");
    }
    Ok(())
}

fn is_inherited(tier: &BucketTier, pack: &PackRecord) -> bool {
    tier.holder().is_some() && pack.epoch != tier.epoch
}

/// For each block in the unrecorded pack `spare`, verifies the copy that a takeover chose instead, and marks that
/// copy's pack if it is damaged. The original cluster may have written `spare` to repair that damage.
async fn check_chosen_copies(
    round: &TieringTaskRound<'_>,
    prefix: &BucketPrefix,
    spare: PackId,
    index_bytes: u64,
) -> Result<(), TieringError> {
    let index = prefix.read(&spare.index_key(), 0..index_bytes).await?.unwrap_or_default();
    let tier = round.tier.clone();
    let chosen = round.host.scan(move |rows| {
        let mut chosen = Vec::new();
        for (name, ..) in Index::decode(&index).unwrap_or_default().blocks {
            if let Some(at) = rows.located(&name)?.filter(|at| is_inherited(&tier, &at.pack) && !at.pack.is_damaged) {
                let location = TierLocation::Packed { pack: at.pack.id, offset: at.offset, needed: LogIndex::ZERO };
                chosen.push(location.of(name, at.length));
            }
        }
        chosen.sort_by_key(|block| (block.pack, block.at));
        Ok(chosen)
    });
    let chosen = chosen.await?;
    for span in spans(&chosen) {
        let is_damaged = round.read_packed(prefix, span).await?.iter().any(Option::is_none);
        if is_damaged && let Some(pack) = span.first().and_then(|block| block.pack) {
            round.change(TieringChange::MarkDamaged(pack)).await?;
        }
    }
    Ok(())
}

/// Asks the bucket whether a pack is really missing, since the listing may be older than the pack.
async fn confirm_missing(
    round: &TieringTaskRound<'_>,
    prefix: &BucketPrefix,
    pack: &PackRecord,
) -> Result<(), TieringError> {
    if !prefix.has(pack).await? {
        warn!(key = prefix.path(&pack_key(pack)), "pack_missing");
        round.change(TieringChange::MarkDamaged(pack.id)).await?;
    }
    Ok(())
}

/// Whether the manifest or chunk `name` belongs to a checkpoint that the catalog doesn't record, and never will.
fn is_stale(tier: &BucketTier, subdirectory: &str, name: &str) -> bool {
    let Some(id) = name.split('.').next().and_then(manifest::parse_id) else { return false };
    let Some(ClusterHistoryEpoch(epoch)) = epoch_of(&id) else { return false };
    // Restore points and catalog chunks can outlive the record of their checkpoint, so they aren't stale. Those of the
    // current epoch are removed when they expire.
    let has_layers = tier.history.is_some() && tier.checkpoints.iter().any(|it| it.epoch == ClusterHistoryEpoch(epoch));
    let expires = tier.history.is_some() && ClusterHistoryEpoch(epoch) == tier.epoch;
    if subdirectory != MANIFESTS && expires || subdirectory == CATALOGS && has_layers {
        return false;
    }
    // Checkpoint ids sort by time. An id of this epoch that is later than the last checkpoint begun isn't stale: this
    // member may just not have applied that checkpoint's log entry yet.
    let is_begun = ClusterHistoryEpoch(epoch) != tier.epoch || id <= manifest::id(tier.checkpoint_time, epoch);
    tier.owns(ClusterHistoryEpoch(epoch))
        && is_begun
        && tier.checkpoints.iter().all(|checkpoint| checkpoint_id(checkpoint) != id)
}

/// Searches the packs in `indexes` for blocks that lack an intact pack, and uploads them in new packs. These are the
/// blocks of damaged packs, and queued blocks, whose copies a follower with a full disk may have dropped before its
/// forced recovery.
async fn rescue(
    round: &TieringTaskRound<'_>,
    prefix: &BucketPrefix,
    indexes: &BTreeMap<PackId, u64>,
) -> Result<(), TieringError> {
    for (&object, length) in indexes {
        let index = prefix.read(&object.index_key(), 0..*length).await?.unwrap_or_default();
        let wanted = round.host.scan(move |rows| {
            let mut wanted = Vec::new();
            let mut names = BTreeSet::new();
            for (name, offset, length) in Index::decode(&index).unwrap_or_default().blocks {
                let is_visible = rows.visible(&name)?.value.is_some_and(|row| row.length == length);
                if is_visible && rows.located(&name)?.is_none_or(|at| at.pack.is_damaged) && names.insert(name) {
                    let location = TierLocation::Packed { pack: origin_of(object).1, offset, needed: LogIndex::ZERO };
                    wanted.push(location.of(name, length));
                }
            }
            Ok(wanted)
        });
        let mut open = PackBatcher::default();
        let mut batches: Vec<_> = wanted.await?.into_iter().filter_map(|block| open.push(round, block)).collect();
        batches.push(open.take());
        for batch in batches {
            let mut pack_buffer = PackBuffer::new(batch.iter().map(|block| block.length));
            for span in spans(&batch) {
                pack_buffer.extend(round.read_ranges(prefix, &object.pack_key(), span).await?.into_iter().flatten());
            }
            if let Some(reserved) =
                round.work.uploader.reserve(round.host, &round.tier, pack_buffer, round.seen).await?
            {
                reserved.upload(round.host, &round.tier, prefix).await?;
            }
        }
    }
    Ok(())
}

/// The number of beats between two sweeps: six hours by default.
const SWEEP_BEATS: u32 = 216_000;

/// The number of beats between two sweeps while a pack is damaged: ten minutes by default.
const DAMAGED_BEATS: u32 = 6_000;
