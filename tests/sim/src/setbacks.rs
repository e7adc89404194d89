//! Catch-ups with lasting trouble: a disk that stays small, and blocks without a good copy.
//!
//! The worlds of a campaign end all trouble before they demand progress. Each scenario here panics if it fails.

use blockraft_blocks::{Block, HashCode};

use crate::catch_up::{NEW, fair, join, leader};
use crate::rng::SeededRng;
use crate::coverage::CoveragePoint;
use crate::environment::End;
use crate::trace::Lines;
use crate::client_operation::ClientOperation;
use crate::simulation::Simulation;

fn simulate(seed: u64, script: impl FnOnce(Simulation, SeededRng)) {
    let (mut weather, mut chance) = (fair(), SeededRng::new(seed, 20));
    weather.exchange.put_ticks_max = 300;
    weather.exchange.push_ticks_max = 100;
    weather.exchange.chunk_rows_max = chance.between(1, 12) as usize;
    weather.exchange.sweep_page = chance.between(1, 12) as usize;
    weather.exchange.reclaims_max = chance.between(1, 6) as usize;
    if chance.permille(500) {
        (weather.replica.compaction.entries_max, weather.replica.compaction.entries_kept) = (8, 4);
    }
    Simulation::simulate(seed, weather, Lines::Dropped, |world| script(world, chance));
}

fn block(number: u64) -> Block {
    Block::hash(HashCode::Sha2_256, number.to_le_bytes().repeat(BLOCK_BYTES as usize / 8))
}

fn write(world: &mut Simulation, wanted: ClientOperation) {
    let (place, (id, client)) = (leader(world).expect("a leader"), world.clients.probe());
    world.members[place].ask(&mut world.stage, id, client, wanted);
    let end = world.run_until_heard(world.stage.now + 60_000_000, client).expect("no law is broken");
    assert!(end.is_some_and(End::is_answer), "{end:?}");
}

fn put(world: &mut Simulation, numbers: core::ops::Range<u64>) {
    numbers.for_each(|number| write(world, ClientOperation::Put(block(number), None)));
}

fn catches_up(world: &mut Simulation, place: usize, milliseconds: u64) -> bool {
    let last = world.stage.oracle.len() as u64;
    let is_level = |world: &mut Simulation| world.members[place].applied().is_some_and(|applied| last <= applied.0);
    world.run(world.stage.now + 1_000 * milliseconds, is_level).expect("no law is broken")
}

fn holds(world: &Simulation, place: usize, mut numbers: core::ops::Range<u64>) -> bool {
    numbers.all(|number| world.members[place].blocks.has_whole(block(number).multihash()))
}

/// A follower with room for 12 of 20 blocks.
fn overfill(world: &mut Simulation) -> usize {
    let small = (leader(world).expect("a leader") + 1) % 3;
    world.members[small].blocks.set_bytes_max(Some(12 * BLOCK_BYTES));
    put(world, 0..20);
    small
}

/// A small follower catches up after deletes also through power cuts.
pub fn small_follower() {
    for seed in 0..SEEDS {
        simulate(seed, |mut world, mut chance| {
            let small = overfill(&mut world);
            if chance.permille(500) {
                world.members[small].cut_power(&mut world.stage);
            }
            assert!(!catches_up(&mut world, small, chance.between(0, 10_000)), "seed {seed}");
            (3..18).for_each(|number| write(&mut world, ClientOperation::Delete(*block(number).multihash(), None)));
            put(&mut world, 20..23);
            let sheds = world.run(world.stage.now + 60_000_000, |world| 0 < world.stage.marks.count(CoveragePoint::Shed));
            assert_eq!(sheds, Ok(true), "seed {seed}");
            put(&mut world, 3..5);
            if chance.permille(700) {
                world.members[chance.below(3) as usize].cut_power(&mut world.stage);
            }
            assert!(catches_up(&mut world, small, 90_000), "seed {seed}");
            assert!(holds(&world, small, 0..5) && holds(&world, small, 18..23), "seed {seed}");
        });
    }
}

/// A follower that is too small keeps its blocks and asks for little.
pub fn too_small_follower() {
    simulate(0, |mut world, _| {
        let small = overfill(&mut world);
        assert!(!catches_up(&mut world, small, 60_000));
        assert_eq!(world.stage.marks.count(CoveragePoint::Shed), 0);
        let blocks_per_second = world.stage.network.bulk_bytes(small) / BLOCK_BYTES / 60;
        assert!(blocks_per_second <= 6, "{blocks_per_second}");
        world.members[small].blocks.set_bytes_max(None);
        assert!(catches_up(&mut world, small, 5_000) && holds(&world, small, 0..20));
    });
}

/// A join under writes passes rotten blocks and waits for a member that is away.
pub fn join_with_rotten_blocks() {
    for seed in 0..SEEDS {
        simulate(seed, |mut world, mut chance| {
            put(&mut world, 0..20);
            assert!((0..3).all(|place| catches_up(&mut world, place, 1_000)));
            let away = (leader(&mut world).expect("a leader") + 1) % 3;
            let (rotten, is_lost) = (chance.between(1, 4), seed % 2 == 0);
            for place in (0..3).filter(|place| is_lost || *place != away) {
                (0..rotten).for_each(|number| world.members[place].blocks.rot(block(number).multihash()));
            }
            world.members[away].is_held = true;
            world.members[away].cut_power(&mut world.stage);
            join(&mut world).expect("no law is broken");
            put(&mut world, 20..25);
            assert!(!catches_up(&mut world, NEW, 10_000), "seed {seed}");
            assert!(holds(&world, NEW, rotten..25), "seed {seed}");

            world.members[away].is_held = false;
            world.members[away].start_after(&mut world.stage, 1_000);
            put(&mut world, 25..30);
            assert!(catches_up(&mut world, NEW, 20_000), "seed {seed}");
            assert_eq!(holds(&world, NEW, 0..rotten), !is_lost, "seed {seed}");
        });
    }
}

const BLOCK_BYTES: u64 = 4_800;
const SEEDS: u64 = 12;
