//! Mutated rows of the index.

use blockraft_test_inputs::check_parser;

use super::{BlockLocation, DeadRecordTracking, DeadRecords, IndexCheckpoint, RecordPosition, SegmentUsage};

#[test]
fn mutated_index_rows_round_trip() {
    check_parser(&[super::encode_location(&BlockLocation { segment: 1, offset: 4_096, length: 300 })], |value| {
        super::decode_location(value).inspect(|location| assert_eq!(super::encode_location(location), value)).is_some()
    });
    check_parser(
        &[super::encode_dead_records(&DeadRecords { segments: [1, 2].into(), tombstone: Some(3) }).unwrap()],
        |value| {
            let Some(dead_records) = super::decode_dead_records(value) else { return false };
            assert!(super::encode_dead_records(&dead_records).is_none_or(|written| written == value));
            true
        },
    );
    let usage = SegmentUsage {
        live_bytes: 1,
        tombstone_bytes: 2,
        needed_tombstone_bytes: 3,
        tracking: DeadRecordTracking::Gaps,
    };
    let key = super::usage_key(1);
    let usage = super::encode_usage(usage);
    check_parser(&[&usage[..], &usage[..16]], |value| {
        let Some((_, usage)) = super::decode_usage(&key, value) else { return false };
        assert!(super::encode_usage(usage).starts_with(value));
        true
    });
    let covered = IndexCheckpoint { up_to: RecordPosition { segment: 1, offset: 4_096 }, blocks: 7 };
    check_parser(&[super::encode_checkpoint(&covered)], |value| {
        super::decode_checkpoint(value)
            .inspect(|covered| assert_eq!(super::encode_checkpoint(covered)[2..], value[2..]))
            .is_some()
    });
}
