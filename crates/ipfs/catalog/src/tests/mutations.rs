//! The comparisons with the model and between snapshots find planted mistakes.

use std::panic::catch_unwind;

use blockraft_table::memory::MemoryTable;
use blockraft_types::Entry;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::gc;
use super::dag::{agrees_with_the_model, limits};
use super::history::{apply_all, choices, history, image, open};
use super::snapshot::install_from;
use crate::mutations;

/// The number of histories that reveal a mistake. Every call uses the same histories.
fn found(mistake: Option<&str>) -> usize {
    mutations::choose(mistake);
    let (mut chance, mut found) = (TestRunner::deterministic(), 0);
    for _ in 0..HISTORIES {
        let (choices, limits) = (choices(), limits()).new_tree(&mut chance).unwrap().current();
        let entries = history(&choices);
        let is_wrong = !agrees_with_the_model(&entries, limits) || !entries.is_empty() && !is_taken_over(&entries);
        found += usize::from(is_wrong);
    }
    mutations::choose(None);
    found
}

/// Whether a snapshot of a catalog with these entries gives another catalog the same state.
fn is_taken_over(entries: &[Entry]) -> bool {
    let (mut source, mut target) = (open(&MemoryTable::new()), open(&MemoryTable::new()));
    apply_all(&mut source, entries);
    install_from(&mut target, &source);
    image(&target) == image(&source)
}

#[test]
fn mistakes_with_imports_links_and_pins_are_found_and_nothing_else_is() {
    assert_eq!(found(None), 0);
    for mistake in ["ImportsHoldNothing", "PinnedUnchecked", "PinsIgnored", "PinsForgottenBySnapshot"] {
        let found = found(Some(mistake));
        println!("{mistake}: {found} of {HISTORIES}");
        assert!(0 < found, "{mistake}");
    }
}

#[test]
fn a_collection_that_takes_what_an_import_needs_is_noticed() {
    let noticed: [(&str, fn()); 2] = [
        ("CollectsWhatImportsNeed", gc::an_import_protects_what_was_put_since_it_began_and_nothing_else),
        ("UnpinnedWhileImporting", gc::an_import_keeps_a_block_whose_last_pin_is_taken_away),
    ];
    for (mistake, test) in noticed {
        mutations::choose(Some(mistake));
        let ran = catch_unwind(test);
        mutations::choose(None);
        assert!(ran.is_err(), "nothing notices {mistake}");
    }
}

const HISTORIES: usize = 1_000;
