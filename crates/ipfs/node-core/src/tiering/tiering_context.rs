//! The state that the tiering tasks of one member share.

use core::time::Duration;
use std::sync::Arc;

use blockraft_catalog::tiering::{BucketTier, CommandPosition, TierPhase, TieringChange};
use parking_lot::Mutex;

use crate::tiering::error::TieringError;
use crate::tiering::host::{TieringHost, TieringMember};
use crate::tiering::orphans::OrphanTracker;
use crate::tiering::policy::TieringPolicy;
use crate::tiering::prefix::BucketPrefix;
use crate::tiering::tiering_state::TieringState;
use crate::tiering::upload::PackUploader;

pub(crate) struct TieringContext {
    pub(crate) member: Arc<dyn TieringMember>,
    pub(crate) tiering_state: Arc<TieringState>,
    pub(crate) uploader: PackUploader,
    /// Held while queued blocks are packed, so that no block is uploaded twice.
    pub(crate) queue_lock: tokio::sync::Mutex<()>,
    /// Held during a check of the prefix, so that concurrent tasks share its result.
    pub(crate) check_lock: tokio::sync::Mutex<()>,
    pub(crate) orphans: Mutex<OrphanTracker>,
    /// The [detach command](BucketTier::since) for which this member has fetched all blocks back.
    pub(crate) fetched_back: Mutex<Option<CommandPosition>>,
}

/// The context for one round (iteration) of a tiering task, with the bucket's record and the settings as of its start.
pub(crate) struct TieringTaskRound<'a> {
    pub(crate) work: &'a TieringContext,
    pub(crate) member: &'a dyn TieringMember,
    pub(crate) host: &'a dyn TieringHost,
    pub(crate) tier: BucketTier,
    /// The catalog position at which `tier` was read. All later catalog reads see this state or a later one.
    pub(crate) seen: CommandPosition,
    pub(crate) policy: TieringPolicy,
}

/// How long a task pauses before its next round, in multiples of `TieringPolicy::beat`.
pub(crate) type PauseBeats = u32;

/// The pause between two rounds of a task that only polls the catalog, in beats (100 ms by default).
pub(crate) const IDLE: PauseBeats = 10;

impl TieringContext {
    /// Creates the context for a task's next round; `None` if the bucket isn't in one of `phases`, or the task has to
    /// pause.
    pub(crate) fn round(&self, phases: &[TierPhase]) -> Result<Option<TieringTaskRound<'_>>, TieringError> {
        let member = &*self.member;
        let found = self.member.rows().tier()?;
        let seen = CommandPosition::end_of(found.position.index);
        let policy = member.policy();
        let tier = found.value.filter(|tier| phases.contains(&tier.phase));
        // The tasks that change packs and checkpoints pause during a move to another bucket, and after another cluster
        // has replaced this one.
        let pauses = |tier: &BucketTier| tier.is_moving() || self.tiering_state.replaced_in() == Some(tier.id);
        let tier = tier.filter(|tier| !pauses(tier) || phases != [TierPhase::Attached]);
        Ok(tier.map(|tier| TieringTaskRound { work: self, member, host: member, tier, seen, policy }))
    }
}

impl TieringTaskRound<'_> {
    pub(crate) async fn change(&self, change: TieringChange) -> Result<CommandPosition, TieringError> {
        self.host.change(&self.tier, change).await
    }

    pub(crate) async fn prefix(&self) -> Result<BucketPrefix, TieringError> {
        self.host.prefix(&self.tier).await
    }

    /// Fails while the catalog can't be trusted to prove that an object is unneeded.
    pub(crate) fn trust_catalog(&self) -> Result<(), TieringError> {
        let cause = "the members' catalogs differ or have wrong counts: see `blockraft status`";
        if self.host.rows().is_suspect()? { Err(TieringError::Local(cause.to_owned())) } else { Ok(()) }
    }

    /// Reads the bucket's current catalog record, and the position of that read. Fails if the attachment or its phase
    /// has changed since the round began.
    pub(crate) fn tier_now(&self) -> Result<(BucketTier, CommandPosition), TieringError> {
        let found = self.host.rows().tier()?;
        let tier = found.value.filter(|tier| tier.id == self.tier.id && tier.phase == self.tier.phase);
        Ok((tier.ok_or(TieringError::Outdated)?, CommandPosition::end_of(found.position.index)))
    }

    /// Whether `time` has passed since `since`, or the clock has gone back.
    pub(crate) fn has_passed(&self, since: Option<Duration>, time: Duration) -> bool {
        since.is_none_or(|since| time <= self.host.now().abs_diff(since))
    }
}
