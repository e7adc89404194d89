//! Snapshots with gradual pins.

use super::gradual::{dag, leaf, link, node, open_pin, pin_id, settle};
use super::history::{Log, image, open, pin_records, put};
use super::snapshot::{exported, import, take_over};
use crate::catalog::Catalog;
use crate::commands::dag_command::DagCommand;
use crate::dag::block_refs::SnapshotBlockRefs;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::pin::PinMode;
use crate::transfer::pin_records::PinRecord;
use crate::transfer::snapshot::SnapshotImportError;
use blockraft_table::memory::MemoryTable;

fn pinned() -> (Catalog<MemoryTable>, Log) {
    let mut catalog = open(&MemoryTable::new());
    let mut log = Log::new();
    catalog.apply_one(&log.commands([put(1), put(2), link(node(1), [leaf(2), leaf(3)])])).unwrap();
    dag(&mut catalog, &mut log, open_pin(node(1), PinMode::Recursive, "a"));
    settle(&mut catalog, &mut log, pin_id(2, 0));
    (catalog, log)
}

#[test]
fn a_snapshot_with_gradual_pins_is_never_sealed_without_all_of_their_records() {
    let (source, _) = pinned();
    let (manifest, chunks) = exported(&source);
    let records = pin_records(&source);
    assert_eq!(records.len(), 6);
    for kept in 0..records.len() {
        let target = open(&MemoryTable::new());
        let mut importer = target.importer();
        import(&mut importer, &chunks);
        importer.put_pins(&records[..kept]).unwrap();
        assert!(matches!(importer.seal(&manifest), Err(SnapshotImportError::PinTotals)), "with {kept} records");
        importer.put_pins(&records[kept..]).unwrap();
        importer.seal(&manifest).unwrap();
    }
}

#[test]
fn records_of_a_snapshot_are_read_once_and_in_order() {
    let (source, _) = pinned();
    let (_, chunks) = exported(&source);
    let records = pin_records(&source);
    let target = open(&MemoryTable::new());
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    importer.put_pins(&records[..2]).unwrap();
    assert!(matches!(importer.put_pins(&records[1..2]), Err(SnapshotImportError::Pins { .. })));
    let damaged = |name: &'static [u8], value: &'static [u8]| PinRecord { name: name.into(), value: value.into() };
    for record in [damaged(b"", b"\x01"), damaged(b"r", b"\x01"), damaged(b"p", b"\x01"), damaged(b"w1", b"\x01\0")] {
        assert!(matches!(importer.put_pins(&[record]), Err(SnapshotImportError::Pins { .. })));
    }
}

#[test]
fn records_of_an_import_that_broke_off_are_in_no_later_one() {
    let (source, _) = pinned();
    let mut target = open(&MemoryTable::new());
    let (_, chunks) = exported(&source);
    let mut importer = target.importer();
    import(&mut importer, &chunks);
    importer.put_pins(&pin_records(&source)[..3]).unwrap();
    importer.restart();
    let mut other = open(&MemoryTable::new());
    let mut log = Log::new();
    other.apply_one(&log.commands([put(2)])).unwrap();
    take_over(&mut target, &other);
    assert_eq!(image(&target), image(&other));
    assert_eq!(pin_records(&target), []);
}

/// Such a release would count holders whose pins it doesn't know, and never delete these blocks.
#[test]
fn an_older_release_refuses_a_snapshot_and_a_table_with_gradual_pins() {
    let (source, _) = pinned();
    let (_, chunks) = exported(&source);
    let refs_records: Vec<_> =
        chunks.concat().into_iter().map(|row| row.block_refs).filter(|block_refs| !block_refs.is_empty()).collect();
    assert_eq!(refs_records.len(), 2);
    for block_refs in refs_records {
        assert_eq!(block_refs[0], 2);
        assert_eq!(SnapshotBlockRefs::decode(&block_refs).unwrap().encode()[1..], block_refs[1..]);
    }
}

#[test]
fn a_pin_goes_on_where_a_snapshot_was_taken() {
    let (mut source, mut log) = pinned();
    let table = MemoryTable::new();
    let mut target = open(&table);
    take_over(&mut target, &source);
    table.cut_power(0);
    let mut target = open(&table);
    let entries = [
        log.commands([put(3)]),
        log.commands([DagCommand::AdvancePin { pin: pin_id(2, 0) }]),
        log.commands([DagCommand::ReleasePin { pin: pin_id(2, 0) }]),
    ];
    let applied = target.apply(&entries, |_| None).unwrap();
    assert_eq!(applied, source.apply(&entries, |_| None).unwrap());
    assert_eq!(applied[1].outcomes, [crate::AnyOutcome::Dag(DagOutcome::PinComplete)]);
    assert_eq!(image(&target), image(&source));
}
