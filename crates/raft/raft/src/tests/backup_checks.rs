//! What a backup checks before it replaces a file, and where it refuses to write.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::{Arc, mpsc};

use blockraft_log::MemoryDisk;
use blockraft_platform::{DataPathGuard, is_allocated};
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::oneshot;

use crate::applied::AppliedState;
use crate::backup::{self, BackupScope};
use crate::error::ErrorKind;
use crate::schema::{MemberTypeSchema, TypeCheckMode};
use crate::storage::checked_file::{CHECKSUM_BYTES, WRITE_BYTES};
use crate::storage::files::{RECEIVED, TEMPORARY};
use crate::storage::volume::keep_reserve;
use crate::tests::group::{TEST_TIMEOUT, assert_error, soon};
use crate::{App, Builder, MemoryStorage, Network, RaftConfig, RaftNode, Snapshot, SnapshotReader};

/// An application whose next snapshot a test supplies.
#[derive(Clone, Default)]
struct Scripted(Arc<Mutex<Option<Snapshot>>>);

impl App for Scripted {
    type Command = ();
    type Reply = ();

    fn apply(&mut self, (): ()) {}

    fn snapshot(&self) -> Snapshot {
        self.0.lock().take().unwrap_or_else(|| Snapshot::of_items([1_u8]))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}

fn builder(app: &Scripted) -> Builder<Scripted> {
    let config = RaftConfig::default().with_request_timeout(TEST_TIMEOUT);
    RaftNode::builder(NodeId(1), app.clone()).members("1=a:1").config(config).transport(Network::new()).bootstrap()
}

/// Such a member writes a backup on the caller's thread, which is the one that has a mutation.
async fn in_memory(app: &Scripted) -> RaftNode<Scripted> {
    builder(app).in_memory(&MemoryStorage::new()).start().await.unwrap()
}

async fn on_disk(directory: PathBuf) -> RaftNode<Scripted> {
    builder(&Scripted::default()).on_disk(directory, |_| Ok(MemoryDisk::new().open())).start().await.unwrap()
}

fn unfinished_files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.to_string_lossy().ends_with(TEMPORARY)).collect()
}

#[tokio::test]
async fn a_backup_that_does_not_read_back_replaces_nothing() {
    let root = TempDir::new().unwrap();
    let path = root.path().join("backup");
    let app = Scripted::default();
    let node = in_memory(&app).await;
    node.backup(&path).await.unwrap();
    let earlier = fs::read(&path).unwrap();
    let directory = root.path().to_owned();
    *app.0.lock() = Some(Snapshot::of_bytes(move |out| {
        out.write_all(&vec![1; 2 * WRITE_BYTES])?;
        File::options().write(true).open(&unfinished_files(&directory)[0])?.write_all(b"damage")
    }));
    assert_error(&node.backup(&path).await.unwrap_err(), ErrorKind::Failed, "can't be read back");
    assert!(fs::read(&path).unwrap() == earlier && unfinished_files(root.path()).is_empty());
    node.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_snapshot_that_ends_because_its_member_stops_replaces_nothing() {
    let root = TempDir::new().unwrap();
    let path = root.path().join("backup");
    let app = Scripted::default();
    let node = in_memory(&app).await;
    node.backup(&path).await.unwrap();
    let earlier = fs::read(&path).unwrap();
    let (begin, begun) = oneshot::channel();
    let (end, ended) = mpsc::channel::<()>();
    *app.0.lock() = Some(Snapshot::of_bytes(move |_| {
        begin.send(()).unwrap();
        ended.recv().unwrap_err();
        Ok(())
    }));
    let state = Arc::clone(&node.caught_up().await.unwrap().state);
    let stopping = node.clone();
    let stop = tokio::spawn(async move {
        begun.await.unwrap();
        let release = async {
            while !state.is_stopping() {
                tokio::task::yield_now().await;
            }
            drop(end);
        };
        tokio::join!(stopping.shutdown(), release);
    });
    assert_eq!(soon(node.backup(&path)).await.unwrap_err().kind(), ErrorKind::Stopped);
    stop.await.unwrap();
    assert!(fs::read(&path).unwrap() == earlier && unfinished_files(root.path()).is_empty());
}

#[tokio::test]
async fn no_backup_is_written_into_the_data_of_any_member() {
    let root = TempDir::new().unwrap();
    let root = root.path();
    let node = in_memory(&Scripted::default()).await;
    let running = on_disk(root.join("raft")).await;
    on_disk(root.join("stopped")).await.shutdown().await;
    fs::create_dir(root.join("raft/inner")).unwrap();
    fs::create_dir(root.join("store")).unwrap();
    let _store = DataPathGuard::mark(&root.join("store")).unwrap();
    let paths = ["raft/blocks.redb", "raft/inner/backup", "store/../raft/backup", "stopped/snapshot", "store/x"];
    #[cfg(unix)]
    std::os::unix::fs::symlink("raft", root.join("link")).unwrap();
    let through_link = cfg!(unix).then_some("link/backup");
    for path in paths.into_iter().chain(through_link).map(|path| root.join(path)) {
        assert_error(&node.backup(&path).await.unwrap_err(), ErrorKind::Invalid, "outside its directory");
        assert!(!path.exists());
    }
    node.backup(root.join("raft.backup")).await.unwrap();
    running.shutdown().await;
}

#[test]
fn a_reserve_that_takes_no_space_is_refilled() {
    let root = TempDir::new().unwrap();
    let reserve = root.path().join("reserve");
    File::create(&reserve).unwrap().set_len(8 << 20).unwrap();
    assert!(!is_allocated(&reserve, 8 << 20));
    keep_reserve(&reserve);
    assert!(is_allocated(&reserve, 8 << 20));
}

#[test]
fn a_backup_without_blocks_differs_from_a_full_one_only_in_its_format_number() {
    let (files, _) = MemoryStorage::new().open();
    let schema = MemberTypeSchema::new(&Scripted::default(), TypeCheckMode::On, Vec::new());
    let applied = AppliedState::new(Membership::default());
    let [full, without_blocks] = [BackupScope::All, BackupScope::WithoutBlocks].map(|content| {
        files.remove(RECEIVED).unwrap();
        let append = |bytes: &[u8]| files.append(RECEIVED, bytes);
        backup::encode(&append, content, &applied, 7, Snapshot::of_items([1_u8]), &schema).unwrap();
        let (_, version, body) = backup::open(files.as_ref()).unwrap();
        assert_eq!((version, io::read_to_string(body).unwrap().as_str()), (7, "\x01\0\0\0\x01"));
        let bytes = files.read(RECEIVED).unwrap();
        bytes[..bytes.len() - CHECKSUM_BYTES].to_vec()
    });
    assert_eq!(without_blocks.strip_prefix(b"blkraft\x04").unwrap(), full.strip_prefix(b"blkraft\x03").unwrap());
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_a_backup_check_is_caught() {
    for (mutation, test) in [
        ("BackupNotReadBack", a_backup_that_does_not_read_back_replaces_nothing as fn()),
        ("BackupOutlastsStop", a_snapshot_that_ends_because_its_member_stops_replaces_nothing),
        ("BackupWrittenIntoData", no_backup_is_written_into_the_data_of_any_member),
        ("SparseReserveKept", a_reserve_that_takes_no_space_is_refilled),
    ] {
        crate::mutations::choose(Some(mutation));
        let caught = std::panic::catch_unwind(test);
        crate::mutations::choose(None);
        assert!(caught.is_err(), "nothing catches {mutation}");
    }
}
