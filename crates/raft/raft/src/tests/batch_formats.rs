//! The two formats of batches, and the protocol version that an application sees for each.

use std::io;
use std::sync::Arc;

use blockraft_transport::Network;
use blockraft_types::{BootNonce, LogIndex, NodeId, SessionSequenceNumber};
use parking_lot::Mutex;

use crate::app::App;
use crate::applied_protocol::applied_protocol;
use crate::batch::{self, BatchHeader, BatchId};
use crate::node::RaftNode;
use crate::snapshot::{Snapshot, SnapshotReader};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::soon;

#[test]
fn a_batch_of_format_2_keeps_its_bytes() {
    let id = BatchId { node: NodeId(2), boot: BootNonce(300), sequence: SessionSequenceNumber(3) };
    let header = BatchHeader { id, horizon: Some(LogIndex(400)) };
    let body = batch::encode(header, [b"ab".as_slice(), b""].into_iter());
    assert_eq!(format!("{body:x}"), "0202ac0203900302000000616200000000");
    assert_eq!(batch::decode(&body).unwrap().0, header);
    assert!((0..7).all(|end| batch::decode(&body[..end]).is_err()));
}

#[tokio::test(start_paused = true)]
async fn each_command_is_applied_with_the_protocol_of_its_batch_also_in_a_replay() {
    let storage = MemoryStorage::new();
    let (node, events) = start(&storage).await;
    let running = soon(node.caught_up()).await.unwrap();
    for (number, horizon) in [(1, None), (2, None), (3, Some(LogIndex::ZERO)), (4, None), (5, Some(LogIndex::ZERO))] {
        let id =
            BatchId { node: NodeId(1), boot: BootNonce(0), sequence: SessionSequenceNumber(100 + u64::from(number)) };
        let body = batch::encode(BatchHeader { id, horizon }, [[number].as_slice()].into_iter());
        running.driver.propose_in(node.current_term(), body).await.unwrap();
    }
    assert_eq!(*events.0.lock(), [(1, 1), (2, 1), (3, 2), (4, 1), (5, 2)]);
    drop(running);
    soon(node.shutdown()).await;

    let (node, events) = start(&storage).await;
    node.read(|_| ()).await.unwrap();
    assert_eq!(*events.0.lock(), [(1, 1), (2, 1), (3, 2), (4, 1), (5, 2)]);
}

#[tokio::test(start_paused = true)]
async fn a_new_group_enters_protocol_2_before_its_first_command() {
    let (node, events) = start(&MemoryStorage::new()).await;
    node.append_entry(1).await.unwrap();
    assert_eq!(*events.0.lock(), [(1, 2)]);
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_batch_formats_is_caught() {
    let bugs: [(&str, fn()); 2] = [
        ("Protocol2EnteredEarly", each_command_is_applied_with_the_protocol_of_its_batch_also_in_a_replay),
        ("BatchFormat2NeverWritten", a_new_group_enters_protocol_2_before_its_first_command),
    ];
    for (bug, test) in bugs {
        crate::mutations::choose(Some(bug));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {bug}");
    }
}

async fn start(storage: &MemoryStorage) -> (RaftNode<Events>, Events) {
    let events = Events::default();
    let builder = RaftNode::builder(NodeId(1), events.clone()).members("1=a:1").bootstrap();
    (builder.in_memory(storage).transport(Network::new()).start().await.unwrap(), events)
}

/// Records each command with its protocol version. Its snapshots fail, so a start replays the whole log.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<(u8, u32)>>>);

impl App for Events {
    type Command = u8;
    type Reply = ();

    fn apply(&mut self, command: u8) {
        self.0.lock().push((command, applied_protocol()));
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Err(io::Error::other("no snapshots")))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Err(io::Error::other("no snapshots"))
    }
}
