use bytes::Bytes;
use proptest::prelude::*;

use crate::dag::unixfs::{DecodeUnixFsError, UnixFs, UnixFsKind, UnixFsTime};

fn decode(bytes: &[u8]) -> Result<UnixFs, DecodeUnixFsError> {
    UnixFs::decode(&Bytes::copy_from_slice(bytes))
}

#[test]
fn a_message_is_read_as_leniently_as_protobuf_does() {
    let any_order = decode(&[0x18, 3, 0x20, 1, 0x20, 2, 0x78, 9, 0x08, 0, 0x08, 2]).unwrap();
    assert_eq!((any_order.kind, any_order.file_size), (UnixFsKind::File, Some(3)));
    assert_eq!(any_order.block_sizes, [1, 2]);
    assert_eq!(decode(&[0x08, 2, 0x22, 3, 1, 0x80, 1]).unwrap().block_sizes, [1, 128]);
    assert_eq!(decode(&[0x08, 2, 0x42, 0]).unwrap().modified, None);
    assert_eq!(decode(&[0x08, 2, 0x42, 7, 0x08, 1, 0x15, 0, 0, 0, 0]).unwrap().modified, None);
    let time = decode(&[0x08, 2, 0x42, 7, 0x08, 1, 0x15, 5, 0, 0, 0]).unwrap().modified;
    assert_eq!(time, Some(UnixFsTime { seconds: 1, nanoseconds: 5 }));
}

#[test]
fn faults_are_named() {
    assert_eq!(decode(&[]), Err(DecodeUnixFsError::NoKind));
    assert_eq!(decode(&[0x08, 6]), Err(DecodeUnixFsError::UnknownKind { number: 6 }));
    assert_eq!(decode(&[0x08, 1, 0x10, 1]), Err(DecodeUnixFsError::FieldType { offset: 2, number: 2 }));
    assert_eq!(decode(&[0x08, 1, 0x12, 9]), Err(DecodeUnixFsError::Malformed { offset: 4 }));
    assert_eq!(decode(&[0x08, 1, 0x13]), Err(DecodeUnixFsError::Malformed { offset: 2 }));
}

proptest! {
    #[test]
    fn whatever_is_written_is_read(
        data in prop::option::of(prop::collection::vec(any::<u8>(), 0..50)),
        numbers in prop::array::uniform3(prop::option::of(any::<u64>())),
        block_sizes in prop::collection::vec(any::<u64>(), 0..5),
        mode in any::<Option<u32>>(),
        time in prop::option::of((any::<i64>(), 0..1_000_000_000_u32)),
    ) {
        let [file_size, hash_type, fanout] = numbers;
        let modified = time.map(|(seconds, nanoseconds)| UnixFsTime { seconds, nanoseconds });
        let data = data.map(Bytes::from);
        let message = UnixFs { kind: UnixFsKind::File, data, file_size, block_sizes, hash_type, fanout, mode, modified };
        prop_assert_eq!(decode(&message.encode()), Ok(message));
    }

    #[test]
    fn no_bytes_make_the_decoder_panic(bytes in prop::collection::vec(any::<u8>(), 0..100)) {
        let _ = decode(&bytes);
    }
}
