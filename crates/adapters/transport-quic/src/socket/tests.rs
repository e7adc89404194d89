use std::cell::Cell;
use std::io::ErrorKind;

use socket2::SockRef;

use super::{bind, payload_bytes, set_largest};

#[test]
fn a_buffer_that_was_granted_is_as_large_as_it_was_asked_for() {
    let asked = 100_000;
    let socket = bind(([127, 0, 0, 1], 0).into(), asked).unwrap();
    assert_eq!(payload_bytes(SockRef::from(&socket).recv_buffer_size().unwrap()), asked);
}

#[test]
fn a_refused_buffer_size_is_halved_until_the_system_accepts_it() {
    let granted = |limit| {
        let last = Cell::new(0);
        let set = |bytes| {
            last.set(bytes);
            if bytes <= limit { Ok(()) } else { Err(ErrorKind::OutOfMemory.into()) }
        };
        set_largest(4 << 20, set).map(|()| last.get()).map_err(|error| error.kind())
    };
    assert_eq!(granted(8 << 20), Ok(4 << 20));
    assert_eq!(granted((2 << 20) - 1), Ok(1 << 20));
    assert_eq!(granted(0), Err(ErrorKind::OutOfMemory));
}
