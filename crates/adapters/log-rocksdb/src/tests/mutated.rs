//! Mutated keys, records and watermarks with correct checksums.

use std::fs::File;
use std::os::unix::fs::FileExt;

use blockraft_test_inputs::check_parser;
use blockraft_types::LogIndex;

use super::test_writer::GROUP;
use crate::key::{self, ParsedKey};
use crate::record::{GroupRecord, decode_entry, encode_entry};
use crate::watermark::{self, MARK_BYTES, WatermarkContents};

#[test]
fn mutated_keys_have_one_encoding() {
    check_parser(&[&key::entry(GROUP, LogIndex(300))[..], &key::group(GROUP)], |bytes| {
        match key::parse(bytes) {
            Some(ParsedKey::Entry(group, index)) => assert_eq!(key::entry(group, index), bytes),
            Some(ParsedKey::Group(group)) => assert_eq!(key::group(group), bytes),
            None => return false,
        }
        true
    });
}

#[test]
fn mutated_entries_have_one_encoding() {
    let samples: [&[u8]; 3] = [
        include_bytes!("../../golden/entry-blank.v1"),
        include_bytes!("../../golden/entry-command.v1"),
        include_bytes!("../../golden/entry-membership-with-more.v1"),
    ];
    check_parser(&samples.map(without_crc), |bytes| {
        let value = with_crc(&key::entry(GROUP, LogIndex(300)), bytes);
        let Ok(entry) = decode_entry(GROUP, LogIndex(300), &value) else { return false };
        assert!(entry.body_matches_head());
        assert_eq!(encode_entry(GROUP, &entry), value);
        true
    });
}

#[test]
fn mutated_group_records_round_trip() {
    let samples: [&[u8]; 2] =
        [include_bytes!("../../golden/group-voted.v1"), include_bytes!("../../golden/group-unvoted.v1")];
    check_parser(&samples.map(without_crc), |bytes| {
        let Ok(record) = GroupRecord::decode(GROUP, &with_crc(&key::group(GROUP), bytes)) else { return false };
        assert_eq!(GroupRecord::decode(GROUP, &record.encode(GROUP)), Ok(record));
        true
    });
}

#[test]
fn mutated_watermarks_have_a_lost_tail_in_version_2_only() {
    let dir = tempfile::tempdir().unwrap();
    let file = File::create(watermark::path(dir.path(), GROUP)).unwrap();
    let samples: [&[u8]; 2] =
        [include_bytes!("../../golden/watermark.v1"), include_bytes!("../../golden/watermark.v2")];
    // A slot holds the mark, a checksum, the lost tail and a second checksum.
    let slot_bytes = MARK_BYTES + 16 + 4;
    check_parser(&samples.map(|file| &file[..slot_bytes]), |bytes| {
        let mut slot = bytes.to_vec();
        slot.resize(slot_bytes, 0);
        for end in [MARK_BYTES, slot_bytes] {
            let sealed = with_crc(&[], &slot[..end - 4]);
            slot[..end].copy_from_slice(&sealed);
        }
        file.write_all_at(&slot, 0).unwrap();
        let WatermarkContents::Mark(mark) = watermark::read(dir.path(), GROUP).unwrap() else { return false };
        assert_eq!(mark.lost_tail.is_some(), slot[8..12] == [2, 0, 0, 0]);
        true
    });
}

fn without_crc(value: &[u8]) -> &[u8] {
    &value[..value.len() - 4]
}

fn with_crc(key: &[u8], bytes: &[u8]) -> Vec<u8> {
    [bytes, &crc32c::crc32c_append(crc32c::crc32c(key), bytes).to_le_bytes()].concat()
}
