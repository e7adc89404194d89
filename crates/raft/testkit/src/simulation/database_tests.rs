//! A job queue in a database, with the bugs that such applications have.

use core::sync::atomic::{AtomicU64, Ordering};
use core::time::Duration;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, RandomState};
use std::io;
use std::sync::{Arc, mpsc};
use std::time::UNIX_EPOCH;

use blockraft_raft::{App, Database, Snapshot, SnapshotReader};
use parking_lot::Mutex;
use rand::RngExt;
use rand::rngs::StdRng;

use crate::simulation::Simulation;

pub(crate) fn queue_simulation(bug: Option<Bug>) -> Simulation {
    Simulation::with_database(Arc::default, move |disk| Queue::open(disk, bug), command, Queue::jobs)
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Bug {
    Randomness,
    Clock,
    SnapshotOmitsCounter,
    RestoreKeepsRows,
    UnreadableSnapshot,
    CommitNeedsTransaction,
    ReadsOutsideTransaction,
    PanicsOnValidToken,
    CounterNotLoaded,
    NoTransaction,
    SyncFails,
    UnfrozenSnapshot,
    SyncDoesNothing,
    SkipsEmptyCommit,
    RestoreOnlyCaches,
    VersionNotRaised,
}

#[derive(Default)]
struct Disk {
    committed: Tables,
    synced: Tables,
}

#[derive(Clone, Default)]
struct Tables {
    /// The lease token of each job, or zero.
    jobs: BTreeMap<u64, u64>,
    last_id: u64,
    position: Option<Vec<u8>>,
}

struct Queue {
    disk: Arc<Mutex<Disk>>,
    transaction: Option<Tables>,
    /// A cache of the stored counter.
    last_id: u64,
    bug: Option<Bug>,
}

impl Queue {
    /// Acts like a power cut if the counter is odd.
    fn open(disk: &Arc<Mutex<Disk>>, bug: Option<Bug>) -> Self {
        let Disk { committed, synced } = &mut *disk.lock();
        if committed.last_id % 2 == 1 {
            committed.clone_from(synced);
        }
        let last_id = if bug == Some(Bug::CounterNotLoaded) { 0 } else { committed.last_id };
        Self { disk: Arc::clone(disk), transaction: None, last_id, bug }
    }

    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    fn committed(&self) -> Tables {
        self.disk.lock().committed.clone()
    }

    fn jobs(&self) -> BTreeMap<u64, u64> {
        self.committed().jobs
    }
}

/// An operation and a lease token.
type Command = (u8, u64);

const ADD: u8 = 0;
const LEASE: u8 = 1;
const FINISH: u8 = 2;

fn command(rng: &mut StdRng, queue: &Queue) -> Command {
    match rng.random_range(ADD..=FINISH) {
        FINISH => (FINISH, queue.jobs().into_values().max().unwrap_or(1)),
        operation => (operation, rng.random()),
    }
}

impl App for Queue {
    type Command = Command;
    /// The job's id.
    type Reply = Option<u64>;

    fn apply(&mut self, (operation, token): Command) -> Option<u64> {
        let open = self.transaction.take().filter(|_| !self.has(Bug::ReadsOutsideTransaction));
        let mut tables = open.unwrap_or_else(|| self.committed());
        let find = |token| tables.jobs.iter().find_map(|(id, lease)| (*lease == token).then_some(*id));
        let job = match operation {
            ADD => (tables.jobs.len() < 6).then(|| {
                self.last_id += 1;
                tables.last_id = self.last_id;
                tables.jobs.insert(self.last_id, 0);
                self.last_id
            }),
            LEASE => find(0).inspect(|id| {
                let token = match self.bug {
                    Some(Bug::Randomness) => RandomState::new().hash_one(token),
                    Some(Bug::Clock) => UNIX_EPOCH.elapsed().unwrap().as_nanos() as u64,
                    _ => token,
                };
                tables.jobs.insert(*id, token);
            }),
            _ => find(token).filter(|_| token != 0).inspect(|id| {
                assert!(!self.has(Bug::PanicsOnValidToken), "no result column");
                tables.jobs.remove(id);
            }),
        };
        if self.has(Bug::NoTransaction) {
            self.disk.lock().committed = tables;
        } else {
            self.transaction = Some(tables);
        }
        job
    }

    fn snapshot(&self) -> Snapshot {
        let disk = Arc::clone(&self.disk);
        let bug = self.bug;
        let frozen = Tables { last_id: self.last_id, ..self.committed() };
        Snapshot::of_bytes(move |out| {
            let tables = if bug == Some(Bug::UnfrozenSnapshot) { disk.lock().committed.clone() } else { frozen };
            match bug {
                Some(Bug::UnreadableSnapshot) => Snapshot::of_items([tables.jobs]),
                Some(Bug::SnapshotOmitsCounter) => Snapshot::of_items([(tables.jobs, 0)]),
                _ => Snapshot::of_items([(tables.jobs, tables.last_id)]),
            }
            .write_to(out)
        })
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let mut tables = Tables::default();
        (tables.jobs, self.last_id) = snapshot.item()?;
        if !self.has(Bug::RestoreOnlyCaches) {
            tables.last_id = self.last_id;
        }
        if self.has(Bug::RestoreKeepsRows) {
            tables.jobs.extend(self.jobs());
        }
        self.transaction = Some(tables);
        Ok(())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        Some(self)
    }

    fn app_version(&self) -> u32 {
        if self.has(Bug::VersionNotRaised) { 1 } else { 2 }
    }

    fn command_version((operation, _): &Command) -> u32 {
        if *operation == FINISH { 2 } else { 0 }
    }
}

impl Database for Queue {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.disk.lock().committed.position.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        let tables = match self.transaction.take() {
            Some(tables) => tables,
            None if self.has(Bug::CommitNeedsTransaction) => return Err(io::Error::other("no transaction is active")),
            None if self.has(Bug::SkipsEmptyCommit) => return Ok(()),
            None => self.committed(),
        };
        self.disk.lock().committed = Tables { position: Some(position.to_vec()), ..tables };
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        if self.has(Bug::SyncFails) {
            return Err(io::Error::other("unknown pragma"));
        }
        if !self.has(Bug::SyncDoesNothing) {
            self.disk.lock().synced = self.committed();
        }
        Ok(())
    }
}

fn assert_flagged(simulation: Simulation, finding: &str, cause: &str) {
    let text = simulation.seeds(0..20).check().unwrap_err().to_string();
    println!("{text}");
    let parts = text.split_once("Probable cause").unwrap();
    assert!(parts.0.contains(finding) && parts.1.contains(cause));
}

macro_rules! flagged {
    ($($name:ident: $bug:ident, $finding:literal, $cause:literal;)*) => {$(
        #[test]
        fn $name() {
            assert_flagged(queue_simulation(Some(Bug::$bug)), $finding, $cause);
        }
    )*};
}

flagged! {
    randomness_is_flagged: Randomness, "differs", "randomness";
    a_clock_is_flagged: Clock, "differs", "a clock";
    a_snapshot_without_the_counter_is_flagged: SnapshotOmitsCounter, "differ", "`snapshot` omits";
    a_restore_that_keeps_rows_is_flagged: RestoreKeepsRows, "after restoring", "keeps a part of the old state";
    an_unreadable_snapshot_is_flagged: UnreadableSnapshot, "`restore` failed", "`snapshot` omits";
    a_commit_that_needs_a_transaction_is_flagged: CommitNeedsTransaction, "no transaction is active", "no command";
    an_apply_that_misses_its_own_writes_is_flagged: ReadsOutsideTransaction, "one transaction", "earlier writes";
    a_panic_behind_a_valid_token_is_flagged: PanicsOnValidToken, "no result column", "`apply` must refuse";
    a_counter_that_is_not_loaded_is_flagged: CounterNotLoaded, "after a restart", "cached counter";
    writes_without_a_transaction_are_flagged: NoTransaction, "uncommitted", "outside the transaction";
    a_failing_sync_is_flagged: SyncFails, "unknown pragma", "`Database::sync` fails";
    an_unfrozen_snapshot_is_flagged: UnfrozenSnapshot, "written after", "doesn't freeze";
    a_sync_that_does_nothing_is_flagged: SyncDoesNothing, "was synced", "durably";
    a_skipped_empty_commit_is_flagged: SkipsEmptyCommit, "the position differs", "no command";
    a_command_newer_than_the_application_is_flagged: VersionNotRaised, "needs version 2", "`app_version`";
}

#[test]
fn a_restore_that_a_restart_undoes_is_flagged() {
    let open = |disk: &_| Queue::open(disk, Some(Bug::RestoreOnlyCaches));
    let simulation = Simulation::with_database(Arc::default, open, command, |queue| queue.last_id);
    assert_flagged(simulation, "after restoring", "only in memory");
}

#[test]
fn transactions_syncs_and_snapshots_are_checked_without_reopening() {
    for (bug, cause) in
        [(Bug::ReadsOutsideTransaction, "earlier writes"), (Bug::SyncFails, "sync"), (Bug::UnfrozenSnapshot, "freeze")]
    {
        let new = move || Queue::open(&Arc::default(), Some(bug));
        assert_flagged(Simulation::with_state(new, command, Queue::jobs), "", cause);
    }
}

/// A counter whose `apply` waits until the last snapshot is written.
#[derive(Default)]
struct Locking {
    count: Arc<AtomicU64>,
    written: Mutex<Option<mpsc::Receiver<()>>>,
}

impl App for Locking {
    type Command = ();
    type Reply = u64;

    fn apply(&mut self, (): ()) -> u64 {
        self.written.lock().take().into_iter().flatten().for_each(drop);
        self.count.fetch_add(1, Ordering::Relaxed)
    }

    fn snapshot(&self) -> Snapshot {
        let (guard, written) = mpsc::channel();
        let count = Arc::clone(&self.count);
        *self.written.lock() = Some(written);
        Snapshot::of_bytes(move |out| {
            let _guard = guard;
            Snapshot::of_items([count.load(Ordering::Relaxed)]).write_to(out)
        })
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|count| self.count.store(count, Ordering::Relaxed))
    }
}

#[test]
fn a_snapshot_may_freeze_the_state_with_a_lock() {
    let simulation = Simulation::with_fingerprint(Locking::default, |_| (), |app| app.count.load(Ordering::Relaxed));
    *simulation.model.blocked_timeout.lock() = Duration::from_millis(20);
    assert!(simulation.seeds([0]).check().unwrap().delayed_snapshots > 0);
}

#[test]
fn reopening_needs_a_database() {
    let simulation = Simulation::with_database(|| (), |()| Locking::default(), |_, _| (), |_| ());
    assert_flagged(simulation, "`App::database`", "Database");
}
