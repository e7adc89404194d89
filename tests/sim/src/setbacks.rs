//! Catch-ups with lasting faults: a disk that stays small, and blocks without a good copy.
//!
//! The runs of a campaign end all faults before they demand progress. Each scenario here panics if it fails.

use blockraft_blocks::{Block, HashCode};

use crate::catch_up::{NEW, fair, join, leader};
use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::End;
use crate::rng::SeededRng;
use crate::simulation::Simulation;
use crate::trace::Lines;

fn simulate(seed: u64, script: impl FnOnce(Simulation, SeededRng)) {
    let mut parameters = fair();
    let mut rng = SeededRng::new(seed, 20);
    parameters.exchange.put_ticks_max = 300;
    parameters.exchange.push_ticks_max = 100;
    parameters.exchange.chunk_rows_max = rng.between(1, 12) as usize;
    parameters.exchange.sweep_page = rng.between(1, 12) as usize;
    parameters.exchange.reclaims_max = rng.between(1, 6) as usize;
    if rng.permille(500) {
        parameters.replica.compaction.entries_max = 8;
        parameters.replica.compaction.entries_kept = 4;
    }
    Simulation::simulate(seed, parameters, Lines::Dropped, |simulation| script(simulation, rng));
}

fn block(number: u64) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().repeat(BLOCK_BYTES as usize / 8))
}

fn write(simulation: &mut Simulation, wanted: ClientOperation) {
    let node_index = leader(simulation).expect("a leader");
    let (id, client) = simulation.clients.probe();
    simulation.members[node_index].ask(&mut simulation.env, id, client, wanted);
    let end = simulation.run_until_heard(simulation.env.now + 60_000_000, client).expect("no law is broken");
    assert!(end.is_some_and(End::is_response), "{end:?}");
}

fn put(simulation: &mut Simulation, numbers: core::ops::Range<u64>) {
    numbers.for_each(|number| write(simulation, ClientOperation::Put(block(number), None)));
}

fn catches_up(simulation: &mut Simulation, node_index: usize, milliseconds: u64) -> bool {
    let last = simulation.env.oracle.len() as u64;
    let is_level =
        |simulation: &mut Simulation| simulation.members[node_index].applied().is_some_and(|applied| last <= applied.0);
    simulation.run(simulation.env.now + 1_000 * milliseconds, is_level).expect("no law is broken")
}

fn holds(simulation: &Simulation, node_index: usize, mut numbers: core::ops::Range<u64>) -> bool {
    numbers.all(|number| simulation.members[node_index].blocks.has_whole(block(number).multihash()))
}

/// A follower with space for 12 of 20 blocks.
fn overfill(simulation: &mut Simulation) -> usize {
    let small = (leader(simulation).expect("a leader") + 1) % 3;
    simulation.members[small].blocks.set_bytes_max(Some(12 * BLOCK_BYTES));
    put(simulation, 0..20);
    small
}

/// A small follower catches up after deletes also through power cuts.
pub fn small_follower() {
    for seed in 0..SEEDS {
        simulate(seed, |mut simulation, mut rng| {
            let small = overfill(&mut simulation);
            if rng.permille(500) {
                simulation.members[small].cut_power(&mut simulation.env);
            }
            assert!(!catches_up(&mut simulation, small, rng.between(0, 10_000)), "seed {seed}");
            (3..18)
                .for_each(|number| write(&mut simulation, ClientOperation::Delete(*block(number).multihash(), None)));
            put(&mut simulation, 20..23);
            let sheds = simulation.run(simulation.env.now + 60_000_000, |simulation| {
                simulation.env.coverage.count(CoveragePoint::Shed) > 0
            });
            assert_eq!(sheds, Ok(true), "seed {seed}");
            put(&mut simulation, 3..5);
            if rng.permille(700) {
                simulation.members[rng.below(3) as usize].cut_power(&mut simulation.env);
            }
            assert!(catches_up(&mut simulation, small, 90_000), "seed {seed}");
            assert!(holds(&simulation, small, 0..5) && holds(&simulation, small, 18..23), "seed {seed}");
        });
    }
}

/// A follower that is too small keeps its blocks and asks for little.
pub fn too_small_follower() {
    simulate(0, |mut simulation, _| {
        let small = overfill(&mut simulation);
        assert!(!catches_up(&mut simulation, small, 60_000));
        assert_eq!(simulation.env.coverage.count(CoveragePoint::Shed), 0);
        let blocks_per_second = simulation.env.network.bulk_bytes(small) / BLOCK_BYTES / 60;
        assert!(blocks_per_second <= 6, "{blocks_per_second}");
        simulation.members[small].blocks.set_bytes_max(None);
        assert!(catches_up(&mut simulation, small, 5_000) && holds(&simulation, small, 0..20));
    });
}

/// A join under writes passes rotten blocks and waits for a member that is down.
pub fn join_with_rotten_blocks() {
    for seed in 0..SEEDS {
        simulate(seed, |mut simulation, mut rng| {
            put(&mut simulation, 0..20);
            assert!((0..3).all(|node_index| catches_up(&mut simulation, node_index, 1_000)));
            let away = (leader(&mut simulation).expect("a leader") + 1) % 3;
            let rotten = rng.between(1, 4);
            let is_lost = seed % 2 == 0;
            for node_index in (0..3).filter(|node_index| is_lost || *node_index != away) {
                (0..rotten).for_each(|number| simulation.members[node_index].blocks.rot(block(number).multihash()));
            }
            simulation.members[away].is_held = true;
            simulation.members[away].cut_power(&mut simulation.env);
            join(&mut simulation).expect("no law is broken");
            put(&mut simulation, 20..25);
            assert!(!catches_up(&mut simulation, NEW, 10_000), "seed {seed}");
            assert!(holds(&simulation, NEW, rotten..25), "seed {seed}");

            simulation.members[away].is_held = false;
            simulation.members[away].start_after(&mut simulation.env, 1_000);
            put(&mut simulation, 25..30);
            assert!(catches_up(&mut simulation, NEW, 20_000), "seed {seed}");
            assert_eq!(holds(&simulation, NEW, 0..rotten), !is_lost, "seed {seed}");
        });
    }
}

const BLOCK_BYTES: u64 = 4_800;
const SEEDS: u64 = 12;
