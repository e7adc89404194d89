//! Seeded simulations: clients put, delete and read blocks during faults of members, links and stores.
//!
//! `cargo xtask sim --raft` runs other seeds. The last lines of a failed test's output name its seed and its faults.

mod checks;
mod clients;
mod deletions;
mod directories;
mod growth;
mod history;
mod logs;
mod names;
mod nemesis;
mod operations;
mod replacements;
mod rivals;
mod shutdowns;
mod upgrades;
mod volumes;

use blockraft_test_inputs::{replay_hint, rounds, seeds};
use blockraft_testkit::Simulation;
use blockraft_testkit::rand::rngs::StdRng;
use blockraft_testkit::rand::{RngExt, SeedableRng};
use futures::executor::block_on;
use futures::future::join_all;

use crate::tests::faults::clients::{Client, Model};
use crate::tests::faults::growth::Notes;
use crate::tests::faults::names::{Named, Uploader, logic_command, notes};
use crate::tests::faults::nemesis::Nemesis;
use crate::tests::faults::rivals::{LogicCommand, Rivals};
use crate::tests::group::TestApp;
use crate::tests::store::{Cids, Store, delete, put};

#[test]
fn no_fault_loses_an_acknowledged_put_or_leaves_a_store_incomplete() {
    for seed in seeds(0..rounds(3, 50)) {
        println!("{}", replay_hint(seed));
        run(seed);
    }
}

#[test]
fn the_simulation_of_the_testkit_finds_no_difference_between_members() {
    let command = |rng: &mut StdRng| [put, put, delete][rng.random_range(0..3)](rng.random_range(0..12));
    let content =
        |blocks: &Cids| Vec::from_iter(blocks.list(None).map(|cid| (cid, block_on(blocks.get(&cid)).unwrap())));
    let simulation = Simulation::with_fingerprint(|| Cids::volatile(Store::default()), command, content);
    assert!(simulation.seeds(0..rounds(1, 5)).check().unwrap().acknowledged_commands > 0);
}

#[test]
pub(super) fn no_fault_leaves_a_name_without_its_blocks() {
    for seed in seeds(0..rounds(4, 20)) {
        println!("{}", replay_hint(seed));
        run_with_names::<true>(seed);
    }
}

#[test]
#[should_panic(expected = "a name refers to the deleted block")]
fn an_eviction_that_deletes_a_shared_block_is_noticed() {
    run_with_names::<false>(0);
}

/// Each seed has its own runtime, which ends the members that still run.
#[tokio::main(flavor = "current_thread", start_paused = true)]
pub(super) async fn run(seed: u64) {
    simulate(seed, &Model::<Cids>::new(), None, async || {}).await;
}

#[tokio::main(flavor = "current_thread", start_paused = true)]
pub(super) async fn run_with_names<const COUNTS_USES: bool>(seed: u64) {
    let model = Model::<Named<COUNTS_USES>>::new();
    let mut uploader = Uploader::new(StdRng::seed_from_u64(!seed));
    let nemesis = simulate(seed, &model, Some((logic_command, notes())), async || uploader.work(&model).await).await;
    uploader.check(nemesis.group.nodes.values()).await;
}

/// `more_work` runs beside the clients in each round.
async fn simulate<A: TestApp>(
    seed: u64,
    model: &Model<A>,
    logic: Option<(LogicCommand<A>, Notes<A>)>,
    mut more_work: impl AsyncFnMut(),
) -> Nemesis<'_, A> {
    let mut rng = StdRng::seed_from_u64(seed);
    let mut clients = [1, 2, 3].map(|id| Client::new(id, StdRng::from_rng(&mut rng)));
    let mut nemesis = Nemesis::start(seed, rng, model).await;
    let (logic, notes) = logic.unzip();
    nemesis.notes = notes;
    let rivals = Rivals::new(seed, model, logic);
    let is_upgraded = !nemesis.outdated.is_empty();
    // The rivals wait for the holds. So do the clients beside a logic, which gets a hold on all blocks from before them.
    while !nemesis.outdated.is_empty() {
        let clients = clients.iter_mut().filter(|_| logic.is_none());
        tokio::join!(join_all(clients.map(|client| client.work(model))), nemesis.upgrade_one(), more_work());
        nemesis.check_copies().await;
    }
    if is_upgraded {
        nemesis.check_upgrade().await;
    }
    // Only a member that joins before the first compaction replays the group's past.
    let has_early_join = !is_upgraded && nemesis.rng.random_bool(0.3);
    if has_early_join {
        nemesis.replace().await;
        nemesis.start_stopped().await;
    }
    join_all(clients.iter_mut().map(|client| client.work(model))).await;
    // The new member's store may be full.
    assert!(has_early_join || !model.settled(tokio::time::Instant::now()).is_empty());
    for _ in 0..ROUNDS {
        tokio::join!(
            join_all(clients.iter_mut().map(|client| client.work(model))),
            rivals.work(),
            nemesis.inject(),
            more_work()
        );
        nemesis.check_copies().await;
        nemesis.check_deletions().await;
        nemesis.sometimes_ignore_codecs().await;
    }
    nemesis.check_stores().await;
    nemesis.check_deletions().await;
    rivals.check(nemesis.group.nodes.values()).await;
    nemesis.check_agreement().await;
    nemesis
}

const ROUNDS: u32 = 8;
