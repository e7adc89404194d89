//! The costs and the format of shared holds.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use blockraft_table::memory::MemoryTable;

use super::golden::{hex, lines, with_newest_state};
use super::gradual::{basic, dag, leaf, link, node, open_pin, pin_id, settle};
use super::gradual_costs::{Counted, two_levels};
use super::history::{GENESIS, GROUP, Log, delete, image, name, open, put};
use crate::RequestCommand::{AddPin, ConvertPin, SetPinSize};
use crate::{
    Catalog, DagCommand, DagNodeId, DagOutcome, GradualPin, Label, NewPin, Notes, Outcome, PinId, PinMode, PinRoot,
    PinSize, PinStepLimits, PublicBlocks,
};

pub(super) fn add_pin(root: DagNodeId, name: &str) -> DagCommand {
    let name = Label::new(name).unwrap();
    DagCommand::Request(AddPin(NewPin::new(PinRoot::any(root), PinMode::Recursive, name, Notes::default())))
}

struct Fixture {
    catalog: Catalog<Counted>,
    log: Log,
    rows: Arc<AtomicUsize>,
}

impl Fixture {
    /// The root 0 above the nodes 1 to 10, each with so many leaves.
    fn with_tree(leaves: u64) -> Self {
        let table = Counted::default();
        let rows = Arc::clone(&table.rows);
        let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        two_levels(&mut catalog, &mut log, 10, leaves);
        Self { catalog, log, rows }
    }

    fn ask(&mut self, command: DagCommand) -> DagOutcome {
        dag(&mut self.catalog, &mut self.log, command)
    }

    /// Stores a root above the nodes 1 to 10 and a leaf of its own.
    fn version(&mut self, number: u64) -> DagNodeId {
        let root = VERSIONS + 2 * number;
        let links = link(node(root), (1..=10).map(node).chain([leaf(root + 1)]));
        self.catalog.apply_one(&self.log.commands([put(root), put(root + 1), links])).unwrap();
        node(root)
    }

    /// Completes and measures a pin, as a node does.
    fn pin(&mut self, command: DagCommand) -> PinId {
        let DagOutcome::PinOpened { pin } = self.ask(command) else { panic!("refused") };
        assert_eq!(settle(&mut self.catalog, &mut self.log, pin), Some(DagOutcome::PinComplete));
        if let Some(size) = self.catalog.reader().measure_pin(&pin, || true).unwrap() {
            self.ask(DagCommand::Request(SetPinSize { pin, size }));
        }
        pin
    }

    fn release(&mut self, pin: PinId) {
        self.ask(DagCommand::ReleasePin { pin });
        assert_eq!(settle(&mut self.catalog, &mut self.log, pin), Some(DagOutcome::PinReleased));
    }

    fn record(&self, pin: PinId) -> GradualPin {
        self.catalog.reader().gradual_pin(&pin).unwrap().value.unwrap()
    }

    /// The rows that were read or written since the last call.
    fn cost(&self) -> usize {
        self.rows.swap(0, Ordering::Relaxed)
    }
}

/// The costs of the second version's pin, and of the first version's release.
fn update_costs(leaves: u64, first_pin: impl Fn(&mut Fixture, DagNodeId) -> PinId) -> (usize, usize) {
    let mut fixture = Fixture::with_tree(leaves);
    let first = fixture.version(0);
    let second = fixture.version(1);
    let old = first_pin(&mut fixture, first);
    let before = fixture.record(old);
    fixture.cost();
    let new = fixture.pin(add_pin(second, ""));
    let pinning = fixture.cost();
    fixture.release(old);
    let releasing = fixture.cost();
    // Root and leaf are each two bytes longer.
    assert_eq!(fixture.record(new).size(), PinSize::new(12 + 10 * leaves, 12 + 10 * leaves, before.bytes + 4));
    let deleted = [VERSIONS + 1, 11 + leaves].map(|block| basic(&mut fixture.catalog, &mut fixture.log, delete(block)));
    assert_eq!(deleted, [Outcome::Deleted, Outcome::HeldByPin]);
    (pinning, releasing)
}

fn private_pin(fixture: &mut Fixture, root: DagNodeId) -> PinId {
    fixture.pin(open_pin(root, PinMode::Recursive, ""))
}

#[test]
fn a_new_version_and_the_release_of_the_old_one_cost_the_same_in_any_tree() {
    let shared_pin = |fixture: &mut Fixture, root| fixture.pin(add_pin(root, ""));
    assert_eq!(update_costs(5, shared_pin), update_costs(500, shared_pin));
    // The control: private holds share nothing.
    assert!(10 * update_costs(5, private_pin).0 < update_costs(500, private_pin).0);
}

#[test]
fn a_converted_pin_shares_its_dag() {
    let converted_pin = |fixture: &mut Fixture, root| {
        let pin = private_pin(fixture, root);
        while fixture.ask(DagCommand::Request(ConvertPin(pin))) != DagOutcome::PinComplete {}
        pin
    };
    assert_eq!(update_costs(5, converted_pin), update_costs(500, converted_pin));
}

#[test]
fn a_subgraph_is_measured_without_a_walk_of_the_pin_above() {
    let cost = |leaves| {
        let mut fixture = Fixture::with_tree(leaves);
        let small = node(VERSIONS);
        let root = node(VERSIONS + 1);
        let commands = [put(VERSIONS), put(VERSIONS + 1), link(small, [leaf(0)]), link(root, [small, node(0)])];
        fixture.catalog.apply_one(&fixture.log.commands(commands)).unwrap();
        fixture.pin(add_pin(root, ""));
        fixture.cost();
        let pin = fixture.pin(add_pin(small, ""));
        assert_eq!(fixture.record(pin).blocks, 2);
        fixture.cost()
    };
    assert!(cost(1_000) < 2 * cost(100));
}

#[test]
fn a_page_of_the_pins_above_a_popular_block_costs_the_same_with_more_pins() {
    let cost = |versions| {
        let mut fixture = Fixture::with_tree(1);
        let pin = |number| {
            let root = fixture.version(number);
            let DagOutcome::PinOpened { pin } = fixture.ask(add_pin(root, "")) else { panic!("refused") };
            assert_eq!(fixture.ask(DagCommand::AdvancePin { pin }), DagOutcome::PinComplete);
            fixture.catalog.flusher().flush().unwrap();
            pin
        };
        let pins: Vec<PinId> = (0..versions).map(pin).collect();
        fixture.cost();
        let cover = fixture.catalog.reader().cover(&name(12), Some(pins[99]), 10).unwrap().value;
        assert_eq!((cover.gradual.len(), cover.next), (10, Some(pins[109])));
        fixture.cost()
    };
    assert!(cost(1_500) <= cost(600) + 2);
}

#[test]
fn reading_a_marked_version_costs_the_same_with_more_unmarked_ones() {
    let cost = |versions| {
        let mut fixture = Fixture::with_tree(1);
        let marked = PublicBlocks::marked();
        let mut pins = Vec::new();
        for number in 0..versions {
            let root = fixture.version(number);
            pins.push(fixture.pin(add_pin(root, if number == 1 { "public/x" } else { "" })));
        }
        let reader = fixture.catalog.reader();
        let has = |blocks: &PublicBlocks, block| blocks.contains(&reader, &name(block), usize::MAX).unwrap().value;
        assert_eq!([12, VERSIONS + 1].map(|block| has(&PublicBlocks::marked(), block)), [Some(true), Some(false)]);
        fixture.catalog.flusher().flush().unwrap();
        fixture.cost();
        let dag = || [VERSIONS + 2].into_iter().chain(1..=10).chain(12..=21);
        assert!(dag().all(|block| has(&marked, block) == Some(true)));
        let cost = fixture.cost();
        fixture.ask(DagCommand::ReleasePin { pin: pins[1] });
        assert!(dag().all(|block| has(&marked, block) == Some(false)));
        cost
    };
    assert_eq!(cost(2), cost(80));
}

#[test]
fn a_long_chain_is_walked_once() {
    let mut fixture = Fixture::with_tree(1);
    let marked = PublicBlocks::marked();
    let end = VERSIONS + 100;
    let chain = (VERSIONS..=end).flat_map(|at| [put(at), link(node(at), (at < end).then(|| node(at + 1)))]);
    fixture.catalog.apply_one(&fixture.log.commands(chain)).unwrap();
    let reader = fixture.catalog.reader();
    let has = |block, reads_max| marked.contains(&reader, &name(block), reads_max).unwrap().value;
    for (pin_name, is_marked) in [("x", false), ("public/x", true)] {
        fixture.pin(add_pin(node(VERSIONS), pin_name));
        assert_eq!((has(end, 10), has(end, usize::MAX)), (None, Some(is_marked)));
        assert!((VERSIONS..=end).rev().all(|block| has(block, 10) == Some(is_marked)));
    }
}

#[test]
fn each_step_is_bounded() {
    let mut fixture = Fixture::with_tree(30);
    fixture.catalog.limit_steps(PinStepLimits { dag_nodes_max: 4, links_max: 10 });
    let DagOutcome::PinOpened { pin } = fixture.ask(add_pin(node(0), "")) else { panic!("refused") };
    for end in [DagOutcome::PinComplete, DagOutcome::PinReleased] {
        fixture.cost();
        while fixture.ask(DagCommand::AdvancePin { pin }) != end {
            // For each DAG node 13 rows and for each link 5.
            assert!(fixture.cost() <= 20 + 4 * 13 + 30 * 5);
        }
        fixture.ask(DagCommand::ReleasePin { pin });
    }
}

#[test]
fn shared_holds_are_written_as_ever() {
    let table = MemoryTable::new();
    let mut log = Log::with_old_batches();
    let mut catalog = open(&table);
    let links = [link(node(1), [node(2), leaf(4)]), link(node(2), [leaf(3)])];
    catalog.apply_one(&log.commands([1, 2, 3].map(put).into_iter().chain(links))).unwrap();
    let commands = ["a", "b", "c"].map(|name| add_pin(node(2), name)).into_iter().chain([add_pin(node(1), "")]);
    let steps = (0..4).map(|number| DagCommand::AdvancePin { pin: pin_id(2, number) });
    let upkeep = [SetPinSize { pin: pin_id(2, 1), size: PinSize::new(2, 2, 205) }, ConvertPin(pin_id(2, 0))];
    let entry = log.commands(commands.chain(steps).chain(upkeep.map(DagCommand::Request)));
    catalog.apply_one(&entry).unwrap();
    let golden: Vec<&str> = include_str!("golden/sharing.hex").lines().collect();
    assert_eq!(hex(&entry.body), golden[0]);
    assert_eq!(lines(&table), with_newest_state(&golden[1..]));
    assert_eq!(image(&open(&table)), image(&catalog));
}

/// The first block that no tree has.
const VERSIONS: u64 = 100_000;
