//! Mutated headers and footers with correct checksums.

use blockraft_blocks::Lookup;
use blockraft_test_inputs::check_parser;

use super::{block, open};
use crate::format::footer::{self, TRAILER_BYTES};
use crate::format::segment::DecodedSegmentHeader;
use crate::format::{FooterEntry, RecordHeader, RecordKind, RecordMagic, SegmentHeader, SegmentTrailer};
use crate::{MemoryDisk, MemoryTable};

#[test]
fn mutated_record_headers_round_trip() {
    let covered = |kind| {
        let mut bytes = Vec::new();
        RecordHeader { kind, length: 300, body_crc: 7, synced: 4_096 }.encode(MARK, 0, &mut bytes);
        bytes.split_off(12)
    };
    check_parser(&kinds().map(covered), |covered| {
        let crc = crc32c::crc32c(&[&[0; 8], covered].concat());
        let bytes = [&MARK.0[..], &crc.to_le_bytes(), covered].concat();
        let Some(header) = RecordHeader::decode(&bytes, MARK, 0) else { return false };
        let mut written = Vec::new();
        header.encode(MARK, 0, &mut written);
        assert_eq!((written.len(), RecordHeader::decode(&written, MARK, 0)), (bytes.len(), Some(header)));
        true
    });
}

#[test]
fn mutated_segment_headers_round_trip() {
    check_parser(&[&SEALED[..32]], |covered| {
        let DecodedSegmentHeader::Current(header) = SegmentHeader::decode(&with_crc(covered)) else { return false };
        assert_eq!(SegmentHeader::decode(&header.encode()), DecodedSegmentHeader::Current(header));
        true
    });
}

#[test]
fn mutated_trailers_describe_a_table_within_the_file() {
    let mark = trailer().mark;
    let file_bytes = SEALED.len() as u64;
    check_parser(&[&SEALED[SEALED.len() - TRAILER_BYTES..SEALED.len() - 4]], |covered| {
        let Some(trailer) = SegmentTrailer::decode(&with_crc(covered), mark, file_bytes) else { return false };
        assert_eq!(trailer.table_from + trailer.table_bytes + TRAILER_BYTES as u64, file_bytes);
        true
    });
}

#[test]
fn mutated_footers_have_one_encoding() {
    let sample = footer::encode(&kinds().map(|kind| FooterEntry { kind, offset: 4_096, length: 300 }), 0, MARK);
    check_parser(&[&sample[..sample.len() - TRAILER_BYTES]], |table| {
        let Some(entries) = entries_of(table) else { return false };
        assert!(footer::encode(&entries, 0, MARK).starts_with(table));
        true
    });
}

#[test]
fn mutated_footers_never_make_a_store_return_a_wrong_block() {
    let SegmentTrailer { table_from, mark, .. } = trailer();
    let (records, table) = SEALED[..SEALED.len() - TRAILER_BYTES].split_at(table_from as usize);
    let first_entries = footer::encode(&entries_of(table).unwrap()[..2], 0, mark);
    check_parser(&[&first_entries[..first_entries.len() - TRAILER_BYTES]], |table| {
        let Some(entries) = entries_of(table) else { return false };
        let disk = MemoryDisk::new(1);
        disk.set_file("0000000000000001.segment", [records, &footer::encode(&entries, table_from, mark)].concat());
        let segments = open(&disk, &MemoryTable::new()).unwrap();
        for name in entries.iter().filter_map(|entry| entry.kind.multihash()) {
            if let Ok(Lookup::Present(block)) = segments.reader().get(name) {
                assert!(name.names(block.bytes()));
            }
        }
        true
    });
}

#[test]
fn a_footer_with_an_impossible_entry_is_ignored_and_the_records_are_scanned() {
    let SegmentTrailer { table_from, mark, .. } = trailer();
    let (records, table) = SEALED[..SEALED.len() - TRAILER_BYTES].split_at(table_from as usize);
    let first = entries_of(table).unwrap()[0];
    for entry in [FooterEntry { offset: u64::MAX, ..first }, FooterEntry { length: u32::MAX, ..first }] {
        let disk = MemoryDisk::new(1);
        disk.set_file("0000000000000001.segment", [records, &footer::encode(&[entry], table_from, mark)].concat());
        let found = open(&disk, &MemoryTable::new()).unwrap().reader().get(first.kind.multihash().unwrap());
        assert!(matches!(found, Ok(Lookup::Present(_))), "{entry:?}: {found:?}");
    }
}

fn kinds() -> [RecordKind; 3] {
    [RecordKind::Block(*block(1).multihash()), RecordKind::Tombstone(*block(2).multihash()), RecordKind::Void]
}

fn with_crc(covered: &[u8]) -> Vec<u8> {
    [covered, &crc32c::crc32c(covered).to_le_bytes()].concat()
}

fn entries_of(table: &[u8]) -> Option<Vec<FooterEntry>> {
    let table_bytes = table.len() as u64;
    let table_crc = crc32c::crc32c(table);
    footer::decode(table, &SegmentTrailer { table_from: 0, table_bytes, table_crc, mark: MARK })
}

/// The trailer of [`SEALED`].
fn trailer() -> SegmentTrailer {
    let DecodedSegmentHeader::Current(header) = SegmentHeader::decode(SEALED) else {
        panic!("the golden segment has a header")
    };
    SegmentTrailer::decode(&SEALED[SEALED.len() - TRAILER_BYTES..], header.mark, SEALED.len() as u64).unwrap()
}

const MARK: RecordMagic = RecordMagic([9; 8]);
const SEALED: &[u8] = include_bytes!("../../golden/sealed-v1.segment");
