//! Replicates a `BlockStore` of your own: three members in one process put and delete blocks.
//!
//! The blocks pass through the log, and a snapshot holds them all, which suits a store in memory. For a store on a disk,
//! give `Server::builder` of `blockraft-server` the `block_store` and the same `raft_config`.
#![expect(clippy::print_stdout, reason = "an example reports its steps")]

use std::io;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_blocks::{Block, BlockStore, HashCode, Lookup, MemoryStore, Multihash};
use blockraft_raft::{App, MemoryStorage, Network, NodeId, RaftConfig, RaftNode, Snapshot, SnapshotReader};
use futures::executor::block_on;
use serde::{Deserialize, Serialize};

#[tokio::main]
async fn main() -> Result<()> {
    let (peers, network, mut nodes) = ("1=a:7000,2=b:7000,3=c:7000", Network::new(), Vec::new());
    let config = RaftConfig::default().with_heartbeat_interval(Duration::from_millis(20));
    for id in 1..=3 {
        let builder = RaftNode::builder(NodeId(id), Blocks(MemoryStore::new())).members(peers).config(config);
        nodes.push(builder.in_memory(&MemoryStorage::new()).transport(network.clone()).start().await?);
    }

    let kept = nodes[0].append_entry(Command::Put("kept".into())).await?;
    let deleted = nodes[1].append_entry(Command::Put("deleted".into())).await?;
    nodes[2].append_entry(Command::Delete(deleted)).await?;

    for node in &nodes {
        let present = node.read(|blocks| block_on(blocks.0.has_many(&[kept, deleted]))).await??;
        ensure!(present == [true, false], "{node:?} has other blocks");
        println!("{}", serde_json::to_string(&node.stats())?);
    }
    Ok(())
}

/// A store that begins empty, and that only commands change.
struct Blocks<S>(S);

#[derive(Serialize, Deserialize)]
enum Command {
    Put(Vec<u8>),
    Delete(Multihash),
}

impl<S: BlockStore> App for Blocks<S> {
    type Command = Command;
    type Reply = Multihash;

    fn apply(&mut self, command: Command) -> Multihash {
        // After an error as a reply, this store would differ from the others.
        self.write(command).expect("a member whose store fails has to stop")
    }

    fn snapshot(&self) -> Snapshot {
        match self.all() {
            Ok(blocks) => Snapshot::of_items(blocks.into_iter().map(|block| block.bytes().to_vec())),
            Err(error) => Snapshot::of_bytes(|_| Err(io::Error::other(error))),
        }
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        for old in self.all().map_err(io::Error::other)? {
            self.write(Command::Delete(*old.multihash()))?;
        }
        snapshot.items().try_for_each(|bytes| self.write(Command::Put(bytes?)).map(drop))
    }
}

impl<S: BlockStore> Blocks<S> {
    fn write(&self, command: Command) -> io::Result<Multihash> {
        let written = match command {
            Command::Put(bytes) => {
                let block = Block::hash(HashCode::Sha2_256, bytes);
                block_on(self.0.put(block.clone())).map(|_| *block.multihash())
            }
            Command::Delete(multihash) => block_on(self.0.delete(multihash)).map(|_| multihash),
        };
        written.map_err(io::Error::other)
    }

    fn all(&self) -> Result<Vec<Block>> {
        let mut blocks = Vec::<Block>::new();
        loop {
            let page = block_on(self.0.list(blocks.last().map(|last| *last.multihash()), LIST_LIMIT_MAX))?;
            for listed in page.entries {
                let Lookup::Present(block) = block_on(self.0.get(listed.multihash))? else {
                    bail!("the block {} is damaged", listed.multihash);
                };
                blocks.push(block);
            }
            if page.next.is_none() {
                return Ok(blocks);
            }
        }
    }
}

#[test]
fn all_members_follow_puts_and_deletes() -> Result<()> {
    main()
}

#[test]
fn a_snapshot_of_several_pages_replaces_all_blocks() -> Result<()> {
    let (mut source, mut target, mut bytes) = (Blocks(MemoryStore::new()), Blocks(MemoryStore::new()), Vec::new());
    for number in 0..=LIST_LIMIT_MAX {
        source.apply(Command::Put(number.to_string().into()));
    }
    target.apply(Command::Put("old".into()));
    source.snapshot().write_to(&mut bytes)?;
    target.restore(SnapshotReader::new(&mut &bytes[..]))?;
    assert_eq!((target.all()?, block_on(target.0.count())?), (source.all()?, LIST_LIMIT_MAX as u64 + 1));
    Ok(())
}
