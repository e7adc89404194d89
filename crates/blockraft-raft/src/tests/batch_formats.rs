//! The two formats of batches, and the place in the log at which a store enters protocol 2.

use std::io;
use std::sync::Arc;

use blockraft_transport::Network;
use blockraft_types::{BootNonce, LogIndex, NodeId, Sequence};
use bytes::Bytes;
use parking_lot::Mutex;

use crate::app::App;
use crate::batch::{self, BatchId, Header};
use crate::external::attachment::Attachment;
use crate::external::peers::Peers;
use crate::external::report::{BlockHealth, StoreReport};
use crate::external::store::{ExternalStore, Repairer, SnapshotPurpose, StoreFuture};
use crate::node::RaftNode;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::soon;

#[test]
fn a_batch_of_format_2_keeps_its_bytes() {
    let id = BatchId { node: NodeId(2), boot: BootNonce(300), sequence: Sequence(3) };
    let header = Header { id, horizon: Some(LogIndex(400)) };
    let body = batch::encode(header, [b"ab".as_slice(), b""].into_iter());
    assert_eq!(format!("{body:x}"), "0202ac0203900302000000616200000000");
    assert_eq!(batch::decode(&body).unwrap().0, header);
    assert!((0..7).all(|end| batch::decode(&body[..end]).is_err()));
}

#[tokio::test(start_paused = true)]
async fn a_store_enters_protocol_2_before_the_first_batch_of_format_2_also_in_a_replay() {
    let storage = MemoryStorage::new();
    let (node, events) = start(&storage).await;
    let running = soon(node.caught_up()).await.unwrap();
    for (number, horizon) in [(1, None), (2, None), (3, Some(LogIndex::ZERO)), (4, None), (5, Some(LogIndex::ZERO))] {
        let id = BatchId { node: NodeId(1), boot: BootNonce(0), sequence: Sequence(100 + u64::from(number)) };
        let body = batch::encode(Header { id, horizon }, [[number].as_slice()].into_iter());
        running.driver.propose_in(node.current_term(), body).await.unwrap();
    }
    assert_eq!(*events.0.lock(), [1, 2, ENTERED, 3, 4, 5]);
    drop(running);
    soon(node.shutdown()).await;

    let (node, events) = start(&storage).await;
    node.read(|_| ()).await.unwrap();
    assert_eq!(*events.0.lock(), [1, 2, ENTERED, 3, 4, 5]);
}

#[tokio::test(start_paused = true)]
async fn a_new_group_enters_protocol_2_before_its_first_command() {
    let (node, events) = start(&MemoryStorage::new()).await;
    node.append_entry(1).await.unwrap();
    assert_eq!(*events.0.lock(), [ENTERED, 1]);
}

#[cfg(seeded_bugs)]
#[test]
fn each_injected_bug_of_batch_formats_is_caught() {
    let bugs: [(&str, fn()); 2] = [
        ("Protocol2EnteredEarly", a_store_enters_protocol_2_before_the_first_batch_of_format_2_also_in_a_replay),
        ("BatchFormat2NeverWritten", a_new_group_enters_protocol_2_before_its_first_command),
    ];
    for (bug, test) in bugs {
        crate::planted::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

async fn start(storage: &MemoryStorage) -> (RaftNode<Events>, Events) {
    let events = Events::default();
    let builder = RaftNode::builder(NodeId(1), events.clone()).members("1=a:1").bootstrap();
    (builder.in_memory(storage).transport(Network::new()).start().await.unwrap(), events)
}

/// An application and its store, which record the commands and the switch. Its snapshots fail, so a start replays the whole log.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<u8>>>);

const ENTERED: u8 = 0;

impl App for Events {
    type Command = u8;
    type Reply = ();

    fn apply(&mut self, command: u8) {
        self.0.lock().push(command);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Err(io::Error::other("no snapshots")))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Err(io::Error::other("no snapshots"))
    }

    fn repairer(&self) -> Option<Repairer> {
        Some(Repairer(Arc::new(self.clone())))
    }
}

impl ExternalStore for Events {
    fn objection(&self, _: &crate::NewMember) -> io::Result<Option<String>> {
        Ok(None)
    }

    fn attach(&self, _: Attachment) -> io::Result<()> {
        Ok(())
    }

    fn run(&self, _: Arc<Peers>) -> StoreFuture<io::Error> {
        Box::pin(core::future::pending())
    }

    fn respond(&self, _: Vec<u8>) -> StoreFuture<Bytes> {
        Box::pin(core::future::pending())
    }

    fn report(&self) -> StoreReport {
        StoreReport::of_peer(BlockHealth::default(), 0, None)
    }

    fn recheck_lost(&self) {}

    fn is_readable(&self) -> bool {
        true
    }

    fn snapshot_for(&self, _: SnapshotPurpose) -> Option<Snapshot> {
        None
    }

    fn enter_protocol_2(&self) -> io::Result<()> {
        self.0.lock().push(ENTERED);
        Ok(())
    }

    fn accept(&self) -> io::Result<()> {
        Ok(())
    }

    fn stop(&self) {}

    fn finish(&self, _: Arc<Peers>) -> StoreFuture<()> {
        Box::pin(async {})
    }
}
