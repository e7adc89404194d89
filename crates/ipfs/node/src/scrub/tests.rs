//! The scrub on nodes in memory, its schedule, and its checkpoints.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::internal::{HookedStore, StoreHooks};
use blockraft_blocks::store::ReadError;
use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, MemoryStore, Multihash};
use blockraft_catalog::MemoryTable;
use blockraft_log::MemoryDisk;
use blockraft_node_core::member::config::{Identity, NodeConfig};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::NodeHealth;
use blockraft_test_inputs::check_parser;
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::node::Node;
use crate::parts::Parts;
use crate::scrub::checkpoint::{ScrubCheckpoint, ScrubPass, ScrubPassKind};
use crate::scrub::state::{BlockCopyHealth, COMPARED_MAX, LISTED_MAX, ScrubPolicy, ScrubState, WarningLimit};
use crate::start::start;
use crate::testing::settle::until;
use crate::testing::virtual_time;

fn block(number: usize) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().repeat(4_096))
}

fn name(number: usize) -> Multihash {
    *block(number).multihash()
}

/// Members that all have `blocks` blocks of 32 KiB.
pub(crate) async fn cluster(members: u64, blocks: usize) -> (Vec<Node>, Vec<Arc<MemoryStore>>) {
    cluster_over(members, blocks, |store| store).await
}

async fn cluster_over(
    members: u64,
    blocks: usize,
    wrap: impl Fn(Arc<dyn BlockStore>) -> Arc<dyn BlockStore>,
) -> (Vec<Node>, Vec<Arc<MemoryStore>>) {
    let network = Network::new();
    let incarnation = Incarnation::from_bytes([1; 16]);
    let ids = || (1..=members).map(NodeId);
    let mut nodes = Vec::new();
    let mut stores = Vec::new();
    for node in ids() {
        let boot = BootNonce(node.0);
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let mut config = NodeConfig::new(identity, Membership::of_voters(ids().map(|id| (id, incarnation))));
        let tick = config.driver.tick.as_millis().try_into().expect("short");
        config
            .exchange
            .insert(blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(tick))
            .repair_ticks_max /= 10;
        let transport = Arc::new(network.endpoint(Peer { node, incarnation, boot }));
        ids().filter(|peer| *peer != node).for_each(|peer| transport.set_peer(peer, Some(network.address())));
        let blocks = Arc::new(MemoryStore::new());
        stores.push(Arc::clone(&blocks));
        let blocks = wrap(blocks);
        let parts =
            Parts { log: Box::new(MemoryDisk::new().open()), transport, blocks, table: Arc::new(MemoryTable::new()) };
        nodes.push(start(config, parts).await.expect("started"));
    }
    assert!(nodes[0].put_many_once((0..blocks).map(block).collect()).await.iter().all(Result::is_ok));
    until(async || nodes.iter().all(|node| node.status().catalog.blocks == blocks as u64)).await;
    (nodes, stores)
}

#[tokio::test(crate = "virtual_time")]
async fn lost_blocks_delay_no_repair_and_are_listed_until_put_or_deleted() {
    let (nodes, stores) = cluster(2, 40).await;
    let node = &nodes[0];
    assert!((0..40).all(|number| stores[0].damage(&name(number))));
    assert!((0..3).all(|number| stores[1].damage(&name(number))));
    node.set_scrub_policy(ScrubPolicy::default());
    until(async || (node.scrub_status().repaired, node.scrub_status().unrepairable) == (37, 3)).await;

    assert!(node.put_many_once(vec![block(0)]).await[0].is_ok());
    node.delete_once(name(1)).await.expect("deleted");
    until(async || node.unrepairable_blocks() == [name(2)]).await;
    assert!(nodes[1].put_many_once(vec![block(2)]).await[0].is_ok());
    until(async || node.unrepairable_blocks().is_empty()).await;
    assert_eq!((node.scrub_status().damaged, node.scrub_status().repaired), (40, 39));
    for number in (0..40).filter(|number| *number != 1) {
        assert_eq!(stores[0].get(name(number)).await.expect("read"), Lookup::Present(block(number)));
    }
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn blocks_that_are_deleted_during_their_repair_stay_deleted() {
    let (nodes, stores) = cluster(2, 40).await;
    let node = &nodes[0];
    let names = (0..40).map(name).collect::<Vec<_>>();
    assert!(names.iter().all(|name| stores[0].damage(name)));
    assert!(names.iter().step_by(2).all(|name| stores[1].damage(name)));
    node.set_scrub_policy(ScrubPolicy::default());
    until(async || node.status().exchange.repairs > 0).await;
    assert!(join_all(names.iter().map(|name| node.delete_once(*name))).await.iter().all(Result::is_ok));
    until(async || {
        let kept = node.scrub_checkpoint();
        kept.last.is_some() && kept.queued.is_empty() && kept.unrepairable.is_empty()
    })
    .await;
    assert_eq!(node.has_many(&names, Consistency::Linearizable).await.expect("read").value, [false; 40]);
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pass_keeps_to_its_rate() {
    let node = cluster(1, 48).await.0.remove(0);
    let begun = Instant::now();
    let bytes_per_second = (1_u64 << 20).try_into().expect("not zero");
    node.set_scrub_policy(ScrubPolicy { bytes_per_second, ..ScrubPolicy::default() });
    until(async || node.scrub_status().last_pass.is_some()).await;
    assert!(begun.elapsed() >= Duration::from_secs(1), "1 MiB precedes the last batch");
    assert_eq!((node.scrub_status().checked, node.scrub_status().damaged), (48, 0));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_read_and_a_run_report_the_damage_that_they_find() {
    let (nodes, stores) = cluster(1, 40).await;
    let node = &nodes[0];
    assert!(stores[0].damage(&name(1)));
    node.get(name(1), Consistency::Local).await.expect_err("no copy");
    assert_eq!(node.scrub_status().damaged, 1);
    stores[0].delete(name(2)).await.expect("deleted");
    let mut run = node.scrub_now();
    let step = run.step().await.expect("checked").expect("a step");
    assert_eq!((step.checked, step.repaired, step.unrepairable), (40, 0, node.unrepairable_blocks()));
    assert_eq!(run.step().await.expect("ended"), None);
    let status = node.scrub_status();
    assert_eq!((status.damaged, status.unrepairable, status.last_pass.is_some()), (2, 2, true));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn short_steps_over_many_bad_copies_skip_no_block() {
    let (nodes, stores) = cluster(1, 100).await;
    assert!(!nodes[0].health().await.lacks_copies);
    assert!((0..100).all(|number| stores[0].damage(&name(number))));
    let mut cursor = nodes[0].scrub_now().cursor();
    let mut steps = Vec::new();
    while let Some(from) = cursor {
        let mut run = nodes[0].scrub_from(from);
        steps.push(run.step().await.expect("checked").expect("a step").unrepairable.len());
        cursor = run.cursor();
    }
    let health = nodes[0].health().await;
    assert_eq!((steps, health.unrepairable, health.lacks_copies), (vec![48, 48, 4], 100, true));
    nodes[0].shutdown().await;
}

/// A store in which each entry of the list fails one read of that block.
#[derive(Debug)]
struct Unreadable(Arc<dyn BlockStore>, Arc<Mutex<Vec<Multihash>>>);

impl StoreHooks for Unreadable {
    async fn inner(&self) -> &dyn BlockStore {
        &*self.0
    }

    fn before_read(&self, names: &[Multihash]) -> Result<(), ReadError> {
        if self.1.lock().extract_if(.., |name| names.contains(name)).next().is_some() {
            return Err(ReadError::Failed {
                attempt: "read".to_owned(),
                source: Arc::new(std::io::Error::other("loose cable")),
            });
        }
        Ok(())
    }
}

#[tokio::test(crate = "virtual_time")]
async fn only_a_lasting_error_of_one_copy_is_damage() {
    let failures = Arc::new(Mutex::new(Vec::new()));
    let node =
        cluster_over(1, 2, |store| Arc::new(HookedStore(Unreadable(store, Arc::clone(&failures))))).await.0.remove(0);
    let step = async |failing| {
        *failures.lock() = failing;
        node.scrub_now().step().await.map(|step| step.expect("a step").unrepairable)
    };
    assert_eq!(step(vec![name(0); 2]).await, Ok(Vec::new()));
    let outage = step([name(0), name(1)].repeat(1_000)).await.expect_err("no read works");
    assert!(outage.to_string().ends_with("loose cable"), "{outage}");
    assert_eq!(node.scrub_status().damaged, 0);
    assert_eq!(step(vec![name(0); 1_000]).await, Ok(vec![name(0)]));
    node.shutdown().await;
}

#[test]
fn only_new_damage_begins_a_pass_at_a_start() {
    let mut kept = ScrubCheckpoint::default();
    for (damage, begins) in [(Some("a"), true), (Some("a"), false), (Some("b"), true), (None, false), (Some("b"), true)]
    {
        kept.note_report(damage);
        let mut state = ScrubState::new();
        state.resume(kept);
        assert_eq!(state.kept.pass.take().is_some(), begins, "{damage:?}");
        kept = ScrubCheckpoint::decode(&state.kept.encode()).expect("whole");
    }
}

#[test]
fn a_pass_is_due_after_the_period_or_when_the_clock_went_back() {
    for (period, now, is_due) in
        [(Some(50), 149, false), (Some(50), 150, true), (Some(50), 99, true), (None, 150, false)]
    {
        let mut state = ScrubState::new();
        state.policy.period = period.map(Duration::from_secs);
        state.kept.last = Some((100, 120));
        assert_eq!(state.pass(now).is_some(), is_due, "{period:?} {now}");
    }
}

#[test]
fn the_digest_covers_the_lost_blocks_beyond_the_list_in_any_order() {
    let name = |number: usize| Multihash::of(HashCode::Blake3, &number.to_le_bytes());
    let losing = |numbers: &mut dyn Iterator<Item = usize>| {
        let mut state = ScrubState::new();
        state.is_search_due = false;
        state.is_repairing_log = false;
        for name in numbers.map(name) {
            state.found(name);
            state.settle(name, BlockCopyHealth::Bad);
        }
        state
    };
    let digest = |state: &ScrubState| {
        let mut health = NodeHealth::default();
        state.report(&mut health);
        assert!(health.lacks_copies);
        health.unrepairable_digest
    };
    let count = 2 * LISTED_MAX;
    let expected = digest(&losing(&mut (0..count)));
    assert!(expected.is_some());
    assert_eq!(digest(&losing(&mut (0..count).rev().chain(0..count))), expected);
    let mut one_more = losing(&mut (0..=count));
    assert_ne!(digest(&one_more), expected);
    one_more.settle(name(count), BlockCopyHealth::Whole);
    assert_eq!(digest(&one_more), expected);
    assert_eq!(digest(&losing(&mut (0..=COMPARED_MAX))), None);
}

#[test]
fn the_digest_of_the_list_is_reported_only_if_no_other_block_may_be_missing() {
    let digest = |lost: &[usize], change: fn(&mut ScrubState)| {
        let mut state = ScrubState::new();
        let mut health = NodeHealth::default();
        state.is_search_due = false;
        state.is_repairing_log = false;
        state.kept.unrepairable = lost.iter().copied().map(name).collect();
        change(&mut state);
        state.report(&mut health);
        health.unrepairable_digest
    };
    let listed = digest(&[1, 2], |_| {});
    assert!(listed.is_some() && listed != digest(&[1, 3], |_| {}));
    assert_eq!(digest(&[1, 2], |it| (it.is_repairing_log, it.log_lacks) = (true, Some(vec![name(2)]))), listed);
    assert_eq!(digest(&[], |_| {}), None);
    let doubts: [fn(&mut ScrubState); 5] = [
        |it| it.is_search_due = true,
        |it| it.kept.has_overflowed = true,
        |it| it.found(name(3)),
        |it| it.is_repairing_log = true,
        |it| {
            it.is_repairing_log = true;
            it.log_lacks = Some(vec![name(3)]);
        },
    ];
    for doubt in doubts {
        assert_eq!(digest(&[1, 2], doubt), None);
    }
}

#[test]
fn blocks_beyond_the_list_get_another_pass_once_a_repair_works() {
    let mut state = ScrubState::new();
    state.is_search_due = false;
    for name in (0..=LISTED_MAX).map(name) {
        state.found(name);
        state.settle(name, BlockCopyHealth::Bad);
    }
    assert_eq!((state.status().unrepairable, state.pass(1)), (LISTED_MAX, None));
    state.settle(name(0), BlockCopyHealth::Whole);
    assert_eq!((state.pass(1), state.is_search_due), (Some(ScrubPass::new(ScrubPassKind::Urgent)), true));
}

#[test]
fn blocks_beyond_the_list_wait_for_an_urgent_pass_only_until_the_list_is_empty() {
    let mut state = ScrubState::new();
    state.is_search_due = false;
    state.kept.note_damage();
    for name in (0..=LISTED_MAX).map(name) {
        state.found(name);
        state.settle(name, BlockCopyHealth::Bad);
    }
    for name in (0..LISTED_MAX).map(name) {
        assert_eq!((state.pass(1), state.has_searched()), (Some(ScrubPass::new(ScrubPassKind::Urgent)), true));
        state.settle(name, BlockCopyHealth::Whole);
    }
    assert_eq!((state.pass(1), state.has_searched()), (Some(ScrubPass::new(ScrubPassKind::Urgent)), false));
    assert!(!state.kept.has_overflowed);
}

#[test]
fn an_interrupted_search_continues_unless_another_is_due() {
    let mut state = ScrubState::new();
    assert_eq!(state.begin_search(), None);
    state.advance_search(Some(name(1)));
    assert_eq!((state.begin_search(), state.has_searched()), (Some(name(1)), false));
    state.is_search_due = true;
    assert_eq!((state.begin_search(), state.has_searched()), (None, false));
    state.advance_search(None);
    assert!(state.has_searched());
}

#[test]
fn a_search_saved_by_an_earlier_release_becomes_a_full_pass() {
    let text = format!("blockraft scrub 1\npass presence 3 4\nafter {}", name(1));
    let file = format!("{text}\n{:08x}\n", crc32c::crc32c(text.as_bytes()));
    assert_eq!(
        ScrubCheckpoint::decode(file.as_bytes()).expect("intact").pass,
        Some(ScrubPass::new(ScrubPassKind::Urgent))
    );
}

#[test]
fn a_checkpoint_has_golden_bytes_and_any_damage_is_noticed() {
    let name = |byte| Multihash::wrap(HashCode::Sha2_256, &[byte; 32]).expect("a digest");
    let checkpoint = ScrubCheckpoint {
        pass: Some(ScrubPass { kind: ScrubPassKind::Urgent, begun: 3, checked: 4, after: Some(name(1)) }),
        last: Some((1, 2)),
        queued: [name(2)].into(),
        unrepairable: [name(3)].into(),
        has_overflowed: true,
        reported: None,
    };
    let golden = "blockraft scrub 1\n\
        pass urgent 3 4\n\
        after QmNQa1FSTXNHmrjjfgUW3Px3Vkke4oKiFWdigWkYSux2Pi\n\
        last 1 2\n\
        queued QmNUVJPjvXxb55spvBuoNKEvGWzoGzzmwLC8MAovVWhMiR\n\
        unrepairable QmNYQbY3PYYtNK1vAhM6hEXo3HExVCfqd9kY1psJY7Sh38\n\
        overflowed\n\
        95894978\n";
    assert_eq!(String::from_utf8_lossy(&checkpoint.encode()), golden);
    assert_eq!(ScrubCheckpoint::decode(golden.as_bytes()), Some(checkpoint));
    for index in 0..golden.len() {
        let mut bytes = golden.as_bytes().to_vec();
        bytes[index] ^= 1;
        assert_eq!((ScrubCheckpoint::decode(&bytes), ScrubCheckpoint::decode(&bytes[..index])), (None, None));
    }
}

#[test]
fn a_thousand_bad_blocks_give_ten_warnings_a_minute() {
    let mut limit = WarningLimit::default();
    assert_eq!([60, 119, 120].map(|second| (0..1_000).filter(|_| limit.allows(second)).count()), [10, 0, 10]);
}

#[test]
fn mutated_scrub_checkpoints_survive_encoding_and_can_be_resumed() {
    let name = Multihash::of(HashCode::Sha2_256, b"a");
    let samples = [
        format!("blockraft scrub 1\npass urgent 3 4\nafter {name}\nlast 1 2\nreported 5"),
        format!("blockraft scrub 1\nqueued {name}\nunrepairable {name}\noverflowed"),
    ];
    check_parser(&samples, |bytes| {
        let file = [bytes, format!("\n{:08x}\n", crc32c::crc32c(bytes)).as_bytes()].concat();
        let Some(checkpoint) = ScrubCheckpoint::decode(&file) else { return false };
        assert_eq!(ScrubCheckpoint::decode(&checkpoint.encode()).as_ref(), Some(&checkpoint));
        let mut state = ScrubState::new();
        state.resume(checkpoint);
        if let Some(pass) = state.pass(1) {
            state.advance(pass, 1, Some(name), 1);
            assert!(state.status().progress >= Some(pass.checked));
        }
        true
    });
}
