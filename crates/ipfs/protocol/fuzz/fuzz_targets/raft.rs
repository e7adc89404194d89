//! Decodes arbitrary bytes as a Raft frame: the result is either an error or a value that survives a round trip.
#![no_main]

use blockraft_types::frames::raft;
use bytes::Bytes;
use libfuzzer_sys::fuzz_target;

fuzz_target!(|bytes: &[u8]| {
    let Ok(messages) = raft::decode(Bytes::copy_from_slice(bytes)) else { return };
    // Skip the round-trip check if encoding fails: a frame with overlong number encodings may decode to messages that
    // the encoder can't fit in one frame.
    let Ok(frame) = raft::encode(&messages) else { return };
    assert_eq!(raft::decode(frame), Ok(messages));
});
