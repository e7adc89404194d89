//! An application whose snapshots fail, or that blocks or panics.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::io;
use std::sync::{Arc, mpsc};

use blockraft_driver::RaftConfig;
use blockraft_log::MemoryDisk;
use blockraft_transport::Network;
use blockraft_types::{Membership, NodeId};
use parking_lot::Mutex;
use tempfile::TempDir;
use tokio::sync::oneshot;
use tokio::time;

use crate::app::App;
use crate::applied::AppliedState;
use crate::builder::Builder;
use crate::error::ErrorKind;
use crate::node::RaftNode;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::state::{AppReplica, AppState};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::{MANY, TEST_TIMEOUT, assert_error, pass, soon, until};

struct Sum(u64, Arc<Mutex<Snapshots>>);

#[derive(Default)]
struct Snapshots {
    attempts: u32,
    broken: Option<fn() -> Snapshot>,
}

impl App for Sum {
    type Command = u64;
    type Reply = u64;

    fn apply(&mut self, number: u64) -> u64 {
        self.0 = self.0.checked_add(number).expect("the sum overflows");
        self.0
    }

    fn snapshot(&self) -> Snapshot {
        let mut snapshots = self.1.lock();
        snapshots.attempts += 1;
        snapshots.broken.map_or_else(|| Snapshot::of_items([self.0]), |broken| broken())
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        snapshot.item().map(|sum| self.0 = sum)
    }
}

fn builder(snapshots: &Arc<Mutex<Snapshots>>) -> Builder<Sum> {
    let builder = RaftNode::builder(NodeId(1), Sum(0, Arc::clone(snapshots))).members("1=a:7").bootstrap();
    builder.config(RaftConfig::default().with_max_log_entries(16)).transport(Network::new())
}

#[tokio::test(start_paused = true)]
async fn a_failed_snapshot_keeps_the_log_and_is_retried_with_backoff() {
    let failures: [fn() -> Snapshot; 3] = [
        || Snapshot::of_bytes(|out| out.write_all(b"half").and(Err(io::Error::other("broken")))),
        || Snapshot::of_bytes(|_| panic!("broken")),
        || panic!("broken"),
    ];
    for broken in failures.map(Some) {
        let snapshots = Arc::new(Mutex::new(Snapshots { attempts: 0, broken }));
        let storage = MemoryStorage::new();
        let start = async || builder(&snapshots).in_memory(&storage).start().await.unwrap();
        let node = start().await;
        for _ in 0..MANY {
            node.append_entry(1).await.unwrap();
        }
        pass(10_000).await;
        assert_eq!(snapshots.lock().attempts, 4, "at once, and after 1, 3 and 7 seconds");
        assert_error(&node.snapshot().await.unwrap_err(), ErrorKind::Failed, "broken");
        assert_error(&node.compare_replicas().await.unwrap_err(), ErrorKind::Failed, "broken");
        assert_eq!(node.append_entry(0).await.unwrap(), MANY);
        node.shutdown().await;

        let node = start().await;
        pass(2_000).await;
        assert!(node.stats().log_size > MANY);
        snapshots.lock().broken = None;
        until(|| node.stats().log_size == 0).await;
        node.shutdown().await;
        assert_eq!(start().await.read(|sum| sum.0).await.unwrap(), MANY);
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_in_apply_is_reported_with_its_entry_and_message() {
    let node = builder(&Arc::default()).in_memory(&MemoryStorage::new()).start().await.unwrap();
    node.append_entry(1).await.unwrap();
    let entry = node.stats().last_applied.next();
    node.append_entry(u64::MAX).await.unwrap_err();
    let words = format!("entry {entry} can't be applied: the application panicked: the sum overflows");
    assert_error(&soon(node.stopped()).await, ErrorKind::Failed, &words);
}

/// The runtime has one thread, so a read that blocked it would never be released.
#[tokio::test]
async fn a_blocking_read_leaves_the_runtime_free_and_is_named_when_commands_time_out() {
    let directory = TempDir::new().unwrap();
    let builder = builder(&Arc::default()).config(RaftConfig::default().with_request_timeout(TEST_TIMEOUT));
    let node = builder.on_disk(directory.path(), |_| Ok(MemoryDisk::new().open())).start().await.unwrap();
    soon(node.wait_for(|_| Some(()))).await.unwrap();
    let (reading, is_reading) = oneshot::channel();
    let (release, released) = mpsc::channel();
    let read = node.read_blocking(move |sum| {
        reading.send(()).unwrap();
        released.recv_timeout(TEST_TIMEOUT).map(|()| sum.0)
    });
    let write = async {
        is_reading.await.unwrap();
        let expire = async {
            until(|| node.if_running().unwrap().state.busy_for().is_some()).await;
            until(|| node.if_running().unwrap().state.waits_for_reader.load(Ordering::Relaxed)).await;
            time::pause();
            time::advance(TEST_TIMEOUT).await;
            time::resume();
        };
        let (appended, ()) = tokio::join!(node.append_entry(7), expire);
        assert_error(&appended.unwrap_err(), ErrorKind::Unknown, "state machine has been busy");
        release.send(()).unwrap();
    };
    assert_eq!(tokio::join!(read, write).0.unwrap(), Ok(0));
    assert_eq!(node.read_blocking(|sum| sum.0).await.unwrap(), 7);
    assert!(!node.if_running().unwrap().state.waits_for_reader.load(Ordering::Relaxed));
    node.shutdown().await;
}

/// A backlog makes one slow change follow another without a pause.
#[test]
fn blocking_readers_get_a_turn_between_changes() {
    let state = AppState::new(true, None);
    state.set(Some(AppReplica { app: Sum(0, Arc::default()), applied: AppliedState::new(Membership::default()) }));
    let (begun, changes) = mpsc::channel();
    let slow_change = |replica: &mut AppReplica<Sum>| {
        replica.app.0 += 1;
        let has_reader = begun.send(replica.app.0).is_ok();
        let started = std::time::Instant::now();
        while started.elapsed() < Duration::from_millis(10) {
            std::thread::yield_now();
        }
        Ok(has_reader && replica.app.0 < 2_000)
    };
    let missed = std::thread::scope(|scope| {
        scope.spawn(|| while state.change(slow_change).unwrap() {});
        // Dropped at the end of this closure, which stops the writer.
        let changes = changes;
        let read_during_a_change = |_| {
            let next = changes.recv_timeout(TEST_TIMEOUT).expect("the reads took all changes");
            let running = changes.try_iter().last().unwrap_or(next);
            let mut seen = 0;
            let look = |sum: &Sum| {
                seen = sum.0;
                None
            };
            state.freeze_with(look).unwrap();
            seen - running
        };
        Vec::from_iter((0..150).map(read_during_a_change))
    });
    // The margin is for a reader that loses the CPU just before it asks for the lock.
    assert!(missed.iter().all(|&changes| changes <= 50), "the reads waited for {missed:?} further changes");
}
