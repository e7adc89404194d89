//! Which bodies are omitted, and what their receiver makes of the append.

use std::sync::Arc;

use blockraft_test_inputs::check_parser;
use blockraft_types::frames::raft::{self, RaftMessage};
use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{
    BodyDigest, ChainDigest, EntryKind, EntryMetadata, GroupId, LogIndex, Message, NodeId, Position, Term,
};
use bytes::Bytes;

use super::{ForwardedBodies, OMITTED_BYTES_MIN};

#[test]
fn the_sender_restores_the_append_from_its_own_memory() {
    let [leader, sender] = pair();
    let own = large(1);
    let arrived = large(1);
    let _sent = [sender.sent(1, &large(3)), sender.sent(2, &own)];
    let _received = leader.received(SENDER, &arrived);
    let whole = append(&[large(2), arrived, Bytes::new()]);
    let mut message = raft::decode(frame_for(SENDER, &leader, &whole)).unwrap().remove(0);
    assert_eq!(message.bodies, [large(2), Bytes::new(), Bytes::new()]);
    sender.fill_in(&mut message);
    assert_eq!(message, whole);
    assert_eq!(message.bodies[1].as_ptr(), own.as_ptr());
}

#[test]
fn a_body_is_omitted_once_and_only_for_the_sender_of_an_open_forward() {
    let [leader, _] = pair();
    let body = large(1);
    let small = large(1).slice(1..);
    let omits = |to, body: &Bytes| {
        let whole = append(core::slice::from_ref(body));
        frame_for(to, &leader, &whole) != raft::encode(&[whole]).unwrap()
    };
    drop(leader.received(SENDER, &body));
    assert!(!omits(SENDER, &body));
    let _received = [leader.received(SENDER, &body), leader.received(SENDER, &small)];
    assert!(!omits(NodeId(3), &body) && !omits(SENDER, &small));
    assert!(omits(SENDER, &body));
    assert!(!omits(SENDER, &body));
}

#[test]
fn an_append_whose_body_is_gone_becomes_a_probe_for_its_last_entry() {
    let [leader, sender] = pair();
    let body = large(1);
    drop(sender.sent(1, &body));
    let _same_length = sender.sent(2, &large(2));
    let _received = leader.received(SENDER, &body);
    let whole = append(&[body, large(3)]);
    let mut message = raft::decode(frame_for(SENDER, &leader, &whole)).unwrap().remove(0);
    sender.fill_in(&mut message);
    let Message::AppendEntries(whole) = whole.message else { panic!("an append") };
    let last = &whole.heads[1];
    let probe = AppendEntries { prev: last.position, prev_chain: last.chain, heads: Vec::new(), ..whole };
    assert_eq!(message, RaftMessage::bare(GROUP, Message::AppendEntries(probe)));
}

#[test]
fn an_omitted_body_keeps_its_golden_bytes() {
    let hex: String = omitting_frame().iter().flat_map(|byte| [byte >> 4, byte & 15]).map(hex_digit).collect();
    assert_eq!(hex, GOLDEN);
}

#[test]
fn mutated_appends_get_only_bodies_with_the_digests_in_their_heads() {
    let [_, sender] = pair();
    let _sent = [sender.sent(1, &large(1)), sender.sent(2, &large(2))];
    check_parser(&[omitting_frame()], |frame| {
        let Ok(messages) = raft::decode(Bytes::copy_from_slice(frame)) else { return false };
        for mut message in messages {
            sender.fill_in(&mut message);
            let Message::AppendEntries(append) = &message.message else { continue };
            assert_eq!(append.heads.len(), message.bodies.len());
            for (head, body) in append.heads.iter().zip(&message.bodies) {
                assert_eq!(head.body_bytes as usize, body.len());
                assert!(body.len() < OMITTED_BYTES_MIN || head.body_digest == BodyDigest::of(body));
            }
        }
        true
    });
}

fn pair() -> [Arc<ForwardedBodies>; 2] {
    [(); 2].map(|()| Arc::default())
}

fn large(byte: u8) -> Bytes {
    vec![byte; OMITTED_BYTES_MIN].into()
}

fn append(bodies: &[Bytes]) -> RaftMessage {
    let term = Term(5);
    let prev_chain = ChainDigest::from_bytes([9; 16]);
    let mut chain = prev_chain;
    let heads = bodies.iter().zip(11..).map(|(body, index)| {
        let position = Position { term, index: LogIndex(index) };
        let head = EntryMetadata::chained(chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(body));
        chain = head.chain;
        head
    });
    let prev = Position { term, index: LogIndex(10) };
    let heads = heads.collect();
    let append =
        AppendEntries { term, stream: ReplicationStreamEpoch(2), prev, prev_chain, heads, leader_commit: LogIndex(8) };
    RaftMessage { group: GROUP, message: Message::AppendEntries(append), bodies: bodies.to_vec() }
}

fn frame_for(to: NodeId, leader: &ForwardedBodies, whole: &RaftMessage) -> Bytes {
    let mut message = whole.clone();
    leader.omit(to, &mut message);
    raft::encode(&[message]).unwrap()
}

fn omitting_frame() -> Bytes {
    let [leader, _] = pair();
    let body = large(1);
    let _received = leader.received(SENDER, &body);
    frame_for(SENDER, &leader, &append(&[body]))
}

fn hex_digit(digit: u8) -> char {
    char::from_digit(digit.into(), 16).unwrap()
}

const SENDER: NodeId = NodeId(2);
const GROUP: GroupId = GroupId(7);

const GOLDEN: &str = concat!(
    // The prelude, which announces no bytes of bodies, and an append with one head.
    "625201013d00000000000000",
    "0107020502050a090909090909090909090909090909090801",
    // A command with a length of zero, and then the digest and the chain digest of the whole entry.
    "050b0100",
    "a8bca7079d7292fde537ebfd4db014a1",
    "2c6a071995c8010da431fca7bfa0e7cc",
);
