//! Request ids: retries, eviction, storage and formats.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use blockraft_transport::Network;
use blockraft_types::{LogIndex, NodeId};
use parking_lot::Mutex;

use crate::app::{App, Database, RequestTable};
use crate::builder::Builder;
use crate::error::ErrorKind;
use crate::node::RaftNode;
use crate::requests::deduplicated::Deduplicated;
use crate::requests::request::{Request, RequestError};
use crate::requests::stamp::Stamp;
use crate::snapshot::{Snapshot, SnapshotReader, decode, encode};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{assert_error, soon};
use crate::tests::list::{Command, Host, List};

#[tokio::test(start_paused = true)]
async fn a_retry_gets_the_first_reply_at_every_member_and_after_restarts() {
    for has_database in [false, true] {
        let hosts = [1, 2, 3].map(|id| (id, MemoryStorage::new(), has_database.then(Disk::default)));
        for round in 1..=3 {
            let network = Network::new();
            let mut nodes = Vec::new();
            for (id, storage, disk) in &hosts {
                let app = Deduplicated::new(disk.as_ref().map(Counter::on).unwrap_or_default());
                let builder = RaftNode::builder(NodeId(*id), app).members("1=a:1,2=b:1,3=c:1");
                nodes.push(builder.in_memory(storage).transport(network.clone()).start().await.unwrap());
            }
            for node in &nodes {
                for id in 1..=round {
                    assert_eq!(node.append_entry(request(id, 0)).await.unwrap(), reply(id));
                }
                assert_eq!(node.read(|counter| counter.rows.count).await.unwrap(), round);
            }
            assert!(nodes[0].compare_replicas().await.unwrap().all_equal());
            nodes[0].snapshot().await.unwrap();
            for node in nodes {
                soon(node.shutdown()).await;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_existing_group_adopts_ids_through_a_backup_and_backups_keep_them() {
    let directory = tempfile::tempdir().unwrap();
    let storage = MemoryStorage::new();
    let backup = |number: u8| directory.path().join(number.to_string());
    let old = single(Counter::default(), &storage).bootstrap().start().await.unwrap();
    old.append_entry(0).await.unwrap();
    old.backup(backup(0)).await.unwrap();
    old.append_entry(0).await.unwrap();
    soon(old.shutdown()).await;
    let error = match single(in_memory(), &storage).start().await {
        Ok(node) => soon(node.stopped()).await,
        Err(error) => error,
    };
    assert_error(&error, ErrorKind::Unsupported, "Request<usize>");

    for number in 0..2 {
        let app = Deduplicated::new(Counter::on(&Disk::default()));
        let node = single(app, &MemoryStorage::new()).bootstrap_from(backup(number)).start().await.unwrap();
        assert_eq!(node.append_entry(request(1, 0)).await.unwrap(), reply(2));
        node.backup(backup(number + 1)).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_database_without_a_request_table_fails_at_the_start() {
    let list = List::on(&Arc::new(Mutex::new(Host { has_database: true, ..Host::default() })));
    let error = single(Deduplicated::new(list), &MemoryStorage::new()).bootstrap().start().await.unwrap_err();
    assert_error(&error, ErrorKind::Failed, "implement `Database::request_table`");
}

#[test]
fn invalid_and_conflicting_requests_change_nothing() {
    let mut app = in_memory();
    assert_eq!(app.apply(Request::new([7; 128], 0)), reply(1));
    assert_eq!(app.apply(Request::new([7; 128], 1)), Err(RequestError::Conflict));
    assert_eq!(app.apply(Request::new([7; 129], 0)), Err(RequestError::InvalidId));
    assert_eq!(app.apply(Request::new("", 0)), Err(RequestError::InvalidId));
    assert_eq!(app.apply(Request::since(2, "a", 0)), Err(RequestError::InvalidMark));
    assert_eq!(app.apply(Request::since(1, "a", 0).with_fingerprint("body")), reply(2));
    assert_eq!(app.apply(Request::since(1, "a", 9).with_fingerprint("body")), reply(2));
    assert_eq!(app.apply(Request::since(1, "a", 0).with_fingerprint("other")), Err(RequestError::Conflict));
    assert_eq!([app.apply(0.into()), app.apply(0.into())], [reply(3), reply(4)]);
    assert_eq!(app.request_mark(), 2);
}

#[test]
fn a_full_history_evicts_the_oldest_id_with_two_writes_and_expires_its_mark() {
    let disk = Disk::default();
    let mut app = open(&disk).unwrap();
    (0..100_000).for_each(|id| drop(app.apply(request(id, 0))));
    app.commit(b"").unwrap();
    assert_eq!(app.apply(request(0, 0)), reply(1));
    assert_eq!(app.apply(request(100_000, 0)), reply(100_001));
    app.commit(b"").unwrap();
    assert_eq!((app.writes, disk.lock().requests.len()), (100_002, 100_000));
    for mut app in [restored(in_memory(), &bytes(&app)).unwrap(), open(&disk).unwrap(), app] {
        assert_eq!(app.apply(request(0, 0)), Err(RequestError::Expired));
        assert_eq!(app.apply(request(1, 0)), reply(2));
        assert_eq!(app.apply(Request::since(1, "new", 0)), reply(100_002));
        assert_eq!(app.apply(Request::new("0", 0)), reply(100_003), "without a mark, a forgotten id is new");
    }
}

#[test]
fn a_request_whose_reply_was_dropped_is_not_executed_again() {
    // With the count and the length, this reply has exactly 1 MiB.
    let mut app = in_memory();
    let largest = (1 << 20) - 4;
    assert!(app.apply(request(99, largest + 1)).is_ok());
    assert_eq!(app.apply(request(99, largest + 1)), Err(RequestError::ReplyDropped));
    (0..32).for_each(|id| drop(app.apply(request(id, largest))));
    assert_eq!(app.apply(request(0, largest)).unwrap().0, 2);
    assert_eq!(app.apply(request(32, 0)), reply(34));
    assert_eq!(app.apply(request(0, largest)), Err(RequestError::ReplyDropped));
    assert_eq!(app.apply(request(1, largest)).unwrap().0, 3);
}

#[test]
fn a_restore_replaces_the_request_table_and_a_start_detects_lost_rows() {
    let disk = Disk::default();
    let mut other = in_memory();
    let mut app = open(&disk).unwrap();
    (0..3).for_each(|id| drop(app.apply(request(id, 0))));
    app.commit(b"").unwrap();
    assert_eq!(other.apply(request(9, 0)), reply(1));
    // A start that finishes an interrupted installation doesn't ask for the position.
    restored(Deduplicated::new(Counter::on(&disk)), &bytes(&other)).unwrap().commit(b"").unwrap();
    assert_eq!(bytes(&open(&disk).unwrap()), bytes(&other));
    disk.lock().requests.clear();
    assert!(open(&disk).unwrap_err().to_string().contains("doesn't match the applied position"));
}

#[test]
fn versions_are_those_of_the_application() {
    assert_eq!((in_memory().app_version(), Deduplicated::<Counter>::command_version(&request(1, 5))), (3, 1));
}

#[test]
fn requests_snapshots_and_rows_keep_their_bytes() {
    let disk = Disk::default();
    let request = Request::since(0, "id", 1);
    let mut app = open(&disk).unwrap();
    app.apply(request.clone()).unwrap();
    app.commit(b"p").unwrap();
    let Rows { position, requests, .. } = disk.lock().clone();
    let with_id = encode(&request).unwrap();
    let without_id = encode(&Request::from(1usize)).unwrap();
    let hex = |bytes: &Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let golden = [
        "ff72710101026964eb9d9bdcaebabe97e101010001",
        "ff7271010001",
        "026964eb9d9bdcaebabe97e1010103010178",
        "0c000000ff626c6b726166742d696473010001010170",
        "0c000000ff626c6b726166742d6964730300000001000112000000026964eb9d9bdcaebabe97e10101030101780100000001",
    ];
    assert_eq!([&with_id, &without_id, &requests[&0], &position.unwrap(), &bytes(&app)].map(hex), golden);
    assert!(decode::<Command>(&without_id).is_err());
    assert!(decode::<Request<usize>>(&[0; 6]).is_err());
}

#[test]
pub(super) fn the_first_request_of_protocol_2_brings_snapshots_and_rows_into_format_2() {
    let disk = Disk::default();
    let mut app = open(&disk).unwrap();
    let hex = |bytes: &Vec<u8>| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let mut stored = |id: &str, index, horizon| {
        let request = encode(&Request::new(id, 1_usize)).unwrap();
        app.apply(Stamp { index: LogIndex(index), horizon }.during(|| decode(&request)).unwrap()).unwrap();
        app.commit(b"p").unwrap();
        let Rows { position, requests, .. } = disk.lock().clone();
        [&requests[&0], &position.unwrap(), &bytes(&app)].map(hex)
    };
    let format_1 = [
        "026964eb9d9bdcaebabe97e1010103010178",
        "0c000000ff626c6b726166742d696473010001010170",
        "0c000000ff626c6b726166742d6964730300000001000112000000026964eb9d9bdcaebabe97e10101030101780100000001",
    ];
    assert_eq!(stored("id", 5, None), format_1);
    let format_2 = [
        "026964eb9d9bdcaebabe97e101010301017807",
        "0c000000ff626c6b726166742d696473020002010170",
        "0c000000ff626c6b726166742d6964730300000002000213000000026964eb9d9bdcaebabe97e101010301017807\
         13000000026965eb9d9bdcaebabe97e1010103020178070100000002",
    ];
    assert_eq!(stored("ie", 7, Some(LogIndex(3))), format_2);
    for app in [restored(in_memory(), &bytes(&app)).unwrap(), open(&disk).unwrap()] {
        assert_eq!(hex(&bytes(&app)), format_2[2]);
    }
}

#[test]
fn truncated_overlong_and_newer_snapshots_are_refused() {
    let mut app = in_memory();
    app.apply(request(1, 1)).unwrap();
    let mut snapshot = bytes(&app);
    assert!((16..snapshot.len()).all(|end| restored(in_memory(), &snapshot[..end]).is_err()));
    snapshot.push(0);
    assert!(restored(in_memory(), &snapshot).unwrap_err().to_string().contains("must read all"));
    snapshot[20] = 3;
    assert!(restored(in_memory(), &snapshot).unwrap_err().to_string().contains("a newer release"));
}

fn request(id: u64, padding: usize) -> Request<usize> {
    Request::since(0, id.to_string(), padding)
}

fn reply(count: u64) -> Result<(u64, String), RequestError> {
    Ok((count, String::new()))
}

fn single<A: App>(app: A, storage: &MemoryStorage) -> Builder<A> {
    RaftNode::builder(NodeId(1), app).members("1=a:1").in_memory(storage).transport(Network::new())
}

fn in_memory() -> Deduplicated<Counter> {
    Deduplicated::new(Counter::default())
}

fn open(disk: &Disk) -> io::Result<Deduplicated<Counter>> {
    let mut app = Deduplicated::new(Counter::on(disk));
    app.position().map(|_| app)
}

fn bytes(app: &impl App) -> Vec<u8> {
    let mut bytes = Vec::new();
    app.snapshot().write_to(&mut bytes).unwrap();
    bytes
}

fn restored<A: App>(mut app: A, mut bytes: &[u8]) -> io::Result<A> {
    app.restore(SnapshotReader::new(&mut bytes)).map(|()| app)
}

/// Counts its commands. A command is the length of the padding in its reply.
#[derive(Debug, Default)]
struct Counter {
    rows: Rows,
    disk: Option<Disk>,
    writes: usize,
}

type Disk = Arc<Mutex<Rows>>;

#[derive(Clone, Debug, Default)]
struct Rows {
    count: u64,
    position: Option<Vec<u8>>,
    requests: BTreeMap<u64, Vec<u8>>,
}

impl Counter {
    fn on(disk: &Disk) -> Self {
        Self { rows: disk.lock().clone(), disk: Some(Arc::clone(disk)), writes: 0 }
    }
}

impl App for Counter {
    type Command = usize;
    type Reply = (u64, String);

    fn apply(&mut self, padding: usize) -> (u64, String) {
        self.rows.count += 1;
        (self.rows.count, "x".repeat(padding))
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items([self.rows.count])
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|count| self.rows.count = count)
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        if self.disk.is_some() { Some(self) } else { None }
    }

    fn app_version(&self) -> u32 {
        3
    }

    fn command_version(padding: &usize) -> u32 {
        u32::from(*padding > 0)
    }
}

impl Database for Counter {
    fn position(&mut self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.rows.position.clone())
    }

    fn commit(&mut self, position: &[u8]) -> io::Result<()> {
        self.rows.position = Some(position.to_vec());
        *self.disk.as_ref().unwrap().lock() = self.rows.clone();
        Ok(())
    }

    fn sync(&mut self) -> io::Result<()> {
        Ok(())
    }

    fn request_table(&mut self) -> Option<&mut dyn RequestTable> {
        Some(self)
    }
}

impl RequestTable for Counter {
    fn load(&mut self) -> io::Result<Vec<(u64, Vec<u8>)>> {
        Ok(self.rows.requests.clone().into_iter().rev().collect())
    }

    fn store(&mut self, key: u64, record: Option<&[u8]>) -> io::Result<()> {
        self.writes += 1;
        match record {
            Some(record) => self.rows.requests.insert(key, record.to_vec()),
            None => self.rows.requests.remove(&key),
        };
        Ok(())
    }
}
