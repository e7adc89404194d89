//! The comparisons with the model and between snapshots detect mutations (injected bugs).

use std::panic::catch_unwind;

use blockraft_table::memory::MemoryTable;
use blockraft_types::Entry;
use proptest::strategy::{Strategy, ValueTree};
use proptest::test_runner::TestRunner;

use super::dag::{agrees_with_the_model, limits};
use super::gc;
use super::history::{apply_all, choices, history, image, open};
use super::snapshot::install_from;
use crate::mutations;

/// The number of histories that reveal a mutation. Every call uses the same histories.
fn found(mutation: Option<&str>) -> usize {
    mutations::choose(mutation);
    let mut rng = TestRunner::deterministic();
    let mut found = 0;
    for _ in 0..HISTORIES {
        let (choices, limits) = (choices(), limits()).new_tree(&mut rng).unwrap().current();
        let entries = history(&choices);
        let is_wrong = !agrees_with_the_model(&entries, limits) || !entries.is_empty() && !is_taken_over(&entries);
        found += usize::from(is_wrong);
    }
    mutations::choose(None);
    found
}

/// Whether a snapshot of a catalog with these entries gives another catalog the same state.
fn is_taken_over(entries: &[Entry]) -> bool {
    let mut source = open(&MemoryTable::new());
    let mut target = open(&MemoryTable::new());
    apply_all(&mut source, entries);
    install_from(&mut target, &source);
    image(&target) == image(&source)
}

#[test]
fn mutations_with_imports_links_and_pins_are_found_and_nothing_else_is() {
    assert_eq!(found(None), 0);
    for mutation in ["ImportsHoldNothing", "PinnedUnchecked", "PinsIgnored", "PinsForgottenBySnapshot"] {
        let found = found(Some(mutation));
        println!("{mutation}: {found} of {HISTORIES}");
        assert!(found > 0, "{mutation}");
    }
}

#[test]
fn a_gc_that_takes_what_an_import_needs_is_noticed() {
    let noticed: [(&str, fn()); 2] = [
        ("CollectsWhatImportsNeed", gc::an_import_protects_what_was_put_since_it_began_and_nothing_else),
        ("UnpinnedWhileImporting", gc::an_import_keeps_a_block_whose_last_pin_is_taken_away),
    ];
    for (mutation, test) in noticed {
        mutations::choose(Some(mutation));
        let ran = catch_unwind(test);
        mutations::choose(None);
        assert!(ran.is_err(), "nothing notices {mutation}");
    }
}

const HISTORIES: usize = 1_000;
