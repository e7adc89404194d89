//! Runs an application in groups under seeded faults.

mod app_faults;
mod checked_app;
mod clients;
mod damage;
mod disks;
mod drills;
pub(crate) mod failure;
mod ledger;
mod link;
mod maintenance;
mod model;
mod nemesis;
mod operator;
mod preferred_leader;
mod priorities;
mod process;
pub(crate) mod report;
mod run;
mod run_state;

use core::fmt::{self, Debug};
use std::sync::Arc;

use blockraft_raft::App;
use rand::rngs::StdRng;

use crate::simulation::failure::{Failure, Invariant};
use crate::simulation::model::{AppUnderTest, difference};
use crate::simulation::report::Report;

/// A test of an [`App`] on real `RaftNode`s, in virtual time.
///
/// Each seed gives a group of one to five members, clients, and some seconds of faults: crashes, power cuts within
/// snapshots, restarts, pauses, cut links, and lost, repeated or late messages. Snapshots fail as on a full disk, and
/// one member's application is slow, hangs or fails. Log entries of running members become unreadable.
/// Meanwhile voters and learners are added, removed, wiped and replaced, and leadership is transferred.
///
/// # Invariants
///
/// - After each batch and each restore, a member's state equals that of a copy that has only applied commands, in
///   batches of one. So the outcome of [`App::apply_batch`] doesn't depend on where batches end.
/// - `apply_batch` takes every command, and returns one reply for each.
/// - All members apply the same commands in the same order, with equal log indexes and replies.
/// - An acknowledged command takes effect once, a refused command never, and any other at most once. That
///   includes a command that a client repeats at another member under the same request id.
/// - Reads and writes are linearizable.
/// - A snapshot that is written after further commands contains none of them.
/// - A [`Database`](blockraft_raft::Database) stores each position, syncs, and reaches the same state however many
///   commands share a commit.
/// - While one member's application is slow or hangs, the others serve, and every log keeps its limit.
/// - In the seeds with leader priorities, a member of the highest priority leads after the faults, and stays the leader.
/// - Nothing panics, no member stops without a cause, and every member serves after the faults.
///
/// # Causes of failures
///
/// After the faults, the seed's commands are replayed on further copies, with larger transactions, delayed snapshots
/// and restarts. Every copy must match a reference copy that applies and commits one command at a time.
///
/// A failure names its likely cause. Typical ones are:
///
/// - hash map iteration order, a clock, randomness or shared data in `apply`;
/// - an `apply_batch` whose result depends on where a batch ends;
/// - a field that a snapshot omits, old state that `restore` keeps, or a `snapshot` that reads the live state;
/// - a database that doesn't see its own uncommitted writes, writes outside the transaction, or doesn't store a cached
///   value;
/// - a `command_version` that exceeds `app_version`.
///
/// If a snapshot holds a lock that blocks `apply`, a second thread writes it after a real-time timeout. That adds a few
/// seconds to the test.
///
/// # Limits
///
/// A seed reproduces the same commands and faults as long as the versions of the crates stay the same. It doesn't
/// control the application's own randomness, such as the order of a `HashMap`: that failure may recur at another
/// command, or only in some runs. All members share one machine and a moment of real time, so a use of the date or the
/// environment goes unnoticed. Only [`with_database`](Self::with_database) checks what a database holds after a
/// restart. A [local snapshot](App::local_snapshot) is restored only into the running copy that wrote it, never after a
/// restart.
#[must_use]
pub struct Simulation {
    model: Arc<AppUnderTest>,
    seeds: Box<dyn Iterator<Item = u64>>,
}

impl Simulation {
    /// Creates a simulation. `new_app` must return an empty application that shares no state with other instances, and
    /// `command` generates a random command.
    ///
    /// Each seed runs a few hundred commands. Draw keys from a small set, so that commands affect the same keys.
    pub fn new<A: App<Reply: PartialEq + Debug> + PartialEq + Debug>(
        new_app: impl Fn() -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng) -> A::Command + Send + Sync + 'static,
    ) -> Self {
        Self::of(AppUnderTest::new(|| (), move |()| new_app(), move |rng, _| command(rng), difference))
    }

    /// As [`new`](Self::new), but compares states by `fingerprint`, for example by the rows of a database.
    pub fn with_fingerprint<A: App<Reply: PartialEq + Debug>, F: PartialEq + Debug>(
        new_app: impl Fn() -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng) -> A::Command + Send + Sync + 'static,
        fingerprint: impl Fn(&A) -> F + Send + Sync + 'static,
    ) -> Self {
        Self::with_state(new_app, move |rng, _| command(rng), fingerprint)
    }

    /// As [`with_fingerprint`](Self::with_fingerprint), but `command` sees the group's newest state.
    ///
    /// Use it for commands that need a value from the state, such as an id or a lease token. Other commands may be
    /// applied before the generated one.
    pub fn with_state<A: App<Reply: PartialEq + Debug>, F: PartialEq + Debug>(
        new_app: impl Fn() -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng, &A) -> A::Command + Send + Sync + 'static,
        fingerprint: impl Fn(&A) -> F + Send + Sync + 'static,
    ) -> Self {
        Self::of(AppUnderTest::new(
            || (),
            move |()| new_app(),
            command,
            move |found, expected| difference(&fingerprint(found), &fingerprint(expected)),
        ))
    }

    /// As [`with_state`](Self::with_state), but also restarts an application that has a database.
    ///
    /// `new_storage` creates an empty location for one database, such as a temporary directory, and `open` starts the
    /// application there. To restart it, the simulation drops it, perhaps in the middle of a transaction, and calls
    /// `open` again. The database may then have lost the commits since the last `sync`, but never a part of one.
    ///
    /// The generator and the fingerprint are never called during a transaction.
    #[doc(alias = "reopen", alias = "restart")]
    pub fn with_database<S: Send + Sync + 'static, A: App<Reply: PartialEq + Debug>, F: PartialEq + Debug>(
        new_storage: impl Fn() -> S + Send + Sync + 'static,
        open: impl Fn(&S) -> A + Send + Sync + 'static,
        command: impl Fn(&mut StdRng, &A) -> A::Command + Send + Sync + 'static,
        fingerprint: impl Fn(&A) -> F + Send + Sync + 'static,
    ) -> Self {
        let mut model = AppUnderTest::new(new_storage, open, command, move |found, expected| {
            difference(&fingerprint(found), &fingerprint(expected))
        });
        model.can_reopen = true;
        Self::of(model)
    }

    fn of(model: AppUnderTest) -> Self {
        Self { model: Arc::new(model), seeds: Box::new(0..100) }
    }

    /// Replaces the default seeds, `0..100`.
    pub fn seeds(self, seeds: impl IntoIterator<Item = u64, IntoIter: 'static>) -> Self {
        Self { seeds: Box::new(seeds.into_iter()), ..self }
    }

    /// Runs one seed after the other.
    ///
    /// # Errors
    /// The first violated invariant.
    ///
    /// # Panics
    /// Without seeds, and within a tokio runtime.
    pub fn check(mut self) -> Result<Report, Failure> {
        assert!(
            tokio::runtime::Handle::try_current().is_err(),
            "a simulation has its own runtime: use a plain `#[test]`"
        );
        let report = self.seeds.try_fold(Report::default(), |report, seed| {
            Invariant::Runs
                .catching(|| run::run(&self.model, seed, report))
                .map_err(|violation| Failure { seed, violation })
        })?;
        assert!(report.seeds > 0, "a simulation needs at least one seed");
        Ok(report)
    }
}

impl Debug for Simulation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Simulation").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod database_tests;
#[cfg(test)]
mod tests;
