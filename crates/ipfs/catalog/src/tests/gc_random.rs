//! Random interleavings of imports, looks and collections: no import loses a block that was found for it.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_test_inputs::rounds;
use blockraft_types::{Entry, ImportId, LogIndex};
use proptest::prelude::*;

use super::gradual::leaf;
use super::history::{Log, name, open, put};
use crate::catalog::Catalog;
use crate::commands::command::Command;
use crate::commands::dag_command::{DagCommand, Request};
use crate::commands::names::Names;
use crate::pins::pin::PinMode;
use blockraft_table::memory::MemoryTable;

/// The newest state, and a node that is behind.
struct Simulation {
    newest: Catalog<MemoryTable>,
    node: Catalog<MemoryTable>,
    log: Log,
    /// Entries that the node has yet to apply.
    ahead: Vec<Entry>,
    /// The blocks that each open import relies on.
    found: BTreeMap<ImportId, BTreeSet<u64>>,
    /// Looks that wait for a renewal: the block, and the imports that may have asked.
    looks: Vec<(u64, Vec<ImportId>)>,
}

impl Simulation {
    fn new() -> Self {
        let newest = open(&MemoryTable::new());
        let node = open(&MemoryTable::new());
        let ahead = Vec::new();
        let found = BTreeMap::new();
        let looks = Vec::new();
        Self { newest, node, log: Log::new(), ahead, found, looks }
    }

    fn commit(&mut self, command: impl Into<Request>) {
        let entry = self.log.commands([command]);
        self.newest.apply_one(&entry).unwrap();
        self.ahead.push(entry);
    }

    fn catch_up(&mut self, entries: usize) {
        for entry in self.ahead.drain(..entries.min(self.ahead.len())) {
            self.node.apply_one(&entry).unwrap();
        }
    }

    /// A client hears that a block is present.
    fn report(&mut self, block: u64, imports: &[ImportId]) {
        for import in imports {
            if let Some(found) = self.found.get_mut(import) {
                found.insert(block);
            }
        }
    }

    /// The open imports that the node knows: a client that opened another one waits until the node knows it.
    fn known_imports(&self) -> Vec<ImportId> {
        let applied = self.node.state().position.index;
        self.found.keys().copied().filter(|import| import.opened <= applied).collect()
    }

    fn look(&mut self, block: u64) {
        let reader = self.node.reader();
        let Some(row) = reader.visible(&name(block)).unwrap().value else { return };
        let imports = self.known_imports();
        if reader.unprotected([(name(block), row)]).unwrap().is_empty() {
            self.report(block, &imports);
        } else {
            self.looks.push((block, imports));
        }
    }

    fn finish_look(&mut self) {
        let Some((block, imports)) = self.looks.pop() else { return };
        self.commit(DagCommand::Renew { names: Names::new(vec![name(block)]).unwrap() });
        self.catch_up(usize::MAX);
        if self.node.reader().visible(&name(block)).unwrap().value.is_some() {
            self.report(block, &imports);
        }
    }

    fn step(&mut self, kind: u8, choice: u8) {
        let block = u64::from(choice % 4);
        let mode = PinMode::Direct;
        match kind % 16 {
            0 | 1 => {
                self.commit(put(block));
                let imports: Vec<ImportId> = self.found.keys().copied().collect();
                self.report(block, &imports);
            }
            2 => {
                self.commit(Command::OpenImport);
                self.found.insert(ImportId { opened: self.log.position.index, number: 0 }, BTreeSet::new());
            }
            3 => {
                if let Some(import) = self.found.keys().nth(usize::from(choice) % self.found.len().max(1)).copied() {
                    self.found.remove(&import);
                    self.commit(Command::EndImport { import });
                }
            }
            4 => self.commit(Command::Pin { root: leaf(block), mode }),
            5 | 6 => self.commit(Command::Unpin { root: leaf(block), mode }),
            7..10 => self.look(block),
            10 => self.finish_look(),
            11 => self.catch_up(usize::from(choice % 8)),
            _ => {
                let before = if choice < 128 { u64::MAX } else { self.log.position.index.0.saturating_sub(3) };
                let names = Names::new(vec![name(block)]).unwrap();
                self.commit(DagCommand::CollectOlder { names, before: LogIndex(before) });
            }
        }
    }

    fn lost(&self) -> Option<(ImportId, u64)> {
        let reader = self.newest.reader();
        let is_lost = |block: &u64| reader.visible(&name(*block)).unwrap().value.is_none();
        self.found.iter().find_map(|(import, found)| Some((*import, found.iter().copied().find(is_lost)?)))
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(rounds(300, 3_000)))]

    #[test]
    fn no_import_loses_a_block_that_was_found_for_it(steps in prop::collection::vec(any::<(u8, u8)>(), 0..60)) {
        let mut fixture = Simulation::new();
        for (kind, choice) in steps {
            fixture.step(kind, choice);
            prop_assert_eq!(fixture.lost(), None);
        }
        fixture.catch_up(usize::MAX);
        prop_assert_eq!(super::history::image(&fixture.node), super::history::image(&fixture.newest));
    }
}
