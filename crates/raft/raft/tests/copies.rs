//! How often the members of a group copy a large command.
//!
//! A binary of its own, because it replaces the allocator. All members run on the test's thread, with a transport and a log
//! that share their bytes. Each copy needs new memory, so the allocated bytes tell the number of copies.

use core::time::Duration;
use std::io;

use blockraft_raft::{App, MemoryStorage, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use tokio::runtime::Builder;
use tokio::time::sleep;

#[test]
fn a_large_command_is_copied_once_at_each_end_of_two_links() {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let network = Network::new();
    let nodes = [1, 2, 3].map(|id| {
        let builder = RaftNode::builder(NodeId(id), Length).members("1=a:1,2=b:1,3=c:1").transport(network.clone());
        runtime.block_on(builder.in_memory(&MemoryStorage::new()).start()).unwrap()
    });
    let append = |node: &RaftNode<Length>, text: String| {
        runtime.block_on(async {
            node.append_entry(text).await.unwrap();
            // In this virtual time, the other members apply the command.
            sleep(Duration::from_millis(200)).await;
        });
    };
    for node in &nodes {
        append(node, String::new());
        let text = "x".repeat(BYTES);
        let allocated = allocation_counter::measure(|| append(node, text)).bytes_total;
        assert_eq!(allocated / BYTES as u64, ENCODING + LINKS + DECODING, "{allocated} bytes at {node:?}");
    }
}

struct Length;

impl App for Length {
    type Command = String;
    type Reply = usize;

    fn apply(&mut self, text: String) -> usize {
        text.len()
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_bytes(|_| Ok(()))
    }

    fn restore(&mut self, _: SnapshotReader<'_>) -> io::Result<()> {
        Ok(())
    }
}

const BYTES: usize = 1 << 20;

/// The encoding, and the test decoding.
const ENCODING: u64 = 2;

/// On each of two links, the splitting into parts and their reassembly.
const LINKS: u64 = 4;

/// The application's own string at each member.
const DECODING: u64 = 3;
