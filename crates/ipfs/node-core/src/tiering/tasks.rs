//! A member's background tasks for tiered storage, each of which runs in rounds.

use core::fmt;
use core::pin::pin;
use std::sync::Arc;

use blockraft_catalog::tiering::TierPhase;
use futures::future::{BoxFuture, FutureExt, join_all, join5, ready, select};
use parking_lot::Mutex;
use tracing::{info, warn};

use crate::tiering::backlog::PACKING;
use crate::tiering::checkpoint::Checkpointer;
use crate::tiering::error::TieringError;
use crate::tiering::eviction::Evictor;
use crate::tiering::expiry::RestorePointExpirer;
use crate::tiering::fetch_back::BlockFetcher;
use crate::tiering::guard::PrefixOwnershipWatcher;
use crate::tiering::host::TieringMember;
use crate::tiering::ownership::KnownPrefixOwnership;
use crate::tiering::pack_compaction::PackCompactor;
use crate::tiering::promotion::store_promotions;
use crate::tiering::queue::QueuedBlockPacker;
use crate::tiering::refill::LocalStoreRefiller;
use crate::tiering::report::{self, StatusReporter};
use crate::tiering::scrub::Scrubber;
use crate::tiering::sweep::BucketSweeper;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringContext, TieringTaskRound};
use crate::tiering::tiering_state::TieringState;
use crate::tiering::upload::PackUploader;
use crate::tiering::{checkpoint, purge};

/// One member's background tasks for the cluster's bucket. Without a bucket, the tasks only poll the catalog.
pub struct TieringTasks(TieringContext);

/// The function that runs one round (iteration) of a task with the state `S`, and returns the pause until the next.
type TaskStep<S> = for<'a> fn(&'a mut S, &'a TieringTaskRound<'a>) -> BoxFuture<'a, Result<PauseBeats, TieringError>>;

impl TieringTasks {
    /// Creates the tasks of `member`.
    #[must_use]
    pub fn new(member: Arc<dyn TieringMember>, tiering_state: Arc<TieringState>) -> Self {
        let uploader = PackUploader::default();
        let queue_lock = tokio::sync::Mutex::new(());
        let (check_lock, orphans) = Default::default();
        Self(TieringContext {
            member,
            tiering_state,
            uploader,
            queue_lock,
            check_lock,
            orphans,
            fetched_back: Mutex::default(),
        })
    }

    /// Runs the tasks that every member needs. Never returns.
    pub async fn serve(&self) {
        let in_use = &[TierPhase::Probing, TierPhase::Attached, TierPhase::Detaching];
        let reports = self.repeat("reporting", in_use, |state: &mut StatusReporter, round| state.round(round).boxed());
        // Fetching and eviction share one task, so that no eviction runs while blocks are being fetched back.
        let copies = self.repeat(
            "keeping copies",
            &[TierPhase::Attached, TierPhase::Detaching],
            |(fetcher, refiller, evictor): &mut (BlockFetcher, LocalStoreRefiller, Evictor), round| match round
                .tier
                .phase
            {
                TierPhase::Detaching => fetcher.round(round).boxed(),
                // Neither evict nor fetch: this cluster was replaced, and its successor may delete the packs.
                _ if round.work.tiering_state.replaced_in() == Some(round.tier.id) => ready(Ok(IDLE)).boxed(),
                _ if round.policy.local_bytes.is_none() => refiller.round(round).boxed(),
                _ => {
                    (*refiller, *round.work.tiering_state.lacking_bytes.lock()) = Default::default();
                    evictor.round(round).boxed()
                }
            },
        );
        let copies = async {
            self.0.tiering_state.ownership.started().await;
            copies.await;
        };
        join5(self.watch_prefix(), self.follow_replacement(), reports, copies, store_promotions(&self.0)).await;
    }

    async fn watch_prefix(&self) {
        let member = &self.0.member;
        let phases = &[TierPhase::Attached, TierPhase::Detaching];
        let has_bucket = || matches!(self.0.round(phases), Ok(Some(_)));
        // Catch up before concluding that there is no bucket: after a crash, the catalog may not have applied the
        // attach command yet.
        while !has_bucket() && member.catch_up().await.is_err() {
            member.sleep(member.policy().beat).await;
        }
        if !has_bucket() {
            self.0.tiering_state.ownership.end_startup();
        }
        self.repeat("checking the prefix", phases, |state: &mut PrefixOwnershipWatcher, round| {
            state.round(round).boxed()
        })
        .await;
    }

    /// Keeps the member's copy of the cluster's replacement record up to date, even while its own checks of the bucket
    /// are slow or fail.
    async fn follow_replacement(&self) {
        let member = &self.0.member;
        let known = &self.0.tiering_state.ownership;
        let _release = StopNotificationGuard(known);
        loop {
            let is_current = known.is_informed() || self.catch_up_and_check().await.is_ok();
            if is_current && known.read_record(member.rows()).is_ok() {
                known.mark_informed();
            }
            member.sleep(member.policy().beat * if is_current { IDLE } else { 1 }).await;
        }
    }

    /// Catches up with the log, and only then checks who owns the prefix, with a timeout. After a crash or downtime,
    /// the catalog may lack the replacement record, or refer to a bucket that the cluster no longer uses.
    async fn catch_up_and_check(&self) -> Result<(), TieringError> {
        let member = &self.0.member;
        member.catch_up().await?;
        let Some(round) = self.0.round(&[TierPhase::Attached, TierPhase::Detaching])? else { return Ok(()) };
        // Let the ownership check time out only if there is a leader, which `catch_up` confirms. A check that has found
        // an unknown checkpoint waits for a leader, and that wait must not be mistaken for an unresponsive bucket.
        let timeout = member.sleep(TieringState::FIRST_CHECK_TIMEOUT).then(|()| member.catch_up());
        let result = select(pin!(round.check_prefix()), timeout).await.factor_first().0;
        match result {
            Err(TieringError::Cluster(_) | TieringError::Outdated) => result,
            // Ignore bucket failures here: `PrefixOwnershipWatcher` reports them.
            _ => Ok(()),
        }
    }

    /// Runs the leader's tasks. Never returns.
    pub async fn lead(&self) {
        let member = &self.0.member;
        let attached = &[TierPhase::Attached];
        // Catch up first: a catalog that hasn't applied a forced recovery yet would mistake the lost members' objects
        // for its own.
        while !matches!(self.0.round(&[TierPhase::Attached, TierPhase::Detaching]), Ok(Some(_)))
            || member.catch_up().await.is_err()
        {
            member.sleep(member.policy().beat * IDLE).await;
        }
        self.0.tiering_state.ownership.started().await;
        self.0.tiering_state.ownership.informed().await;
        join_all([
            self.repeat(PACKING, attached, |state: &mut QueuedBlockPacker, round| state.round(round).boxed()),
            self.repeat(checkpoint::TASK, attached, |state: &mut Checkpointer, round| state.round(round).boxed()),
            self.repeat("removing restore points", attached, |state: &mut RestorePointExpirer, round| {
                state.round(round).boxed()
            }),
            self.repeat("tidying packs", attached, |state: &mut PackCompactor, round| state.round(round).boxed()),
            self.repeat("sweeping", attached, |state: &mut BucketSweeper, round| state.round(round).boxed()),
            self.repeat("purging", attached, |(): &mut (), round| purge::round(round).boxed()),
            self.repeat("scrubbing", attached, |state: &mut Scrubber, round| state.round(round).boxed()),
            self.repeat("detaching", &[TierPhase::Detaching], |(): &mut (), round| {
                report::end_detachment(round).boxed()
            }),
        ])
        .await;
    }

    fn repeat<S: Default + Send + 'static>(
        &self,
        task: &'static str,
        phases: &'static [TierPhase],
        step: TaskStep<S>,
    ) -> BoxFuture<'_, ()> {
        let work = &self.0;
        let rounds = async move {
            let mut state = S::default();
            let mut failures = 0_u32;
            let failure = TaskFailure(&work.tiering_state, task);
            loop {
                let done = match work.round(phases) {
                    Ok(Some(round)) => step(&mut state, &round).await,
                    Ok(None) => {
                        state = S::default();
                        Ok(IDLE)
                    }
                    Err(error) => Err(error),
                };
                failures = if done.is_ok() { 0 } else { failures.saturating_add(1) };
                failure.note(done.as_ref().err());
                let beats = done.unwrap_or(1 << failures.min(BACKOFF_DOUBLINGS));
                work.member.sleep(work.member.policy().beat * beats).await;
            }
        };
        rounds.boxed()
    }
}

impl fmt::Debug for TieringTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TieringTasks").finish_non_exhaustive()
    }
}

/// When dropped as the member stops, wakes the writes that wait for the first ownership check, so that they fail at
/// once.
struct StopNotificationGuard<'a>(&'a KnownPrefixOwnership);

impl Drop for StopNotificationGuard<'_> {
    fn drop(&mut self) {
        self.0.mark_informed();
    }
}

/// The recorded failure of a task, which is cleared when the task ends.
struct TaskFailure<'a>(&'a TieringState, &'static str);

impl TaskFailure<'_> {
    fn note(&self, error: Option<&TieringError>) {
        let Self(tiering_state, task) = *self;
        match error {
            // Don't report these errors: they come from elections and other changes in the cluster, not from the
            // bucket.
            Some(TieringError::Outdated | TieringError::Cluster(_)) => {}
            Some(error) if !tiering_state.note(task, Some(error.to_string())) => {
                warn!(chore = task, %error, "bucket_chore_failed");
            }
            None if tiering_state.note(task, None) => info!(chore = task, "bucket_chore_works"),
            Some(_) | None => {}
        }
    }
}

impl Drop for TaskFailure<'_> {
    fn drop(&mut self) {
        self.0.note(self.1, None);
    }
}

/// The backoff of a failing task doubles up to 64 beats.
const BACKOFF_DOUBLINGS: u32 = 6;
