//! Damaged, truncated, missing and malformed files.

use std::io::ErrorKind;

use blockraft_table::Table;
use blockraft_test_inputs::{check_parser, sized};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

use crate::block::BlockCursor;
use crate::encoding::{Decoder, put_checksum};
use crate::file::Caching;
use crate::filter::KeyHash;
use crate::index::FileIndex;
use crate::manifest::{MAGIC, decode_runs};
use crate::storage::{FileName, Storage};
use crate::table::LsmTable;
use crate::tests::disk::Disk;
use crate::tests::inputs::{content, finish_compactions, hashed_key, removals, save, sets};

#[test]
fn any_changed_byte_is_reported_and_no_read_is_wrong() {
    let stride = sized(7, 1);
    let intact = two_runs();
    for name in intact.list().unwrap() {
        let bytes = intact.read(name).unwrap();
        for position in (0..bytes.len()).step_by(if name == FileName::Manifest { 1 } else { stride }) {
            let mut changed = bytes.clone();
            changed[position] ^= 1 << (position % 8);
            let disk = intact.copy();
            disk.create(name, &changed).unwrap();
            assert!(is_reported(&disk), "byte {position} of {name}");
        }
    }
    assert!(!is_reported(&intact));
}

#[test]
fn a_truncated_missing_or_exchanged_file_is_reported_and_nothing_is_deleted() {
    let intact = two_runs();
    let names = intact.list().unwrap();
    for (number, name) in names.iter().copied().enumerate() {
        let bytes = intact.read(name).unwrap();
        let other = intact.read(names[(number + 1) % names.len()]).unwrap();
        for replacement in [&[][..], &bytes[..7], &bytes[..bytes.len() / 2], &bytes[..bytes.len() - 1], &other] {
            let disk = intact.copy();
            disk.create(name, replacement).unwrap();
            assert!(is_reported(&disk), "{} bytes as {name}", replacement.len());
            assert_eq!(disk.list().unwrap(), names);
        }
        let disk = intact.copy();
        disk.remove(name).unwrap();
        assert!(is_reported(&disk), "without {name}");
        assert_eq!(disk.list().unwrap().len(), names.len() - 1);
    }
}

#[test]
fn a_compaction_that_finds_damage_stops_writes_and_drops_nothing() {
    let disk = two_runs();
    let mut bytes = disk.read(FileName::Sorted(1)).unwrap();
    bytes[0] ^= 1;
    disk.create(FileName::Sorted(1), &bytes).unwrap();
    let table = disk.table().unwrap();
    compact_fully(&table);
    assert_eq!(table.tree.write(sets(0..1, 1)).unwrap_err().kind(), ErrorKind::InvalidData);
    drop(table);
    assert!(is_reported(&disk));
}

#[test]
fn a_bad_sector_that_only_a_compaction_reads_is_damage() {
    let (_, table) = with_bad_sector(usize::MAX);
    compact_fully(&table);
    let error = table.tree.write(sets(0..1, 1)).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    assert!(error.to_string().contains("the table is damaged"), "{error}");
}

#[test]
fn a_read_error_that_passes_is_no_damage() {
    let (_, table) = with_bad_sector(2);
    (0..3).for_each(|_| compact_fully(&table));
    save(&table, sets(20..21, 1));
    assert_eq!(content(&table).unwrap().len(), 80);
}

#[test]
fn an_outage_of_the_whole_disk_is_no_damage() {
    let (disk, table) = with_bad_sector(usize::MAX);
    disk.state().failing_calls = 0..usize::MAX;
    (0..10).for_each(|_| compact_fully(&table));
    disk.state().failing_calls = 0..0;
    disk.state().bad_sector = None;
    compact_fully(&table);
    assert_eq!(table.tree.latest().len(), 1);
}

#[test]
fn a_later_format_is_refused() {
    let mut manifest = [MAGIC, &[2, 0]].concat();
    let checksum = xxh3_64(&manifest);
    put_checksum(&mut manifest, checksum);
    let disk = Disk::default();
    disk.create(FileName::Manifest, &manifest).unwrap();
    assert_eq!(disk.table().unwrap_err().to_string(), "a newer release wrote the table: use that release");
}

#[test]
fn mutated_manifests_indexes_and_blocks_cause_no_panic() {
    let disk = two_runs();
    let manifest = disk.read(FileName::Manifest).unwrap();
    check_parser(&[&manifest[MAGIC.len() + 1..]], |bytes| decode_runs(&mut Decoder(bytes)).is_some());

    let runs = disk.table().unwrap().tree.latest();
    let file = runs[1].files().next().unwrap();
    let mut index = Vec::new();
    file.index.encode(&mut index);
    check_parser(&[index], |bytes| {
        let look_up = |index: FileIndex| {
            (index.filter.may_contain(KeyHash::of(b"k")), index.blocks.position(index.blocks.find(b"k")))
        };
        FileIndex::decode(bytes).map(look_up).is_some()
    });
    check_parser(&[file.block(0, Caching::Bypass).unwrap()], |bytes| {
        let Ok(Some(mut cursor)) = BlockCursor::seek(Bytes::copy_from_slice(bytes), b"k") else { return false };
        while cursor.advance().is_ok_and(|has_entry| has_entry) {
            assert!(cursor.value().is_none_or(|value| value.len() < bytes.len()));
        }
        true
    });
}

/// The keys from 20 to 99, of which those below 40 were overwritten.
fn two_runs() -> Disk {
    let disk = Disk::default();
    let table = disk.table().unwrap();
    save(&table, sets(0..100, 40));
    table.write(removals(0..20)).unwrap();
    save(&table, sets(20..40, 1));
    disk
}

fn with_bad_sector(failing_reads: usize) -> (Disk, LsmTable) {
    let disk = two_runs();
    disk.state().bad_sector = Some((FileName::Sorted(1), 0));
    disk.state().failing_reads = failing_reads;
    let table = disk.table().unwrap();
    (disk, table)
}

fn compact_fully(table: &LsmTable) {
    table.tree.request_full_compaction();
    finish_compactions(table);
}

/// Whether opening or scanning fails. Asserts that each look-up is right or reports damage.
fn is_reported(disk: &Disk) -> bool {
    let scan = disk.table().and_then(|table| {
        for (number, length) in [(0, None), (19, None), (20, Some(1)), (39, Some(1)), (40, Some(40)), (99, Some(40))] {
            match table.get(&hashed_key(number)) {
                Ok(value) => assert_eq!(value, length.map(|length| vec![number as u8; length])),
                Err(error) => assert!(error.source.to_string().starts_with("the table is damaged")),
            }
        }
        content(&table)
    });
    scan.inspect_err(|error| assert_eq!(error.kind(), ErrorKind::InvalidData)).is_err()
}
