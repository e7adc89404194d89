//! Collections beside open imports, on demand and continuous.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::{DagCompleteness, DagLinks, Label, Outcome, PinMode, PinPhase};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_types::{RequestId, SessionSequenceNumber};
use tokio::time::Instant;

use super::{GarbageCollector, GcPause, GcWalk, LONG_PAUSE};
use crate::gc::policy::{GcMode, GcPolicy, GcState};
use crate::node::Node;
use crate::pins::dag::tests::{HOUR, attempt, block, file, is_there, leaf, open, pin, root, single_node, unpin};
use crate::pins::linking::LINK_READS_MAX;
use crate::pins::pin_set::Pinning;
use crate::testing::settle::until;
use crate::testing::virtual_time;

const CONTINUOUS: GcPolicy = GcPolicy { mode: GcMode::Continuous, grace: Duration::ZERO, blocks_per_second: 1_000 };

async fn put(node: &Node, seeds: impl IntoIterator<Item = u8>) {
    for seed in seeds {
        node.put(block(seed)).await.expect("put");
    }
}

async fn collect(node: &Node) -> u64 {
    node.collect(None, 1_000).await.expect("collected").blocks
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_keeps_what_it_put_or_asked_for_and_all_else_is_collected() {
    let node = single_node(HOUR).await;
    assert_eq!(collect(&node).await, 0);
    put(&node, 0..10).await;
    let session = node.open_session().await.expect("opened");
    let import = node.open_import().await.expect("opened");
    let name = |seed| leaf(seed).multihash;

    assert_eq!(node.put(block(0)).await.expect("put").outcome, Outcome::AlreadyPresent);
    let request_id =
        RequestId { session, sequence: SessionSequenceNumber(1), first_unanswered: SessionSequenceNumber(1) };
    assert_eq!(node.put_in(request_id, block(1)).await.expect("put").outcome, Outcome::AlreadyPresent);
    assert!(node.has(name(2), Consistency::default()).await.expect("answered").value);
    assert!(node.get(name(3), Consistency::default()).await.expect("answered").value.is_some());
    let asked = [name(4), name(5), name(99)];
    let found = node.has_many(&asked, Consistency::default()).await.expect("answered").value;
    assert_eq!(found, [true, true, false]);
    let batch = node.batch(vec![name(6)], Consistency::Linearizable).await.expect("answered");
    assert_eq!(batch.finish().await.expect("answered").value, [true]);
    assert!(node.has(name(7), Consistency::Local).await.expect("answered").value, "which promises nothing");
    put(&node, [20]).await;

    assert_eq!(collect(&node).await, 3);
    for seed in (0..7).chain([20]) {
        assert!(is_there(&node, leaf(seed)).await, "{seed}");
    }
    import.end().await.expect("ended");
    assert_eq!(collect(&node).await, 8);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_leader_collects_old_blocks_once_it_is_told_to() {
    let node = single_node(HOUR).await;
    assert_eq!(node.gc_policy().mode, GcMode::Off);
    put(&node, 0..5).await;
    pin(&node, leaf(0), PinMode::Direct).await.expect("pinned");
    let sees = |name: Multihash| node.shared.rows.visible(&name).expect("readable").value.is_some();
    let survey = node.survey(None, 1_000).await.expect("listed");
    assert_eq!((survey.unpinned.blocks, survey.unpinned.bytes, survey.old_blocks), (4, 1_200, 0));

    node.set_gc_policy(GcPolicy { mode: GcMode::Off, ..CONTINUOUS });
    let survey = async || node.survey(None, 1_000).await.expect("listed");
    until(async || survey().await.old_blocks >= 4).await;
    assert_eq!(survey().await.old_bytes, 1_200);

    node.set_gc_policy(CONTINUOUS);
    until(async || (1..5).all(|seed| !sees(leaf(seed).multihash))).await;
    assert!(is_there(&node, leaf(0)).await);

    // An import protects only its own blocks from GC.
    put(&node, [5]).await;
    let import = node.open_import().await.expect("opened");
    put(&node, [6]).await;
    until(async || !sees(leaf(5).multihash)).await;
    assert!(sees(leaf(6).multihash));
    import.end().await.expect("ended");
    until(async || !sees(leaf(6).multihash)).await;
    node.shutdown().await;
}

/// A garbage collector that the test steps manually, and the position of its walk. The node's own collector is off.
struct Steps {
    collector: GarbageCollector,
    walk: GcWalk,
}

impl Steps {
    fn of(node: &Node) -> Self {
        let shared = &node.shared;
        let gc = GcState::begin();
        *gc.policy.lock() = CONTINUOUS;
        let collector = GarbageCollector { gc: Arc::new(gc), ..GarbageCollector::of(shared) };
        Self { collector, walk: GcWalk::default() }
    }

    fn note(&self) {
        self.collector.gc.note(self.collector.settled().expect("readable"));
    }

    async fn go_on(&mut self) {
        self.collector.go_on(&mut self.walk, CONTINUOUS).await.expect("it goes on");
    }
}

async fn created(node: &Node, seed: u8) -> u64 {
    node.stat(leaf(seed).multihash, Consistency::default()).await.expect("read").value.expect("present").created.index.0
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_that_lost_its_pin_before_the_first_gc_stays_for_the_grace_age() {
    let node = single_node(HOUR).await;
    let mut steps = Steps::of(&node);
    put(&node, [1]).await;
    pin(&node, leaf(1), PinMode::Direct).await.expect("pinned");
    unpin(&node, leaf(1)).await.expect("it was pinned");
    steps.note();
    steps.go_on().await;
    assert!(is_there(&node, leaf(1)).await, "the put is old, and the loss of the pin has no known age");
    steps.note();
    steps.go_on().await;
    assert!(!is_there(&node, leaf(1)).await);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_age_of_an_imports_blocks_is_counted_from_the_end_of_the_import() {
    let node = single_node(HOUR).await;
    let mut steps = Steps::of(&node);
    assert_eq!(collect(&node).await, 0);
    put(&node, [1]).await;
    let import = node.open_import().await.expect("opened");
    put(&node, [2]).await;
    steps.note();
    import.end().await.expect("ended");
    steps.go_on().await;
    assert_eq!((is_there(&node, leaf(1)).await, is_there(&node, leaf(2)).await), (false, true));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn old_blocks_stay_while_a_pin_takes_hold_of_them() {
    let node = single_node(HOUR).await;
    let mut steps = Steps::of(&node);
    assert_eq!(collect(&node).await, 0);
    let (root, blocks) = file();
    for block in &blocks {
        node.put(block.clone()).await.expect("put");
    }
    put(&node, [200]).await;
    steps.note();
    // The links aren't recorded yet. Without time, each call gets one step further.
    let mut calls = 0;
    while let Pinning::GoesOn { .. } = attempt(&node, root, Duration::ZERO).await.expect("whole") {
        steps.go_on().await;
        collect(&node).await;
        assert!(!is_there(&node, leaf(200)).await);
        calls += 1;
    }
    assert!(calls > 0);
    steps.go_on().await;
    assert!(!is_there(&node, leaf(200)).await);
    assert_eq!(node.count(Consistency::default()).await.expect("counted").value.blocks, blocks.len() as u64);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_whose_client_is_gone_becomes_complete_by_itself() {
    let node = single_node(HOUR).await;
    assert_eq!(collect(&node).await, 0);
    let (root, blocks) = file();
    for block in &blocks {
        node.put(block.clone()).await.expect("put");
    }
    let begun = attempt(&node, root, Duration::ZERO).await.expect("whole");
    assert!(matches!(begun, Pinning::GoesOn { .. }));
    let rows = &node.shared.rows;
    let pin = rows.find_pin(&root, PinMode::Recursive, &Label::default()).expect("readable").value.expect("open");
    let phase = || rows.gradual_pin(&pin).expect("readable").value.map(|pin| pin.phase);
    assert_eq!(phase(), Some(PinPhase::Filling));
    until(async || phase() == Some(PinPhase::Complete)).await;
    assert_eq!(collect(&node).await, 0);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_put_of_a_present_block_renews_its_age_unless_the_block_is_young() {
    let node = single_node(HOUR).await;
    put(&node, [1, 2]).await;
    let first = created(&node, 1).await;
    put(&node, [1]).await;
    assert_eq!(created(&node, 1).await, first, "no block has an age yet");
    assert_eq!(node.collect(None, 1).await.expect("collected").blocks, 1);
    put(&node, [1, 2]).await;

    // The first put may renew the block, since a new node doesn't know how old entries are.
    put(&node, [1]).await;
    let renewed = created(&node, 1).await;
    put(&node, [1]).await;
    assert_eq!(created(&node, 1).await, renewed);

    node.set_gc_policy(GcPolicy { grace: Duration::ZERO, ..GcPolicy::default() });
    assert_eq!(node.put(block(1)).await.expect("put").outcome, Outcome::AlreadyPresent);
    let again = created(&node, 1).await;
    assert!(renewed < again);
    let by_name = node.batch(vec![leaf(1).multihash], Consistency::Linearizable).await.expect("answered");
    assert_eq!(by_name.finish_put().await.expect("answered").value, [true]);
    let by_name = created(&node, 1).await;
    assert!(again < by_name);

    // A pin keeps the block, and its loss renews the row.
    pin(&node, leaf(1), PinMode::Direct).await.expect("pinned");
    put(&node, [1]).await;
    assert_eq!(created(&node, 1).await, by_name);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_keeps_what_is_not_among_the_missing_blocks() {
    let node = single_node(HOUR).await;
    assert_eq!(collect(&node).await, 0);
    put(&node, [0, 1, 9]).await;
    node.link(root(), DagLinks::new([leaf(1), leaf(2)]).expect("few")).await.expect("linked");
    let import = node.open_import().await.expect("opened");
    let found = node.reach(root(), Consistency::default()).await.expect("answered").value;
    assert!(matches!(found, DagCompleteness::Incomplete { missing } if missing.len() == 1));
    assert_eq!(collect(&node).await, 1);
    put(&node, [2]).await;
    pin(&node, root(), PinMode::Recursive).await.expect("pinned");
    import.end().await.expect("ended");
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_root_of_a_waiting_pin_stays_when_it_comes() {
    let node = single_node(HOUR).await;
    put(&node, [1]).await;
    let opened = open(&node, leaf(2), PinMode::Direct, Label::default()).await;
    assert_eq!(collect(&node).await, 1);
    put(&node, [1, 2]).await;
    assert_eq!(collect(&node).await, 1);
    node.advance_pin(opened.pin, HOUR).await.expect("complete");
    node.shutdown().await;
}

/// In the cluster's first garbage collection, and in a later one.
#[tokio::test(crate = "virtual_time")]
async fn a_dag_stays_whose_links_are_read_for_a_pin() {
    let node = single_node(HOUR).await;
    let (root, blocks) = file();
    for block in &blocks {
        node.put(block.clone()).await.expect("put");
    }
    for _ in 0..2 {
        let permits = node.shared.link_reads.acquire_many(LINK_READS_MAX as u32).await.expect("open");
        let pinning = tokio::spawn({
            let node = node.clone();
            async move { attempt(&node, root, HOUR).await }
        });
        until(async || !node.shared.rows.pins(None, 1).expect("readable").value.items.is_empty()).await;
        assert_eq!(collect(&node).await, 0);
        drop(permits);
        assert!(matches!(pinning.await.expect("no panic"), Ok(Pinning::Done(_))));
        assert_eq!(collect(&node).await, 0);
        unpin(&node, root).await.expect("it was pinned");
        assert_eq!(collect(&node).await, blocks.len() as u64);
        for block in &blocks {
            node.put(block.clone()).await.expect("put");
        }
    }
    node.shutdown().await;
}

#[test]
fn a_long_pause_is_reported_once_in_each_period() {
    let mut pause = GcPause::default();
    let begun = Instant::now();
    let reported = [0_u32, 1, 2, 3, 4].map(|halves| pause.overdue(begun + LONG_PAUSE / 2 * halves));
    assert_eq!(reported, [None, None, Some(LONG_PAUSE), None, Some(LONG_PAUSE * 2)]);
}
