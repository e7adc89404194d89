//! `blockraft-raft-blocks` as of release 0.4.0, commit 6716dd11.

use std::fmt::Debug;
use std::io;
use std::sync::Arc;

use blockraft_blocks::Page;
use blockraft_raft::App;
use blockraft_raft_blocks::{Block, BlockStore, Blocks, Command, HashCode, MemoryStore, Multihash};
use serde::Serialize;
use serde::de::DeserializeOwned;

implements!([] Blocks: App<Command = Command, Reply = bool> + Debug + Send + Sync + Unpin);
implements!([] Command: Clone + Debug + Eq + Serialize + DeserializeOwned + Send + Sync + Unpin);

fn constructors(store: impl BlockStore) -> [Blocks; 3] {
    let shared: fn(Arc<dyn BlockStore>) -> Blocks = Blocks::shared;
    [Blocks::new(store), Blocks::new(MemoryStore::new()), shared(Arc::new(MemoryStore::new()))]
}

fn methods(blocks: &Blocks, hashes: impl IntoIterator<Item = Multihash>) {
    let _: fn(&Blocks, Multihash) -> io::Result<Option<Block>> = Blocks::get;
    let _: fn(&Blocks, Multihash) -> bool = Blocks::has;
    let _: fn(&Blocks) -> usize = Blocks::count;
    let _: fn(&Blocks, Option<Multihash>) -> io::Result<Page> = Blocks::untracked;
    let _: io::Result<()> = blocks.delete_untracked(hashes);
}

/// The auto traits of an `impl Trait` are part of the API.
fn list(blocks: &Blocks, after: Option<Multihash>) -> impl Iterator<Item = Multihash> + Send + Sync + Unpin {
    blocks.list(after)
}

fn commands() -> [Command; 2] {
    let block: blockraft_blocks::Block = Block::hash(HashCode::Sha2_256, "hello");
    [Command::Delete(*block.multihash()), Command::Put(block)]
}
