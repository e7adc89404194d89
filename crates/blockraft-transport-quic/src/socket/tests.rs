use quinn::udp::Transmit;
use socket2::SockRef;

use super::{MTU_BYTES_MAX, bind, datagram_bytes_max, parts, payload_bytes};

#[test]
fn a_buffer_that_was_granted_is_as_large_as_it_was_asked_for() {
    let asked = 100_000;
    let socket = bind(([127, 0, 0, 1], 0).into(), asked).unwrap();
    assert_eq!(payload_bytes(SockRef::from(&socket).recv_buffer_size().unwrap()), asked);
    assert_eq!(datagram_bytes_max(&socket).unwrap(), MTU_BYTES_MAX);
}

#[test]
fn a_batch_is_split_between_datagrams_into_parts_that_the_kernel_accepts() {
    let split = |bytes: usize, segment_size| {
        let (contents, destination) = (vec![0; bytes], ([127, 0, 0, 1], 1).into());
        let transmit = Transmit { destination, ecn: None, contents: &contents, segment_size, src_ip: None };
        parts(&transmit).map(|part| (part.contents.len(), part.segment_size)).collect::<Vec<_>>()
    };
    assert_eq!(split(65_000, None), [(65_000, None)]);
    assert_eq!(split(14_520, Some(1_452)), [(14_520, Some(1_452))]);
    assert_eq!(split(85_000, Some(8_972)), [(62_804, Some(8_972)), (22_196, Some(8_972))]);
    assert_eq!(split(130_100, Some(65_000)), [(65_000, None), (65_000, None), (100, None)]);
}
