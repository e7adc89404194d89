//! Leadership moves by request, by a stop or by a crash, while writes happen once or not at all.

use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_node::{Consistency, NodeConfig, Outcome, StopReason, WriteError};
use blockraft_tests::tuning::calm;
use blockraft_tests::{Cluster, TEST_TIMEOUT, eventually, virtual_time};
use blockraft_types::{NodeId, RequestSequencer};
use futures::FutureExt;
use futures::future::{join, join_all};
use tokio::time::timeout;

fn block(seed: u32, bytes: usize) -> Block {
    let pattern = seed.to_le_bytes();
    Block::hash(HashCode::Blake3, pattern.iter().copied().cycle().take(bytes).collect::<Vec<u8>>())
}

/// No timeout ends a write that waits for a leader.
fn never_giving_up(config: &mut NodeConfig) {
    calm(config);
    config.driver.unknown_after_ticks = u32::MAX;
    config.limits.request_timeout = TEST_TIMEOUT * 10;
}

#[tokio::test(crate = "virtual_time")]
async fn leadership_is_handed_to_whom_it_is_asked_for() {
    let cluster = Cluster::start(3).await;
    for _ in 0..3 {
        let leader = cluster.leader().await;
        let follower = cluster.follower().await;
        cluster.node(leader).transfer_leadership(follower);
        eventually("the follower leads", TEST_TIMEOUT, || cluster.node(follower).is_leader().then_some(())).await;
        assert_eq!(cluster.leader().await, follower);
    }
    cluster.node(NodeId(1)).put(block(1, 50_000)).await.expect("put");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_leader_that_is_stopped_hands_over_in_one_term() {
    let mut cluster = Cluster::start_tuned(3, |config| config.driver.handover_ticks_max = 500).await;
    cluster.level().await;
    let leader = cluster.leader().await;
    let term = cluster.node(leader).current_term();
    let node = cluster.node(leader).clone();
    assert!(matches!(node.shutdown().await, StopReason::Shutdown));
    let successor = cluster.ids().find(|id| *id != leader).expect("there are three");
    // The successor was elected before the leader was gone: no node had to miss a heartbeat.
    let others = cluster.terms().into_iter().filter(|(id, _)| *id != leader);
    assert_eq!(others.map(|(_, term)| term.0).max(), Some(term.0 + 1));
    assert!(matches!(node.put(block(1, 10)).await, Err(WriteError::Stopping)));
    cluster.node(successor).put(block(1, 50_000)).await.expect("put");
    cluster.crash(leader).await;
    cluster.restart(leader).await;
    let read = cluster.node(leader).get(*block(1, 50_000).multihash(), Consistency::Linearizable).await;
    assert_eq!(read.expect("get").value, Some(block(1, 50_000)));
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_others_write_while_a_finished_leader_has_yet_to_stop() {
    let cluster = Cluster::start_tuned(3, calm).await;
    cluster.level().await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;
    let node = cluster.node(leader);
    eventually("the status has the peers", TEST_TIMEOUT, || {
        node.status().driver.core.progress.get(&follower).map(|_| ())
    })
    .await;
    node.finish(Duration::ZERO).await;
    eventually("the leader hands over", TEST_TIMEOUT, || (!node.is_leader()).then_some(())).await;
    cluster.node(follower).put(block(1, 10)).await.expect("put");
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn writes_that_wait_for_a_leader_surely_did_not_happen_once_their_node_finishes() {
    let mut cluster = Cluster::start(3).await;
    for other in [2, 3] {
        cluster.crash(NodeId(other)).await;
    }
    let node = cluster.node(NodeId(1)).clone();
    eventually("it leads nobody", TEST_TIMEOUT, || (!node.is_leader()).then_some(())).await;
    let mut small = Box::pin(node.put(block(1, 10)));
    let mut large = Box::pin(node.put(block(2, 50_000)));
    let name = *block(3, 10).multihash();
    let mut delete = Box::pin(node.delete(name));
    for write in [&mut small as &mut (dyn Future<Output = _> + Unpin), &mut large, &mut delete] {
        assert!(write.now_or_never().is_none(), "it waits");
    }
    // Sooner than the time-out of any write.
    let ended = async {
        node.finish(Duration::from_secs(1)).await;
        [small.await, large.await, delete.await]
    };
    for ended in timeout(Duration::from_secs(5), ended).await.expect("they end at once") {
        assert!(matches!(ended, Err(WriteError::Stopping)), "{ended:?}");
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn puts_and_deletes_while_leadership_moves_happen_once_or_not_at_all() {
    const MOVES: u32 = 8;
    let cluster = Cluster::start(3).await;
    let moved = Arc::new(AtomicU32::new(0));
    let through = |id: NodeId| {
        let node = cluster.node(id).clone();
        let moved = Arc::clone(&moved);
        async move {
            let mut present = BTreeSet::<Multihash>::new();
            let mut open = BTreeSet::<Multihash>::new();
            for seed in 0.. {
                if seed >= 40 && moved.load(Ordering::Relaxed) >= MOVES {
                    break;
                }
                let block = block(seed * 4 + id.0 as u32, if seed % 2 == 0 { 600 } else { 20_000 });
                let name = *block.multihash();
                match node.put(block).await {
                    // No other client puts the block, so `AlreadyPresent` would reveal a repeated put.
                    Ok(written) => {
                        assert_eq!(written.outcome, Outcome::Created);
                        present.insert(name);
                    }
                    Err(WriteError::NotProposed { .. }) => {}
                    Err(WriteError::Unknown { .. }) => drop(open.insert(name)),
                    Err(other) => panic!("{other}"),
                }
                if seed % 5 == 4 && present.remove(&name) {
                    match node.delete(name).await {
                        Ok(written) => assert_eq!(written.outcome, Outcome::Deleted),
                        Err(WriteError::NotProposed { .. }) => drop(present.insert(name)),
                        Err(WriteError::Unknown { .. }) => drop(open.insert(name)),
                        Err(other) => panic!("{other}"),
                    }
                }
            }
            (present, open)
        }
    };
    let moves = async {
        let mut rounds = tokio::time::interval(Duration::from_millis(40));
        loop {
            rounds.tick().await;
            let leader = cluster.leader().await;
            let next = NodeId(leader.0 % 3 + 1);
            cluster.node(leader).transfer_leadership(next);
            moved.fetch_add(1, Ordering::Relaxed);
        }
    };
    let clients = join(through(NodeId(1)), join(through(NodeId(2)), through(NodeId(3))));
    let told = tokio::select! {
        told = clients => told,
        () = moves => unreachable!("leadership moves for ever"),
    };
    let (one, (two, three)) = told;
    for (present, open) in [one, two, three] {
        for (id, name) in cluster.ids().flat_map(|id| present.iter().map(move |name| (id, *name))) {
            let read = cluster.node(id).get(name, Consistency::Linearizable).await.expect("get");
            assert!(read.value.is_some(), "{name} was acknowledged and is gone at {id}");
        }
        assert!(open.len() < present.len(), "{} outcomes are open: nothing was tested", open.len());
    }
    cluster.stop().await;
}

/// A killed leader sends no message, and its connections end only seconds later.
#[tokio::test(crate = "virtual_time")]
async fn what_a_leader_that_fell_silent_was_asked_for_is_unknown_once_another_one_leads() {
    let cluster = Cluster::start_tuned(3, |config| config.limits.request_timeout = TEST_TIMEOUT * 10).await;
    let silent = cluster.leader().await;
    let through = cluster.follower().await;
    for other in cluster.ids().filter(|id| *id != silent) {
        cluster.network().cut(silent, other);
        cluster.network().cut(other, silent);
    }
    let node = cluster.node(through);
    let lost = timeout(TEST_TIMEOUT, node.put(block(1, 600))).await.expect("nobody waits for the dead");
    assert!(matches!(lost, Err(WriteError::Unknown { .. })), "{lost:?}");
    assert_ne!(node.current_leader(), Some(silent));
    node.put(block(2, 600)).await.expect("two of three go on");
    cluster.stop().await;
}

/// A deposed leader with a stalled disk learns the outcome of its proposals as soon as the disk recovers.
#[tokio::test(crate = "virtual_time")]
async fn a_deposed_leader_that_lives_is_waited_for_and_stands_in_nobodys_way() {
    let cluster = Cluster::start_tuned(3, never_giving_up).await;
    let slow = cluster.leader().await;
    let through = cluster.follower().await;
    let node = cluster.node(through);
    let stall = cluster.member(slow).stall_log(TEST_TIMEOUT / 2);
    // One by one, for more entries than may be in flight at once.
    let mut asked: Vec<_> = (0..20).map(|seed| Box::pin(node.put(block(seed, 600)))).collect();
    for put in &mut asked {
        let responded = timeout(Duration::from_millis(5), put).await;
        assert!(responded.is_err(), "it knows nothing before its disk has it: {responded:?}");
    }
    eventually("another one leads", TEST_TIMEOUT, || node.current_leader().filter(|leader| *leader != slow)).await;
    for seed in 100..110 {
        let written =
            timeout(TEST_TIMEOUT, node.put(block(seed, 600))).await.expect("nobody waits behind the old leader");
        assert_eq!(written.map(|written| written.outcome), Ok(Outcome::Created));
    }
    let mut asked = join_all(asked);
    let responded = timeout(Duration::from_millis(500), &mut asked).await;
    assert!(responded.is_err(), "given up although it lives: {responded:?}");
    stall.await;
    for written in timeout(TEST_TIMEOUT, asked).await.expect("the old leader has caught up") {
        assert_eq!(written.map(|written| written.outcome), Ok(Outcome::Created));
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_write_of_a_session_does_not_wait_for_a_deposed_leader() {
    let cluster = Cluster::start_tuned(3, never_giving_up).await;
    let slow = cluster.leader().await;
    let through = cluster.follower().await;
    let node = cluster.node(through);
    let mut sequencer = RequestSequencer::new(node.open_session().await.expect("a session"));
    let sequence = sequencer.begin(1).expect("none is unanswered");
    let stall = cluster.member(slow).stall_log(TEST_TIMEOUT);
    let written = timeout(TEST_TIMEOUT, node.put_in(sequencer.request_id(sequence), block(1, 600))).await;
    stall.await;
    assert_eq!(written.expect("the new leader answers").map(|written| written.outcome), Ok(Outcome::Created));
    cluster.stop().await;
}
