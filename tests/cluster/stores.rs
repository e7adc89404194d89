//! Faulty block stores: full, stalled, damaged or late, on some nodes or on most.

use core::time::Duration;

use blockraft_blocks::{Block, BlockStore, HashCode, Lookup};
use blockraft_node::{Consistency, NodeConfig, NotProposedReason, StopReason, WriteError};
use blockraft_node_core::payloads::status::StoreStatus;
use blockraft_tests::tuning::{STALL, calm, impatient, settle_timeout};
use blockraft_tests::{Cluster, StoreFault, TEST_TIMEOUT, WATCHDOG, eventually, virtual_time};
use blockraft_types::{NodeId, RequestSequencer};
use futures::future::join_all;
use tokio::time::{Instant, timeout};

fn block(seed: u32, bytes: usize) -> Block {
    let pattern = seed.to_le_bytes();
    Block::hash(HashCode::Blake3, pattern.iter().copied().cycle().take(bytes).collect::<Vec<u8>>())
}

/// Blocks for log entries and longer blocks.
fn blocks(seeds: core::ops::Range<u32>) -> Vec<Block> {
    seeds.map(|seed| block(seed, if seed % 3 == 0 { 700 } else { 60_000 })).collect()
}

async fn put_all(cluster: &Cluster, through: NodeId, blocks: &[Block]) {
    for written in cluster.node(through).put_many(blocks.to_vec()).await {
        written.expect("a majority is well");
    }
}

/// Waits until a member's own store holds every block undamaged.
async fn holds_all(cluster: &Cluster, id: NodeId, blocks: &[Block]) {
    let names: Vec<_> = blocks.iter().map(|block| *block.multihash()).collect();
    let store = &cluster.member(id).blocks;
    eventually("every payload is in the member's own store", settle_timeout(), || {
        let found = futures::executor::block_on(store.get_many(&names)).ok()?;
        found.iter().all(|lookup| matches!(lookup, Lookup::Present(_))).then_some(())
    })
    .await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_follower_that_was_down_fetches_every_payload_it_missed() {
    let mut cluster = Cluster::start(3).await;
    let down = cluster.follower().await;
    let early = blocks(0..20);
    put_all(&cluster, cluster.leader().await, &early).await;
    cluster.crash(down).await;
    let missed = blocks(20..60);
    let through = cluster.follower().await;
    put_all(&cluster, through, &missed).await;
    cluster.restart(down).await;
    holds_all(&cluster, down, &early).await;
    holds_all(&cluster, down, &missed).await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_follower_without_space_stops_no_put_and_catches_up_when_it_has_space() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.leader().await;
    let full = cluster.follower().await;
    let terms = cluster.terms();
    cluster.member(full).store.set(StoreFault::Full);
    let blocks = blocks(0..40);
    put_all(&cluster, leader, &blocks).await;
    assert_eq!(cluster.terms(), terms);
    cluster.member(full).store.set(StoreFault::None);
    holds_all(&cluster, full, &blocks).await;
    cluster.stop().await;
}

/// Under load, small blocks go beside the log, which needs free space at the node that takes the put.
#[tokio::test(crate = "virtual_time")]
async fn a_follower_without_space_takes_small_puts_under_any_load() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.leader().await;
    let full = cluster.follower().await;
    let node = cluster.node(full);
    let mut sequencer = RequestSequencer::new(node.open_session().await.expect("a session"));
    let first = sequencer.begin(60).expect("none is unanswered");
    cluster.member(full).store.set(StoreFault::Full);
    let blocks: Vec<Block> = (0..181).map(|seed| block(seed, 1_000)).collect();
    node.put(blocks[0].clone()).await.expect("a lone put is inlined");
    let mut written = node.put_many(blocks[1..61].to_vec()).await;
    written.extend(node.put_many_in(sequencer.request_id(first), blocks[61..121].to_vec()).await);
    written.extend(join_all(blocks[121..].iter().map(|block| node.put(block.clone()))).await);
    assert_eq!(written.into_iter().filter_map(Result::err).collect::<Vec<_>>(), []);
    holds_all(&cluster, leader, &blocks).await;

    let refused = node.put(block(200, 60_000)).await;
    assert!(matches!(refused, Err(WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. })), "{refused:?}");
    cluster.member(full).store.set(StoreFault::None);
    holds_all(&cluster, full, &blocks).await;
    cluster.stop().await;
}

/// A leader refuses small puts for a second after a failed write. Puts that retried for so long would go into
/// the reserve.
#[tokio::test(crate = "virtual_time")]
async fn a_full_leader_refuses_small_puts_under_load_without_retries() {
    let cluster = Cluster::start_tuned(1, calm).await;
    let leader = cluster.leader().await;
    cluster.member(leader).store.set(StoreFault::Full);
    let puts = cluster.node(leader).put_many((0..60).map(|seed| block(seed, 1_000)).collect());
    for refused in puts.await {
        assert!(
            matches!(refused, Err(WriteError::NotProposed { reason: NotProposedReason::DiskFull, .. })),
            "{refused:?}"
        );
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_majority_without_space_refuses_puts_by_name_takes_deletes_and_recovers() {
    let cluster = Cluster::start_tuned(3, impatient).await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let kept = blocks(0..6);
    put_all(&cluster, leader, &kept).await;
    for id in [leader, follower] {
        cluster.member(id).store.set(StoreFault::Full);
    }
    for id in cluster.ids() {
        let refused = cluster.node(id).put(block(100, 60_000)).await;
        let Err(WriteError::NotProposed { reason, .. }) = refused else { panic!("at {id}: {refused:?}") };
        let expected =
            if [leader, follower].contains(&id) { NotProposedReason::DiskFull } else { NotProposedReason::NoQuorum };
        assert_eq!(reason, expected, "at {id}");
    }
    for (id, block) in cluster.ids().zip(&kept) {
        cluster.node(id).delete(*block.multihash()).await.expect("a full disk is no reason for a delete to fail");
        let read = cluster.node(id).get(*block.multihash(), Consistency::Linearizable).await.expect("get");
        assert_eq!(read.value, None);
    }
    for id in [leader, follower] {
        cluster.member(id).store.set(StoreFault::None);
    }
    cluster.node(follower).put(block(100, 60_000)).await.expect("there is room again");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn full_stores_keep_their_leader_and_find_new_space_without_a_put() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.leader().await;
    cluster.level().await;
    let terms = cluster.terms();
    let all_are = |state| cluster.running().all(|node| node.status().exchange.store == state).then_some(());
    // One follower fills up earlier, so that its notice precedes the leader's refusal on a slow machine too.
    let first = cluster.follower().await;
    cluster.member(first).store.set(StoreFault::Full);
    put_all(&cluster, leader, &[block(0, 60_000)]).await;
    cluster.level().await;
    cluster.ids().for_each(|id| cluster.member(id).store.set(StoreFault::Full));
    cluster.node(leader).put(block(1, 60_000)).await.expect_err("no room");
    eventually("all stores are full", TEST_TIMEOUT, || all_are(StoreStatus::Full)).await;
    let has_ended = || all_are(StoreStatus::Full).is_none().then_some(());
    let ended = timeout(Duration::from_secs(2), eventually("a store works", TEST_TIMEOUT, has_ended)).await;
    assert!(ended.is_err(), "no space was freed");

    cluster.ids().for_each(|id| cluster.member(id).store.set(StoreFault::None));
    eventually("all stores work", TEST_TIMEOUT, || all_are(StoreStatus::Working)).await;
    for id in cluster.ids() {
        let count = || futures::executor::block_on(cluster.member(id).blocks.count()).ok();
        eventually("the probe is gone", TEST_TIMEOUT, || (count()? == 1).then_some(())).await;
    }
    assert_eq!(cluster.terms(), terms);
    cluster.stop().await;
}

/// No put makes the logs grow, but the space of deleted blocks is freed nevertheless.
#[tokio::test(crate = "virtual_time")]
async fn disks_that_are_full_everywhere_refuse_small_puts_too_and_deletes_give_the_space_back() {
    let cluster = Cluster::start_tuned(3, impatient).await;
    let leader = cluster.leader().await;
    let kept = blocks(0..12);
    put_all(&cluster, leader, &kept).await;
    for id in cluster.ids() {
        holds_all(&cluster, id, &kept).await;
        cluster.member(id).store.set(StoreFault::Full);
    }
    // No node knows yet that the disks are full. The body of a committed entry may use the reserve, and so blocks no
    // other entry.
    let late = block(99, 700);
    cluster.node(leader).put(late.clone()).await.expect("a small put is stored only after it was acknowledged");
    for bytes in [60_000, 700] {
        let refused = cluster.node(leader).put(block(100, bytes)).await;
        let Err(WriteError::NotProposed { reason, .. }) = refused else { panic!("{bytes} bytes: {refused:?}") };
        assert_eq!(reason, NotProposedReason::DiskFull, "{bytes} bytes");
    }
    let names = kept.iter().map(|block| *block.multihash()).collect();
    for deleted in cluster.node(leader).delete_many(names).await {
        deleted.expect("a full disk is no reason for a delete to fail");
    }
    for id in cluster.ids() {
        let store = &cluster.member(id).blocks;
        eventually("the store holds the late block alone", TEST_TIMEOUT, || {
            (futures::executor::block_on(store.count()).ok()? == 1).then_some(())
        })
        .await;
        holds_all(&cluster, id, core::slice::from_ref(&late)).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_stalled_store_on_one_node_causes_no_election_and_stops_no_put() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let leader = cluster.leader().await;
    let stalled = cluster.follower().await;
    let other = cluster.ids().find(|id| ![leader, stalled].contains(id)).expect("there are three");
    let terms = cluster.terms();
    cluster.member(stalled).store.set(StoreFault::Stalled);
    let stalled_until = Instant::now() + STALL;
    let mut put: Vec<Block> = Vec::new();
    let mut rounds = tokio::time::interval(STALL / 50);
    while rounds.tick().await < stalled_until {
        let first = put.len() as u32;
        let round: Vec<Block> = (first..first + 8).map(|seed| block(seed, 250_000)).collect();
        let through = [leader, other].into_iter().cycle();
        let puts = round.iter().zip(through).map(|(block, id)| cluster.node(id).put(block.clone()));
        for written in join_all(puts).await {
            written.expect("two of three are well");
        }
        put.extend(round);
    }
    assert_eq!(cluster.terms(), terms);
    assert!(cluster.node(leader).is_leader());
    cluster.member(stalled).store.set(StoreFault::None);
    holds_all(&cluster, stalled, &put).await;
    assert_eq!(cluster.terms(), terms);
    cluster.stop().await;
}

/// Limits so small that a few seconds of load would far exceed them.
fn cramped(config: &mut NodeConfig) {
    calm(config);
    let mut exchange = blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(10);
    exchange.lane_bytes_max = 1 << 20;
    exchange.arriving_bytes_max = 1 << 20;
    exchange.gate_fetch_bytes_max = 1 << 20;
    config.exchange = Some(exchange);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_stalled_store_holds_no_more_memory_anywhere_than_the_bounds_allow() {
    const BLOCK_BYTES: u64 = 250_000;
    let cluster = Cluster::start_tuned(3, cramped).await;
    let leader = cluster.leader().await;
    let stalled = cluster.follower().await;
    cluster.member(stalled).store.set(StoreFault::Stalled);
    let blocks: Vec<Block> = (0..60).map(|seed| block(seed, BLOCK_BYTES as usize)).collect();
    let within_bounds = async {
        let mut looks = tokio::time::interval(Duration::from_millis(5));
        loop {
            looks.tick().await;
            for node in cluster.running() {
                let exchange = node.status().exchange;
                let bounds = &exchange.bounds;
                // Refusals begin once the limit is reached, so the last accepted block may exceed the limit. A node's
                // own puts and fetches are written too, under separate limits.
                let own = exchange.put_bytes;
                let fetched = exchange.gate_fetch_bytes;
                let pushed = exchange.arriving_bytes.saturating_sub(own + fetched);
                assert!(pushed <= bounds.arriving_bytes_max + BLOCK_BYTES, "{exchange:?}");
                assert!(own <= bounds.put_bytes_max, "{exchange:?}");
                assert!(exchange.gate_fetch_bytes <= bounds.gate_fetch_bytes_max, "{exchange:?}");
                let in_lanes = exchange.lanes.iter().map(|lane| lane.bytes).max();
                assert!(in_lanes <= Some(bounds.lane_bytes_max), "{exchange:?}");
            }
        }
    };
    tokio::select! {
        () = put_all(&cluster, leader, &blocks) => {}
        () = within_bounds => unreachable!("it looks for ever"),
    }
    cluster.member(stalled).store.set(StoreFault::None);
    holds_all(&cluster, stalled, &blocks).await;
    cluster.stop().await;
}

/// Two of three nodes can store the blocks, and one of the two has to lead.
#[tokio::test(crate = "virtual_time")]
async fn a_leader_whose_store_stalls_or_is_full_hands_over_and_puts_go_on() {
    for fault in [StoreFault::Stalled, StoreFault::Full] {
        let cluster = Cluster::start_tuned(3, calm).await;
        let leader = cluster.leader().await;
        let follower = cluster.follower().await;
        let early = block(1, 60_000);
        cluster.node(follower).put(early.clone()).await.expect("put");
        cluster.member(leader).store.set(fault);
        let late: Vec<Block> = (2..6).map(|seed| block(seed, 60_000)).collect();
        let written = async { while !cluster.node(follower).put_many(late.clone()).await.iter().all(Result::is_ok) {} };
        timeout(TEST_TIMEOUT, written).await.expect("puts go on under another leader");
        eventually("another one leads", TEST_TIMEOUT, || (!cluster.node(leader).is_leader()).then_some(())).await;
        let read = cluster.node(follower).get(*early.multihash(), Consistency::Linearizable).await.expect("get");
        assert_eq!(read.value, Some(early), "{fault:?}");
        cluster.member(leader).store.set(StoreFault::None);
        holds_all(&cluster, leader, &late).await;
        cluster.stop().await;
    }
}

/// No node can lead better than another: the role goes round once, and then rests.
#[tokio::test(crate = "virtual_time")]
async fn stores_that_stall_everywhere_cost_at_most_one_hand_over_for_each_node() {
    let cluster = Cluster::start_tuned(3, calm).await;
    let through = cluster.leader().await;
    let before = cluster.terms();
    for id in cluster.ids() {
        cluster.member(id).store.set(StoreFault::Stalled);
    }
    let puts = (2..6).map(|seed| cluster.node(through).put(block(seed, 60_000)));
    let waiting = timeout(2 * STALL, join_all(puts)).await;
    assert!(waiting.is_err(), "nobody can keep them: {waiting:?}");
    for ((id, term), (_, before)) in cluster.terms().into_iter().zip(before) {
        assert!(term.0 <= before.0 + 3, "{id}: {term:?} after {before:?}");
    }
    for id in cluster.ids() {
        cluster.member(id).store.set(StoreFault::None);
    }
    cluster.node(through).put(block(2, 60_000)).await.expect("the stores write again");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn damage_on_every_node_but_one_is_repaired_by_a_read() {
    let cluster = Cluster::start(3).await;
    for (seed, bytes) in [(1, 60_000), (2, 700)] {
        let block = block(seed, bytes);
        // Once a later block is stored, reads no longer find a block from a log entry in memory.
        for stored in [&block, &self::block(seed + 10, 10)] {
            put_all(&cluster, cluster.leader().await, core::slice::from_ref(stored)).await;
            for id in cluster.ids() {
                holds_all(&cluster, id, core::slice::from_ref(stored)).await;
            }
        }
        let damaged: Vec<NodeId> = cluster.ids().skip(1).collect();
        for id in &damaged {
            assert!(cluster.member(*id).blocks.damage(block.multihash()), "the block is in the store of {id}");
        }
        for id in &damaged {
            let read = cluster.node(*id).get(*block.multihash(), Consistency::Linearizable).await.expect("get");
            assert_eq!(read.value.as_ref(), Some(&block));
            holds_all(&cluster, *id, core::slice::from_ref(&block)).await;
        }
    }
    cluster.stop().await;
}

/// Any client with the bytes can restore the block, although the catalog reports the block as present all the while.
#[tokio::test(crate = "virtual_time")]
async fn a_put_of_a_block_that_is_damaged_on_every_node_heals_it() {
    let cluster = Cluster::start(3).await;
    let through = cluster.follower().await;
    for (seed, bytes) in [(1, 60_000), (2, 700)] {
        let block = block(seed, bytes);
        // A block from a log entry stays in memory for a moment after it is stored, and a put relies on that copy. Once a
        // later block is stored, the earlier copy is gone.
        let later = self::block(seed + 10, 10);
        for stored in [&block, &later] {
            put_all(&cluster, through, core::slice::from_ref(stored)).await;
            for id in cluster.ids() {
                holds_all(&cluster, id, core::slice::from_ref(stored)).await;
            }
        }
        for id in cluster.ids() {
            assert!(cluster.member(id).blocks.damage(block.multihash()), "the block is in the store of {id}");
        }
        put_all(&cluster, through, core::slice::from_ref(&block)).await;
        for id in cluster.ids() {
            let read = cluster.node(id).get(*block.multihash(), Consistency::Linearizable).await.expect("get");
            assert_eq!(read.value.as_ref(), Some(&block), "at {id}");
        }
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn damage_on_every_node_is_told_as_no_copy_and_never_as_absent() {
    let cluster = Cluster::start_tuned(3, impatient).await;
    let block = block(1, 60_000);
    put_all(&cluster, cluster.leader().await, core::slice::from_ref(&block)).await;
    for id in cluster.ids() {
        holds_all(&cluster, id, core::slice::from_ref(&block)).await;
        cluster.member(id).blocks.damage(block.multihash());
    }
    let read = cluster.node(NodeId(1)).get(*block.multihash(), Consistency::Linearizable).await;
    assert!(matches!(read, Err(blockraft_node::ReadError::NoCopy { .. })), "{read:?}");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_whose_store_fails_stops_loudly_and_the_others_go_on() {
    let mut cluster = Cluster::start(3).await;
    for (round, bytes) in [(0, 60_000), (1, 700)] {
        let leader = cluster.leader().await;
        let follower = cluster.follower().await;
        cluster.member(leader).store.set(StoreFault::Broken);
        // The outcome of pending puts doesn't matter: repeated puts succeed.
        let blocks: Vec<Block> = (0..10).map(|seed| block(round * 100 + seed, bytes)).collect();
        drop(cluster.node(follower).put_many(blocks.clone()).await);
        let reason = timeout(TEST_TIMEOUT, cluster.node(leader).stopped()).await.expect("it stops by itself");
        assert!(matches!(reason, StopReason::GateFailed { .. }), "{reason:?}");
        put_all(&cluster, follower, &blocks).await;
        cluster.crash(leader).await;
        cluster.restart(leader).await;
        holds_all(&cluster, leader, &blocks).await;
    }
    cluster.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_whose_store_stalls_can_still_be_stopped() {
    let cluster = Cluster::start_tuned(3, |config| {
        calm(config);
        let mut exchange = blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(10);
        exchange.inline_bytes_max = 5_000;
        config.exchange = Some(exchange);
    })
    .await;
    let leader = cluster.leader().await;
    let stalled = cluster.follower().await;
    cluster.member(stalled).store.set(StoreFault::Stalled);
    let blocks: Vec<Block> = (0..20).map(|seed| block(seed, 3_000)).collect();
    put_all(&cluster, leader, &blocks).await;
    let reason = timeout(WATCHDOG, cluster.node(stalled).shutdown()).await.expect("the stop takes a bounded time");
    assert!(matches!(reason, StopReason::Shutdown), "{reason:?}");
    cluster.stop().await;
}

/// More lost blocks than the data plane repairs at once, and a start before any peer can help.
#[tokio::test(crate = "virtual_time")]
async fn a_node_whose_store_lost_hundreds_of_blocks_gets_them_all_back_without_being_read() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let unlucky = cluster.follower().await;
    let blocks: Vec<Block> = (0..400).map(|seed| block(seed, 17_000)).collect();
    put_all(&cluster, leader, &blocks).await;
    cluster.level().await;
    cluster.crash(unlucky).await;
    let names: Vec<_> = blocks.iter().map(|block| *block.multihash()).collect();
    cluster.member(unlucky).blocks.reopen();
    cluster.member(unlucky).blocks.delete_many(&names).await.expect("deleted behind its back");
    cluster.restart(unlucky).await;
    holds_all(&cluster, unlucky, &blocks).await;
    cluster.stop().await;
}

/// Bodies that only the lost end of the log had, and a second power cut before they are restored.
#[tokio::test(crate = "virtual_time")]
async fn bodies_that_were_lost_with_the_end_of_a_log_come_back_without_being_read() {
    let mut cluster = Cluster::start(3).await;
    let leader = cluster.leader().await;
    let unlucky = cluster.follower().await;
    cluster.member(unlucky).disk.remember();
    let blocks: Vec<Block> = (0..40).map(|seed| block(seed, 300)).collect();
    put_all(&cluster, leader, &blocks).await;
    cluster.level().await;
    cluster.crash(unlucky).await;
    cluster.member(unlucky).disk.lose_tail();
    let names: Vec<_> = blocks.iter().map(|block| *block.multihash()).collect();
    cluster.member(unlucky).blocks.reopen();
    cluster.member(unlucky).blocks.delete_many(&names).await.expect("as if they had never got there");
    cluster.restart(unlucky).await;
    cluster.crash(unlucky).await;
    cluster.restart(unlucky).await;
    holds_all(&cluster, unlucky, &blocks).await;
    cluster.stop().await;
}
