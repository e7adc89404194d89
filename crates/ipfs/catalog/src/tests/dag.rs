//! Links and pins.

use std::collections::BTreeSet;

use blockraft_blocks::Codec;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_types::{Entry, LogIndex};
use proptest::prelude::*;
use proptest::strategy::ValueTree;
use proptest::test_runner::TestRunner;

use super::history::{Log, choices, dag_node, delete, history, image, in_session, name, open, outcomes, put, settled};
use super::model::{Limits, Model};
use crate::callers::imports::ImportLimits;
use crate::callers::sessions::SessionLimits;
use crate::commands::command::Command;
use crate::dag::block_refs::BlockRefs;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{MissingDagNode, MissingDagNodePart};
use crate::outcomes::applied::PayloadChange;
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::{PinLimits, PinMode};
use crate::reader::DagCompleteness;
use blockraft_table::memory::MemoryTable;

const DAG_PB: Codec = Codec::DAG_PB;

fn node(block: u64) -> DagNodeId {
    dag_node(block, DAG_PB)
}

fn leaf(block: u64) -> DagNodeId {
    dag_node(block, Codec::RAW)
}

fn link(parent: DagNodeId, links: impl IntoIterator<Item = DagNodeId>) -> Command {
    Command::Link { parent, links: DagLinks::new(links).unwrap() }
}

const fn pin(root: DagNodeId) -> Command {
    Command::Pin { root, mode: PinMode::Recursive }
}

const fn pin_directly(root: DagNodeId) -> Command {
    Command::Pin { root, mode: PinMode::Direct }
}

const fn unpin(root: DagNodeId) -> Command {
    Command::Unpin { root, mode: PinMode::Recursive }
}

fn collect(block: u64) -> Command {
    Command::Collect { multihash: name(block) }
}

/// The outcomes of the commands, with one entry per command.
fn come_to(commands: impl IntoIterator<Item = Command>) -> Vec<Outcome> {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let apply = |command| outcomes(&catalog.apply_one(&log.commands([command])).unwrap());
    commands.into_iter().flat_map(apply).collect()
}

#[test]
fn a_recursive_pin_holds_everything_that_its_root_leads_to_and_nothing_else() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let dag = [link(node(1), [node(2), leaf(3)]), link(node(2), [leaf(3), leaf(4)]), pin(node(1))];
    catalog.apply_one(&log.commands((1..=5).map(put).chain(dag))).unwrap();
    let applied = catalog.apply_one(&log.commands((1..=5).map(delete))).unwrap();
    let held = [Outcome::HeldByPin; 4];
    assert_eq!(outcomes(&applied), [&held[..], &[Outcome::Deleted]].concat());
    assert_eq!(applied.effects, [PayloadChange::Dead { multihash: name(5), length: 105 }]);
    let applied = catalog.apply_one(&log.commands((1..=5).map(collect))).unwrap();
    assert_eq!(outcomes(&applied), [&held[..], &[Outcome::Absent]].concat());
    assert_eq!(catalog.state().blocks, 4);

    let applied = catalog.apply_one(&log.commands([unpin(node(1)), collect(3), delete(1), unpin(node(1))])).unwrap();
    let expected = [Outcome::Unpinned, Outcome::Collected, Outcome::Deleted, Outcome::NotPinned];
    assert_eq!(outcomes(&applied), expected);
    assert_eq!(catalog.reader().block_refs(&name(1)).unwrap().value, None, "a bond goes with its row");
    assert_eq!(catalog.reader().links(&node(1)).unwrap().value, None, "and so do links");
    assert!(catalog.reader().links(&node(2)).unwrap().value.is_some());
}

#[test]
fn a_direct_pin_holds_its_root_alone_and_needs_no_links() {
    let commands = [put(1), put(2), link(node(1), [leaf(2)]), pin_directly(node(1)), delete(2), delete(1)];
    let expected =
        [Outcome::Created, Outcome::Created, Outcome::Linked, Outcome::Pinned, Outcome::Deleted, Outcome::HeldByPin];
    assert_eq!(come_to(commands), expected);
    let expected = [Outcome::Incomplete, Outcome::Created, Outcome::Pinned, Outcome::AlreadyPinned];
    assert_eq!(come_to([pin_directly(node(1)), put(1), pin_directly(node(1)), pin_directly(node(1))]), expected);
}

#[test]
fn a_pin_is_not_set_while_a_block_or_its_links_are_missing() {
    let commands = [
        pin(node(1)),
        put(1),
        pin(node(1)),
        link(node(1), [node(2), leaf(3)]),
        pin(node(1)),
        put(2),
        put(3),
        pin(node(1)),
        link(node(2), []),
        pin(node(1)),
        pin(node(1)),
    ];
    let expected = [
        Outcome::Incomplete,
        Outcome::Created,
        Outcome::Incomplete,
        Outcome::Linked,
        Outcome::Incomplete,
        Outcome::Created,
        Outcome::Created,
        Outcome::Incomplete,
        Outcome::Linked,
        Outcome::Pinned,
        Outcome::AlreadyPinned,
    ];
    assert_eq!(come_to(commands), expected);
}

#[test]
fn a_pin_that_was_not_set_holds_nothing() {
    let commands = [put(1), link(node(1), [leaf(2)]), pin(node(1)), delete(1), unpin(node(1))];
    let expected = [Outcome::Created, Outcome::Linked, Outcome::Incomplete, Outcome::Deleted, Outcome::NotPinned];
    assert_eq!(come_to(commands), expected);
}

#[test]
fn what_two_pins_cover_is_held_until_both_are_taken_away() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let dag = [link(node(1), [leaf(3)]), link(node(2), [leaf(3)]), pin(node(1)), pin(node(2)), pin_directly(leaf(3))];
    catalog.apply_one(&log.commands((1..=3).map(put).chain(dag))).unwrap();
    let block_refs = catalog.reader().block_refs(&name(3)).unwrap().value.unwrap();
    assert_eq!(
        block_refs,
        BlockRefs { holders: 3, pins: [(Codec::RAW, PinMode::Direct)].into(), ..BlockRefs::default() }
    );
    let unpin_directly = Command::Unpin { root: leaf(3), mode: PinMode::Direct };
    let commands = [unpin(node(1)), delete(3), unpin_directly, delete(3), unpin(node(2)), delete(3)];
    let expected = [
        Outcome::Unpinned,
        Outcome::HeldByPin,
        Outcome::Unpinned,
        Outcome::HeldByPin,
        Outcome::Unpinned,
        Outcome::Deleted,
    ];
    assert_eq!(outcomes(&catalog.apply_one(&log.commands(commands)).unwrap()), expected);
}

/// Pins count blocks, not DAG nodes or paths.
#[test]
fn a_pin_holds_a_block_once_however_often_it_leads_there() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let dag = [
        link(node(1), [node(2), leaf(2), leaf(3), node(4)]),
        link(node(2), [leaf(3)]),
        link(node(4), [leaf(3), node(1)]),
        pin(node(1)),
    ];
    let applied = catalog.apply_one(&log.commands((1..=4).map(put).chain(dag))).unwrap();
    assert_eq!(outcomes(&applied).last(), Some(&Outcome::Pinned), "a circle, which no hash allows, ends too");
    for block in 1..=4 {
        assert_eq!(catalog.reader().block_refs(&name(block)).unwrap().value.unwrap().holders, 1);
    }
    catalog.apply_one(&log.commands([unpin(node(1))])).unwrap();
    assert_eq!(catalog.reader().block_refs(&name(3)).unwrap().value, None, "no bond is kept of what nothing binds");
}

#[test]
fn the_first_word_on_what_a_block_links_to_stands_until_the_block_goes() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let commands = [
        link(node(1), [leaf(2)]),
        put(1),
        link(node(1), [leaf(2)]),
        link(node(1), [leaf(3)]),
        link(leaf(1), [leaf(2)]),
        delete(1),
        put(1),
        link(node(1), [leaf(4)]),
    ];
    let expected = [
        Outcome::Absent,
        Outcome::Created,
        Outcome::Linked,
        Outcome::AlreadyPresent,
        Outcome::AlreadyPresent,
        Outcome::Deleted,
        Outcome::Created,
        Outcome::Linked,
    ];
    assert_eq!(outcomes(&catalog.apply_one(&log.commands(commands)).unwrap()), expected);
    let links = catalog.reader().links(&node(1)).unwrap().value.unwrap();
    assert_eq!(links.as_slice(), [leaf(4)]);
}

#[test]
fn a_block_is_read_under_so_many_codecs_and_no_more() {
    let linked = [DAG_PB, Codec::DAG_CBOR, Codec::CBOR].map(|codec| link(dag_node(1, codec), []));
    let at_bound = [pin_directly(leaf(1)), link(dag_node(1, Codec::JSON), []), pin_directly(dag_node(1, Codec::JSON))];
    let within = [pin(node(1)), pin(leaf(1)), Command::Unpin { root: leaf(1), mode: PinMode::Direct }, unpin(leaf(1))];
    let commands =
        [put(1)].into_iter().chain(linked).chain(at_bound).chain(within).chain([link(dag_node(1, Codec::JSON), [])]);
    let expected = [
        &[Outcome::Created][..],
        &[Outcome::Linked; 3],
        &[Outcome::Pinned, Outcome::TooManyCodecs, Outcome::TooManyCodecs],
        &[Outcome::Pinned, Outcome::Pinned, Outcome::Unpinned, Outcome::Unpinned],
        &[Outcome::Linked],
    ];
    assert_eq!(come_to(commands), expected.concat());
}

#[test]
fn a_pin_covers_so_much_and_no_more() {
    let limits = PinLimits { dag_nodes_max: 4, links_max: 5 };
    let dag = |children: u64| {
        let mut catalog = open(&MemoryTable::new());
        let mut log = Log::new();
        catalog.limit_pins(limits);
        let first = link(node(0), (1..=children).map(node));
        let others = (1..=children).map(|child| link(node(child), [node(0)]));
        let pins = [pin(node(0)), pin_directly(node(0))];
        catalog.apply_one(&log.commands((0..=children).map(put).chain([first]).chain(others))).unwrap();
        let applied = catalog.apply_one(&log.commands(pins)).unwrap();
        (outcomes(&applied), catalog.reader().reach(node(0), 9).unwrap().value)
    };
    // Two children: three DAG nodes with four links.
    assert_eq!(dag(2), (vec![Outcome::Pinned; 2], DagCompleteness::Complete { blocks: 3 }));
    // Three: four DAG nodes, and six links.
    assert_eq!(dag(3), (vec![Outcome::TooLarge, Outcome::Pinned], DagCompleteness::TooLarge));

    let flat = |children: u64, visible: u64| {
        let mut catalog = open(&MemoryTable::new());
        let mut log = Log::new();
        catalog.limit_pins(limits);
        let commands = (0..=visible).map(put).chain([link(node(0), (1..=children).map(leaf)), pin(node(0))]);
        outcomes(&catalog.apply_one(&log.commands(commands)).unwrap()).pop().unwrap()
    };
    assert_eq!((flat(3, 3), flat(4, 4)), (Outcome::Pinned, Outcome::TooLarge));
    assert_eq!((flat(3, 2), flat(4, 3)), (Outcome::Incomplete, Outcome::TooLarge), "too large is too large");
}

#[test]
fn what_is_missing_is_named_nearest_to_the_root_first() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let reach = |catalog: &crate::Catalog<MemoryTable>, limit| catalog.reader().reach(node(1), limit).unwrap();
    let missing = |missing: &[MissingDagNode]| DagCompleteness::Incomplete { missing: missing.to_vec() };
    let no_block = |dag_node| MissingDagNode { dag_node, lack: MissingDagNodePart::Block };
    assert_eq!(reach(&catalog, 9).value, missing(&[no_block(node(1))]));
    let dag = [link(node(1), [node(2), leaf(3), node(4)]), link(node(2), [leaf(5)])];
    catalog.apply_one(&log.commands([put(1), put(2), put(4)].into_iter().chain(dag))).unwrap();
    let all =
        [no_block(leaf(3)), MissingDagNode { dag_node: node(4), lack: MissingDagNodePart::Links }, no_block(leaf(5))];
    assert_eq!((reach(&catalog, 9).value, reach(&catalog, 9).position.index), (missing(&all), LogIndex(1)));
    assert_eq!(reach(&catalog, 2).value, missing(&all[..2]));
    assert_eq!(reach(&catalog, 0).value, missing(&all[..1]));
    catalog.apply_one(&log.commands([put(3), put(5), link(node(4), [])])).unwrap();
    assert_eq!(reach(&catalog, 9).value, DagCompleteness::Complete { blocks: 5 });
}

#[test]
fn a_collector_is_shown_every_block_that_no_pin_covers() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let dag = [link(node(1), (2..=9).map(leaf)), pin(node(1)), link(node(12), [])];
    catalog.apply_one(&log.commands((1..=20).map(put).chain(dag))).unwrap();
    let mut expected: Vec<_> = (10..=20).map(name).collect();
    expected.sort();
    for limit in [1, 3, LIST_LIMIT_MAX] {
        let mut found = Vec::new();
        let mut after = None;
        loop {
            let page = catalog.reader().collectable(after, limit).unwrap();
            assert_eq!(page.position.index, LogIndex(1));
            assert!(page.value.rows.len() <= limit);
            found.extend(page.value.rows.iter().map(|(name, _)| *name));
            after = page.value.next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(found, expected, "in pages of {limit}");
    }
}

#[test]
fn a_pin_is_set_once_in_a_session() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands([Command::OpenSession, put(1)])).unwrap();
    let first = catalog.apply_one(&log.commands([in_session(1, 1, 1, pin(leaf(1)))])).unwrap();
    let second = catalog.apply_one(&log.commands([unpin(leaf(1)).into(), in_session(1, 1, 1, pin(leaf(1)))])).unwrap();
    assert_eq!(second.outcomes[1], first.outcomes[0]);
    assert_eq!(catalog.reader().block_refs(&name(1)).unwrap().value, None, "it isn't set again");
}

pub(super) fn limits() -> impl Strategy<Value = Limits> {
    (1..4_usize, 1..7_usize, 0..9_usize).prop_map(|(imports_max, dag_nodes_max, links_max)| Limits {
        sessions: SessionLimits::FORMAT,
        imports: ImportLimits { imports_max },
        pins: PinLimits { dag_nodes_max, links_max },
    })
}

/// Whether the catalog and the model agree about these entries, however the entries are split over calls.
pub(super) fn agrees_with_the_model(entries: &[Entry], limits: Limits) -> bool {
    let model = Model::of(entries, limits);
    let limited = || {
        let mut catalog = open(&MemoryTable::new());
        catalog.limit_imports(limits.imports);
        catalog.limit_pins(limits.pins);
        catalog
    };
    let mut catalog = limited();
    let applied: Result<Vec<_>, _> = entries.iter().map(|entry| catalog.apply_one(entry)).collect();
    let mut at_once = limited();
    let (Ok(applied), Ok(_)) = (applied, at_once.apply(entries, |_| None)) else { return false };
    let outcomes: Vec<_> = applied.iter().map(settled).collect();
    if outcomes != model.outcomes {
        return false;
    }
    let image = image(&catalog);
    image.rows == model.rows
        && image.refs_records == model.dag.refs_records()
        && image.clients.imports.iter().eq(model.dag.imports)
        && super::history::image(&at_once) == image
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(512))]

    #[test]
    fn imports_links_and_pins_mean_what_the_model_means(choices in choices(), limits in limits()) {
        prop_assert!(agrees_with_the_model(&history(&choices), limits));
    }
}

/// Without this coverage, the comparison with the model would prove less than it seems.
#[test]
fn histories_come_to_every_outcome_of_imports_links_and_pins() {
    let mut rng = TestRunner::deterministic();
    let mut met = BTreeSet::new();
    for _ in 0..1_000 {
        let (choices, limits) = (choices(), limits()).new_tree(&mut rng).unwrap().current();
        met.extend(Model::of(&history(&choices), limits).outcomes.concat().into_iter().map(|settled| settled.outcome));
    }
    let never: Vec<Outcome> =
        (10..=25).map(|number| Outcome::try_from(number).unwrap()).filter(|outcome| !met.contains(outcome)).collect();
    assert_eq!(never, []);
}
