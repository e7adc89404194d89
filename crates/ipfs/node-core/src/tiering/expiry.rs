//! The leader expires old restore points, and removes the catalog chunks that no checkpoint or restore point needs.

use std::collections::BTreeSet;

use blockraft_catalog::tiering::{
    BucketTier, CheckpointState, CommandPosition, RestorePoint, RestorePointHistoryChange,
};

use crate::packs::layout::{CATALOGS, MANIFESTS, POINTS};
use crate::packs::manifest;
use crate::tiering::error::{DeferredErrors, TieringError};
use crate::tiering::parents::read_manifest;
use crate::tiering::point;
use crate::tiering::prefix::{BucketPrefix, checkpoint_id};
use crate::tiering::retention_clock::RetentionClock;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct RestorePointExpirer {
    /// The log position of the newest restore point at the last listing, and the id of the first listed point within
    /// the retention period. Used to skip needless listings.
    listed: Option<(CommandPosition, Option<String>)>,
    /// The timestamp of the oldest restore point's full dump, and the recorded checkpoints, when unused chunks were
    /// last removed. The removal runs again only if they change.
    cleared: Option<(u64, Vec<CommandPosition>)>,
    clock: Option<RetentionClock>,
}

impl RestorePointExpirer {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let Some(history) = round.tier.history.filter(|it| it.oldest.time <= it.newest.time) else { return Ok(IDLE) };
        let period = round.policy.restore_period.unwrap_or(round.policy.removal_delay).as_secs();
        let clock = self.clock.get_or_insert(RetentionClock::new(history.newest.time));
        let now = clock.advance(round.host.seconds(), period);
        // With a retention period of zero, expire restore points regardless of their timestamps, which may be ahead of
        // the clock.
        let since = if period == 0 { u64::MAX } else { now.saturating_sub(period) };
        let start = manifest::id(since.min(history.newest.time), round.tier.epoch.0);
        let is_settled = |(newest, next): &(CommandPosition, Option<String>)| {
            *newest == history.newest.stamp && next.as_ref().is_none_or(|next| start < *next)
        };
        if !self.listed.as_ref().is_some_and(is_settled) {
            self.listed = Some((history.newest.stamp, expire(round, since).await?));
            return Ok(0);
        }
        let cleared = Some((history.oldest.base, round.tier.checkpoints.iter().map(|it| it.begun).collect()));
        if self.cleared != cleared {
            let prefix = round.prefix().await?;
            remove(round, unused_chunks(&round.tier, &prefix).await?).await?.end()?;
            self.cleared = cleared;
        }
        Ok(IDLE)
    }
}

/// Expires the restore points that aren't needed to restore any time from `since` on. Returns the id of the first later
/// point.
pub(crate) async fn expire(round: &TieringTaskRound<'_>, since: u64) -> Result<Option<String>, TieringError> {
    let Some(history) = round.tier.history else { return Ok(None) };
    let prefix = round.prefix().await?;
    let id = |time| manifest::id(time, round.tier.epoch.0);
    let mut points = prefix.list(POINTS, |name| own_id(&round.tier, name).filter(|id| id == name)).await?;
    let next = points.split_off(&id(since.min(history.newest.time).saturating_add(1))).into_keys().next();
    let mut candidates = points.clone().split_off(&id(history.oldest.time));
    let mut oldest = history.oldest;
    while let Some((id, length)) = candidates.pop_last() {
        let Some(backup) = read_manifest(&prefix, POINTS, &id, length).await? else { continue };
        oldest = RestorePoint::new(CommandPosition::end_of(backup.position.index), backup.time, backup.base());
        break;
    }
    // Delete the expired points' manifests before `Expire` allows their packs to be removed: a cluster that takes over
    // the prefix assumes that every manifest it finds still has its packs.
    let expired = points.range(..id(oldest.time)).map(|(id, _)| manifest::point_key(id)).collect();
    let refusals = remove(round, expired).await?;
    if oldest != history.oldest {
        round.delete_guard().await?;
        point::change(round, RestorePointHistoryChange::Expire(oldest)).await?;
    }
    refusals.end().map(|()| next)
}

/// Lists the keys of this epoch's unused catalog chunks: those that are older than the full dump of the oldest restore
/// point, and that no checkpoint builds on.
pub(crate) async fn unused_chunks(tier: &BucketTier, prefix: &BucketPrefix) -> Result<Vec<String>, TieringError> {
    let Some(history) = tier.history else { return Ok(Vec::new()) };
    let base = manifest::id(history.oldest.base, tier.epoch.0);
    let old = |name: &str| Some((own_id(tier, name).filter(|id| *id < base)?, format!("{CATALOGS}/{name}")));
    let mut chunks = prefix.list(CATALOGS, old).await?;
    let manifests = prefix.list(MANIFESTS, manifest::parse_id).await?;
    // Keep the chunks of every manifest in the bucket, even one that the catalog doesn't record: such a manifest isn't
    // deleted until the removal delay has passed.
    let mut kept: BTreeSet<String> = manifests.keys().filter_map(|name| own_id(tier, name)).collect();
    for checkpoint in tier.checkpoints.iter().filter(|it| it.epoch == tier.epoch) {
        match checkpoint.state {
            CheckpointState::Dropped => kept.remove(&checkpoint_id(checkpoint)),
            _ => kept.insert(checkpoint_id(checkpoint)),
        };
    }
    for own in kept {
        if chunks.is_empty() {
            break;
        }
        let backup = read_manifest(prefix, MANIFESTS, &own, manifests.get(&own).copied().unwrap_or(0)).await?;
        let layers: Option<BTreeSet<String>> = backup.map(|it| it.layers().into_iter().map(|it| it.id).collect());
        // If the manifest is missing or damaged, keep all chunks up to its id, since the checkpoint may build on any of
        // them.
        chunks.retain(|(id, _), _| layers.as_ref().map_or(own < *id, |layers| !layers.contains(id)));
    }
    Ok(chunks.into_keys().map(|(_, key)| key).collect())
}

/// Extracts the id from the object name of a manifest or a chunk; `None` unless it belongs to the current epoch.
fn own_id(tier: &BucketTier, name: &str) -> Option<String> {
    manifest::parse_id(name.split('.').next()?).filter(|id| id.ends_with(&format!("-{:08x}", tier.epoch.0)))
}

async fn remove(round: &TieringTaskRound<'_>, keys: Vec<String>) -> Result<DeferredErrors, TieringError> {
    let mut refusals = DeferredErrors::default();
    for key in keys {
        refusals.attempt(round.delete_guard().await?.delete(&key)).await?;
    }
    Ok(refusals)
}
