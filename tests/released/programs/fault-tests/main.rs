use std::collections::BTreeMap;

use blockraft_raft::{App, Snapshot, SnapshotReader};
use blockraft_testkit::{Failure, Simulation, rand::RngExt};

#[test]
fn replicas_agree_under_faults() -> Result<(), Failure> {
    let report = Simulation::new(Store::default, |rng| (rng.random_range(0..9), rng.random())).seeds(0..20).check()?;
    assert!(report.installed_snapshots > 0);
    Ok(())
}

#[derive(Debug, Default, PartialEq)]
struct Store(BTreeMap<u8, u64>);

impl App for Store {
    type Command = (u8, u64);
    type Reply = Option<u64>;

    fn apply(&mut self, (key, value): (u8, u64)) -> Option<u64> {
        self.0.insert(key, value)
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> std::io::Result<()> {
        self.0 = snapshot.items().collect::<Result<_, _>>()?;
        Ok(())
    }
}
