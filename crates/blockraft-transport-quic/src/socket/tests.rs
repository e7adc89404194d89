use socket2::SockRef;

use super::{bind, payload_bytes};

#[test]
fn a_buffer_that_was_granted_is_as_large_as_it_was_asked_for() {
    let asked = 100_000;
    let socket = bind(([127, 0, 0, 1], 0).into(), asked).unwrap();
    assert_eq!(payload_bytes(SockRef::from(&socket).recv_buffer_size().unwrap()), asked);
}
