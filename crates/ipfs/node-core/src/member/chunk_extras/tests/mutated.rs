//! Mutated sessions and records of a snapshot chunk.

use blockraft_catalog::Clients;
use blockraft_test_inputs::check_parser;
use bytes::Bytes;

use super::record;
use crate::member::chunk_extras::SnapshotChunkExtras;

#[test]
fn mutated_chunk_extras_round_trip() {
    let clients = Bytes::from(Clients::default().encode());
    let extras =
        SnapshotChunkExtras { clients: clients.clone(), records: vec![record(b"t", b"\x01"), record(b"pname", b"")] };
    check_parser(&[clients, extras.encode()], |bytes| {
        let Ok(extras) = SnapshotChunkExtras::decode(&Bytes::copy_from_slice(bytes)) else { return false };
        assert_eq!(SnapshotChunkExtras::decode(&extras.encode()), Ok(extras));
        true
    });
}
