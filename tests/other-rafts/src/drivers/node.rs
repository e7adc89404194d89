//! Three `RaftNode`s in memory, as the guide starts them: with the default settings, on the in-process network.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use anyhow::{Context, Result};
use blockraft_raft::{App, MemoryStorage, Network, NodeId, RaftNode, Snapshot, SnapshotReader};
use bytes::Bytes;

use crate::drivers::{Group, Tally};

#[derive(Clone)]
pub(crate) struct Nodes {
    members: Arc<[RaftNode<Tally>]>,
    leader: RaftNode<Tally>,
}

impl App for Tally {
    type Command = Bytes;
    type Reply = ();

    fn apply(&mut self, command: Bytes) {
        Self::apply(self, &command);
    }

    fn snapshot(&self) -> Snapshot {
        Snapshot::of_items(self.read())
    }

    fn restore(&mut self, mut snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.0.iter().try_for_each(|count| snapshot.item().map(|stored| count.store(stored, Ordering::Relaxed)))
    }
}

impl Group for Nodes {
    async fn start(tallies: [Tally; 3]) -> Result<Self> {
        let network = Network::new();
        let mut members = Vec::new();
        for (id, tally) in (1..).zip(tallies) {
            let builder = RaftNode::builder(NodeId(id), tally).members("1=a:7000,2=b:7000,3=c:7000");
            members.push(builder.in_memory(&MemoryStorage::new()).transport(network.clone()).start().await?);
        }
        for member in &members {
            member.read(|_| ()).await?;
        }
        let leader = members.iter().find(|member| member.is_leader()).context("nobody leads")?.clone();
        Ok(Self { members: members.into(), leader })
    }

    async fn propose(&self, command: Bytes) -> Result<()> {
        Ok(self.leader.append_entry(command).await?)
    }

    async fn propose_many(&self, commands: Vec<Bytes>) -> Result<()> {
        self.leader.append_entries(commands).await?;
        Ok(())
    }

    async fn stop(self) -> Result<()> {
        for member in self.members.iter() {
            member.shutdown().await;
        }
        Ok(())
    }
}
