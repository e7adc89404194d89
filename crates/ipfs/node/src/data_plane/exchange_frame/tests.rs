use blockraft_blocks::{Block, HashCode};
use blockraft_node_core::payloads::message::PayloadPushAnnouncement;
use blockraft_test_inputs::check_parser;
use blockraft_types::{BootNonce, Incarnation};

use super::*;

fn ticket(counter: u64) -> RemoteRequestId {
    RemoteRequestId { incarnation: Incarnation::from_bytes([1; 16]), boot: BootNonce(7), counter }
}

fn header() -> BulkTransferHeader {
    BulkTransferHeader::Push { ticket: ticket(9), name: Multihash::of(HashCode::Sha2_256, b"hello") }
}

#[test]
fn a_header_comes_back_with_the_checksum_that_it_left_with() {
    for checksum in [None, Some(0), Some(0x0102_0304)] {
        let frame = encode_bulk_header(&header(), checksum).unwrap();
        assert_eq!(decode_transfer(frame).unwrap(), BulkTransferContent::One(header(), checksum));
    }
}

#[test]
fn a_checksum_of_another_length_is_refused() {
    let frame =
        frame::encode(FrameKind::Exchange, &header(), vec![Bytes::from_static(b"abc")]).unwrap().into_contiguous();
    assert!(matches!(decode_transfer(frame), Err(DecodeError::Bodies { .. })));
}

#[test]
fn without_a_checksum_the_header_has_no_trailing_bytes() {
    let frame = encode_bulk_header(&header(), None).unwrap();
    let (read, behind): (BulkTransferHeader, Bytes) = frame::decode(FrameKind::Exchange, frame).unwrap();
    assert_eq!((read, behind.len()), (header(), 0));
}

#[test]
fn messages_come_back_whether_they_share_a_frame_or_not() {
    let message = |counter: u64| {
        let name = Multihash::of(HashCode::Blake3, &counter.to_le_bytes());
        ExchangeMessage::PushBegun(PayloadPushAnnouncement { ticket: ticket(counter), name, length: 8 })
    };
    assert_eq!(decode_messages(encode_message(&message(1)).unwrap()).unwrap(), [message(1)]);
    let mut messages: Vec<ExchangeMessage> = (0..GROUP_MEMBERS_MAX as u64).map(message).collect();
    let frame = encode_messages(messages.clone()).unwrap();
    assert_eq!(decode_messages(frame.clone()).unwrap(), messages);
    // The frame can't be misread as a single message.
    assert!(frame::decode::<ExchangeMessage>(FrameKind::Exchange, frame).is_err());
    messages.push(message(0));
    let refused = decode_messages(encode_messages(messages).unwrap());
    assert!(matches!(refused, Err(DecodeError::TooMany { found: 129, max: 128, .. })), "{refused:?}");
}

#[test]
fn small_blocks_share_a_transfer() {
    let block = |text: &'static str| VouchedBlock::from(Block::hash(HashCode::Sha2_256, text));
    let pushes = [(ticket(1), block("one")), (ticket(2), block("")), (ticket(3), block("three"))];
    let (header, body) = encode_blocks(BlockDeliveryReason::Push, &pushes).unwrap();
    assert_eq!(body, "onethree");
    assert!(frame::decode::<BulkTransferHeader>(FrameKind::Exchange, header.clone()).is_err());
    let BulkTransferContent::Blocks(BlockDeliveryReason::Push, read) = decode_transfer(header).unwrap() else {
        panic!("it holds several")
    };
    let said = read.iter().map(|pushed| (pushed.ticket, pushed.name, pushed.length, pushed.checksum));
    let expected = pushes
        .iter()
        .map(|(ticket, block)| (*ticket, *block.multihash(), block.bytes().len() as u32, block.checksum()));
    assert!(said.eq(expected));
}

#[test]
fn fetched_blocks_differ_from_pushed_ones_by_their_mark() {
    let blocks = [(ticket(1), VouchedBlock::from(Block::hash(HashCode::Sha2_256, "one")))];
    let [pushed, fetched] =
        [BlockDeliveryReason::Push, BlockDeliveryReason::Fetched].map(|kind| encode_blocks(kind, &blocks).unwrap().0);
    assert_eq!([pushed[PRELUDE_BYTES], fetched[PRELUDE_BYTES]], [0xff, 0xfe]);
    assert!(frame::decode::<BulkTransferHeader>(FrameKind::Exchange, fetched.clone()).is_err());
    let BulkTransferContent::Blocks(_, packed) = decode_transfer(pushed).unwrap() else { panic!("a shared transfer") };
    assert_eq!(decode_transfer(fetched).unwrap(), BulkTransferContent::Blocks(BlockDeliveryReason::Fetched, packed));
}

#[test]
fn mutated_exchange_messages_survive_encoding() {
    let message = ExchangeMessage::PushBegun(PayloadPushAnnouncement {
        ticket: ticket(1),
        name: header().name().unwrap(),
        length: 8,
    });
    let samples = [encode_message(&message).unwrap(), encode_messages(vec![message; 2]).unwrap()];
    check_parser(&samples, |bytes| {
        let Ok(messages) = decode_messages(Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(decode_messages(encode_messages(messages.clone()).unwrap()).unwrap(), messages);
        true
    });
}

#[test]
fn mutated_transfer_headers_survive_encoding_or_name_few_blocks() {
    let blocks = [1, 2].map(|counter| (ticket(counter), VouchedBlock::from(Block::hash(HashCode::Sha2_256, "one"))));
    let samples = [
        encode_bulk_header(&header(), Some(7)).unwrap(),
        encode_blocks(BlockDeliveryReason::Fetched, &blocks).unwrap().0,
    ];
    check_parser(&samples, |bytes| {
        let Ok(transfer) = decode_transfer(Bytes::copy_from_slice(bytes)) else { return false };
        match &transfer {
            BulkTransferContent::One(header, checksum) => {
                assert_eq!(decode_transfer(encode_bulk_header(header, *checksum).unwrap()).unwrap(), transfer);
            }
            BulkTransferContent::Blocks(_, blocks) => assert!(blocks.len() <= GROUP_MEMBERS_MAX),
        }
        true
    });
}

#[test]
fn mutated_clock_messages_survive_encoding_and_have_golden_bytes() {
    let samples = [(None, &[0xfd, 7, 0][..]), (Some(300), &[0xfd, 7, 1, 0xac, 2])].map(|(time, golden)| {
        let frame = encode_clock(ClockMessage { asked: 7, time }).unwrap();
        assert_eq!(&frame[PRELUDE_BYTES..], golden);
        assert_eq!(decode_clock(&frame), Ok(Some(ClockMessage { asked: 7, time })));
        frame
    });
    check_parser(&samples, |bytes| {
        let Ok(Some(message)) = decode_clock(&Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(decode_clock(&encode_clock(message).unwrap()), Ok(Some(message)));
        true
    });
}
