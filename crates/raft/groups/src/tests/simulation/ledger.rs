//! The application of the simulated members, which compares what they apply.

use std::io;
use std::sync::{Arc, Weak};

use blockraft_raft::{App, Snapshot, SnapshotReader};
use parking_lot::Mutex;

use crate::tests::simulation::run_state::RunState;

/// The commands of one group, as the first member has applied each.
pub(crate) type Ledger = Arc<Mutex<Vec<u64>>>;

pub(crate) struct Replica {
    pub(crate) simulation: Weak<RunState>,
    pub(crate) group: &'static str,
    pub(crate) ledger: Ledger,
    pub(crate) applied: Vec<u64>,
}

impl Replica {
    fn push(&mut self, group: &str, number: u64) {
        let mut ledger = self.ledger.lock();
        if ledger.len() == self.applied.len() {
            ledger.push(number);
        }
        let expected = ledger[self.applied.len()];
        if let Some(simulation) = self.simulation.upgrade().filter(|_| group != self.group || number != expected) {
            simulation.fail(format!("a member of {} applies {number} of {group} instead of {expected}", self.group));
        }
        self.applied.push(number);
    }
}

impl App for Replica {
    /// The group, a number, and padding.
    type Command = (String, u64, String);
    type Reply = ();

    fn apply(&mut self, (group, number, _): Self::Command) {
        self.push(&group, number);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([(self.group.to_owned(), self.applied.clone())])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        let (group, numbers): (String, Vec<u64>) = snapshot.item()?;
        self.applied.clear();
        for number in numbers {
            self.push(&group, number);
        }
        self.simulation.upgrade().inspect(|simulation| simulation.count("restores"));
        Ok(())
    }
}
