//! The encodings in logs and tables of the first release, which must never change.

use blockraft_blocks::Codec;
use blockraft_types::{ImportId, Incarnation, LogIndex, Membership, NodeId, Position, Term};

use super::history::{GENESIS, Log, dag_node, delete, image, in_session, name, open, put, put_inline};
use super::old_batches::with_version;
use crate::callers::clients::Clients;
use crate::callers::sessions::Sessions;
use crate::commands::batch::{self, BatchLimits};
use crate::commands::command::Command;
use crate::commands::dag_command::Request;
use crate::dag::block_refs::SnapshotBlockRefs;
use crate::dag::links::DagLinks;
use crate::pins::pin::PinMode;
use crate::storage::record::DecodeRecordError;
use crate::storage::row::{BlockRecord, StorageSlot};
use crate::storage::state_record::StateRecord;
use crate::transfer::snapshot::SnapshotManifest;
use blockraft_table::memory::MemoryTable;
use blockraft_table::table::{KeyRange, Table};

#[test]
fn a_batch_of_version_1_is_read_as_ever() {
    let commands = [put(1), put_inline(b"one"), Command::Noop, delete(1), put_inline(b"three")];
    let golden = include_str!("golden/batch.v1.hex");
    assert_eq!(batch::decode(&unhex(golden).into()).unwrap(), commands.map(Request::from));
}

#[test]
fn a_batch_of_version_2_is_read_and_written_as_ever() {
    let requests = [Command::OpenSession.into(), in_session(300, 7, 2, put_inline(b"one")), put(1).into()];
    let golden = include_str!("golden/batch.v2.hex");
    check_batch(golden, &requests);
}

#[test]
fn a_batch_of_version_3_is_read_and_written_as_ever() {
    let import = ImportId { opened: LogIndex(300), number: 7 };
    let root = dag_node(1, Codec::DAG_PB);
    let links = DagLinks::new([dag_node(2, Codec::RAW), dag_node(3, Codec::DAG_JSON)]).unwrap();
    let requests = [
        Command::OpenImport.into(),
        Command::KeepImport { import }.into(),
        Command::EndImport { import }.into(),
        Command::ExpireImport { import, last_kept: LogIndex(400) }.into(),
        in_session(300, 7, 2, put_inline(b"one")),
        Command::Link { parent: root, links }.into(),
        Command::Pin { root, mode: PinMode::Recursive }.into(),
        Command::Unpin { root, mode: PinMode::Direct }.into(),
        Command::Collect { multihash: name(1) }.into(),
    ];
    let golden = include_str!("golden/batch.v3.hex");
    check_batch(golden, &requests);
}

#[test]
fn a_table_with_dags_and_imports_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::with_old_batches();
    let root = dag_node(1, Codec::DAG_PB);
    let links = DagLinks::new([dag_node(2, Codec::RAW)]).unwrap();
    let link = Command::Link { parent: root, links };
    let pin = Command::Pin { root, mode: PinMode::Recursive };
    catalog.apply_one(&log.commands([put(1), put(2), Command::OpenImport, link, pin])).unwrap();
    let golden: Vec<&str> = include_str!("golden/table-with-graphs.v3.hex").lines().collect();
    assert_eq!(lines(&table), with_newest_state(&golden));
    assert_eq!(image(&open(&table)), image(&catalog));

    let export = catalog.reader().export().map(|export| (export.rows(None, 9), export.clients())).unwrap();
    let rows = export.0.unwrap().rows;
    let clients = export.1.unwrap();
    let golden: Vec<&str> = include_str!("golden/snapshot.v1.hex").lines().collect();
    let refs_records: Vec<String> = rows.iter().map(|row| hex(&row.block_refs)).collect();
    assert_eq!(
        (refs_records, hex(&clients.encode())),
        (golden[..2].iter().map(|&line| line.into()).collect(), golden[2].into())
    );
    assert_eq!(Clients::decode(&unhex(golden[2])).unwrap(), clients);
    let carried: Vec<SnapshotBlockRefs> =
        golden[..2].iter().map(|block_refs| SnapshotBlockRefs::decode(&unhex(block_refs)).unwrap()).collect();
    assert_eq!(carried, image(&catalog).refs_records.into_values().collect::<Vec<_>>());
}

#[test]
fn state_records_of_all_versions_are_read_and_the_newest_is_written() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    catalog.apply_one(&Log::new().commands([put(1)])).unwrap();
    let newest = table.view().get(&unhex(STATE_KEY)).unwrap().unwrap();
    assert_eq!(newest[0], 6);
    let expected = Ok(StateRecord { genesis: GENESIS, state: catalog.state(), slot: StorageSlot::First });
    for version in 2..=6 {
        assert_eq!(StateRecord::decode(&with_version(version, &newest)), expected);
    }
    assert_eq!(StateRecord::decode(&with_version(1, &newest[..newest.len() - 1])), expected, "version 1 has no slot");
    let unknown = DecodeRecordError::Version { found: 7, supported: 6 };
    assert_eq!(StateRecord::decode(&with_version(7, &newest)), Err(unknown));
}

#[test]
fn a_table_with_sessions_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::with_old_batches();
    let second = in_session(1, 2, 1, put(1));
    catalog.apply_one(&log.commands([Command::OpenSession, Command::OpenSession, put(1)])).unwrap();
    catalog.apply_one(&log.commands([in_session(1, 1, 0, delete(1)), second, in_session(1, 4, 1, delete(3))])).unwrap();
    catalog.apply_one(&log.commands([in_session(1, 5, 2, put(1))])).unwrap();
    let golden: Vec<&str> = include_str!("golden/table-with-sessions.v1.hex").lines().collect();
    assert_eq!(lines(&table), with_newest_state(&golden));
    assert_eq!(open(&table).sessions(), catalog.sessions());
    let golden = include_str!("golden/sessions.v1.hex");
    assert_eq!(hex(&catalog.sessions().encode()), golden.trim_end());
    assert_eq!(&Sessions::decode(&unhex(golden)).unwrap(), catalog.sessions());
}

#[test]
fn a_table_of_version_1_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut log = Log::with_old_batches();
    log.position.term = Term(300);
    catalog.apply(&[log.commands([put(1), put(3)]), log.blank()], |_| None).unwrap();
    let golden: Vec<&str> = include_str!("golden/table.v1.hex").lines().collect();
    assert_eq!(lines(&table), with_newest_state(&golden));

    let row = BlockRecord { length: 101, created: Position { term: Term(300), index: LogIndex(1) } };
    let records: Vec<Vec<u8>> = golden.iter().filter_map(|line| line.split_once(' ')).map(|(_, v)| unhex(v)).collect();
    assert!(records[..2].iter().any(|record| BlockRecord::decode(record).unwrap() == row));
    let state = StateRecord::decode(&records[2]).unwrap();
    assert_eq!((state.genesis, state.state), (GENESIS, catalog.state()));
}

#[test]
fn a_table_that_took_a_snapshot_is_read_and_written_as_ever() {
    let table = MemoryTable::new();
    let mut catalog = open(&table);
    let mut source = open(&MemoryTable::new());
    let mut log = Log::with_old_batches();
    let first = log.commands([put(1), put(3)]);
    catalog.apply_one(&first).unwrap();
    source.apply(&[first, log.blank()], |_| None).unwrap();
    let state = source.state();
    let position = state.position;
    let chain = state.chain;
    let voter = (NodeId(4), Incarnation::from_bytes([4; 16]));
    let membership = Some((LogIndex(1), Membership::of_voters([voter])));
    let manifest = SnapshotManifest { state, membership };
    let mut importer = catalog.importer();
    let rows = catalog.reader().export().unwrap().rows(None, 9).unwrap().rows;
    importer.put(&rows, true).unwrap();
    importer.seal(&manifest).unwrap();
    let golden: Vec<&str> = include_str!("golden/table-with-snapshot.v2.hex").lines().collect();
    assert_eq!(lines(&table), with_newest_state(&golden[..6]));
    catalog.install(position, chain).unwrap();
    importer.clear().unwrap();
    assert_eq!(lines(&table), with_newest_state(&golden[6..]));
}

/// Checks that a golden batch with request ids is read, and that today's batch differs from it only in the version.
pub(super) fn check_batch(golden: &str, requests: &[Request]) {
    let stored = unhex(golden);
    let body = batch::encode(requests.iter().cloned(), BatchLimits::default()).unwrap();
    assert_eq!(hex(&body), hex(&with_version(9, &stored)));
    assert_eq!(batch::decode(&stored.into()).unwrap(), requests);
}

/// The lines of a golden table, with its state record read and written again.
pub(super) fn with_newest_state(golden: &[&str]) -> Vec<String> {
    let rewritten = |line: &&str| match line.split_once(' ') {
        Some((STATE_KEY, record)) => {
            format!("{STATE_KEY} {}", hex(&StateRecord::decode(&unhex(record)).unwrap().encode()))
        }
        _ => (*line).to_owned(),
    };
    golden.iter().map(rewritten).collect()
}

pub(super) fn lines(table: &MemoryTable) -> Vec<String> {
    let everything = KeyRange { first: &[0], end: &[0xff] };
    let pairs = table.view().scan(everything, usize::MAX).unwrap();
    pairs.iter().map(|(key, value)| format!("{} {}", hex(key), hex(value))).collect()
}

pub(super) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

pub(super) fn unhex(text: &str) -> Vec<u8> {
    let digits: Vec<u8> = text.trim_end().bytes().collect();
    digits.chunks(2).map(|pair| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap()).collect()
}

pub(super) const STATE_KEY: &str = "0000000073";
