//! The listing of pins by their roots.

use super::gradual::{basic, dag, leaf, open_pin, pin_id};
use super::history::{Log, open, put};
use crate::commands::command::Command;
use crate::commands::dag_command::DagCommand;
use crate::pins::pin::PinMode;
use blockraft_table::memory::MemoryTable;

#[test]
fn both_kinds_of_pins_are_listed_once_whatever_the_length_of_a_page() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands((1..=6).map(put))).unwrap();
    // Block 7 is absent: the pin waits for the block, and isn't listed.
    for block in [1, 2, 3, 7] {
        dag(&mut catalog, &mut log, open_pin(leaf(block), PinMode::Recursive, ""));
        let pin = pin_id(catalog.state().position.index.0, 0);
        dag(&mut catalog, &mut log, DagCommand::AdvancePin { pin });
    }
    for name in ["a", "b", "c", "d"] {
        dag(&mut catalog, &mut log, open_pin(leaf(1), PinMode::Recursive, name));
        dag(&mut catalog, &mut log, open_pin(leaf(6), PinMode::Direct, name));
    }
    for (block, mode) in [(3, PinMode::Recursive), (3, PinMode::Direct), (4, PinMode::Direct)] {
        basic(&mut catalog, &mut log, Command::Pin { root: leaf(block), mode });
    }
    let recursive = [1, 2, 3].map(|block| (leaf(block), PinMode::Recursive));
    let mut expected = [&recursive[..], &[(leaf(3), PinMode::Direct), (leaf(4), PinMode::Direct)]].concat();
    expected.sort_unstable();
    for limit in 1..=20 {
        let mut found = Vec::new();
        let mut after = None;
        loop {
            let page = catalog.reader().pinned_roots(after, limit).unwrap().value;
            assert!(after < page.next || page.next.is_none(), "a listing goes on");
            found.extend(page.pins);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        assert_eq!(found, expected, "pages of {limit}");
    }
    // The first entry put the blocks.
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin: pin_id(2, 0) });
    let left = catalog.reader().pinned_roots(None, 100).unwrap().value.pins;
    assert!(!left.contains(&(leaf(1), PinMode::Recursive)), "a pin that is being released isn't listed");
}
