//! Wraps a member's application, and compares it with a twin: a reference copy that applies one command at a time and
//! never restores a snapshot.

use core::ops::RangeInclusive;
use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;

use blockraft_raft::{App, Database, Deduplicated, LogIndex, NodeId, RaftNode, RequestTable, Snapshot, SnapshotReader};
use parking_lot::Mutex;
use rand::rngs::StdRng;
use tokio::sync::mpsc;
use tokio::time::Instant;

use crate::simulation::failure::{Invariant, InvariantViolation};
use crate::simulation::ledger::CommandLedger;
use crate::simulation::model::{AppInstance, AppUnderTest, Reply, write_snapshot};
use crate::simulation::report::Report;

pub(crate) type SimulatedNode = RaftNode<Deduplicated<CheckedApp>>;

/// Checks the invariants of a run. It is shared by the run's `CheckedApp`s and clients.
pub(crate) struct InvariantChecker {
    pub(crate) model: Arc<AppUnderTest>,
    pub(crate) ledger: Mutex<CommandLedger>,
    /// The first reply that each command produced, in the order in which the commands were applied.
    pub(crate) replies: Mutex<Vec<Reply>>,
    /// A copy of the application that follows the newest state, and is passed to the command generator.
    pub(crate) latest: Mutex<Option<AppInstance>>,
    pub(crate) snapshots: Mutex<SnapshotRecords>,
    pub(crate) app_faults: Mutex<BTreeMap<NodeId, AppFault>>,
    pub(crate) report: Mutex<Report>,
    pub(crate) violations: mpsc::Sender<InvariantViolation>,
}

impl InvariantChecker {
    /// Ends the run with `violation`.
    pub(crate) fn fail(&self, violation: InvariantViolation) {
        let _only_the_first_counts = self.violations.try_send(violation);
    }

    /// Runs `work` unless an invariant is violated already. An error or a panic ends the run.
    pub(crate) fn check<T>(&self, work: impl FnOnce() -> Result<T, InvariantViolation>) -> Option<T> {
        if self.violations.capacity() == 0 {
            return None;
        }
        Invariant::NeverPanics.catching(work).map_err(|violation| self.fail(violation)).ok()
    }

    /// Generates a command based on the newest state that any member has reached. Returns its ticket, which is its id
    /// in the ledger, and the application version that it needs.
    pub(crate) fn generate(&self, rng: &mut StdRng) -> Result<(usize, u32), InvariantViolation> {
        let mut slot = self.latest.lock();
        let count = self.replies.lock().len();
        let latest = slot.take().map_or_else(|| self.model.create(), Ok)?;
        let latest = slot.insert(latest);
        (latest.committed + 1..=count).try_for_each(|count| self.step(latest, count, Invariant::Deterministic))?;
        let (command, version) = (self.model.command)(rng, &*latest.app)?;
        Ok((self.ledger.lock().submit(command), version))
    }

    pub(crate) fn step(
        &self,
        replica: &mut AppInstance,
        count: usize,
        invariant: Invariant,
    ) -> Result<(), InvariantViolation> {
        self.apply(replica, count..=count, invariant)?;
        replica.commit(count)
    }

    /// Applies the commands with the numbers in `batch` to `replica` in one call. Reports a violation of `invariant` if
    /// a reply differs from the first reply to the same command.
    pub(crate) fn apply(
        &self,
        replica: &mut AppInstance,
        batch: RangeInclusive<usize>,
        invariant: Invariant,
    ) -> Result<(), InvariantViolation> {
        let commands = Vec::from_iter(batch.clone().map(|count| self.ledger.lock().command(count)));
        for (count, reply) in batch.zip(replica.app.execute(&commands)?) {
            let mut replies = self.replies.lock();
            match replies.get(count - 1).map(|first| (self.model.compare_replies)(&*reply, &**first)) {
                Some(Some(both)) => {
                    return Err(invariant.broken(format_args!("the replies to command {count} differ{both}")));
                }
                Some(None) => {}
                None => replies.push(reply),
            }
        }
        Ok(())
    }

    fn replay(&self, count: usize) -> Result<AppInstance, InvariantViolation> {
        let mut replica = self.model.create()?;
        (1..=count).try_for_each(|count| self.step(&mut replica, count, Invariant::Deterministic))?;
        Ok(replica)
    }
}

/// A fault that is injected into a member's application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum AppFault {
    SlowApply,
    /// The application hangs in `apply`, or in a read that keeps `apply` waiting.
    HangingApply,
    HangingSnapshot,
    HangingRestore,
    FailingSnapshot,
}

#[derive(Default)]
pub(crate) struct SnapshotRecords {
    /// The application's real snapshots, keyed by the number of commands applied. The snapshot that a member stores
    /// contains only that number, so that the order of a hash map affects neither `compare_replicas` nor the run.
    bytes: BTreeMap<usize, Vec<u8>>,
    pub(crate) are_failing: bool,
    pub(crate) last_failure: Option<Instant>,
}

/// The content of the simulated database of a `CheckedApp`.
#[derive(Clone, Default)]
pub(crate) struct DatabaseContents {
    count: usize,
    position: Option<Vec<u8>>,
    requests: EncodedRequests,
}

type EncodedRequests = Arc<BTreeMap<u64, Vec<u8>>>;

/// The state of a simulated member's application that outlasts the member's process, and is kept outside its Raft
/// storage.
#[derive(Default)]
pub(crate) struct PersistedState {
    /// Whether the `CheckedApp` acts as a database.
    pub(crate) is_database: bool,
    pub(crate) committed: DatabaseContents,
    pub(crate) synced: DatabaseContents,
    /// Whether the current process has finished loading its stored state. A restore after that installs another
    /// member's snapshot.
    pub(crate) is_loaded: bool,
    /// If set, the next call of `apply_batch` or `restore` fails, provided that it happens before this time.
    pub(crate) fails_before: Option<Instant>,
    highest_count: usize,
}

pub(crate) struct CheckedApp {
    node: NodeId,
    checker: Arc<InvariantChecker>,
    persisted: Arc<Mutex<PersistedState>>,
    replica: AppInstance,
    twin: AppInstance,
    /// The batches that `replica` has applied since its start or its last restore, each as a range of command numbers.
    batches: Vec<RangeInclusive<usize>>,
    requests: EncodedRequests,
    /// The invariant to report as violated if `replica` and `twin` differ.
    suspect: Invariant,
    pub(crate) count: usize,
}

impl CheckedApp {
    pub(crate) fn new(
        node: NodeId,
        checker: Arc<InvariantChecker>,
        persisted: Arc<Mutex<PersistedState>>,
    ) -> Result<Self, InvariantViolation> {
        persisted.lock().is_loaded = false;
        let DatabaseContents { count, requests, .. } = persisted.lock().committed.clone();
        let replica = checker.replay(count)?;
        let twin = checker.replay(count)?;
        Ok(Self {
            node,
            checker,
            persisted,
            replica,
            twin,
            batches: Vec::new(),
            requests,
            suspect: Invariant::Deterministic,
            count,
        })
    }

    /// Advances the twin and then the replica to the state after `count` commands, and compares the two.
    fn change(
        &mut self,
        what: &str,
        change_twin: impl FnOnce(&mut Self) -> Result<(), InvariantViolation>,
        change_replica: impl FnOnce(&mut Self) -> Result<(), InvariantViolation>,
    ) {
        Arc::clone(&self.checker).check(|| {
            change_twin(self)?;
            let changed = Invariant::NeverPanics.catching(|| {
                change_replica(self)?;
                self.replica.commit(self.count)?;
                self.compare(&self.replica, what)
            });
            changed.map_err(|violation| self.diagnose(violation))
        });
        let mut persisted = self.persisted.lock();
        persisted.highest_count = persisted.highest_count.max(self.count);
    }

    /// Finds the cause of `violation` by replaying the commands: first one by one, then with the replica's
    /// transactions, then also with its batches. The first replay that fails identifies the invariant.
    fn diagnose(&self, violation: InvariantViolation) -> InvariantViolation {
        let fails = |replay: &dyn Fn() -> Result<AppInstance, InvariantViolation>| {
            Invariant::NeverPanics.catching(|| self.compare(&replay()?, "")).is_err()
        };
        let (invariant, situation) = if ![self.suspect, Invariant::NeverPanics].contains(&violation.invariant) {
            return violation;
        } else if (0..REPLAYS).any(|_| fails(&|| self.checker.replay(self.count))) {
            (Invariant::Deterministic, "")
        } else if fails(&|| self.replay_transactions(1)) {
            (Invariant::SeesOwnWrites, "with several commands in one transaction, ")
        } else if fails(&|| self.replay_transactions(usize::MAX)) {
            (Invariant::Batches, "with several commands in one batch, ")
        } else {
            return violation;
        };
        invariant.broken(format_args!("{situation}{}", violation.finding))
    }

    /// Replays the commands on a new copy of the application. It commits where the replica did, and applies up to
    /// `batch_max` commands per call.
    fn replay_transactions(&self, batch_max: usize) -> Result<AppInstance, InvariantViolation> {
        let mut copy = self.checker.replay(self.batches.first().map_or(self.count, |batch| batch.start() - 1))?;
        for batch in &self.batches {
            for first in batch.clone().step_by(batch_max) {
                let last = first.saturating_add(batch_max - 1).min(*batch.end());
                self.checker.apply(&mut copy, first..=last, self.suspect)?;
            }
            copy.commit(*batch.end())?;
        }
        Ok(copy)
    }

    fn compare(&self, replica: &AppInstance, what: &str) -> Result<(), InvariantViolation> {
        let Some(both) = (self.checker.model.compare_states)(&*replica.app, &*self.twin.app) else { return Ok(()) };
        let Self { node, count, suspect, .. } = self;
        Err(suspect.broken(format_args!(
            "after {what} {count}, member {node} differs from a copy that applied the same commands{both}"
        )))
    }

    fn fail_if_due(&self) -> io::Result<()> {
        let is_due = self.persisted.lock().fails_before.take().is_some_and(|end| Instant::now() < end);
        if is_due { Err(io::Error::other(INJECTED_FAILURE)) } else { Ok(()) }
    }

    fn count_restore(&self) {
        let mut report = self.checker.report.lock();
        let persisted = self.persisted.lock();
        if persisted.is_loaded {
            report.installed_snapshots += 1;
        } else {
            report.starts_from_snapshots += 1;
            report.interrupted_installations += u64::from(persisted.highest_count < self.count);
        }
    }
}

impl App for CheckedApp {
    /// The real command's ticket in the ledger, the application version that it needs, and padding that fills the log.
    type Command = (usize, u32, String);
    /// The number of commands applied so far, including the one that gets this reply.
    type Reply = usize;

    fn apply(&mut self, _: Self::Command) -> usize {
        self.checker.fail(Invariant::Runs.broken("a member called `apply` instead of `apply_batch`"));
        self.count
    }

    fn apply_batch(&mut self, commands: &mut dyn Iterator<Item = (LogIndex, Self::Command)>) -> io::Result<Vec<usize>> {
        self.fail_if_due()?;
        let commands = Vec::from_iter(commands);
        let batch = self.count + 1..=self.count + commands.len();
        self.checker.report.lock().multi_command_batches += u64::from(commands.len() > 1);
        self.count = *batch.end();
        self.batches.push(batch.clone());
        self.change(
            "command",
            |Self { checker, twin, .. }| {
                batch.clone().zip(commands).try_for_each(|(count, (index, (ticket, ..)))| {
                    checker.ledger.lock().applied(ticket, count)?;
                    checker.ledger.lock().indexed(count, index)?;
                    checker.step(twin, count, Invariant::Deterministic)
                })
            },
            |Self { checker, replica, suspect, .. }| checker.apply(replica, batch.clone(), *suspect),
        );
        Ok(batch.collect())
    }

    fn snapshot(&self) -> Snapshot {
        let checker = Arc::clone(&self.checker);
        let node = self.node;
        let count = self.count;
        let bytes = checker.check(|| write_snapshot(self.replica.app.freeze())).unwrap_or_default();
        checker.snapshots.lock().bytes.insert(count, bytes);
        Snapshot::of_bytes(move |out| {
            let mut snapshots = checker.snapshots.lock();
            if !snapshots.are_failing && checker.app_faults.lock().get(&node) != Some(&AppFault::FailingSnapshot) {
                return out.write_all(&count.to_le_bytes());
            }
            snapshots.last_failure = Some(Instant::now());
            checker.report.lock().failed_snapshots += 1;
            out.flush().and(Err(io::ErrorKind::StorageFull.into()))
        })
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.fail_if_due()?;
        let mut count = [0; size_of::<usize>()];
        snapshot.read_exact(&mut count)?;
        self.count = usize::from_le_bytes(count);
        self.suspect = Invariant::Restores;
        self.count_restore();
        self.batches.clear();
        self.change(
            "restoring the snapshot of command",
            |Self { checker, twin, count, .. }| checker.replay(*count).map(|replay| *twin = replay),
            |Self { checker, replica, count, .. }| replica.app.replace(&checker.snapshots.lock().bytes[count]),
        );
        Ok(())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        let is_database = self.persisted.lock().is_database;
        if is_database { Some(self) } else { None }
    }

    fn app_version(&self) -> u32 {
        self.replica.app.version()
    }

    fn command_version((_, version, _): &Self::Command) -> u32 {
        *version
    }
}

impl Database for CheckedApp {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.persisted.lock().committed.position.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.persisted.lock().committed = DatabaseContents {
            count: self.count,
            position: Some(position.to_vec()),
            requests: Arc::clone(&self.requests),
        };
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let PersistedState { committed, synced, .. } = &mut *self.persisted.lock();
        synced.clone_from(committed);
        Ok(())
    }

    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        Some(self)
    }
}

impl RequestTable for CheckedApp {
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        Ok(Vec::from_iter(BTreeMap::clone(&self.requests)))
    }

    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()> {
        let requests = Arc::make_mut(&mut self.requests);
        match record {
            Some(record) => requests.insert(key, record.to_vec()),
            None => requests.remove(&key),
        };
        Ok(())
    }
}

const REPLAYS: usize = 32;

pub(crate) const INJECTED_FAILURE: &str = "the simulation made the application fail";
