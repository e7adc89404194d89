//! Mutated high-water marks with a correct checksum.

use blockraft_test_inputs::check_parser;
use blockraft_types::{Incarnation, LogIndex, NodeId, Term};

use crate::high_water::{HighWaterMark, HighWaterMarks};

#[test]
fn mutated_high_water_marks_round_trip() {
    let seen = [(NodeId(2), Some(NodeId(1))), (NodeId(3), None)].map(|(node, voted_for)| {
        (node, (Incarnation::from_bytes([1; 16]), HighWaterMark { term: Term(9), voted_for, index: LogIndex(40) }))
    });
    let sample = HighWaterMarks { seen: seen.into() }.encode();
    check_parser(&[&sample[..sample.len() - 4]], |covered| {
        let bytes = [covered, &crc32c::crc32c(covered).to_le_bytes()].concat();
        let Ok(marks) = HighWaterMarks::decode(&bytes) else { return false };
        assert_eq!(HighWaterMarks::decode(&marks.encode()), Ok(marks));
        true
    });
}
