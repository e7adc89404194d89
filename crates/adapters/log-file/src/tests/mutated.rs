//! Mutated tables, heads and names, with correct seals.

use blockraft_log::{LogState, LogStore};
use blockraft_test_inputs::check_parser;
use blockraft_types::{HardState, LogIndex, Term};

use super::disk::Disk;
use super::history::{BIRTH, BUSY, append, batch, content};
use crate::frame::{ChecksumSalt, EntrySize, Frame, GroupLogUpdate, HEADER_BYTES, decode_entry};
use crate::segment::SegmentName;

#[test]
fn mutated_tables_give_a_consistent_log_or_none() {
    let empty = Disk::new(0);
    empty.open_log(1 << 20).unwrap();
    let entries = batch(BUSY, BIRTH, Term(1), 9).entries;
    let mut state = LogState::empty(HardState::default(), BIRTH);
    entries.iter().for_each(|entry| state.append(entry).unwrap());
    let frame = Frame::encode(SALT, 1, 1, &[GroupLogUpdate { group: BUSY, state, entries: entries.iter().collect() }]);
    let stored: Vec<u8> = frame.parts()[1..].iter().flat_map(|part| part.to_vec()).collect();
    check_parser(&[postcard::to_vec(&frame.table).unwrap()], |table| {
        let table = sealed(table);
        let header = sealed(&[SALT.0, 1, 1, table.len() as u64].map(u64::to_le_bytes).concat());
        assert_eq!(header.len(), HEADER_BYTES);
        let mut files = empty.files();
        files.insert(SegmentName { first: 1, salt: SALT }.text(), [&header[..], &table, &stored].concat());
        let Ok(mut log) = Disk::with_files(&files).open_log(1 << 20) else { return false };
        for (group, state, entries) in content(&log) {
            assert_eq!(entries.len() as u64, state.last.position.index.since(state.anchor.position.index));
            log.reset(group, BIRTH).unwrap();
            append(&mut log, group, 1).unwrap();
        }
        !log.groups().is_empty()
    });
}

#[test]
fn mutated_heads_belong_to_one_index_and_one_segment() {
    let entries = batch(BUSY, BIRTH, Term(1), 9).entries;
    let index = LogIndex(2);
    check_parser(&[postcard::to_vec(&entries[1].head).unwrap()], |head| {
        let stored = sealed(head).into();
        let size = EntrySize { head_bytes: head.len() as u32 + 16, body_bytes: 0 };
        assert_eq!(decode_entry(ChecksumSalt(SALT.0 + 1), index, size, &stored), None);
        decode_entry(SALT, index, size, &stored).inspect(|entry| assert_eq!(entry.head.position.index, index)).is_some()
    });
}

#[test]
fn mutated_segment_names_round_trip() {
    check_parser(&[SegmentName { first: 0x1a, salt: SALT }.text()], |bytes| {
        let text = String::from_utf8_lossy(bytes);
        SegmentName::parse(&text).inspect(|name| assert_eq!(name.text(), text)).is_some()
    });
}

fn sealed(bytes: &[u8]) -> Vec<u8> {
    [bytes, SALT.digest(bytes).as_bytes()].concat()
}

const SALT: ChecksumSalt = ChecksumSalt(0x1234_5678_9abc_def0);
