//! What a step of a gradual pin costs, whatever the size of the DAG.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::gradual::{dag, leaf, link, node, open_pin, pin_id, settle};
use super::history::{GENESIS, GROUP, Log, put};
use super::sharing::add_pin;
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::DagCommand;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::pin::{PinMode, PinStepLimits};
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::{FlushError, KeyRange, Pair, ReadError, Table, View, WriteBatch, WriteError};
use blockraft_test_inputs::sized;

/// Counts the rows that are read and written.
#[derive(Debug, Default)]
pub(super) struct Counted {
    table: MemoryTable,
    pub(super) rows: Arc<AtomicUsize>,
    pub(super) reads: Arc<Reads>,
}

#[derive(Debug, Default)]
pub(super) struct Reads {
    /// The keys that were looked up, alone or in a batch.
    pub(super) lookups: AtomicUsize,
    /// The calls that looked these keys up.
    pub(super) calls: AtomicUsize,
    /// The batches whose keys weren't in order.
    pub(super) unsorted: AtomicUsize,
    scans: AtomicUsize,
}

struct CountedView<'a> {
    view: Box<dyn View + 'a>,
    rows: &'a AtomicUsize,
    reads: &'a Reads,
}

impl Table for Counted {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(CountedView { view: self.table.view(), rows: &self.rows, reads: &self.reads })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.rows.fetch_add(batch.changes.len(), Ordering::Relaxed);
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

impl View for CountedView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.rows.fetch_add(1, Ordering::Relaxed);
        self.reads.lookups.fetch_add(1, Ordering::Relaxed);
        self.reads.calls.fetch_add(1, Ordering::Relaxed);
        self.view.get(key)
    }

    fn get_many(&self, keys: &[&[u8]]) -> Result<Vec<Option<Vec<u8>>>, ReadError> {
        self.rows.fetch_add(keys.len(), Ordering::Relaxed);
        self.reads.lookups.fetch_add(keys.len(), Ordering::Relaxed);
        self.reads.calls.fetch_add(1, Ordering::Relaxed);
        self.reads.unsorted.fetch_add(usize::from(!keys.is_sorted()), Ordering::Relaxed);
        self.view.get_many(keys)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        let pairs = self.view.scan(range, limit)?;
        self.rows.fetch_add(1 + pairs.len(), Ordering::Relaxed);
        self.reads.scans.fetch_add(1, Ordering::Relaxed);
        Ok(pairs)
    }
}

/// A root with `nodes` nodes, each with `leaves` leaves.
pub(super) fn two_levels<T: Table>(catalog: &mut Catalog<T>, log: &mut Log, nodes: u64, leaves: u64) {
    let leaf_of = |node, number| leaf(1 + nodes + node * leaves + number);
    for first in (1..=nodes).step_by(20) {
        let commands = (first..=nodes.min(first + 19)).flat_map(|parent| {
            let links = link(node(parent), (0..leaves).map(|number| leaf_of(parent, number)));
            let blocks = (0..leaves).map(move |number| put(1 + nodes + parent * leaves + number));
            [put(parent)].into_iter().chain(blocks).chain([links]).collect::<Vec<Command>>()
        });
        for chunk in commands.collect::<Vec<_>>().chunks(4_000) {
            catalog.apply_one(&log.commands(chunk.to_vec())).unwrap();
        }
    }
    catalog.apply_one(&log.commands([put(0), link(node(0), (1..=nodes).map(node))])).unwrap();
}

#[test]
fn a_step_costs_the_same_in_a_small_and_in_a_large_dag() {
    let most = |nodes| {
        let table = Counted::default();
        let rows = Arc::clone(&table.rows);
        let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        catalog.limit_steps(PinStepLimits { dag_nodes_max: 8, links_max: 40 });
        two_levels(&mut catalog, &mut log, nodes, 5);
        dag(&mut catalog, &mut log, open_pin(node(0), PinMode::Recursive, ""));
        let pin = pin_id(log.position.index.0, 0);
        // The first step meets all links of the root.
        dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
        let mut most = 0;
        for end in [DagOutcome::PinComplete, DagOutcome::PinReleased] {
            loop {
                let before = rows.load(Ordering::Relaxed);
                let outcome = dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
                most = most.max(rows.load(Ordering::Relaxed) - before);
                if outcome == end {
                    break;
                }
            }
            dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
            dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
        }
        most
    };
    let small = most(50);
    let large = most(1_000);
    assert!(large <= small + small / 10, "{small} rows, and {large}");
    // For each DAG node 13 rows and for each link 4.
    assert!(large <= 20 + 8 * 13 + 45 * 4, "{large} rows");
}

#[test]
fn a_pin_and_its_release_look_up_each_record_of_a_block_once() {
    // A step with shared holds reads the hold, the `BlockRefs` and the row; a release reads the frontier instead of the
    // row. A step with private holds reads the hold, the `BlockRefs`, the row and the frontier; a release visits each
    // hold in two steps.
    let cases = [(add_pin(node(0), ""), [3, 3]), (open_pin(node(0), PinMode::Recursive, ""), [4, 5])];
    for (command, budgets) in cases {
        for nodes in [10, 40] {
            let table = Counted::default();
            let reads = Arc::clone(&table.reads);
            let blocks = nodes * 100;
            let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
            let mut log = Log::new();
            two_levels(&mut catalog, &mut log, nodes as u64, 99);
            let take = || [&reads.lookups, &reads.scans].map(|count| count.swap(0, Ordering::Relaxed));
            take();
            dag(&mut catalog, &mut log, command.clone());
            let pin = pin_id(log.position.index.0, 0);
            for (end, budget) in [DagOutcome::PinComplete, DagOutcome::PinReleased].into_iter().zip(budgets) {
                assert_eq!(settle(&mut catalog, &mut log, pin), Some(end));
                let [lookups, scans] = take();
                assert!(lookups <= budget * blocks + blocks / 4, "{end:?}: {lookups} lookups for {blocks} blocks");
                assert!(scans <= blocks / 20, "{end:?}: {scans} scans for {blocks} blocks");
                dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
            }
        }
    }
}

#[test]
fn a_large_pin_is_filled_and_released() {
    let branches = sized(100, 1_000);
    let mut catalog = Catalog::open(MemoryTable::new(), GROUP, GENESIS).unwrap();
    let mut log = Log::new();
    two_levels(&mut catalog, &mut log, branches, 199);
    catalog.flusher().flush().unwrap();
    dag(&mut catalog, &mut log, open_pin(node(0), PinMode::Recursive, ""));
    let pin = pin_id(log.position.index.0, 0);
    let first = log.position.index.0;
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
    assert!(log.position.index.0 - first < branches * 3 / 10, "{} steps", log.position.index.0 - first);
    let record = catalog.reader().gradual_pin(&pin).unwrap().value.unwrap();
    assert_eq!((record.vertices, record.blocks), (200 * branches + 1, 200 * branches + 1));
    catalog.flusher().flush().unwrap();
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinReleased));
    assert_eq!(super::history::pin_records(&catalog).len(), 1);
}

#[test]
fn the_pins_of_a_block_and_a_page_cost_the_same_with_ten_times_the_pins() {
    let costs = |pins: u64| {
        let table = Counted::default();
        let rows = Arc::clone(&table.rows);
        let mut catalog = Catalog::open(table, GROUP, GENESIS).unwrap();
        let mut log = Log::new();
        two_levels(&mut catalog, &mut log, pins, 1);
        for root in 1..=pins {
            dag(&mut catalog, &mut log, open_pin(node(root), PinMode::Recursive, ""));
            let pin = pin_id(log.position.index.0, 0);
            assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
        }
        let reader = catalog.reader();
        rows.store(0, Ordering::Relaxed);
        let cover = reader.cover(&leaf(pins + 2).multihash, None, 10).unwrap().value;
        assert_eq!(cover.gradual.iter().map(|pin| pin.root).collect::<Vec<_>>(), [node(1)]);
        let one = rows.swap(0, Ordering::Relaxed);
        assert_eq!(reader.pins(None, 10).unwrap().value.items.len(), 10);
        (one, rows.load(Ordering::Relaxed))
    };
    assert_eq!(costs(20), costs(200));
}
