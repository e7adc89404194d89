//! Replays a run's commands to check transactions, restarts and frozen snapshots.
//!
//! Each copy of the application is treated differently from the previous copy in one respect only, so the first copy
//! that goes wrong identifies the cause.

use core::ops::RangeInclusive;
use std::sync::mpsc::{self, RecvTimeoutError};

use rand::RngExt;
use rand::rngs::StdRng;

use crate::simulation::checked_app::InvariantChecker;
use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::model::{AppInstance, write_snapshot};

pub(crate) fn run_drills(checker: &InvariantChecker, rng: &mut StdRng) -> Result<(), InvariantViolation> {
    let model = &checker.model;
    let total = checker.replies.lock().len();
    let mut drills = AppReplayChecks { checker, reference: model.create()?, count: 0 };
    let mut batched = model.create()?;
    let mut restarted = Vec::new();
    if model.can_reopen {
        restarted = vec![(model.create()?, Invariant::Loads), (model.create()?, Invariant::Atomic)];
    }
    // Start with a commit without commands, as a member does for its group's first log entry.
    batched.commit_nothing()?;
    while drills.count < total {
        let batch = drills.count + 1..=total.min(drills.count + rng.random_range(1..=BATCH_MAX));
        let [freezes, syncs, restarts] = [(); 3].map(|()| drills.count == 0 || rng.random_ratio(1, 8));
        if freezes {
            drills.advance_during_snapshot(batch.clone(), &batched)?;
        } else {
            drills.advance(batch.clone())?;
        }
        let what = format!("with commands {} to {} in one transaction", batch.start(), batch.end());
        let invariant = if batched.has_database() { Invariant::SeesOwnWrites } else { Invariant::Deterministic };
        invariant.blamed(&what, || drills.catch_up(&mut batched))?;
        checker.report.lock().shared_transactions += u64::from(batched.has_database() && batch.start() < batch.end());
        if syncs {
            batched.commit_nothing()?;
            batched.sync()?;
        }
        for (mut copy, invariant) in core::mem::take(&mut restarted) {
            invariant.blamed("some commands after a restart", || drills.catch_up(&mut copy))?;
            if syncs {
                copy.sync()?;
            }
            if restarts {
                let uncommitted = if invariant == Invariant::Atomic { BATCH_MAX.min(total - drills.count) } else { 0 };
                copy = drills.restart(copy, uncommitted, invariant)?;
            }
            restarted.push((copy, invariant));
        }
    }
    drills.restore_local_snapshot(batched)?;
    if model.can_reopen { drills.restart_around_restore() } else { Ok(()) }
}

struct AppReplayChecks<'a> {
    checker: &'a InvariantChecker,
    /// The reference copy of the application, which commits after every command and never restores or restarts.
    reference: AppInstance,
    /// The number of commands that `reference` has applied.
    count: usize,
}

impl AppReplayChecks<'_> {
    fn advance(&mut self, mut batch: RangeInclusive<usize>) -> Result<(), InvariantViolation> {
        self.count = *batch.end();
        batch.try_for_each(|count| self.checker.step(&mut self.reference, count, Invariant::Deterministic))
    }

    /// Takes a snapshot, applies `batch`, and only then writes the snapshot. Checks that it still has the state of
    /// `before`.
    fn advance_during_snapshot(
        &mut self,
        batch: RangeInclusive<usize>,
        before: &AppInstance,
    ) -> Result<(), InvariantViolation> {
        let what = format!("with a snapshot taken after command {} and written after {}", self.count, batch.end());
        let snapshot = self.reference.app.freeze();
        let timeout = &self.checker.model.blocked_timeout;
        // Write the snapshot on another thread, after the next commands are applied or a timeout expires. The timeout
        // prevents a deadlock if the snapshot freezes the state by holding a lock, which blocks `apply` until it is
        // written.
        let written = std::thread::scope(|scope| {
            let (applying, applied) = mpsc::channel::<()>();
            let writer = scope.spawn(move || {
                let mut timeout = timeout.lock();
                if applied.recv_timeout(*timeout) == Err(RecvTimeoutError::Timeout) {
                    *timeout /= 2;
                }
                Invariant::Frozen.catching(|| write_snapshot(snapshot))
            });
            self.advance(batch)?;
            drop(applying);
            Ok(writer.join().expect("the writer catches panics"))
        })?;
        self.checker.report.lock().delayed_snapshots += 1;
        let check = |bytes: Vec<u8>| {
            let mut copy = self.checker.model.create()?;
            copy.app.replace(&bytes)?;
            copy.commit(before.committed)?;
            self.compare(&copy, before)
        };
        Invariant::Frozen.blamed(&what, || check(written?)).or_else(|violation| {
            Invariant::Restores.blamed("after restoring a snapshot", || check(write_snapshot(before.app.freeze())?))?;
            Err(violation)
        })
    }

    /// Applies, in one transaction, the run's commands that `copy` hasn't committed yet, and compares the result with
    /// the reference copy.
    fn catch_up(&self, copy: &mut AppInstance) -> Result<(), InvariantViolation> {
        if copy.committed < self.count {
            self.apply(copy, self.count)?;
            copy.commit(self.count)?;
        }
        self.compare(copy, &self.reference)
    }

    fn apply(&self, copy: &mut AppInstance, last: usize) -> Result<(), InvariantViolation> {
        (copy.committed + 1..=last)
            .try_for_each(|count| self.checker.apply(copy, count..=count, Invariant::Deterministic))
    }

    fn restart(
        &self,
        mut copy: AppInstance,
        uncommitted: usize,
        invariant: Invariant,
    ) -> Result<AppInstance, InvariantViolation> {
        let what = format!("after a restart with {} committed and {uncommitted} uncommitted commands", self.count);
        // Apply commands without committing them, so that the restart interrupts a transaction. Ignore failures here:
        // the copies that do commit these commands detect wrong replies, and can identify the cause.
        let _checked_later = invariant.catching(|| self.apply(&mut copy, self.count + uncommitted));
        let mut copy = invariant.blamed(&what, || Ok(copy.reopen()))?;
        copy.resume()?;
        invariant.blamed(&what, || self.catch_up(&mut copy))?;
        let mut report = self.checker.report.lock();
        report.reopened_databases += 1;
        report.interrupted_transactions += u64::from(uncommitted > 0);
        Ok(copy)
    }

    /// Checks that `copy` can restore its own local snapshot. Such a snapshot is valid only on the storage that wrote
    /// it.
    fn restore_local_snapshot(&self, mut copy: AppInstance) -> Result<(), InvariantViolation> {
        if copy.has_database() {
            return Ok(());
        }
        Invariant::RestoresLocal.blamed("with a local snapshot", || {
            let Some(snapshot) = copy.app.freeze_local() else { return Ok(()) };
            copy.app.replace(&write_snapshot(snapshot)?)?;
            self.compare(&copy, &self.reference)
        })
    }

    /// Checks that a restored snapshot survives restarts: one between the restore and its commit, and another after the
    /// sync.
    fn restart_around_restore(&self) -> Result<(), InvariantViolation> {
        Invariant::StoresRestored.blamed("after restoring a snapshot", || {
            let mut copy = self.checker.model.create()?;
            let bytes = write_snapshot(self.reference.app.freeze())?;
            copy.app.replace(&bytes)?;
            copy = copy.reopen();
            copy.app.replace(&bytes)?;
            copy.commit(self.count)?;
            copy.sync()?;
            self.restart(copy, 0, Invariant::StoresRestored).map(drop)
        })
    }

    fn compare(&self, found: &AppInstance, expected: &AppInstance) -> Result<(), InvariantViolation> {
        let both = (self.checker.model.compare_states)(&*found.app, &*expected.app);
        both.map_or(Ok(()), |both| Err(Invariant::Deterministic.broken(format_args!("the state is wrong{both}"))))
    }
}

/// The maximum number of commands in one transaction.
const BATCH_MAX: usize = 8;
