use std::sync::Arc;

use blockraft_transport::{Incoming, Network, Peer, Transport};
use blockraft_types::frames::raft;
use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{
    BodyDigest, BootNonce, ChainDigest, EntryKind, EntryMetadata, GroupId, Incarnation, LogIndex, Membership, Message,
    NodeId, Position, Term,
};
use bytes::Bytes;

use super::{APPEND_HEADER_BYTES_MAX, Outbox, SendOutcome, TransportOutbox};

/// Configurations take more memory than a reader grants to so short a frame.
#[tokio::test]
async fn of_an_append_that_no_frame_may_hold_the_first_entries_are_sent() {
    let network = Network::new();
    let peer = |id| Peer { node: NodeId(id), incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(id) };
    let [sender, receiver] = [1, 2].map(|id| Arc::new(network.endpoint(peer(id))));
    sender.set_peer(NodeId(2), Some(network.address()));
    assert_eq!(receiver.receive().await, Some(Incoming::Connected(peer(1))));

    let append = configurations(200);
    let heads = append.heads.clone();
    let bodies = vec![Bytes::new(); 200];
    let outbox = TransportOutbox::new(sender);
    let sent = outbox.send(NodeId(2), GroupId(0), Message::AppendEntries(append), bodies);
    assert_eq!(sent, SendOutcome::Queued);
    let Some(Incoming::Message { frame, .. }) = receiver.receive().await else { panic!("a message") };
    let [received] = raft::decode(frame).unwrap().try_into().unwrap();
    let Message::AppendEntries(append) = received.message else { panic!("an append") };
    assert!(!append.heads.is_empty() && heads.starts_with(&append.heads), "{} entries", append.heads.len());
}

/// A control: the test above must notice an outbox that drops the append whole.
#[cfg(mutations)]
#[test]
fn an_append_that_never_leaves_is_noticed() {
    crate::mutations::choose(Some("LargeAppendsNeverLeave"));
    let noticed = std::panic::catch_unwind(of_an_append_that_no_frame_may_hold_the_first_entries_are_sent);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}

#[test]
fn the_longest_header_of_one_command_fits_its_budget() {
    let term = Term(u64::MAX);
    let index = LogIndex(u64::MAX);
    let prev_chain = ChainDigest::from_bytes([255; 16]);
    let prev = Position { term, index };
    let stream = ReplicationStreamEpoch(u64::MAX);
    let bytes = 4 << 20;
    let heads = vec![EntryMetadata::chained(prev_chain, prev, EntryKind::Command, bytes, BodyDigest::of(&[]))];
    let message = Message::AppendEntries(AppendEntries { term, stream, prev, prev_chain, heads, leader_commit: index });
    let bodies = vec![vec![0; bytes as usize].into()];
    let frame = raft::encode(&[raft::RaftMessage { group: GroupId(u32::MAX), message, bodies }]).unwrap();
    assert!(frame.len() <= (bytes + APPEND_HEADER_BYTES_MAX) as usize, "{}", frame.len());
}

/// An append of `count` configurations in a row.
fn configurations(count: u64) -> AppendEntries {
    let member = |id| (NodeId(id), Incarnation::from_bytes([0; 16]));
    let joint =
        Membership { outgoing: [member(1)].into(), learners: [member(2)].into(), ..Membership::of_voters([member(1)]) };
    let prev_chain = ChainDigest::from_bytes([0; 16]);
    let mut chain = prev_chain;
    let heads = (1..=count).map(|index| {
        let position = Position { term: Term(1), index: LogIndex(index) };
        let kind = EntryKind::Membership(Box::new(joint.clone()));
        let head = EntryMetadata::chained(chain, position, kind, 0, BodyDigest::of(&[]));
        chain = head.chain;
        head
    });
    let heads = heads.collect();
    let prev = Position::ZERO;
    let stream = ReplicationStreamEpoch(1);
    AppendEntries { term: Term(1), stream, prev, prev_chain, heads, leader_commit: LogIndex::ZERO }
}
