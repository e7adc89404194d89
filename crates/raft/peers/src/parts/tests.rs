//! Splitting, reassembly and receipts.

mod mutated;

use core::time::Duration;
use std::sync::Arc;

use blockraft_driver::MessageTransitProgress;
use blockraft_transport::{Incoming, Network, Peer, SendError, Transport};
use blockraft_types::frames::Frame;
use blockraft_types::{BootNonce, GroupId, Incarnation, NodeId, Term};
use bytes::Bytes;
use tokio::time::{advance, timeout};

use super::{
    DRAINED_AFTER, MAGIC, MessagePartHeader, MessagePartKind, MessagePartOutcome, MultipartMessageTransfers,
    PART_BYTES, REPORT_INTERVAL,
};

impl MessagePartHeader {
    fn encode(self, part: &[u8]) -> Bytes {
        [&self.with_capacity(0), part].concat().into()
    }
}

fn whole(head: Bytes) -> Frame {
    Frame { head, bodies: Vec::new() }
}

fn pair() -> [MultipartMessageTransfers; 2] {
    let network = Network::new();
    [(SENDER, RECEIVER), (RECEIVER, SENDER)].map(|(node, other)| {
        let end = network.endpoint(Peer { node, incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(1) });
        end.set_peer(other, Some(network.address()));
        MultipartMessageTransfers::new(Arc::new(end), HEADER.group)
    })
}

async fn queued(at: &MultipartMessageTransfers) -> Vec<Bytes> {
    let mut frames = Vec::new();
    while let Ok(Some(incoming)) = timeout(Duration::from_millis(1), at.transport.receive()).await {
        if let Incoming::Message { frame, .. } = incoming {
            frames.push(frame);
        }
    }
    frames
}

fn take(at: &MultipartMessageTransfers, from: NodeId, part: &[u8]) -> Option<MessagePartOutcome> {
    at.receive(from, part.strip_prefix(MAGIC)?)
}

#[test]
fn parts_keep_their_golden_bytes() {
    for (kind, code) in [(MessagePartKind::Append, 1), (MessagePartKind::Forward, 2), (MessagePartKind::Receipt, 3)] {
        let golden = [b'b', b'P', code, 7, 0, 0, 0, 5, 0, 0, 0, 0, 0, 0, 0, 9, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0, b'x'];
        assert_eq!(MessagePartHeader { kind, offset: 2, ..HEADER }.encode(b"x"), golden.as_slice());
    }
}

#[test]
fn parts_do_not_depend_on_where_the_bodies_of_their_frame_end() {
    let bodies = ["", "d", "", "", "efghijk", "lm", ""].map(Bytes::from).into();
    let frame = Frame { head: "abc".into(), bodies };
    let header = MessagePartHeader { length: 13, ..HEADER };
    let bytes = frame.clone().into_contiguous();
    for size in 1..=14 {
        let chunks = (0..).step_by(size).zip(bytes.chunks(size));
        let expected = chunks.map(|(offset, chunk)| (offset, MessagePartHeader { offset, ..header }.encode(chunk)));
        assert_eq!(Vec::from_iter(header.split(&frame, size)), Vec::from_iter(expected), "{size}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_frame_that_arrives_slowly_is_reported_at_both_ends() {
    let [sender, receiver] = pair();
    let frame: Bytes = (0..251).cycle().take(PART_BYTES + 1).collect();
    for pause in [Duration::ZERO, REPORT_INTERVAL] {
        let report = |transit| (!pause.is_zero()).then_some((Term(5), transit));
        sender.send(RECEIVER, MessagePartKind::Forward, Term(5), whole(frame.clone())).unwrap();
        let [first, last] = queued(&receiver).await.try_into().unwrap();
        assert_eq!(take(&receiver, SENDER, &first), Some(MessagePartOutcome::default()));
        advance(pause).await;
        let complete = MessagePartOutcome {
            progress: report(MessageTransitProgress::RequestArriving),
            frame: Some(frame.clone()),
        };
        assert_eq!(take(&receiver, SENDER, &last), Some(complete));
        let receipt = queued(&sender).await.pop();
        assert_eq!(
            receipt.and_then(|receipt| take(&sender, RECEIVER, &receipt)?.progress),
            report(MessageTransitProgress::Confirmed)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn parts_that_do_not_continue_the_frame_are_ignored() {
    let [_sender, receiver] = pair();
    let first = HEADER.encode(b"a");
    let rest = MessagePartHeader { offset: 1, ..HEADER };
    take(&receiver, SENDER, &first).unwrap();
    let wrong = [
        MessagePartHeader { offset: 2, ..HEADER }.encode(b"c"),
        MessagePartHeader { number: 10, ..rest }.encode(b"bc"),
        MessagePartHeader { offset: u32::MAX, ..HEADER }.encode(b"c"),
        MessagePartHeader { length: u32::MAX, ..HEADER }.encode(b"a"),
        MessagePartHeader { group: GroupId(8), ..HEADER }.encode(b"abc"),
        rest.encode(b"bcd"),
    ];
    for part in wrong.into_iter().chain((0..first.len() - 1).map(|length| first.slice(..length))) {
        assert_eq!(take(&receiver, SENDER, &part), None, "{part:?}");
    }
    assert_eq!(take(&receiver, SENDER, &rest.encode(b"bc")).unwrap().frame.unwrap(), "abc");
    assert_eq!(take(&receiver, SENDER, &rest.encode(b"bc")), None);
    take(&receiver, SENDER, &first).unwrap();
    receiver.disconnected(SENDER);
    assert_eq!(take(&receiver, SENDER, &rest.encode(b"bc")), None);
}

#[tokio::test(start_paused = true)]
async fn a_slow_queue_that_overflowed_takes_no_large_frame_until_it_has_drained() {
    let [sender, receiver] = pair();
    let send = |bytes| sender.send(RECEIVER, MessagePartKind::Append, Term(5), whole(vec![0; bytes].into()));
    while send(1 << 20).is_ok() {}
    queued(&receiver).await;
    take(&sender, RECEIVER, &MessagePartHeader { kind: MessagePartKind::Receipt, ..HEADER }.encode(&[])).unwrap();
    assert_eq!(send(1 << 20), Err(SendError::QueueFull { peer: RECEIVER }));
    assert_eq!(send(100), Ok(()));
    advance(DRAINED_AFTER).await;
    assert_eq!(send(1 << 20), Ok(()));
}

const SENDER: NodeId = NodeId(1);
const RECEIVER: NodeId = NodeId(2);
const HEADER: MessagePartHeader = MessagePartHeader {
    kind: MessagePartKind::Append,
    group: GroupId(7),
    term: Term(5),
    number: 9,
    offset: 0,
    length: 3,
};
