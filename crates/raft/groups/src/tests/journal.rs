//! An application that keeps its commands, and members that run it.

use std::io;

use blockraft_raft::{App, Builder, MemoryStorage, RaftNode, Snapshot, SnapshotReader};
use blockraft_types::NodeId;

use crate::host::HostId;
use crate::tests::line::address;

#[derive(Debug, Default)]
pub(crate) struct Journal(pub(crate) Vec<String>);

impl App for Journal {
    type Command = String;
    type Reply = ();

    fn apply(&mut self, text: String) {
        self.0.push(text);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.0.clone())
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0 = snapshot.items().collect::<io::Result<_>>()?;
        Ok(())
    }
}

/// A member in memory, of a group whose members 1 to `size` run on the hosts with the same ids.
pub(crate) fn member(id: u64, size: u64) -> Builder<Journal> {
    let list = Vec::from_iter((1..=size).map(|id| format!("{id}={}", address(HostId(id))))).join(",");
    RaftNode::builder(NodeId(id), Journal::default()).members(list).in_memory(&MemoryStorage::new())
}
