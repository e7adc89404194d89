//! Runs the simulation with many seeds, and proves that it detects injected bugs.

use blockraft_test_inputs::{rounds, sized};

use super::cluster_sim::{Coverage, SimulatedCluster};
#[cfg(mutations)]
use crate::mutations;

fn run(seed: u64) -> Result<Coverage, String> {
    let nodes = [3, 3, 5, 1][seed as usize % 4];
    let mut cluster_sim = SimulatedCluster::new(seed, nodes);
    cluster_sim.run(2500).map_err(|broken| format!("seed {seed}: {broken}"))?;
    Ok(cluster_sim.coverage)
}

#[test]
fn payloads_come_before_entries_and_leave_after_them_whatever_happens() {
    let mut all = Coverage::default();
    for seed in 0..rounds(24, 24) {
        if seed >= sized(4, u64::MAX) && has_met_enough(&all) {
            break;
        }
        let coverage = run(seed).unwrap_or_else(|broken| panic!("{broken}"));
        all.committed += coverage.committed;
        all.power_cuts += coverage.power_cuts;
        all.truncations += coverage.truncations;
        all.reclaimed += coverage.reclaimed;
        all.fetched += coverage.fetched;
        all.refused_pushes += coverage.refused_pushes;
        all.held_appends += coverage.held_appends;
        all.puts_failed += coverage.puts_failed;
        all.snapshots_installed += coverage.snapshots_installed;
        all.snapshots_unneeded += coverage.snapshots_unneeded;
    }
    println!("{all:?}");
    assert!(has_met_enough(&all), "the simulation is too quiet to prove anything: {all:?}");
}

fn has_met_enough(all: &Coverage) -> bool {
    let met = [
        all.committed,
        all.power_cuts,
        all.truncations,
        all.reclaimed,
        all.fetched,
        all.refused_pushes,
        all.held_appends,
        all.puts_failed,
        all.snapshots_installed,
    ];
    met.iter().all(|count| *count > 10)
}

#[cfg(mutations)]
#[test]
fn the_simulation_notices_every_mutation() {
    // The mutations of this module, except `EvictedWhileLogged`, which needs a bucket.
    for mutation in [
        "ReceiptBeforeDurability",
        "ReputSeesQueuedDelete",
        "RemovedCountsAsHeld",
        "HasInsteadOfReserve",
        "ReclaimBeforeCompaction",
        "ReclaimIgnoresLeases",
        "SnapshotWithoutPayloads",
    ] {
        mutations::choose(Some(mutation));
        let caught = (0..24).find_map(|seed| run(seed).err());
        mutations::choose(None);
        println!("{mutation}: {caught:?}");
        assert!(caught.is_some(), "{mutation} went unnoticed");
    }
}

#[test]
fn a_seed_replays_to_the_same_end() {
    let end = |seed| format!("{:?}", run(seed));
    assert_eq!(end(5), end(5));
}
