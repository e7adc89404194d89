//! Pins, imports and garbage collection on a running node.

use core::time::Duration;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_catalog::{
    Command, DagCommand, DagLinks, DagNodeId, DagOutcome, Label, ListedPin, MissingDagNode, MissingDagNodePart, NewPin,
    Notes, Outcome, PinId, PinMode, PinPhase, PinRoot, ReferenceChange, ReferenceTarget,
};
use blockraft_files::dag::file::FileBuilder;
use blockraft_files::dag::profile::{LeafFormat, UnixFsProfile};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::dag::PinExtent;
use blockraft_protocol::client::{PinOptions, PinOutcome, UnpinOptions};
use tokio::time::Instant;

use super::PinError;
use crate::gc::import::ImportError;
use crate::gc::sweep::GcPageError;
use crate::node::Node;
use crate::pins::gradual_pins::{OpenedPin, PinProgress, ReleaseProgress};
use crate::pins::options::extent_of;
use crate::pins::pin_set::Pinning;
use crate::pins::references::{PublishError, PublishRequest, ReferenceError};
use crate::pins::request_lifecycle::tests::cid;
use crate::start::tests::{Kept, single_node_config};
use crate::testing::settle::until;
use crate::testing::virtual_time;

pub(crate) async fn single_node(import_lease: Duration) -> Node {
    let mut config = single_node_config(1, 1);
    config.limits.import_lease = import_lease;
    Kept::nothing().start(config).await.expect("it starts from nothing")
}

pub(crate) fn block(seed: u8) -> Block {
    Block::hash(HashCode::Blake3, vec![seed; 300])
}

pub(crate) fn leaf(seed: u8) -> DagNodeId {
    DagNodeId { multihash: *block(seed).multihash(), codec: Codec::RAW }
}

pub(crate) fn root() -> DagNodeId {
    DagNodeId { multihash: *block(0).multihash(), codec: Codec::DAG_PB }
}

pub(crate) async fn is_there(node: &Node, dag_node: DagNodeId) -> bool {
    node.stat(dag_node.multihash, Consistency::Linearizable).await.expect("stat").value.is_some()
}

pub(crate) async fn pin(node: &Node, root: DagNodeId, mode: PinMode) -> Result<PinOutcome, PinError> {
    Ok(node.pin_set().add(&cid(root), &PinOptions::new(extent_of(mode))).await?.value)
}

/// Removes the pins without a name, and returns their widest extent.
pub(crate) async fn unpin(node: &Node, root: DagNodeId) -> Option<PinExtent> {
    node.pin_set().remove(&cid(root), &UnpinOptions::default().named("")).await.expect("removed").value
}

/// Works on a recursive pin without a name, for about `time_max` and one step at least.
pub(crate) async fn attempt(node: &Node, root: DagNodeId, time_max: Duration) -> Result<Pinning, PinError> {
    let request = NewPin::new(PinRoot::any(root), PinMode::Recursive, Label::default(), Notes::default());
    node.pin_set().attempt_pin(None, request, Instant::now() + time_max).await
}

/// Opens a pin that waits for its blocks.
pub(crate) async fn open(node: &Node, root: DagNodeId, mode: PinMode, name: Label) -> OpenedPin {
    node.pin_set().open_waiting(NewPin::new(PinRoot::any(root), mode, name, Notes::default())).await.expect("opened")
}

/// Opens a recursive pin as release 0.1.0 did: without a CID version, and with private holds.
async fn open_old_pin(node: &Node, root: DagNodeId, name: Label, notes: Notes) -> PinId {
    let command = DagCommand::OpenPin { root, mode: PinMode::Recursive, name, notes };
    match node.dag_command(command).await {
        Ok((DagOutcome::PinOpened { pin }, _)) => pin,
        other => panic!("{other:?}"),
    }
}

/// The roots of the complete recursive pins.
async fn pinned_roots(node: &Node) -> Vec<DagNodeId> {
    let mut roots = Vec::new();
    let mut after = None;
    loop {
        let page = node.pin_set().list(after, Consistency::default()).await.expect("listed").value;
        roots.extend(page.items.iter().filter(|pin| pin.keeps_dag()).map(|pin| pin.root.dag_node()));
        after = page.next;
        if after.is_none() {
            return roots;
        }
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_names_what_it_lacks_and_holds_all_that_it_covers_once_that_is_there() {
    let node = single_node(HOUR).await;
    let import = node.open_import().await.expect("opened");
    for seed in [0, 1, 9] {
        node.put(block(seed)).await.expect("put");
    }
    node.link(root(), DagLinks::new([leaf(1), leaf(2)]).expect("few")).await.expect("linked");
    match pin(&node, root(), PinMode::Recursive).await {
        Err(PinError::Incomplete { missing, .. }) => {
            assert_eq!(missing, [MissingDagNode { dag_node: leaf(2), lack: MissingDagNodePart::Block }]);
        }
        other => panic!("{other:?}"),
    }
    node.put(block(2)).await.expect("put");
    assert_eq!(pin(&node, root(), PinMode::Recursive).await.expect("pinned"), PinOutcome::Pinned);
    assert!(matches!(node.collect(None, 100).await, Err(GcPageError::Held)));
    import.end().await.expect("ended");

    assert_eq!(node.delete(leaf(2).multihash).await.expect("answered").outcome, Outcome::HeldByPin);
    let collected = node.collect(None, 100).await.expect("collected");
    assert_eq!((collected.blocks, collected.bytes, collected.next), (1, 300, None));
    for held in [root(), leaf(1), leaf(2)] {
        assert!(is_there(&node, held).await);
    }
    assert!(!is_there(&node, leaf(9)).await);

    assert_eq!(unpin(&node, root()).await, Some(PinExtent::Recursive));
    assert_eq!(node.collect(None, 100).await.expect("collected").blocks, 3);
    node.shutdown().await;
}

/// A file of 40 chunks, as the `dag` module of `blockraft-files` builds it, with two levels of DAG nodes.
pub(crate) fn file() -> (DagNodeId, Vec<Block>) {
    let profile = UnixFsProfile { chunk_bytes: 100, links_per_node: 8, ..UnixFsProfile::default() };
    let mut builder = FileBuilder::new(profile);
    let bytes: Vec<u8> = (0..40_u8).flat_map(|chunk| [chunk; 100]).collect();
    let mut blocks = builder.push(bytes);
    let built = builder.finish();
    blocks.extend(built.blocks);
    let root = DagNodeId::of(&built.cid).expect("a file of many chunks is no inline CID");
    (root, blocks.into_iter().map(|named| named.block).collect())
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_reads_the_links_of_a_dag_to_be_pinned() {
    let node = single_node(HOUR).await;
    let (root, blocks) = file();
    let lacking = blocks.first().expect("a leaf").clone();
    for block in blocks.iter().skip(1).chain([&block(9)]) {
        node.put(block.clone()).await.expect("put");
    }
    match attempt(&node, root, HOUR).await {
        Err(PinError::Incomplete { missing, .. }) => {
            let dag_node = DagNodeId { multihash: *lacking.multihash(), codec: Codec::RAW };
            assert_eq!(missing, [MissingDagNode { dag_node, lack: MissingDagNodePart::Block }]);
        }
        other => panic!("{other:?}"),
    }
    node.put(lacking).await.expect("put");
    // Without time, each call gets one step further.
    let mut calls = 1;
    while let Pinning::GoesOn { .. } = attempt(&node, root, Duration::ZERO).await.expect("whole") {
        calls += 1;
        assert!(calls < 100);
    }
    assert_eq!(pinned_roots(&node).await, [root]);
    assert_eq!(node.collectable(None, 1_000).await.expect("listed").blocks, 1);
    assert_eq!(node.collect(None, 1_000).await.expect("collected").blocks, 1);
    for block in &blocks {
        assert!(node.has(*block.multihash(), Consistency::default()).await.expect("answered").value);
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_large_dag_is_pinned_and_released_in_steps() {
    let node = single_node(HOUR).await;
    let profile = UnixFsProfile { chunk_bytes: 4, links_per_node: 1_000, ..UnixFsProfile::default() };
    let mut builder = FileBuilder::new(profile);
    let mut blocks = builder.push((0..70_000_u32).flat_map(u32::to_le_bytes).collect::<Vec<u8>>());
    let built = builder.finish();
    blocks.extend(built.blocks);
    let root = DagNodeId::of(&built.cid).expect("a file of many chunks is no inline CID");
    let blocks: Vec<Block> = blocks.into_iter().map(|named| named.block).collect();
    let leaf = *blocks.first().expect("a leaf").multihash();
    let count = blocks.len() as u64;
    assert!(count > 70_000);
    for written in node.put_many(blocks).await {
        written.expect("put");
    }

    let mut calls = 0;
    let written = loop {
        match attempt(&node, root, Duration::ZERO).await.expect("whole") {
            Pinning::Done(written) => break written,
            Pinning::GoesOn { .. } => calls += 1,
        }
    };
    assert_eq!((written.outcome, calls > 0), (Outcome::Pinned, true));
    match attempt(&node, root, HOUR).await {
        Ok(Pinning::Done(again)) => assert_eq!(again.outcome, Outcome::AlreadyPinned),
        other => panic!("{other:?}"),
    }
    assert_eq!(pinned_roots(&node).await, [root]);
    let holders = node.holders(leaf, None, 10, Consistency::default()).await.expect("listed").value.items;
    let [(pin, Codec::RAW)] = holders[..] else { panic!("{holders:?}") };
    let record = node.gradual_pin(pin, Consistency::default()).await.expect("read").value.expect("it exists");
    assert_eq!((record.phase, record.blocks), (PinPhase::Complete, count));
    assert_eq!(node.delete(leaf).await.expect("answered").outcome, Outcome::HeldByPin);
    assert_eq!(node.collectable(None, 1_000).await.expect("listed").blocks, 0);

    assert_eq!(unpin(&node, root).await, Some(PinExtent::Recursive));
    assert_eq!(pinned_roots(&node).await, []);
    assert_eq!(unpin(&node, root).await, None);
    // The leader gives back what the request had no time for.
    until(async || node.shared.rows.gradual_pin(&pin).expect("readable").value.is_none()).await;
    assert_eq!(node.delete(leaf).await.expect("answered").outcome, Outcome::Deleted);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_gradual_pin_names_what_it_lacks_and_goes_on_when_that_is_there() {
    let node = single_node(HOUR).await;
    let (root, blocks) = file();
    let lacking = blocks.first().expect("a leaf").clone();
    for block in blocks.iter().skip(1) {
        node.put(block.clone()).await.expect("put");
    }
    let name = Label::new("backup").expect("short");
    let opened = open(&node, root, PinMode::Recursive, name.clone()).await;
    let again = open(&node, root, PinMode::Recursive, name.clone()).await;
    assert_eq!((again.pin, opened.existed, again.existed), (opened.pin, false, true));
    match node.advance_pin(opened.pin, HOUR).await {
        Err(PinError::Incomplete { missing, .. }) => {
            let dag_node = DagNodeId { multihash: *lacking.multihash(), codec: Codec::RAW };
            assert_eq!(missing, [MissingDagNode { dag_node, lack: MissingDagNodePart::Block }]);
        }
        other => panic!("{other:?}"),
    }
    node.put(lacking.clone()).await.expect("put");
    assert!(matches!(node.advance_pin(opened.pin, HOUR).await, Ok(PinProgress::Complete { .. })));
    // A pin with a name is its owner's.
    assert_eq!(unpin(&node, root).await, None);
    let listed = node.all_pins(None, 10, Consistency::default()).await.expect("listed").value.items;
    assert!(matches!(&listed[..], [ListedPin::Gradual { id, pin }] if *id == opened.pin && pin.name == name));
    assert!(matches!(node.release_pin(opened.pin, HOUR).await, Ok(ReleaseProgress::Released { .. })));
    assert!(matches!(node.advance_pin(opened.pin, HOUR).await, Err(PinError::Gone { .. })));
    assert_eq!(node.delete(*lacking.multihash()).await.expect("answered").outcome, Outcome::Deleted);
    node.shutdown().await;
}

/// A pin of this kind grows by one long layer of blocks whose links the log lacks.
#[tokio::test(crate = "virtual_time")]
async fn few_steps_are_in_vain_while_links_are_read() {
    let node = single_node(HOUR).await;
    let profile =
        UnixFsProfile { chunk_bytes: 4, links_per_node: 5_000, leaves: LeafFormat::DagPb, ..UnixFsProfile::default() };
    let mut builder = FileBuilder::new(profile);
    let mut blocks = builder.push((0..5_000_u32).flat_map(u32::to_le_bytes).collect::<Vec<u8>>());
    let built = builder.finish();
    blocks.extend(built.blocks);
    let root = DagNodeId::of(&built.cid).expect("a file of many chunks is no inline CID");
    for written in node.put_many(blocks.into_iter().map(|named| named.block).collect()).await {
        written.expect("put");
    }
    let opened = open(&node, root, PinMode::Recursive, Label::default()).await;
    // Without time, each call takes one step.
    let mut steps = 1;
    while let PinProgress::GoesOn { .. } =
        node.advance_reading(opened.pin, Duration::ZERO, Duration::ZERO).await.expect("whole")
    {
        steps += 1;
        assert!(steps < 100);
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_in_vain_leaves_a_pin_with_notes_that_waits_for_blocks() {
    let node = single_node(HOUR).await;
    let (root, blocks) = file();
    for block in blocks.iter().skip(1) {
        node.put(block.clone()).await.expect("put");
    }
    let label = |text| Label::new(text).expect("short");
    let notes = Notes::new([(label("ordered by"), label("somebody"))].into()).expect("few");
    let ordered = open_old_pin(&node, root, Label::default(), notes).await;
    let in_vain = attempt(&node, root, HOUR).await;
    assert!(matches!(in_vain, Err(PinError::Incomplete { .. })));
    let found = node.gradual_pin(ordered, Consistency::default()).await.expect("read").value;
    assert_eq!(found.map(|pin| pin.phase), Some(PinPhase::Filling));

    // A pin without notes is given up.
    let opened = open_old_pin(&node, root, label("backup"), Notes::default()).await;
    let request = NewPin::new(PinRoot::any(root), PinMode::Recursive, label("backup"), Notes::default());
    let in_vain = node.pin_set().attempt_pin(None, request, Instant::now() + HOUR).await;
    assert!(matches!(in_vain, Err(PinError::Incomplete { .. })));
    let found = node.gradual_pin(opened, Consistency::default()).await.expect("read").value;
    assert!(found.is_none_or(|pin| pin.phase == PinPhase::Releasing));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_publication_ends_an_import_and_moves_a_reference_together_or_not_at_all() {
    let node = single_node(HOUR).await;
    let import = node.open_import().await.expect("opened");
    node.put(block(1)).await.expect("put");
    let opened = open(&node, leaf(1), PinMode::Direct, Label::default()).await;
    let name = Label::new("latest").expect("short");
    let target = ReferenceTarget(Cid::v1(Codec::RAW, leaf(1).multihash));
    let change = |expected: &Option<ReferenceTarget>, target: &Option<ReferenceTarget>| ReferenceChange {
        name: name.clone(),
        expected: expected.clone(),
        target: target.clone(),
    };
    let publish = |expected: Option<ReferenceTarget>| {
        let reference = Some(change(&expected, &Some(target.clone())));
        node.publish(PublishRequest { import: Some(import.id()), pin: Some(opened.pin), reference })
    };
    assert_eq!(publish(None).await, Err(PublishError::PinIncomplete));
    node.advance_pin(opened.pin, HOUR).await.expect("complete");
    assert_eq!(publish(Some(target.clone())).await, Err(PublishError::ReferenceDiffers));
    let position = publish(None).await.expect("published");
    assert_eq!(publish(Some(target.clone())).await, Err(PublishError::ImportExpired));

    let found = node.reference(name.clone(), Consistency::default()).await.expect("read").value.expect("it is set");
    assert_eq!((&found.target, found.set), (&target, position));
    let listed = node.references("la".into(), None, 10, Consistency::default()).await.expect("listed").value;
    assert_eq!(listed.references, [(name.clone(), found)]);
    let differs = node.change_reference(change(&None, &None)).await;
    assert!(matches!(differs, Err(ReferenceError::Differs { .. })));
    node.change_reference(change(&Some(target.clone()), &None)).await.expect("deleted");
    assert_eq!(node.reference(name.clone(), Consistency::default()).await.expect("read").value, None);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn publications_have_times_that_no_page_of_all_references_shows() {
    let node = single_node(HOUR).await;
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        let target = Some(ReferenceTarget(Cid::v1(Codec::RAW, leaf(1).multihash)));
        let reference = Some(ReferenceChange { name: Label::new(name).expect("short"), expected: None, target });
        node.publish(PublishRequest { reference, ..PublishRequest::default() }).await.expect("published");
    }
    let list = async |prefix: &str, after, limit| {
        node.references(prefix.into(), after, limit, Consistency::default()).await.expect("listed").value
    };
    assert_eq!(list(Label::TIMES_PREFIX, None, 10).await.references.len(), names.len());
    for limit in 1..12 {
        let mut page = list("", None, limit).await;
        let mut all = page.references.clone();
        while page.next.is_some() {
            assert_eq!(page.references.len(), limit);
            page = list("", page.next, limit).await;
            all.extend(page.references.clone());
        }
        assert_eq!(Vec::from_iter(all.iter().map(|(name, _)| name.as_str())), names, "pages of {limit}");
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_that_its_codec_does_not_explain_is_named() {
    let node = single_node(HOUR).await;
    node.put(block(1)).await.expect("put");
    let dag_node = DagNodeId { multihash: *block(1).multihash(), codec: Codec::DAG_PB };
    match attempt(&node, dag_node, HOUR).await {
        Err(PinError::Links { dag_node: named, .. }) => assert_eq!(named, dag_node),
        other => panic!("{other:?}"),
    }
    assert!(matches!(pin(&node, dag_node, PinMode::Direct).await, Ok(PinOutcome::Pinned)));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_that_lives_is_kept_beyond_its_lease_and_one_that_was_dropped_expires() {
    let node = single_node(Duration::from_secs(1)).await;
    node.put(block(1)).await.expect("put");
    let kept = node.open_import().await.expect("opened");
    let dropped = node.open_import().await.expect("opened");
    drop(dropped);
    let imports = || node.shared.rows.imports().expect("readable").value;
    until(async || imports().len() == 1).await;
    assert!(imports().last_kept(&kept.id()).is_some_and(|at| kept.id().opened < at), "it was kept meanwhile");
    assert!(kept.is_kept());
    assert!(matches!(node.collect(None, 100).await, Err(GcPageError::Held)));
    kept.end().await.expect("it was open still");
    assert_eq!(node.collect(None, 100).await.expect("collected").blocks, 1);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn an_import_whose_keeper_was_down_for_too_long_is_told_so() {
    let node = single_node(Duration::from_millis(100)).await;
    let import = node.open_import().await.expect("opened");
    import.keeper.abort();
    until(async || node.shared.rows.imports().expect("readable").value.is_empty()).await;
    assert!(!import.is_kept());
    assert!(matches!(import.end().await, Err(ImportError::Expired)));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_pin_takes_hold_of_a_block_that_came_while_others_are_absent() {
    let node = single_node(HOUR).await;
    node.put(block(0)).await.expect("put");
    node.link(root(), DagLinks::new([leaf(1), leaf(2)]).expect("few")).await.expect("linked");
    let opened = open(&node, root(), PinMode::Recursive, Label::default()).await;
    assert!(matches!(node.advance_pin(opened.pin, HOUR).await, Err(PinError::Incomplete { .. })));
    node.put(block(1)).await.expect("put");
    let held = || node.shared.rows.gradual_pin(&opened.pin).expect("readable").value.map(|pin| pin.blocks);
    until(async || held() == Some(2)).await;
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_leader_converts_an_earlier_pin_and_a_pin_above_gets_its_exact_size() {
    let node = single_node(HOUR).await;
    for seed in 0..4 {
        node.put(block(seed)).await.expect("put");
    }
    let above = DagNodeId { codec: Codec::DAG_PB, ..leaf(3) };
    node.link(root(), DagLinks::new([leaf(1), leaf(2)]).expect("few")).await.expect("linked");
    node.link(above, DagLinks::new([root(), leaf(1)]).expect("few")).await.expect("linked");
    let old = open_old_pin(&node, root(), Label::default(), Notes::default()).await;
    node.advance_pin(old, HOUR).await.expect("complete");
    let is_private = || node.shared.rows.gradual_pin(&old).expect("readable").value.expect("set").needs_converting();
    assert!(is_private());
    until(async || !is_private()).await;

    node.pin_set().add(&Cid::v1(above.codec, above.multihash), &PinOptions::default()).await.expect("pinned");
    node.release_pin(old, HOUR).await.expect("released");
    let pins = node.pin_set().covering(leaf(2).multihash, None, 10).await.expect("listed").value.pins;
    let told: Vec<_> = pins.iter().map(|pin| (pin.root.dag_node(), pin.progress.map(|held| held.bytes))).collect();
    assert_eq!(told, [(above, Some(4 * 300))]);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_stored_immediate_pin_is_listed_keeps_its_blocks_and_can_be_removed() {
    let node = single_node(HOUR).await;
    for seed in 0..2 {
        node.put(block(seed)).await.expect("put");
    }
    node.link(root(), DagLinks::new([leaf(1)]).expect("few")).await.expect("linked");
    let stored = node.command_once(None, Command::Pin { root: root(), mode: PinMode::Recursive }).await;
    assert_eq!(stored.expect("applied").outcome, Outcome::Pinned);

    assert_eq!(pinned_roots(&node).await, [root()]);
    let listed = node.pin_set().of(&cid(root())).await.expect("listed");
    assert_eq!(Vec::from_iter(listed.iter().map(|pin| pin.id)), [None]);
    assert_eq!(node.collect(None, 100).await.expect("collected").blocks, 0);

    assert_eq!(unpin(&node, root()).await, Some(PinExtent::Recursive));
    assert_eq!(pinned_roots(&node).await, []);
    assert_eq!(node.collect(None, 100).await.expect("collected").blocks, 2);
    node.shutdown().await;
}

pub(crate) const HOUR: Duration = Duration::from_secs(3_600);
