//! The state machine for a [`BlockStore`], whose key is a multihash.

use core::fmt;
use std::io;
use std::sync::Arc;

use blockraft_blocks::store::{LIST_LIMIT_MAX, PutOutcome};
use blockraft_blocks::{Block, BlockStore, Lookup, Multihash, Page};
use blockraft_raft::{App, BlockRepairer, Database, ExternalData, LogIndex, Snapshot, SnapshotReader};
use blockraft_table::Table;
use bytes::Bytes;

use crate::backend::{BlockEffect, BlockStoreBackend, UnreadableBlocks, store_failed};
use crate::command::{Command, parse_put};
use crate::database::DatabaseHandle;
use crate::key::Key;
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::KeySet;
use crate::tracker::facts::CopySet;

/// The [`App`] that replicates a [`BlockStore`]. For a store that is keyed by CID, use [`CidBlocks`](crate::CidBlocks).
///
/// The replicated state is the set of blocks that commands have put and not deleted. Replies and reads depend on that
/// set alone, so the store may hold [other blocks](Self::untracked). Give each member its own store, and delete
/// replicated blocks only by commands. The store's calls run in the context of the tokio runtime in which the value was
/// created, if there is one. A failed write stops the member, unless the store is only full.
///
/// # Panics
///
/// A direct call of `apply` panics if the store refuses a write. The member also panics instead of deadlocking if the
/// store has to wait while an `in_memory` member runs on a current-thread runtime.
#[doc(alias = "ReplicatedBlockStore")]
pub struct Blocks(pub(crate) DatabaseHandle<Arc<dyn BlockStore>>);

impl Blocks {
    /// Replicates a store that may lose its blocks, like [`CidBlocks::volatile`](crate::CidBlocks::volatile).
    #[must_use]
    pub fn new(store: impl BlockStore) -> Self {
        Self::shared(Arc::new(store))
    }

    /// As [`new`](Self::new), for a caller that keeps its own reference to the store, for example to close the store
    /// after the shutdown.
    #[must_use]
    pub fn shared(store: Arc<dyn BlockStore>) -> Self {
        Self(DatabaseHandle(BlockStoreReplica::volatile(store)))
    }

    /// Replicates a store on disk without a second copy, like [`CidBlocks::durable`](crate::CidBlocks::durable).
    ///
    /// An existing member can switch from [`new`](Self::new) at a restart.
    #[must_use]
    pub fn durable(store: Arc<dyn BlockStore>) -> Self {
        Self(DatabaseHandle(BlockStoreReplica::durable(store)))
    }

    /// As [`durable`](Self::durable), with the replicated block list in `table`, like
    /// [`CidBlocks::on_disk`](crate::CidBlocks::on_disk).
    ///
    /// # Errors
    /// The table failed, or contains data other than this block list.
    pub fn on_disk(store: Arc<dyn BlockStore>, table: impl Table) -> io::Result<Self> {
        Ok(Self(DatabaseHandle(BlockStoreReplica::open(store, Arc::new(table))?)))
    }

    /// Reads and verifies this member's copy of a replicated block. It waits for the store, so call it in
    /// `RaftNode::read_blocking`.
    ///
    /// # Errors
    /// The store failed, or the copy is damaged or missing ([`io::ErrorKind::InvalidData`]). The block is then repaired
    /// in the background.
    pub fn get(&self, multihash: Multihash) -> io::Result<Option<Block>> {
        self.has(multihash).then(|| self.0.read_blocking(&key(&multihash))).transpose()
    }

    /// As [`get`](Self::get), but as a future that also waits for a repair, like
    /// [`CidBlocks::get`](crate::CidBlocks::get).
    ///
    /// # Errors
    /// Neither this member nor a connected one has an intact copy. Once the member has stopped, the future doesn't keep
    /// the store open, and its error contains a [`blockraft_raft::Error`] of the kind `Stopped`.
    pub fn fetch(&self, multihash: Multihash) -> impl Future<Output = io::Result<Option<Block>>> + Send + use<> {
        self.0.fetch(&key(&multihash))
    }

    /// Whether a block is replicated.
    #[must_use]
    pub fn has(&self, multihash: Multihash) -> bool {
        self.0.has(&key(&multihash))
    }

    /// The number of replicated blocks.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.count()
    }

    /// The replicated blocks in the order of their multihashes, beginning after the cursor `after`.
    pub fn list(&self, after: Option<Multihash>) -> impl Iterator<Item = Multihash> {
        self.0.list(KeySet::Listed, after.as_ref().map(key))
    }

    /// See [`CidBlocks::missing_blocks`](crate::CidBlocks::missing_blocks).
    #[must_use]
    pub fn missing_blocks(&self) -> Option<usize> {
        self.0.missing_blocks()
    }

    /// See [`CidBlocks::list_missing`](crate::CidBlocks::list_missing).
    pub fn list_missing(&self, after: Option<Multihash>) -> impl Iterator<Item = Multihash> {
        self.0.list(KeySet::Missing, after.as_ref().map(key))
    }

    /// A page of the blocks in this member's store that aren't replicated. Even an empty page may have a next one.
    ///
    /// These were stored without a command, or remain from deletes that the member missed. Blocks that it is about to delete
    /// by itself aren't among them.
    ///
    /// # Errors
    /// The store failed.
    pub fn untracked(&self, after: Option<Multihash>) -> io::Result<Page> {
        let list = async { self.0.store.list(after, LIST_LIMIT_MAX).await };
        let mut page = self.0.wait(list).map_err(|error| store_failed(&error))?;
        let view = self.0.view();
        let is_tracked =
            |key: &Key| view.is_listed(key).unwrap_or(true) || view.is_in(CopySet::Deleted, key).unwrap_or(true);
        page.entries.retain(|listed| !is_tracked(&key(&listed.multihash)));
        self.0.owner.list_failure.check().map(|()| page)
    }

    /// Deletes blocks from this member's store, and skips those that are replicated.
    ///
    /// # Errors
    /// The store failed, or it wasn't empty at the first start, and you haven't called
    /// [`give_up_untracked`](Self::give_up_untracked).
    pub fn delete_untracked(&self, multihashes: impl IntoIterator<Item = Multihash>) -> io::Result<()> {
        self.0.delete_untracked(multihashes.into_iter().map(|multihash| key(&multihash)))
    }

    /// See [`CidBlocks::give_up_untracked`](crate::CidBlocks::give_up_untracked).
    ///
    /// # Errors
    /// The store or the member's directory failed.
    pub fn give_up_untracked(&self) -> io::Result<()> {
        self.0.give_up_untracked()
    }
}

impl App for Blocks {
    type Command = Command;
    type Reply = bool;

    fn apply(&mut self, command: Command) -> bool {
        self.0.apply_one(command)
    }

    fn apply_batch(&mut self, commands: &mut dyn Iterator<Item = (LogIndex, Command)>) -> io::Result<Vec<bool>> {
        self.0.apply(commands.map(|(_, command)| command)).map_err(needs_restart)
    }

    fn snapshot(&self) -> Snapshot {
        self.0.snapshot(None)
    }

    fn restore(&mut self, snapshot: SnapshotReader<'_>) -> io::Result<()> {
        self.0.restore(snapshot)
    }

    fn local_snapshot(&self) -> Option<Snapshot> {
        self.0.local_snapshot()
    }

    fn fingerprint(&self) -> Snapshot {
        self.0.snapshot(Some(Arc::default()))
    }

    fn external_data(&self) -> Option<ExternalData<Self, Self::Command>> {
        Some(ExternalData::new(self.0.external()))
    }

    fn repairer(&self) -> Option<BlockRepairer> {
        Some(self.0.repairer())
    }

    fn database(&mut self) -> Option<&mut dyn Database> {
        self.0.database()
    }
}

impl fmt::Debug for Blocks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Blocks").field("count", &self.count()).finish_non_exhaustive()
    }
}

fn key(multihash: &Multihash) -> Key {
    Key::new(multihash.as_bytes())
}

impl BlockStoreBackend for Arc<dyn BlockStore> {
    type Id = Multihash;
    type Block = Block;
    type Command = Command;

    const SNAPSHOT_FORMAT: u8 = 1;

    fn parse(key: &Key) -> io::Result<Multihash> {
        Multihash::from_bytes(key.as_bytes()).map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
    }

    fn verify_many(blocks: Vec<(Multihash, Bytes)>) -> Vec<Option<Block>> {
        Block::verify_many(blocks).into_iter().map(Result::ok).collect()
    }

    fn verify_all(_: &[Command]) -> io::Result<()> {
        Ok(())
    }

    fn parse_put(command: &[u8]) -> Option<(Multihash, &[u8])> {
        parse_put(command)
    }

    fn verify(multihash: Multihash, bytes: Bytes) -> Option<Block> {
        Block::verify(multihash, bytes).ok()
    }

    fn copy(block: Block) -> Option<Block> {
        block.with_copy(Bytes::copy_from_slice(block.bytes()))
    }

    fn with_key(block: Block, _: &Key) -> io::Result<Block> {
        Ok(block)
    }

    fn bytes(block: &Block) -> &Bytes {
        block.bytes()
    }

    fn put_command(block: Block) -> Command {
        Command::Put(block)
    }

    fn delete_command(multihash: Multihash) -> Command {
        Command::Delete(multihash)
    }

    fn split(command: Command) -> (Key, BlockEffect<Block>) {
        match command {
            Command::Put(block) => (key(block.multihash()), BlockEffect::Put(block)),
            Command::Delete(multihash) => (key(&multihash), BlockEffect::Delete),
        }
    }

    fn adds_blocks(command: &Command) -> bool {
        matches!(command, Command::Put(_))
    }

    fn is_decodable(_: &Command) -> bool {
        true
    }

    async fn get(&self, multihash: Multihash) -> io::Result<Option<Block>> {
        Ok(match (**self).get(multihash).await.map_err(|error| store_failed(&error))? {
            Lookup::Present(block) if *block.multihash() == multihash => Some(block),
            Lookup::Present(_) | Lookup::Absent | Lookup::Damaged => None,
        })
    }

    async fn has_many(&self, multihashes: &[Multihash]) -> io::Result<Vec<bool>> {
        (**self).has_many(multihashes).await.map_err(|error| store_failed(&error))
    }

    async fn put_logged(&self, blocks: &[Block]) -> io::Result<()> {
        (**self).put_many(blocks).await.map(drop).map_err(|error| store_failed(&error))
    }

    /// Deletes nothing: a [`BlockStore`] rewrites a copy once a read has found it damaged.
    async fn put_fetched(&self, blocks: &[Block]) -> io::Result<UnreadableBlocks> {
        let outcomes = (**self).put_many(blocks).await.map_err(|error| store_failed(&error))?;
        let mut damaged = Vec::new();
        let mut unreadable = UnreadableBlocks::new();
        for (index, (block, outcome)) in blocks.iter().zip(outcomes).enumerate() {
            if outcome == PutOutcome::Created {
                continue;
            }
            match BlockStoreBackend::get(self, *block.multihash()).await {
                Ok(Some(_)) => {}
                Ok(None) => damaged.push(block.clone()),
                Err(error) => {
                    unreadable.insert(index, error);
                }
            }
        }
        if !damaged.is_empty() {
            (**self).put_many(&damaged).await.map_err(|error| store_failed(&error))?;
        }
        Ok(unreadable)
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> io::Result<()> {
        (**self).delete_many(multihashes).await.map(drop).map_err(|error| store_failed(&error))
    }

    /// The writes of a [`BlockStore`] are durable when they return.
    async fn flush(&self) -> io::Result<()> {
        Ok(())
    }

    async fn has_any(&self) -> Option<bool> {
        let page = (**self).list(None, 1).await.ok()?;
        if page.entries.is_empty() { page.next.is_none().then_some(false) } else { Some(true) }
    }

    async fn owner(&self) -> io::Result<Option<String>> {
        Ok(None)
    }

    async fn set_owner(&self, _: &str) -> io::Result<()> {
        Ok(())
    }
}
