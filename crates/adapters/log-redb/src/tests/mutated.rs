//! Mutated rows with correct checksums.

use blockraft_test_inputs::check_parser;
use blockraft_types::{
    BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, HardState, Incarnation, LogIndex, Membership,
    NodeId, Position, Term,
};

use crate::record::{GroupRecord, decode_head, seal, verify_body};

#[test]
fn mutated_entries_round_trip() {
    let membership = Membership::of_voters([(NodeId(1), Incarnation::from_bytes([1; 16]))]);
    let samples = [(EntryKind::Command, &b"body"[..]), (EntryKind::Membership(Box::new(membership)), b"")];
    let samples = samples.map(|(kind, body)| {
        let head = EntryMetadata::chained(CHAIN, POSITION, kind, body.len() as u32, BodyDigest::of(body));
        [postcard::to_vec(&head).unwrap(), body.to_vec()].concat()
    });
    check_parser(&samples, |bytes| {
        let body = postcard::take_from_bytes::<EntryMetadata>(bytes).map_or(&[][..], |(_, body)| body);
        let head = &bytes[..bytes.len() - body.len()];
        let row = [head, BodyDigest::of(head).as_bytes(), body].concat();
        let Some(entry) = decode(&row) else { return false };
        assert!(entry.body_matches_head());
        assert_eq!(decode(&seal(&entry.head, &entry.body)), Some(entry));
        true
    });
}

#[test]
fn mutated_group_records_belong_to_one_group() {
    let hard_state = HardState { term: Term(4), voted_for: Some(NodeId(2)) };
    let sample = (GroupId(7), 300_u64, hard_state, POSITION, CHAIN, LogIndex(400));
    check_parser(&[postcard::to_vec(&sample).unwrap()], |bytes| {
        let row = [bytes, BodyDigest::of(bytes).as_bytes()].concat();
        let is_accepted = GroupRecord::decode(GroupId(7), &row).is_some();
        assert!(!is_accepted || GroupRecord::decode(GroupId(6), &row).is_none());
        is_accepted
    });
}

fn decode(row: &[u8]) -> Option<Entry> {
    decode_head(POSITION.index, row).and_then(|(head, body)| verify_body(head, body.to_vec()))
}

const CHAIN: ChainDigest = ChainDigest::from_bytes([9; 16]);
const POSITION: Position = Position { term: Term(3), index: LogIndex(300) };
