//! Wraps a member's application, and compares it with a twin that never restores.

use std::io::{self, Read};
use std::sync::Arc;

use blockraft_raft::{App, Database, NodeId, Snapshot, SnapshotReader};
use parking_lot::Mutex;
use tokio::sync::mpsc;

use crate::simulation::failure::{Breach, Law};
use crate::simulation::ledger::Ledger;
use crate::simulation::model::{Model, Replica, Reply};
use crate::simulation::report::Report;

/// What the watchers and clients of a run share.
pub(crate) struct Judge {
    pub(crate) model: Arc<Model>,
    pub(crate) ledger: Mutex<Ledger>,
    /// The first reply to each command, in their order.
    pub(crate) replies: Mutex<Vec<Reply>>,
    pub(crate) report: Mutex<Report>,
    pub(crate) breaches: mpsc::Sender<Breach>,
}

impl Judge {
    /// Ends the run.
    pub(crate) fn fail(&self, breach: Breach) {
        let _only_the_first_counts = self.breaches.try_send(breach);
    }

    /// Runs `work` unless a law is broken already. An error or a panic ends the run.
    pub(crate) fn check<T>(&self, work: impl FnOnce() -> Result<T, Breach>) -> Option<T> {
        if self.breaches.capacity() == 0 {
            return None;
        }
        Law::NeverPanics.catching(work).map_err(|breach| self.fail(breach)).ok()
    }

    /// Applies the command `count`. Another reply than the first breaks `law`.
    fn step(&self, replica: &mut dyn Replica, count: usize, law: Law) -> Result<(), Breach> {
        let reply = replica.execute(&self.ledger.lock().command(count))?;
        let mut replies = self.replies.lock();
        match replies.get(count - 1).map(|first| (self.model.compare_replies)(&*reply, &**first)) {
            Some(Some(both)) => return Err(law.broken(format_args!("the replies to command {count} differ{both}"))),
            Some(None) => {}
            None => replies.push(reply),
        }
        replica.commit(count)
    }

    fn replay(&self, count: usize) -> Result<Box<dyn Replica>, Breach> {
        let mut replica = (self.model.new_replica)();
        (1..=count).try_for_each(|count| self.step(&mut *replica, count, Law::Deterministic))?;
        Ok(replica)
    }
}

/// What outlasts a member's process, beside its storage.
#[derive(Default)]
pub(crate) struct Remains {
    /// Whether the watcher acts as a database, whose content is a count and a position.
    pub(crate) is_database: bool,
    pub(crate) committed: (usize, Option<Vec<u8>>),
    pub(crate) synced: (usize, Option<Vec<u8>>),
    /// Whether the process has loaded its stored state.
    pub(crate) is_loaded: bool,
    highest_count: usize,
}

pub(crate) struct Watcher {
    node: NodeId,
    judge: Arc<Judge>,
    remains: Arc<Mutex<Remains>>,
    replica: Box<dyn Replica>,
    twin: Box<dyn Replica>,
    /// The law that a difference breaks.
    suspect: Law,
    pub(crate) count: usize,
}

impl Watcher {
    pub(crate) fn new(node: NodeId, judge: Arc<Judge>, remains: Arc<Mutex<Remains>>) -> Result<Self, Breach> {
        remains.lock().is_loaded = false;
        let count = remains.lock().committed.0;
        let (replica, twin) = (judge.replay(count)?, judge.replay(count)?);
        Ok(Self { node, judge, remains, replica, twin, suspect: Law::Deterministic, count })
    }

    /// Makes a change, and compares the states. Snapshots get the blame only if replays agree with each other.
    fn change(&mut self, what: &str, change: impl FnOnce(&mut Self) -> Result<(), Breach>) {
        Arc::clone(&self.judge).check(|| {
            let Err(mut breach) = change(self).and_then(|()| self.compare(&*self.replica, what)) else { return Ok(()) };
            let differs = |_| self.judge.replay(self.count).and_then(|replay| self.compare(&*replay, what)).is_err();
            if breach.law == Law::Restores && (0..REPLAYS).any(differs) {
                breach.law = Law::Deterministic;
            }
            Err(breach)
        });
        let mut remains = self.remains.lock();
        remains.highest_count = remains.highest_count.max(self.count);
    }

    fn compare(&self, replica: &dyn Replica, what: &str) -> Result<(), Breach> {
        let Some(both) = (self.judge.model.compare_states)(replica, &*self.twin) else { return Ok(()) };
        let Self { node, count, suspect, .. } = self;
        Err(suspect.broken(format_args!(
            "after {what} {count}, member {node} differs from a copy that applied the same commands{both}"
        )))
    }

    fn count_restore(&self) {
        let (mut report, remains) = (self.judge.report.lock(), self.remains.lock());
        if remains.is_loaded {
            report.installed_snapshots += 1;
        } else {
            report.starts_from_snapshots += 1;
            report.interrupted_installations += u64::from(remains.highest_count < self.count);
        }
    }
}

impl App for Watcher {
    /// A ticket of the ledger.
    type Command = usize;
    /// The count after the command.
    type Reply = usize;

    fn apply(&mut self, ticket: usize) -> usize {
        self.count += 1;
        self.change("command", |Self { judge, replica, twin, suspect, count, .. }| {
            judge.ledger.lock().applied(ticket, *count)?;
            judge.step(&mut **twin, *count, Law::Deterministic)?;
            judge.step(&mut **replica, *count, *suspect)
        });
        self.count
    }

    fn snapshot(&self) -> Snapshot {
        let mut bytes = self.count.to_le_bytes().to_vec();
        let failed = |error| Law::Restores.broken(format_args!("writing a snapshot failed: {error}"));
        self.judge.check(|| self.replica.freeze().write_to(&mut bytes).map_err(failed));
        Snapshot::of_bytes(move |out| out.write_all(&bytes))
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (mut count, mut bytes) = ([0; size_of::<usize>()], Vec::new());
        snapshot.read_exact(&mut count)?;
        snapshot.read_to_end(&mut bytes)?;
        (self.count, self.suspect) = (usize::from_le_bytes(count), Law::Restores);
        self.count_restore();
        self.change("restoring the snapshot of command", |Self { judge, replica, twin, count, .. }| {
            *twin = judge.replay(*count)?;
            replica.replace(&bytes)?;
            replica.commit(*count)
        });
        Ok(())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        let is_database = self.remains.lock().is_database;
        if is_database { Some(self) } else { None }
    }
}

impl Database for Watcher {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.remains.lock().committed.1.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.remains.lock().committed = (self.count, Some(position.to_vec()));
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        let Remains { committed, synced, .. } = &mut *self.remains.lock();
        synced.clone_from(committed);
        Ok(())
    }
}

const REPLAYS: usize = 32;
