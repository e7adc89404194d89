use quinn::AsyncUdpSocket;
use quinn::udp::Transmit;
use socket2::SockRef;

use super::{MTU_BYTES_MAX, Sent, SharedSocket, bind, datagram_bytes_max, parts, payload_bytes};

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

#[test]
fn batches_end_with_a_long_datagram_unless_the_socket_also_serves_a_network() {
    let sent = Sent::default();
    let gains_after = |destination: &str, segment_size| {
        let destination = destination.parse().unwrap();
        sent.record(&Transmit { destination, ecn: None, contents: &[0; 65_000], segment_size, src_ip: None });
        sent.gains_from_batches()
    };
    assert!(gains_after("127.0.0.1:1", Some(6_500)));
    assert!(!gains_after("[::ffff:127.0.0.1]:1", None));
    assert!(gains_after("192.0.2.1:1", Some(1_452)));
    assert!(gains_after("127.0.0.1:1", None));
}

#[tokio::test]
async fn a_socket_asks_for_single_datagrams_after_a_long_one() {
    let (socket, _) = SharedSocket::new(bind(([127, 0, 0, 1], 0).into(), 100_000).unwrap()).unwrap();
    assert_eq!(socket.max_transmit_segments(), socket.inner.max_transmit_segments());
    let destination = socket.local_addr().unwrap();
    let long = Transmit { destination, ecn: None, contents: &[0; 40_000], segment_size: None, src_ip: None };
    let _sent_or_not_ready = socket.try_send(&long);
    assert_eq!(socket.max_transmit_segments(), 1);
}
