//! The wire format between hosts.

use blockraft_test_inputs::check_parser;
use blockraft_transport::{IdentityRefusal, Incoming, Network, Transport};
use blockraft_types::NodeId;
use bytes::Bytes;
use tempfile::TempDir;

use crate::host::HostId;
use crate::message::{ChannelId, DialRequest, DialVerdict, HostMessage, PREFIX_BYTES_MAX, PeerIdentity};
use crate::tests::line::{LAN, open, peer, start_host};

fn dial(channel: ChannelId, from: u64) -> HostMessage {
    HostMessage::Dial(DialRequest {
        channel,
        group: "ab".to_owned(),
        from: PeerIdentity(peer(from)),
        to: NodeId(1),
        from_address: "host-2:7000".to_owned(),
        to_address: "host-1:7000".to_owned(),
    })
}

fn samples() -> Vec<(HostMessage, Vec<u8>)> {
    let channel = ChannelId(0x0102);
    let from = PeerIdentity(peer(3));
    let with_channel = |kind: u8, rest: &[u8]| [&[kind, 2, 1, 0, 0, 0, 0, 0, 0], rest].concat();
    let reply = |verdict, rest: &[u8]| {
        (HostMessage::Reply { channel, group: "ab".to_owned(), verdict }, with_channel(1, &[b"\x02ab", rest].concat()))
    };
    let refusal = |reason, code: u8| reply(DialVerdict::Refused(from, reason), &[&[3; 19][..], &[code]].concat());
    vec![
        (
            dial(channel, 3),
            with_channel(0, &[&b"\x02ab"[..], &[3; 18], b"\x01\x0bhost-2:7000\x0bhost-1:7000"].concat()),
        ),
        reply(DialVerdict::Accepted(from), &[&[0][..], &[3; 18]].concat()),
        reply(DialVerdict::NotRunning, &[1]),
        reply(DialVerdict::OtherMember(NodeId(300)), &[2, 172, 2]),
        refusal(IdentityRefusal::OtherIncarnation, 0),
        refusal(IdentityRefusal::Removed, 1),
        refusal(IdentityRefusal::Superseded, 2),
        reply(DialVerdict::OtherAddress, &[4]),
        (HostMessage::Close { channel }, with_channel(2, &[])),
        (HostMessage::Piece { channel, frame: 5, offset: 0, length: 4 }, with_channel(3, &[5, 0, 4])),
        (HostMessage::Mark { sent: 7, micros: 8 }, vec![4, 7, 8]),
        (HostMessage::Receipt { sent: 7, micros: 8 }, vec![5, 7, 8]),
        (HostMessage::Transfer { channel, number: 9, has_long_header: true }, with_channel(6, &[9, 1])),
        (HostMessage::LongHeader { channel, number: 9 }, with_channel(7, &[9])),
        (HostMessage::TransferResult { channel, number: 9, is_taken: false }, with_channel(8, &[9, 0])),
    ]
}

#[test]
fn every_message_has_its_golden_bytes() {
    for (message, golden) in samples() {
        let encoded = message.encode(b"rest");
        assert_eq!(encoded, [&golden[..], b"rest"].concat(), "{message:?}");
        assert_eq!(HostMessage::decode(&encoded), Some((message, Bytes::from("rest"))));
    }
    assert_eq!(HostMessage::decode(&Bytes::from_static(b"bS\x01\x05\0")), None, "the greeting of a plain `RaftNode`");
}

#[test]
fn the_longest_prefix_fits_its_limit() {
    let channel = ChannelId(u64::MAX);
    let piece = HostMessage::Piece { channel, frame: u32::MAX, offset: u32::MAX, length: u32::MAX };
    let transfer = HostMessage::Transfer { channel, number: u64::MAX, has_long_header: false };
    assert!(piece.encode(&[]).len().max(transfer.encode(&[]).len()) <= PREFIX_BYTES_MAX);
}

#[test]
fn mutated_messages_leave_a_host_working() {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let network = Network::new();
    let directory = TempDir::new().unwrap();
    let (host, _) = runtime.block_on(start_host(&network, directory.path(), HostId(1), LAN, 1));
    let member = runtime.block_on(open(&host, "ab", 1));
    let sender = network.endpoint(peer(2));
    let inputs = Vec::from_iter(samples().into_iter().map(|(message, _)| message.encode(b"rest")));
    check_parser(&inputs, |input| {
        let input = Bytes::copy_from_slice(input);
        for frame in [inputs[0].clone(), input.clone()] {
            sender.send(NodeId(1), frame).unwrap();
        }
        runtime.block_on(tokio::task::yield_now());
        HostMessage::decode(&input).is_some()
    });

    let channel = ChannelId(7);
    sender.send(NodeId(1), dial(channel, 77).encode(&[])).unwrap();
    sender.send(NodeId(1), HostMessage::Piece { channel, frame: 1, offset: 0, length: 2 }.encode(b"ok")).unwrap();
    let expected = Incoming::Message { from: peer(77), frame: "ok".into() };
    let arrives = async { while member.receive().await.unwrap() != expected {} };
    runtime.block_on(async { tokio::time::timeout(core::time::Duration::from_secs(1), arrives).await }).unwrap();
}
