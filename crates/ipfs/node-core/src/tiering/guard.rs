//! Checks that a cluster still owns its bucket prefix, and so may delete objects there.
//!
//! The catalog can't prove that: it may come from an old disk, and it knows nothing of takeovers and forced recoveries
//! that happened without it. So the prefix is searched for the markers and saved states of other histories.
//!
//! Objects are deleted only through a `DeleteGuard`. It requires that no catalog alarm is raised, that the cluster's
//! *marker* object exists, and that a listing in the last 30 seconds found no sign of another history.
//!
//! Each member checks at startup, every ten minutes, and when a member reports a new failure. The check also precedes
//! every checkpoint and restore point, since a new state would hide the evidence of a newer history.
//!
//! | finding | cause | result |
//! |---|---|---|
//! | another marker instead of the cluster's own | a takeover | replaced |
//! | a state of the current epoch that is later than any the catalog has begun | a start from old disks | replaced |
//! | a checkpoint in an unknown epoch that was adopted | a forced recovery, then `bucket adopt` | replaced |
//! | the same, not adopted | a forced recovery, which may be a rehearsal | shared |
//! | another marker beside the cluster's own | a copy into another cluster's prefix | shared |
//!
//! In a *shared* prefix, only deletes stop. A *replaced* cluster also stops uploading and evicting, fails `/ready` and
//! refuses writes. It records this in the log, so it stays replaced across restarts, until a member finds the cause
//! removed.
//!
//! A state is recorded in the log before it is uploaded, so a member that lists first and then catches up knows every
//! state of its own history. No clock is involved. Old disks go unnoticed if no state was saved after they were copied.

use std::collections::BTreeMap;

use blockraft_catalog::Label;
use blockraft_catalog::tiering::{BucketTier, ClusterHistoryEpoch};
use futures::future::try_join4;

use crate::packs::forks::adoption_key;
use crate::packs::layout::{MANIFESTS, POINTS};
use crate::packs::manifest;
use crate::tiering::error::TieringError;
use crate::tiering::ownership::PrefixOwnership;
use crate::tiering::prefix::{BucketPrefix, epoch_of, unless_absent};
use crate::tiering::replacement::ReplacementMarker;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

/// Proof that this cluster is the only owner of its prefix, that the prefix holds no newer history, and that no catalog
/// alarm is raised. Packs, indexes, chunks and manifests are deleted only through this type.
pub(crate) struct DeleteGuard<'a> {
    round: &'a TieringTaskRound<'a>,
    prefix: BucketPrefix,
}

impl DeleteGuard<'_> {
    /// Deletes an object, after checking again that this cluster owns the prefix if the cached result has expired. The
    /// cluster's marker object is read before every delete, because a takeover can happen before that result expires.
    pub(crate) async fn delete(&self, key: &str) -> Result<(), TieringError> {
        self.round.allow_deletes().await?;
        self.prefix.check_marker().await?;
        unless_absent(self.prefix.store.delete(&self.prefix.path(key)).await)
    }
}

impl TieringTaskRound<'_> {
    pub(crate) async fn delete_guard(&self) -> Result<DeleteGuard<'_>, TieringError> {
        self.allow_deletes().await?;
        Ok(DeleteGuard { round: self, prefix: self.prefix().await? })
    }

    /// Fails if another cluster has replaced this one. A checkpoint or restore point that this cluster saved then would
    /// look newer than those of its successor.
    pub(crate) async fn allow_saving(&self) -> Result<(), TieringError> {
        match self.ownership(PROOF_BEATS).await? {
            PrefixOwnership::Sole | PrefixOwnership::Shared(_) => Ok(()),
            PrefixOwnership::Replaced(error) => Err(error),
        }
    }

    /// Checks who owns the prefix, ignoring any cached result.
    pub(crate) async fn check_prefix(&self) -> Result<(), TieringError> {
        self.ownership(0).await.map(drop)
    }

    async fn allow_deletes(&self) -> Result<(), TieringError> {
        self.trust_catalog()?;
        self.ownership(PROOF_BEATS).await?.require_sole()
    }

    /// Checks who owns the prefix, or returns the cached result if it is at most `age_max` beats old.
    async fn ownership(&self, age_max: u32) -> Result<PrefixOwnership, TieringError> {
        let _guard = self.work.check_lock.lock().await;
        let known = &self.work.tiering_state.ownership;
        if let Some((time, ownership)) = known.get(self.tier.id) {
            let age_max = match ownership {
                PrefixOwnership::Sole => age_max,
                // Don't reuse a cached finding of a takeover. The ownership check is then cheap to repeat, because it
                // stops as soon as it finds this cluster's marker missing.
                PrefixOwnership::Replaced(TieringError::TakenOver { .. }) => 0,
                PrefixOwnership::Shared(_) | PrefixOwnership::Replaced(_) => age_max.min(PROOF_BEATS),
            };
            if !self.has_passed(Some(time), self.policy.beat * age_max) {
                return Ok(ownership);
            }
        }
        let ownership = match check(self).await {
            Err(error @ TieringError::TakenOver { .. }) => PrefixOwnership::Replaced(error),
            checked => checked?,
        };
        // Fail if the bucket has moved meanwhile, so that this result doesn't overwrite the one for the new prefix.
        self.tier_now()?;
        known.set(self.tier.id, self.host.now(), ownership.clone());
        Ok(ownership)
    }
}

/// The task with which every member checks who owns the prefix, and then updates the cluster's [`ReplacementMarker`].
/// It checks at startup, when the members' reported failures change, when its result differs from that record, and
/// otherwise every ten minutes by default.
#[derive(Debug, Default)]
pub(crate) struct PrefixOwnershipWatcher {
    /// The bucket failures that the members had reported when this member last checked who owns the prefix.
    failures: Vec<Label>,
    /// Whether the catalog marked this cluster as replaced by another cluster when this task last ran.
    saw_record: bool,
}

impl PrefixOwnershipWatcher {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let tier = &round.tier;
        let known = &round.work.tiering_state.ownership;
        let failures: Vec<Label> = tier.reports.iter().filter_map(|report| report.trouble.clone()).collect();
        // Read the replacement record before checking the prefix: only a check that began after this read may clear it.
        let record = ReplacementMarker::read(round.host.rows())?.value;
        let is_recorded = record.applies_to(tier);
        let found_replaced = || known.found_replaced_in() == Some(tier.id);
        let is_settled = failures == self.failures && is_recorded == found_replaced();
        let ownership = round.ownership(if is_settled { WATCH_BEATS } else { 0 }).await;
        if ownership.is_err() && self.saw_record && !is_recorded {
            // Another member has cleared the catalog's record that the cluster was replaced, so that member's ownership
            // check is newer. Drop this member's cached result.
            known.forget_result();
        }
        self.saw_record = is_recorded;
        // The ownership check couldn't finish, so retry soon. It may have found an unknown checkpoint or restore point,
        // and needs a leader to find out which cluster saved it.
        if matches!(ownership, Err(TieringError::Cluster(_) | TieringError::Outdated)) {
            return Ok(1);
        }
        let updated = match (is_recorded, found_replaced()) {
            (false, true) => {
                // End the wait for the startup ownership check now, because committing the replacement record may have
                // to wait for a quorum. This is safe: this member already refuses writes.
                known.end_startup();
                round.member.change_reference(record.set(tier)).await
            }
            (true, false) if ownership.is_ok() => round.member.change_reference(record.clear()).await,
            _ => Ok(()),
        };
        known.read_record(round.host.rows())?;
        known.end_startup();
        self.saw_record |= ReplacementMarker::read(round.host.rows())?.value.applies_to(tier);
        let ownership = ownership?;
        self.failures = failures;
        ownership.require_sole().and(updated).map(|()| IDLE)
    }
}

async fn check(round: &TieringTaskRound<'_>) -> Result<PrefixOwnership, TieringError> {
    let prefix = round.prefix().await?;
    let list = async |name| Ok(prefix.list(name, manifest::parse_id).await?);
    let ((), rival, checkpoints, points) =
        try_join4(prefix.check_marker(), prefix.rival(), list(MANIFESTS), list(POINTS)).await?;
    // A checkpoint or restore point is recorded in the log before it is uploaded. So if the listing has an unknown one,
    // catch up: if it is still unknown then, another history saved it.
    let ids = || checkpoints.keys().chain(points.keys());
    let (mut tier, _) = round.tier_now()?;
    if newer_state(&tier, ids()).is_some() || checkpoints.keys().any(|id| unknown_epoch(&tier, id).is_some()) {
        round.member.catch_up().await?;
        (tier, _) = round.tier_now()?;
    }
    if let Some(id) = newer_state(&tier, ids()) {
        return Ok(PrefixOwnership::Replaced(TieringError::NewerHistory { id: id.clone() }));
    }
    Ok(match (recovered_elsewhere(round, &tier, &prefix, &checkpoints).await?, rival) {
        (PrefixOwnership::Sole, Some(key)) => PrefixOwnership::Shared(TieringError::Shared { key }),
        (ownership, _) => ownership,
    })
}

/// Finds the first of `ids` that belongs to the current epoch, but is later than every checkpoint and restore point
/// that the catalog knows of.
fn newer_state<'a>(tier: &BucketTier, ids: impl Iterator<Item = &'a String>) -> Option<&'a String> {
    let last_begun = manifest::id(tier.checkpoint_time, tier.epoch.0);
    ids.filter(|id| epoch_of(id) == Some(tier.epoch)).filter(|id| last_begun < **id).min()
}

fn unknown_epoch(tier: &BucketTier, id: &str) -> Option<ClusterHistoryEpoch> {
    epoch_of(id).filter(|epoch| !tier.owns(*epoch) && !tier.former.contains(epoch))
}

/// Looks for the checkpoints of a forced recovery, whose cluster shares this one's id and marker.
///
/// That cluster replaces this one only once it has adopted the prefix. Until then, the recovery may be a rehearsal or a
/// mistake.
async fn recovered_elsewhere(
    round: &TieringTaskRound<'_>,
    tier: &BucketTier,
    prefix: &BucketPrefix,
    checkpoints: &BTreeMap<String, u64>,
) -> Result<PrefixOwnership, TieringError> {
    let mut ownership = PrefixOwnership::Sole;
    for (id, length) in checkpoints {
        let Some(epoch) = unknown_epoch(tier, id) else { continue };
        let state = prefix.read(&manifest::key(id), 0..*length).await?.unwrap_or_default();
        let Ok(state) = manifest::BackupManifest::decode(id, &state) else { continue };
        if state.is_checkpoint && state.cluster == round.member.cluster().to_string() {
            let states = format!("{MANIFESTS}/*-{0:08x} and {POINTS}/*-{0:08x}", epoch.0);
            if prefix.has_adopted(epoch).await? {
                let keys = format!("{}, {states}", adoption_key(epoch.0));
                return Ok(PrefixOwnership::Replaced(TieringError::Adopted { keys }));
            }
            ownership = PrefixOwnership::Shared(TieringError::Shared { key: states });
        }
    }
    Ok(ownership)
}

/// For how many beats the result of an ownership check stays valid; half a minute by default.
const PROOF_BEATS: u32 = 300;

/// The number of beats between routine ownership checks. Ten minutes by default, because listings are the most
/// expensive requests.
const WATCH_BEATS: u32 = 6_000;
