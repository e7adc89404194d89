//! Garbage collection of old blocks while imports are open.

use blockraft_types::{ImportId, LogIndex};

use super::gradual::{basic, dag, leaf, link, node, open_pin, pin_id, settle};
use super::history::{Log, delete, image, in_session, name, open, put};
use super::snapshot::take_over;
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::DagCommand;
use crate::commands::names::{NAMES_MAX, Names};
use crate::outcomes::dag_outcome::DagOutcome;
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::PinMode;
use blockraft_table::memory::MemoryTable;

/// A catalog with its log; each command gets an entry of its own.
struct Cluster {
    catalog: Catalog<MemoryTable>,
    log: Log,
}

impl Cluster {
    fn new() -> Self {
        Self { catalog: open(&MemoryTable::new()), log: Log::new() }
    }

    /// A cluster in which blocks were collected before, so that later imports protect only what they find.
    fn that_collects() -> Self {
        let mut cluster = Self::new();
        assert_eq!(cluster.collect(&[], u64::MAX), collected(0, 0));
        cluster
    }

    fn basic(&mut self, command: Command) -> Outcome {
        basic(&mut self.catalog, &mut self.log, command)
    }

    fn dag(&mut self, command: DagCommand) -> DagOutcome {
        dag(&mut self.catalog, &mut self.log, command)
    }

    fn put(&mut self, block: u64) -> Outcome {
        self.basic(put(block))
    }

    fn open_import(&mut self) -> ImportId {
        assert_eq!(self.basic(Command::OpenImport), Outcome::ImportOpened);
        ImportId { opened: self.log.position.index, number: 0 }
    }

    fn end(&mut self, import: ImportId) {
        assert_eq!(self.basic(Command::EndImport { import }), Outcome::ImportEnded);
    }

    fn collect(&mut self, blocks: &[u64], before: u64) -> DagOutcome {
        self.dag(DagCommand::CollectOlder { names: names(blocks), before: LogIndex(before) })
    }

    /// Collects blocks of any age, and returns the blocks that are left.
    fn left_of(&mut self, blocks: &[u64]) -> Vec<u64> {
        assert!(matches!(self.collect(blocks, u64::MAX), DagOutcome::Collected { .. }));
        let reader = self.catalog.reader();
        blocks.iter().copied().filter(|block| reader.visible(&name(*block)).unwrap().value.is_some()).collect()
    }

    /// Does what a node does before it reports that blocks are present.
    fn find(&mut self, blocks: &[u64]) -> Vec<u64> {
        let reader = self.catalog.reader();
        let row = |block: &u64| Some((name(*block), reader.visible(&name(*block)).unwrap().value?));
        let unprotected = reader.unprotected(blocks.iter().filter_map(row)).unwrap();
        let renewed = blocks.iter().copied().filter(|block| unprotected.contains(&name(*block))).collect();
        if !unprotected.is_empty() {
            let names = Names::new(unprotected).unwrap();
            assert_eq!(self.dag(DagCommand::Renew { names }), DagOutcome::Renewed);
        }
        renewed
    }
}

fn names(blocks: &[u64]) -> Names {
    Names::new(blocks.iter().map(|block| name(*block)).collect()).unwrap()
}

const fn collected(blocks: u32, bytes: u64) -> DagOutcome {
    DagOutcome::Collected { blocks, bytes }
}

#[test]
fn only_blocks_from_before_the_limit_go_and_none_with_a_pin() {
    let mut cluster = Cluster::new();
    for block in 1..=4 {
        cluster.put(block);
    }
    cluster.basic(Command::Pin { root: leaf(1), mode: PinMode::Direct });
    assert_eq!(cluster.collect(&[1, 2, 3, 4, 5], 4), collected(2, 102 + 103));
    assert_eq!(cluster.left_of(&[1, 2, 3]), [1]);
    let state = cluster.catalog.state();
    assert_eq!((state.blocks, state.bytes), (2, 101 + 104));
}

#[test]
fn a_block_that_was_put_again_is_too_young_for_a_late_command() {
    let mut cluster = Cluster::new();
    cluster.put(1);
    let before = cluster.log.position.index.0 + 1;
    cluster.basic(delete(1));
    cluster.put(1);
    assert_eq!(cluster.collect(&[1], before), collected(0, 0));
    assert_eq!(cluster.put(1), Outcome::AlreadyPresent);
}

#[test]
pub(super) fn an_import_protects_what_was_put_since_it_began_and_nothing_else() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    let older = cluster.open_import();
    cluster.put(2);
    let newer = cluster.open_import();
    cluster.put(3);
    assert_eq!(cluster.left_of(&[1, 2, 3]), [2, 3]);
    cluster.end(older);
    assert_eq!(cluster.left_of(&[2, 3]), [3]);
    cluster.end(newer);
    assert_eq!(cluster.left_of(&[3]), [0; 0]);
}

#[test]
fn an_import_from_before_the_first_gc_protects_all_blocks() {
    let mut cluster = Cluster::new();
    cluster.put(1);
    let import = cluster.open_import();
    assert_eq!(cluster.find(&[1]), [0; 0], "without collections, a look costs nothing");
    assert_eq!(cluster.collect(&[1], u64::MAX), DagOutcome::CollectionHeld);
    let later = cluster.open_import();
    assert_eq!(cluster.collect(&[1], u64::MAX), DagOutcome::CollectionHeld);
    cluster.end(import);
    assert_eq!(cluster.left_of(&[1]), [0; 0]);
    cluster.end(later);
}

#[test]
fn an_import_keeps_what_a_node_found_for_it() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    cluster.put(2);
    assert_eq!(cluster.find(&[1, 2]), [0; 0], "no import is open");
    let import = cluster.open_import();
    assert_eq!(cluster.find(&[1]), [1]);
    assert_eq!(cluster.find(&[1]), [0; 0], "once is enough");
    assert_eq!(cluster.left_of(&[1, 2]), [1]);
    // A later import needs the block for itself: the first import may end before.
    let later = cluster.open_import();
    assert_eq!(cluster.find(&[1]), [1]);
    cluster.end(import);
    assert_eq!(cluster.left_of(&[1]), [1]);
    cluster.end(later);
    assert_eq!(cluster.left_of(&[1]), [0; 0]);
}

#[test]
fn a_put_of_a_present_block_protects_the_block_with_and_without_a_session() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    cluster.put(2);
    cluster.basic(Command::OpenSession);
    let session = cluster.log.position.index.0;
    cluster.open_import();
    assert_eq!(cluster.put(1), Outcome::AlreadyPresent);
    let entry = cluster.log.commands([in_session(session, 1, 1, put(2))]);
    cluster.catalog.apply_one(&entry).unwrap();
    assert_eq!(cluster.left_of(&[1, 2]), [1, 2]);
}

#[test]
fn a_block_that_was_collected_before_its_renewal_is_absent_afterwards() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    cluster.open_import();
    let reader = cluster.catalog.reader();
    let row = reader.visible(&name(1)).unwrap().value.unwrap();
    assert_eq!(reader.unprotected([(name(1), row)]).unwrap(), [name(1)]);
    assert_eq!(cluster.collect(&[1], u64::MAX), collected(1, 101));
    assert_eq!(cluster.dag(DagCommand::Renew { names: names(&[1]) }), DagOutcome::Renewed);
    assert_eq!(cluster.put(1), Outcome::Created);
}

/// The import found the block while a pin held the block, so nothing had to be renewed.
#[test]
pub(super) fn an_import_keeps_a_block_whose_last_pin_is_taken_away() {
    let mut cluster = Cluster::that_collects();
    for block in 1..=3 {
        cluster.put(block);
    }
    cluster.basic(link(node(1), [leaf(2)]));
    let root = node(1);
    let mode = PinMode::Recursive;
    cluster.basic(Command::Pin { root, mode });
    cluster.dag(open_pin(leaf(3), mode, "a"));
    let pin = pin_id(cluster.log.position.index.0, 0);
    settle(&mut cluster.catalog, &mut cluster.log, pin);
    let import = cluster.open_import();
    assert_eq!(cluster.find(&[1, 2, 3]), [0; 0]);
    assert_eq!(cluster.basic(Command::Unpin { root, mode }), Outcome::Unpinned);
    cluster.dag(DagCommand::ReleasePin { pin });
    assert_eq!(settle(&mut cluster.catalog, &mut cluster.log, pin), Some(DagOutcome::PinReleased));
    assert_eq!(cluster.left_of(&[1, 2, 3]), [1, 2, 3]);
    cluster.end(import);
    assert_eq!(cluster.left_of(&[1, 2, 3]), [0; 0]);
}

#[test]
fn the_age_of_a_block_begins_anew_when_the_last_pin_is_taken_away() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    let root = leaf(1);
    let mode = PinMode::Direct;
    cluster.basic(Command::Pin { root, mode });
    let before = cluster.log.position.index.0 + 1;
    cluster.basic(Command::Unpin { root, mode });
    assert_eq!(cluster.collect(&[1], before), collected(0, 0));
    assert_eq!(cluster.collect(&[1], before + 1), collected(1, 101));
}

#[test]
fn imports_and_commands_of_one_entry_are_taken_in_their_order() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    cluster.put(2);
    let collect = |block| DagCommand::CollectOlder { names: names(&[block]), before: LogIndex(u64::MAX) };
    let import = ImportId { opened: cluster.log.position.index.next(), number: 0 };
    let entry = cluster.log.commands([
        Command::OpenImport.into(),
        put(1).into(),
        put(3).into(),
        collect(1).into(),
        collect(2).into(),
        collect(3).into(),
        Command::EndImport { import }.into(),
        crate::commands::dag_command::Request::from(collect(1)),
    ]);
    cluster.catalog.apply_one(&entry).unwrap();
    assert_eq!(cluster.put(2), Outcome::Created);
    assert_eq!(cluster.put(3), Outcome::AlreadyPresent);
    assert_eq!(cluster.put(1), Outcome::AlreadyPresent, "no block goes in the entry that put or renewed the block");
}

#[test]
fn a_snapshot_and_a_restart_know_what_imports_protect() {
    let mut cluster = Cluster::that_collects();
    cluster.put(1);
    cluster.put(2);
    cluster.open_import();
    assert_eq!(cluster.find(&[1]), [1]);
    let table = MemoryTable::new();
    let mut target = open(&table);
    take_over(&mut target, &cluster.catalog);
    assert_eq!(image(&target), image(&cluster.catalog));
    for catalog in [target, open(&table)] {
        let row = catalog.reader().visible(&name(2)).unwrap().value.unwrap();
        assert_eq!(catalog.reader().unprotected([(name(2), row)]).unwrap(), [name(2)]);
    }
    cluster.catalog = open(&table);
    assert_eq!(cluster.left_of(&[1, 2]), [1]);
}

#[test]
fn a_command_names_few_blocks() {
    let many = vec![name(1); NAMES_MAX + 1];
    assert!(Names::new(many.clone()).is_err());
    assert_eq!(Names::lists(&many).map(|names| names.as_slice().len()).collect::<Vec<_>>(), [NAMES_MAX, 1]);
    let encoded = postcard::to_vec(&many).unwrap();
    assert!(postcard::from_bytes::<Names>(&encoded).is_err());
}

#[test]
fn the_age_of_a_block_begins_anew_with_each_put_and_each_renewal() {
    let mut cluster = Cluster::new();
    assert_eq!(cluster.catalog.reader().collects_since(), None);
    cluster.put(1);
    cluster.put(2);
    let created = cluster.log.position.index.0;
    assert_eq!(cluster.put(2), Outcome::AlreadyPresent, "before the first collection, rows stay as they are");
    assert_eq!(cluster.collect(&[], 0), collected(0, 0));
    assert_eq!(cluster.catalog.reader().collects_since(), Some(cluster.log.position.index));
    assert_eq!(cluster.put(1), Outcome::AlreadyPresent);
    assert_eq!(cluster.collect(&[1, 2], created + 1), collected(1, 102));
    assert_eq!(cluster.dag(DagCommand::Renew { names: names(&[1, 2]) }), DagOutcome::Renewed);
    let renewed = cluster.log.position.index.0;
    assert_eq!(cluster.collect(&[1], renewed), collected(0, 0));
    assert_eq!(cluster.collect(&[1], renewed + 1), collected(1, 101));
}
