//! Decodes arbitrary bytes as a response to a client: the result is either an error or a value that survives a round
//! trip.
#![no_main]

use blockraft_protocol::client::Response;
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(value) = Response::decode(Bytes::copy_from_slice(bytes)) else { return };
    let frame = value.encode().expect("what was read can be written").into_contiguous();
    assert_eq!(Response::decode(frame), Ok(value));
});
