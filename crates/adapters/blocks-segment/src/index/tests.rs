//! Mutated rows of the index.

use blockraft_test_inputs::check_parser;

use super::{IndexCheckpoint, DeadRecords, BlockLocation, RecordPosition, DeadRecordTracking, SegmentUsage};

#[test]
fn mutated_index_rows_round_trip() {
    check_parser(&[super::encode_location(&BlockLocation { segment: 1, offset: 4_096, length: 300 })], |value| {
        super::decode_location(value).inspect(|location| assert_eq!(super::encode_location(location), value)).is_some()
    });
    check_parser(&[super::encode_grave(&DeadRecords { segments: [1, 2].into(), tombstone: Some(3) }).unwrap()], |value| {
        let Some(grave) = super::decode_grave(value) else { return false };
        assert!(super::encode_grave(&grave).is_none_or(|written| written == value));
        true
    });
    let usage = SegmentUsage { live_bytes: 1, tombstone_bytes: 2, needed_tombstone_bytes: 3, tracking: DeadRecordTracking::Gaps };
    let (key, usage) = (super::usage_key(1), super::encode_usage(usage));
    check_parser(&[&usage[..], &usage[..16]], |value| {
        let Some((_, usage)) = super::decode_usage(&key, value) else { return false };
        assert!(super::encode_usage(usage).starts_with(value));
        true
    });
    let covered = IndexCheckpoint { up_to: RecordPosition { segment: 1, offset: 4_096 }, blocks: 7 };
    check_parser(&[super::encode_covered(&covered)], |value| {
        super::decode_covered(value)
            .inspect(|covered| assert_eq!(super::encode_covered(covered)[2..], value[2..]))
            .is_some()
    });
}
