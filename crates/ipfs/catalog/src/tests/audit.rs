//! Digests, recounts, underflows and DAG checks, each with injected damage.

use std::sync::Arc;

use blockraft_table::{Change, KeyRange, MemoryTable, Table, WriteBatch};
use parking_lot::Mutex;

use super::gradual::{basic, dag, leaf, link, node, open_pin, pin_id, settle};
use super::history::{Log, delete, name, open, put};
use super::sharing::add_pin;
use crate::audit::{AUDIT_ALARM, AUDIT_ROUND, AuditError, DagCheck};
use crate::storage::keys::KeySpace;
use crate::{
    BlockRefs, Catalog, ClusterVersion, Command, DagCommand, DagCompleteness, DagOutcome, Label, Names, PinMode,
    ReferenceChange, ReferenceTarget, RequestCommand,
};

/// A shared pin (entry 2), a private pin (entry 3) and an immediate pin, on overlapping DAGs.
fn pinned() -> (MemoryTable, Catalog<MemoryTable>, Log) {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::new();
    let links = [1, 2, 3].map(|root| link(node(root), [leaf(root + 3), leaf(7)]));
    catalog.apply_one(&log.commands((1..=8).map(put).chain(links))).unwrap();
    dag(&mut catalog, &mut log, add_pin(node(1), "shared"));
    dag(&mut catalog, &mut log, open_pin(node(2), PinMode::Recursive, "private"));
    basic(&mut catalog, &mut log, Command::Pin { root: node(3), mode: PinMode::Recursive });
    for opened in [2, 3] {
        assert_eq!(settle(&mut catalog, &mut log, pin_id(opened, 0)), Some(DagOutcome::PinComplete));
    }
    (table, catalog, log)
}

fn audit(catalog: &Catalog<MemoryTable>) -> ([u8; 16], Vec<String>) {
    let reader = catalog.reader();
    let export = reader.export().unwrap();
    (export.digest(&|| true).unwrap(), export.recount_in_windows(2, &|| true).unwrap().examples)
}

fn keys(catalog: &Catalog<MemoryTable>) -> KeySpace {
    catalog.reader().export().unwrap().keys
}

fn inject(table: &MemoryTable, change: Change) {
    table.write(WriteBatch { changes: vec![change] }).unwrap();
}

fn set(name: &str) -> DagCommand {
    let name = Label::new(name).unwrap();
    let target = ReferenceTarget::of_record(&()).ok();
    DagCommand::MoveReference(ReferenceChange { name, expected: None, target })
}

#[test]
fn the_loss_of_any_record_changes_the_digest_and_fails_the_recount() {
    let (table, catalog, _) = pinned();
    let (intact, faults) = audit(&catalog);
    assert_eq!(faults, [""; 0]);
    let records = table.view().scan(KeyRange { first: &[], end: &[0xff] }, 1_000).unwrap();
    assert!(records.len() > 25);
    for (key, value) in records.into_iter().filter(|(key, _)| *key != keys(&catalog).state()) {
        inject(&table, Change::Remove { key: key.clone() });
        let (digest, faults) = audit(&catalog);
        assert!(digest != intact && !faults.is_empty(), "{key:?}");
        inject(&table, Change::Set { key, value });
    }
    assert!(matches!(catalog.reader().export().unwrap().recount(&|| false), Err(AuditError::Cancelled)));
}

#[test]
fn a_recount_names_a_block_with_too_few_or_too_many_holders() {
    let (table, catalog, _) = pinned();
    for holders in [2, 4] {
        let value = BlockRefs { holders, ..BlockRefs::default() }.encode();
        inject(&table, Change::Set { key: keys(&catalog).block_refs(&name(7)), value });
        assert_eq!(audit(&catalog).1, [format!("the holders of block {}: {holders} recorded, 3 counted", name(7))]);
    }
}

#[test]
fn an_underflow_is_counted_and_stops_no_replica() {
    let (table, mut catalog, mut log) = pinned();
    basic(&mut catalog, &mut log, Command::Pin { root: leaf(7), mode: PinMode::Direct });
    let block_refs = BlockRefs { holders: 1, ..catalog.reader().block_refs(&name(7)).unwrap().value.unwrap() };
    inject(&table, Change::Set { key: keys(&catalog).block_refs(&name(7)), value: block_refs.encode() });
    inject(&table, Change::Remove { key: keys(&catalog).block_refs(&name(4)) });
    dag(&mut catalog, &mut log, DagCommand::ReleasePin { pin: pin_id(2, 0) });
    assert_eq!(catalog.reader().underflows(), 0);
    assert_eq!(settle(&mut catalog, &mut log, pin_id(2, 0)), Some(DagOutcome::PinReleased));
    assert_eq!(catalog.reader().underflows(), 2);
    assert_eq!(catalog.reader().block_refs(&name(7)).unwrap().value, Some(block_refs));
}

#[test]
fn a_round_is_seen_at_its_own_entry_amid_others() {
    let (_, mut catalog, mut log) = pinned();
    let reader = catalog.reader();
    let seen = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&seen);
    let hook: Arc<dyn Fn() + Send + Sync> =
        Arc::new(move || noted.lock().push(reader.export().unwrap().manifest().state.position));
    catalog.reader().on_audit(Arc::downgrade(&hook));
    let entries = [log.commands([put(9)]), log.commands([set(AUDIT_ROUND)]), log.commands([put(10)])];
    assert_eq!(catalog.apply(&entries, |_| None).unwrap().len(), 3);
    assert_eq!(*seen.lock(), [entries[1].head.position]);
}

#[test]
fn an_alarm_holds_the_gc_once_all_members_know_the_rule() {
    let (_, mut catalog, mut log) = pinned();
    let collect = DagCommand::CollectOlder { names: Names::default(), before: log.position.index };
    dag(&mut catalog, &mut log, set(AUDIT_ALARM));
    assert_ne!(dag(&mut catalog, &mut log, collect.clone()), DagOutcome::CollectionHeld);
    dag(&mut catalog, &mut log, DagCommand::Request(RequestCommand::RaiseVersion(ClusterVersion::Upkeep)));
    assert_eq!(dag(&mut catalog, &mut log, collect), DagOutcome::CollectionHeld);
}

#[test]
fn a_missing_block_is_found_beyond_the_limits_of_immediate_pins() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.limit_pins(crate::PinLimits { dag_nodes_max: 100, links_max: 100 });
    for hundred in 0..50 {
        catalog.apply_one(&log.commands((hundred * 100..hundred * 100 + 100).map(put))).unwrap();
    }
    basic(&mut catalog, &mut log, link(node(0), (1..5_000).map(leaf)));
    let reader = catalog.reader();
    assert_eq!(reader.reach(node(0), 1).unwrap().value, DagCompleteness::TooLarge);
    let missing = || {
        let half = DagCheck::new(node(0)).step(&reader).unwrap();
        assert_eq!(half.missing(), None);
        half.step(&reader).unwrap().missing().unwrap().iter().map(|missing| missing.dag_node).collect::<Vec<_>>()
    };
    assert_eq!(missing(), []);
    basic(&mut catalog, &mut log, delete(4_999));
    assert_eq!(missing(), [leaf(4_999)]);
}

#[test]
fn a_check_that_forgets_parents_does_not_follow_every_path() {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands((0..62).map(put))).unwrap();
    // Twenty diamonds in a row have 2^20 paths.
    for top in (0..60).step_by(3) {
        basic(&mut catalog, &mut log, link(node(top), [node(top + 1), node(top + 2)]));
        for side in [top + 1, top + 2] {
            basic(&mut catalog, &mut log, link(node(side), [node(top + 3)]));
        }
    }
    basic(&mut catalog, &mut log, link(node(60), [leaf(61)]));
    let mut check = DagCheck::new(node(0));
    check.half_max = 2;
    let check = check.step(&catalog.reader()).unwrap();
    assert_eq!(check.missing().map(<[_]>::len), Some(0));
}
