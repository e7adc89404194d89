//! Puts: an acknowledged block is readable through any node, across a change of leaders.

use core::time::Duration;

use blockraft_blocks::{Block, BlockLimits, BlockStore, HashCode};
use blockraft_node::{Consistency, Node, NodeConfig, Outcome, WriteError};
use blockraft_node_core::payloads::PayloadExchangeConfig;
use blockraft_tests::tuning::calm;
use blockraft_tests::tuning::impatient;
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, eventually, until, virtual_time};
use blockraft_types::RequestSequencer;
use futures::future::{join, join_all};
use tokio::time::timeout;

fn block(seed: u32, bytes: usize) -> Block {
    let pattern = seed.to_le_bytes();
    Block::hash(HashCode::Blake3, pattern.iter().copied().cycle().take(bytes).collect::<Vec<u8>>())
}

async fn read_everywhere(cluster: &Cluster, block: &Block) {
    for node in cluster.running() {
        let read = node.get(*block.multihash(), Consistency::Linearizable).await.expect("a healthy cluster answers");
        assert_eq!(read.value.as_ref(), Some(block));
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_through_any_node_is_readable_through_every_node() {
    let cluster = Cluster::start(3).await;
    for (seed, node) in cluster.running().enumerate() {
        for bytes in [0, 1, 4096, 4097, 300_000] {
            let block = block(seed as u32 + 1, bytes);
            let written = node.put(block.clone()).await.expect("a healthy cluster takes a put");
            let expected = if bytes == 0 && seed > 0 { Outcome::AlreadyPresent } else { Outcome::Created };
            assert_eq!(written.outcome, expected);
            read_everywhere(&cluster, &block).await;
        }
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_single_node_keeps_blocks() {
    let cluster = Cluster::start(1).await;
    let block = block(1, 100_000);
    let node = cluster.running().next().expect("it runs");
    assert_eq!(node.put(block.clone()).await.map(|written| written.outcome), Ok(Outcome::Created));
    assert_eq!(node.put(block.clone()).await.map(|written| written.outcome), Ok(Outcome::AlreadyPresent));
    read_everywhere(&cluster, &block).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_over_the_limit_is_refused_by_name_and_at_the_limit_taken() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    assert!(matches!(node.put(block(1, (2 << 20) + 1)).await, Err(WriteError::Refused(_))));
    node.put(block(2, 2 << 20)).await.expect("a block at the limit is taken");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn acknowledged_puts_survive_the_leaders_crash() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let blocks: Vec<Block> = (0..40).map(|seed| block(seed, if seed % 2 == 0 { 600 } else { 50_000 })).collect();
    let acknowledged = cluster.node(follower).put_many(blocks[..20].to_vec()).await;
    assert!(acknowledged.iter().all(Result::is_ok), "{acknowledged:?}");
    cluster.crash(leader).await;
    for written in cluster.node(follower).put_many(blocks[20..].to_vec()).await {
        written.expect("two of three take puts");
    }
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    cluster.restart(leader).await;
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn two_puts_of_one_block_at_once_create_it_once() {
    let cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    for (seed, bytes) in [(1, 300), (2, 40_000), (3, 300), (4, 40_000)] {
        let block = block(seed, bytes);
        let (one, other) =
            join(cluster.node(leader).put(block.clone()), cluster.node(follower).put(block.clone())).await;
        let mut outcomes = [one, other].map(|written| written.expect("put").outcome);
        outcomes.sort_by_key(|outcome| *outcome != Outcome::Created);
        assert_eq!(outcomes, [Outcome::Created, Outcome::AlreadyPresent]);
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn blocks_ride_in_the_log_up_to_the_limit_and_beside_it_above() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    for (seed, bytes) in [(1, 4095), (2, 4096), (3, 4097)] {
        let logged = || node.status().driver.log_bytes;
        let before = logged();
        node.put(block(seed, bytes)).await.expect("put");
        let grown =
            eventually("the log grows", TEST_TIMEOUT, || Some(logged() - before).filter(|grown| *grown != 0)).await;
        assert_eq!(grown < 200, bytes > 4096, "{bytes} bytes made the log grow by {grown}");
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_one_byte_below_and_at_a_smaller_limit_is_taken_and_one_above_is_refused() {
    let cluster = Cluster::start_tuned(1, |config| {
        config.limits.blocks = BlockLimits::new(10_000).expect("a valid limit");
    })
    .await;
    let node = cluster.node(cluster.leader().await);
    node.put(block(1, 9_999)).await.expect("below the limit");
    node.put(block(2, 10_000)).await.expect("at the limit");
    assert!(matches!(node.put(block(3, 10_001)).await, Err(WriteError::Refused(_))));
    let absent = node.get(*block(3, 10_001).multihash(), Consistency::Linearizable).await.expect("get");
    assert_eq!(absent.value, None);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn puts_given_up_midway_leave_nothing_leased_and_nothing_waiting() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    // All puts hang, since no store of the cluster writes.
    cluster.ids().for_each(|id| cluster.member(id).store.set(StoreFault::Stalled));
    let given_up = (0..20).map(|seed| timeout(Duration::from_millis(100), node.put(block(seed, 50_000))));
    assert!(join_all(given_up).await.iter().all(Result::is_err), "a put got through stores that don't write");
    cluster.ids().for_each(|id| cluster.member(id).store.set(StoreFault::None));

    for written in node.put_many((0..20).map(|seed| block(seed, 50_000)).collect()).await {
        written.expect("the cluster goes on");
    }
    eventually("all leases are given back", TEST_TIMEOUT, || {
        let idle = |node: &Node| {
            let exchange = node.status().exchange;
            exchange.leases.total() == 0 && exchange.puts == 0 && exchange.put_bytes == 0
        };
        cluster.running().all(idle).then_some(())
    })
    .await;
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_bytes_than_the_budget_wait_and_none_is_dropped() {
    let cluster = Cluster::start_tuned(3, |config| {
        calm(config);
        config.limits.put_bytes_max = 300_000;
        config.limits.puts_max = 8;
    })
    .await;
    let node = cluster.node(cluster.follower().await);
    let blocks: Vec<Block> = (0..60).map(|seed| block(seed, 100_000)).collect();
    let watched = async {
        let mut most = 0;
        loop {
            most = most.max(node.status().exchange.put_bytes);
            if node.count(Consistency::Local).await.is_ok_and(|count| count.value.blocks == 60) {
                return most;
            }
            tokio::task::yield_now().await;
        }
    };
    let (written, most) = join(join_all(blocks.iter().map(|block| node.put(block.clone()))), watched).await;
    assert!(written.iter().all(Result::is_ok), "{written:?}");
    assert!(most <= 300_000, "{most} bytes were under way");
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    cluster.stop().await;
}

/// Small blocks are part of the log, so no put waits for their copies in the store. The copies of consecutive puts are
/// written with one sync.
#[tokio::test(crate = "virtual_time")]
async fn small_blocks_that_are_put_one_after_the_other_are_stored_together() {
    let cluster = Cluster::start(3).await;
    let node = cluster.running().next().expect("it runs");
    let together = || cluster.ids().map(|id| cluster.member(id).store.written_together()).min();
    let mut seed = 0;
    while together() < Some(4) {
        assert!(seed < 10_000, "{together:?} at most", together = together());
        node.put(block(seed, 100)).await.expect("all are well");
        seed += 1;
    }
    for seed in 0..seed {
        read_everywhere(&cluster, &block(seed, 100)).await;
    }
    cluster.stop().await;
}

/// Small blocks are part of the log, many in one entry. The data plane stores them after the news of the entry, so
/// applying must not wait for the store in the middle of an entry.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_entry_with_more_small_blocks_than_may_wait_for_the_store_is_applied() {
    let cluster = Cluster::start_tuned(1, |config| {
        config.exchange =
            Some(PayloadExchangeConfig { inline_bytes_max: 4_000, ..PayloadExchangeConfig::for_ticks_of(10) });
    })
    .await;
    let node = cluster.running().next().expect("it runs");
    let blocks: Vec<Block> = (0..64).map(|seed| block(seed, 500)).collect();
    for written in node.put_many(blocks.clone()).await {
        assert_eq!(written.map(|written| written.outcome), Ok(Outcome::Created));
    }
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn small_blocks_of_one_call_are_put_across_an_election_and_cost_no_entry_again() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let mut sequencer = RequestSequencer::new(cluster.node(follower).open_session().await.expect("a session"));
    cluster.crash(leader).await;
    let node = cluster.node(follower);
    let blocks: Vec<Block> = (1..=20).map(|seed| block(seed, 600)).collect();
    let first = sequencer.begin(20).expect("none is unanswered");
    for written in node.put_many_in(sequencer.request_id(first), blocks.clone()).await {
        assert_eq!(written.map(|written| written.outcome), Ok(Outcome::Created));
    }
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    let log_bytes = || node.status().driver.log_bytes;
    let logged =
        eventually("the status has the puts", TEST_TIMEOUT, || Some(log_bytes()).filter(|bytes| *bytes > 12_000));
    let logged = logged.await;
    // The node looks a few blocks up one by one, and more blocks together.
    for count in [2, 20] {
        for written in node.put_many(blocks[..count].to_vec()).await {
            assert_eq!(written.map(|written| written.outcome), Ok(Outcome::AlreadyPresent));
        }
    }
    node.put(block(99, 8)).await.expect("put");
    let grown =
        eventually("the log grows", TEST_TIMEOUT, || Some(log_bytes() - logged).filter(|grown| *grown != 0)).await;
    assert!(grown < 600, "the log grew by {grown} bytes");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn small_blocks_of_one_call_end_at_the_deadline_without_a_quorum() {
    let cluster = Cluster::start_tuned(3, impatient).await;
    let leader = cluster.leader().await;
    cluster.isolate(leader);
    // In the log, and beside the log.
    for bytes in [600, 6_000] {
        let puts = cluster.node(leader).put_many((1..=5).map(|seed| block(seed, bytes)).collect());
        let written = timeout(TEST_TIMEOUT, puts).await.expect("the puts have a deadline");
        let has_failed = |written| matches!(written, Err(WriteError::Unknown { .. } | WriteError::NotProposed { .. }));
        assert_eq!(written.into_iter().map(has_failed).collect::<Vec<_>>(), [true; 5]);
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn many_small_blocks_of_one_call_go_beside_the_log_unless_they_are_tiny() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    let mut small: Vec<Block> = (1..=60).map(|seed| block(seed, 4_000)).collect();
    small.push(small[0].clone());
    let outcomes: Vec<_> =
        node.put_many(small.clone()).await.into_iter().map(|written| written.unwrap().outcome).collect();
    assert_eq!(outcomes, [vec![Outcome::Created; 60], vec![Outcome::AlreadyPresent]].concat());
    let tiny: Vec<Block> = (1..=60).map(|seed| block(seed, 512)).collect();
    assert!(node.put_many(tiny.clone()).await.iter().all(Result::is_ok));
    for block in small.iter().chain(&tiny) {
        read_everywhere(&cluster, block).await;
    }
    let log_bytes = || Some(node.status().driver.log_bytes).filter(|bytes| *bytes > 60 * 512);
    let logged = eventually("the log has the tiny blocks", TEST_TIMEOUT, log_bytes).await;
    assert!(logged < 60 * 1_000, "the log has {logged} bytes");

    node.set_inline_under_load(true);
    assert!(node.put_many((61..=120).map(|seed| block(seed, 4_000)).collect()).await.iter().all(Result::is_ok));
    let has_grown = || (logged + 60 * 4_000 < node.status().driver.log_bytes).then_some(());
    eventually("the log has the small blocks", TEST_TIMEOUT, has_grown).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn small_blocks_on_their_way_beside_the_log_are_refused_when_the_node_stops() {
    let cluster = Cluster::start(3).await;
    let follower = cluster.follower().await;
    cluster.isolate(follower);
    let node = cluster.node(follower);
    let puts = node.put_many((1..=5).map(|seed| block(seed, 6_000)).collect());
    let stop = async {
        eventually("the puts are open", TEST_TIMEOUT, || (node.status().exchange.puts == 5).then_some(())).await;
        node.finish(Duration::from_secs(1)).await;
    };
    let (written, ()) = join(puts, stop).await;
    assert_eq!(written, vec![Err(WriteError::Stopping); 5]);
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_of_a_call_is_put_while_another_waits_for_stalled_stores() {
    let cluster = Cluster::start(3).await;
    cluster.level().await;
    let node = cluster.node(cluster.leader().await);
    let set = |fault| cluster.ids().for_each(|id| cluster.member(id).store.set(fault));
    let is_present = async |block: &Block| {
        node.get(*block.multihash(), Consistency::Local).await.is_ok_and(|read| read.value.is_some())
    };
    // An abandoned put leaves its bytes in all stores, so that the next put of this block needs no write.
    let staged = block(1, 6_000);
    set(StoreFault::Stalled);
    tokio::select! {
        written = node.put(staged.clone()) => panic!("no store takes the block: {written:?}"),
        () = eventually("the put is open", TEST_TIMEOUT, || (node.status().exchange.puts == 1).then_some(())) => {}
    }
    set(StoreFault::None);
    let all_have_written = || cluster.ids().all(|id| cluster.member(id).store.written() == 1).then_some(());
    eventually("the stores have the bytes", TEST_TIMEOUT, all_have_written).await;
    // The quick block goes beside the log like the slow one, or rides in the log.
    for (seed, quick) in [(2, staged), (3, block(1, 100))] {
        set(StoreFault::Stalled);
        let recover = async {
            until(async || is_present(&quick).await).await;
            set(StoreFault::None);
        };
        let both = join(node.put_many(vec![block(seed, 6_000), quick.clone()]), recover);
        let (written, ()) = timeout(TEST_TIMEOUT, both).await.expect("the quick block doesn't wait");
        assert!(written.iter().all(Result::is_ok), "{written:?}");
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_call_with_new_present_long_and_refused_blocks_has_its_results_in_order() {
    // The second node has less capacity than a full group needs.
    let tunings: [fn(&mut NodeConfig); 2] = [
        |config| config.limits.blocks = BlockLimits::new(30_000).expect("a valid limit"),
        |config| {
            config.limits.blocks = BlockLimits::new(30_000).expect("a valid limit");
            config.limits.puts_max = 5;
        },
    ];
    for tune in tunings {
        let cluster = Cluster::start_tuned(1, tune).await;
        let node = cluster.node(cluster.leader().await);
        let lengths = [100, 6_000, 100, 20_000, 30_001].into_iter().cycle();
        let blocks: Vec<Block> = (0..150).zip(lengths).map(|(seed, bytes)| block(seed, bytes)).collect();
        node.put_many(blocks.iter().step_by(3).cloned().collect()).await;
        let mut sequencer = RequestSequencer::new(node.open_session().await.expect("a session"));
        let first = sequencer.begin(150).expect("none is unanswered");
        let results = node.put_many_in(sequencer.request_id(first), blocks.clone()).await;
        assert_eq!(results.len(), blocks.len());
        for ((number, block), result) in (0..).zip(&blocks).zip(results) {
            if number % 5 == 4 {
                assert!(matches!(result, Err(WriteError::Refused(_))), "{number}: {result:?}");
                continue;
            }
            // Each block had the request id for its position in the call.
            assert_eq!(node.put_in(sequencer.request_id(first).plus(number), block.clone()).await, result);
            let expected = if number % 3 == 0 { Outcome::AlreadyPresent } else { Outcome::Created };
            assert_eq!(result.map(|written| written.outcome), Ok(expected), "{number}");
            read_everywhere(&cluster, block).await;
        }
        cluster.stop().await;
    }
}

/// One by one, the first blocks would find the node idle, and be inlined.
#[tokio::test(crate = "virtual_time")]
async fn the_small_blocks_of_a_large_mixed_call_are_put_in_groups() {
    let cluster = Cluster::start(1).await;
    let node = cluster.node(cluster.leader().await);
    let blocks = (0..128).map(|seed| block(seed, 4_000)).chain([block(0, 50_000)]).collect();
    assert!(node.put_many_once(blocks).await.iter().all(Result::is_ok));
    let log_bytes = || Some(node.status().driver.log_bytes).filter(|bytes| *bytes > 128 * 32);
    let logged = eventually("the log has the puts", TEST_TIMEOUT, log_bytes).await;
    assert!(logged < 128 * 300, "the log has {logged} bytes");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_repeated_call_writes_the_copies_that_the_store_has_lost() {
    let cluster = Cluster::start(1).await;
    let leader = cluster.leader().await;
    let blocks: Vec<Block> = (0..70).map(|seed| block(seed, 6_000)).collect();
    assert!(cluster.node(leader).put_many_once(blocks.clone()).await.iter().all(Result::is_ok));
    for block in blocks.iter().step_by(11) {
        cluster.member(leader).blocks.delete(*block.multihash()).await.expect("delete");
    }
    for written in cluster.node(leader).put_many_once(blocks.clone()).await {
        assert_eq!(written.map(|written| written.outcome), Ok(Outcome::AlreadyPresent));
    }
    for block in &blocks {
        read_everywhere(&cluster, block).await;
    }
    cluster.stop().await;
}
