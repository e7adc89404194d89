mod mutated;

use super::*;

fn record(name: &'static [u8], value: &'static [u8]) -> PinRecord {
    PinRecord { name: name.into(), value: value.into() }
}

#[test]
fn without_records_a_chunk_is_as_earlier_releases_read_it() {
    let clients = Bytes::from(Clients::default().encode());
    let extras = SnapshotChunkExtras { clients: clients.clone(), records: Vec::new() };
    assert_eq!(extras.encode(), clients);
    assert_eq!(SnapshotChunkExtras::decode(&clients), Ok(extras));
    assert_eq!(SnapshotChunkExtras::decode(&Bytes::new()), Ok(SnapshotChunkExtras::default()));
}

#[test]
fn records_come_back_and_an_earlier_release_refuses_them() {
    let clients = Bytes::from(Clients::default().encode());
    let extras = SnapshotChunkExtras { clients, records: vec![record(b"t", b"\x01"), record(b"pname", b"")] };
    let bytes = extras.encode();
    assert!(Clients::decode(&bytes).is_err());
    assert_eq!(SnapshotChunkExtras::decode(&bytes), Ok(extras));
}

#[test]
fn bytes_that_break_off_are_refused() {
    let extras = SnapshotChunkExtras { clients: Bytes::new(), records: vec![record(b"t", b"\x01")] };
    let bytes = extras.encode();
    // The version, then the empty tables: a chunk may end here, and nowhere else.
    for end in (1..bytes.len()).filter(|end| *end != 5) {
        assert!(SnapshotChunkExtras::decode(&bytes.slice(..end)).is_err(), "{end} bytes");
    }
    let lie = Bytes::from_static(&[3, 0xff, 0xff, 0xff, 0xff]);
    assert!(SnapshotChunkExtras::decode(&lie).is_err());
}
