//! References, and what is published with them.

use blockraft_blocks::{Cid, Codec};
use blockraft_types::{ImportId, LogIndex};

use super::gradual::{basic, dag, leaf, open_pin, pin_id, settle};
use super::history::{Log, image, name, open, pin_records, put};
use super::snapshot::take_over;
use crate::commands::command::Command;
use crate::commands::dag_command::DagCommand;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::outcomes::outcome::Outcome;
use crate::pins::label::{LABEL_BYTES_MAX, Label};
use crate::pins::pin::PinMode;
use crate::references::reference::{HISTORY_MAX, ReferenceChange, ReferenceTarget};
use blockraft_table::memory::MemoryTable;

fn target(block: u64) -> ReferenceTarget {
    ReferenceTarget(Cid::v1(Codec::RAW, name(block)))
}

fn change(name: &str, expected: Option<u64>, to: Option<u64>) -> ReferenceChange {
    ReferenceChange { name: Label::new(name).unwrap(), expected: expected.map(target), target: to.map(target) }
}

const fn move_it(change: ReferenceChange) -> DagCommand {
    DagCommand::MoveReference(change)
}

#[test]
fn a_reference_moves_only_from_where_it_is_expected() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let moved = DagOutcome::ReferenceMoved;
    let differs = DagOutcome::ReferenceDiffers;
    let steps = [
        (Some(1), Some(2), differs),
        (None, None, moved),
        (None, Some(1), moved),
        (None, Some(2), differs),
        (Some(2), Some(3), differs),
        (Some(1), Some(2), moved),
        (Some(1), None, differs),
        (Some(2), None, moved),
        (None, Some(3), moved),
    ];
    for (expected, to, outcome) in steps {
        assert_eq!(dag(&mut catalog, &mut log, move_it(change("a", expected, to))), outcome, "{expected:?} {to:?}");
    }
    let reference = catalog.reader().reference(&Label::new("a").unwrap()).unwrap().value.unwrap();
    assert_eq!((reference.target, reference.set.index, reference.history), (target(3), LogIndex(9), vec![]));
}

#[test]
fn a_reference_remembers_so_many_targets_and_no_more() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let last = HISTORY_MAX as u64 + 3;
    for block in 0..=last {
        dag(&mut catalog, &mut log, move_it(change("a", block.checked_sub(1), Some(block))));
    }
    let reference = catalog.reader().reference(&Label::new("a").unwrap()).unwrap().value.unwrap();
    let history: Vec<_> = reference.history.into_iter().map(|(target, set)| (target, set.index.0)).collect();
    let expected: Vec<_> = (0..last).rev().take(HISTORY_MAX).map(|block| (target(block), block + 1)).collect();
    assert_eq!((reference.target, history), (target(last), expected));
}

#[test]
fn references_are_listed_by_the_start_of_their_names() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    let names = ["", "a", "a/b", "a/b/c", "a/\u{10ffff}", "b", "ä"];
    for name in names {
        dag(&mut catalog, &mut log, move_it(change(name, None, Some(1))));
    }
    let listed = |prefix: &str, limit| {
        let mut listed = Vec::new();
        let mut after = None;
        loop {
            let page = catalog.reader().references(prefix, after.as_ref(), limit).unwrap().value;
            listed.extend(page.references.into_iter().map(|(name, _)| String::from(name)));
            after = page.next;
            if after.is_none() {
                return listed;
            }
        }
    };
    for limit in [1, 2, 100] {
        assert_eq!(listed("", limit), names);
        assert_eq!(listed("a/", limit), ["a/b", "a/b/c", "a/\u{10ffff}"]);
        assert_eq!(listed("c", limit), [""; 0]);
    }
    assert!(Label::new("a".repeat(LABEL_BYTES_MAX)).is_ok());
    assert!(Label::new("a".repeat(LABEL_BYTES_MAX + 1)).is_err());

    let mut target = open(&MemoryTable::new());
    take_over(&mut target, &catalog);
    assert_eq!(image(&target), image(&catalog));
    assert_eq!(pin_records(&target).len(), 1 + names.len());
}

#[test]
fn all_of_it_is_published_or_nothing() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands([Command::OpenImport])).unwrap();
    let import = ImportId { opened: LogIndex(1), number: 0 };
    let pin = pin_id(2, 0);
    dag(&mut catalog, &mut log, open_pin(leaf(1), PinMode::Recursive, ""));
    let publish = |expected, import, pin| {
        let reference = Some(change("a", expected, Some(2)));
        DagCommand::Publish { import: Some(import), pin: Some(pin), reference }
    };
    let keep = Command::KeepImport { import };
    let gone = ImportId { opened: LogIndex(9), number: 0 };
    assert_eq!(dag(&mut catalog, &mut log, publish(None, import, pin)), DagOutcome::PinIncomplete);
    catalog.apply_one(&log.commands([put(1)])).unwrap();
    assert_eq!(settle(&mut catalog, &mut log, pin), Some(DagOutcome::PinComplete));
    let refused = [
        (publish(None, import, pin_id(9, 0)), DagOutcome::PinAbsent),
        (publish(None, gone, pin), DagOutcome::ImportExpired),
        (publish(Some(1), import, pin), DagOutcome::ReferenceDiffers),
    ];
    for (command, outcome) in refused {
        assert_eq!(dag(&mut catalog, &mut log, command), outcome);
        assert_eq!(basic(&mut catalog, &mut log, keep.clone()), Outcome::ImportKept);
        assert_eq!(catalog.reader().reference(&Label::new("a").unwrap()).unwrap().value, None);
    }
    assert_eq!(dag(&mut catalog, &mut log, publish(None, import, pin)), DagOutcome::Published);
    assert_eq!(basic(&mut catalog, &mut log, keep), Outcome::ImportExpired);
    let reference = catalog.reader().reference(&Label::new("a").unwrap()).unwrap().value.unwrap();
    assert_eq!(reference.target, target(2));
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin });
    let publish = DagCommand::Publish { import: None, pin: Some(pin), reference: None };
    assert_eq!(dag(&mut catalog, &mut log, publish), DagOutcome::PinIncomplete);
}
