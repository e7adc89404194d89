//! The state machine for a [`CidStore`].

use core::fmt;
use std::io;
use std::sync::Arc;

use blockraft_blocks::CidStore;
use blockraft_raft::{App, BlockRepairer, Database, ExternalData, LogIndex, Snapshot, SnapshotReader};
use blockraft_table::Table;
use bytes::Bytes;
use cid::Cid;
use futures::stream::{self, Stream, StreamExt, TryStreamExt};

use crate::backend::{BlockEffect, BlockStoreBackend, UnreadableBlocks, store_failed, with_causes};
use crate::cid_command::{Action, CidCommand, IDENTITY, parse_cid, parse_put, verify, verify_all, verify_each};
use crate::database::DatabaseHandle;
use crate::key::Key;
use crate::replica::{BlockStoreReplica, needs_restart};
use crate::rows::KeySet;

/// The [`App`] that replicates a [`CidStore`]. [`BlockNode`](crate::BlockNode) provides the methods to call on a
/// member, and [`CidCommand`] the commands behind them.
///
/// The replicated state is the set of blocks that commands have put and not deleted. Replies and reads depend on that
/// set alone, so the store may hold other blocks too. Give each member its own store, and delete replicated blocks only
/// by commands. The store's calls run in the context of the tokio runtime in which the value was created, if there is
/// one. A failed write stops the member, unless the store is only full.
///
/// # Panics
///
/// A direct call of `apply` panics if the store refuses a write. The member also panics instead of deadlocking if the
/// store has to wait while an `in_memory` member runs on a current-thread runtime.
#[doc(alias = "ReplicatedBlockStore")]
pub struct CidBlocks<S: CidStore>(pub(crate) DatabaseHandle<CidBackend<S>>);

impl<S: CidStore> CidBlocks<S> {
    /// Replicates a store that keeps its blocks across restarts, once they are [flushed](CidStore::flush). The list of CIDs is
    /// in `table`, such as `RedbTable` of `blockraft-table-redb`, so neither memory nor a restart grows with the store.
    ///
    /// A restart continues from the last flush. If the store was emptied or rolled back, the member refills it from the others.
    /// The table belongs to the member's Raft directory: keep or delete them together. A member can switch to this constructor
    /// at a restart, but not back.
    ///
    /// # Errors
    /// The table failed, or contains data other than this replicated block list.
    pub fn on_disk(store: S, table: impl Table) -> io::Result<Self> {
        Ok(Self(DatabaseHandle(BlockStoreReplica::open(CidBackend(store), Arc::new(table))?)))
    }

    /// As [`on_disk`](Self::on_disk), with the list of CIDs in memory. Each compaction of the log writes the whole list to the
    /// member's directory.
    #[must_use]
    pub fn durable(store: S) -> Self {
        Self(DatabaseHandle(BlockStoreReplica::durable(CidBackend(store))))
    }

    /// Replicates a store that may lose its blocks, such as one in memory.
    ///
    /// The member's directory holds a copy of all blocks, which each start writes to the store. A member that was
    /// [`durable`](Self::durable) can't become volatile.
    #[must_use]
    pub fn volatile(store: S) -> Self {
        Self(DatabaseHandle(BlockStoreReplica::volatile(CidBackend(store))))
    }

    /// Reads and verifies a replicated block. A damaged or missing copy is first repaired from another member.
    ///
    /// Return the future from `RaftNode::read`, and await it afterwards. Commands continue meanwhile, and the result is
    /// still linearizable: `node.read(|blocks| blocks.get(&cid)).await?.await?`. So a block that is deleted meanwhile may be absent.
    ///
    /// # Errors
    /// Neither this member nor a connected one has an intact copy. Once the member has stopped, the future doesn't keep
    /// the store open, and its error contains a [`blockraft_raft::Error`] of the kind `Stopped`.
    pub fn get(&self, cid: &Cid) -> impl Future<Output = io::Result<Option<Bytes>>> + Send + use<S> {
        let inline = self.is_inline(cid).then(|| Bytes::copy_from_slice(cid.hash().digest()));
        let block = self.0.fetch(&key(cid));
        async { if inline.is_some() { Ok(inline) } else { Ok(block.await?.map(|(_, bytes)| bytes)) } }
    }

    /// Whether a block is replicated.
    #[must_use]
    pub fn has(&self, cid: &Cid) -> bool {
        self.is_inline(cid) || self.0.has(&key(cid))
    }

    /// Whether the group [ignores codecs](crate::BlockNode::ignore_codecs).
    #[must_use]
    pub fn ignores_codecs(&self) -> bool {
        self.0.view().rules().rules.ignores_codecs
    }

    /// Whether the block's bytes are taken from the CID itself (an identity hash) instead of the store.
    pub(crate) fn is_inline(&self, cid: &Cid) -> bool {
        cid.hash().code() == IDENTITY && self.0.view().rules().rules.looks_up_multihashes()
    }

    /// The number of replicated blocks.
    #[must_use]
    pub fn count(&self) -> usize {
        self.0.count()
    }

    /// The replicated blocks in the order of their CIDs' bytes, beginning after the cursor `after`.
    pub fn list(&self, after: Option<Cid>) -> impl Iterator<Item = Cid> {
        self.0.list(KeySet::Listed, after.as_ref().map(key))
    }

    /// The number of replicated blocks that this member has yet to store, or to verify, fetch and flush.
    ///
    /// `None` until a durable store has been checked after the start. That check reads no block, so it finds no
    /// damaged bytes. `RaftNode::compare_replicas` reads and repairs all blocks on every member.
    #[must_use]
    pub fn missing_blocks(&self) -> Option<usize> {
        self.0.missing_blocks()
    }

    /// The blocks that this member has yet to verify or fetch, in the order of [`list`](Self::list). Those that stay here have no
    /// intact copy on any connected member: put them again, or delete them.
    pub fn list_missing(&self, after: Option<Cid>) -> impl Iterator<Item = Cid> {
        self.0.list(KeySet::Missing, after.as_ref().map(key))
    }

    /// Deletes blocks from this member's store, and skips those that are replicated. Call it in
    /// `RaftNode::read_blocking` with the store's own listing, to reclaim the space of deletes that the store missed.
    ///
    /// A store misses deletes if it is rolled back, or was seeded with an old copy.
    ///
    /// ```rust
    /// # use blockraft_raft::RaftNode;
    /// # use blockraft_raft_blocks::{Cid, CidBlocks, CidStore};
    /// async fn reclaim(node: &RaftNode<CidBlocks<impl CidStore>>, all_stored: Vec<Cid>) -> anyhow::Result<()> {
    ///     Ok(node.read_blocking(|blocks| blocks.delete_untracked(all_stored)).await??)
    /// }
    /// ```
    ///
    /// # Errors
    /// The store failed, or an [adoption](crate::BlockNode::adopt) at this member is running. Until you call
    /// [`give_up_untracked`](Self::give_up_untracked), the call also fails if the store may have blocks that this member has
    /// never listed: if it wasn't [known to be empty](CidStore::has_any) at the first start, was replaced since, or has an
    /// unfinished adoption.
    pub fn delete_untracked(&self, cids: impl IntoIterator<Item = Cid>) -> io::Result<()> {
        self.0.delete_untracked(cids.into_iter().map(|cid| key(&cid)))
    }

    /// Declares that nobody needs the blocks in this member's store that aren't replicated, so that
    /// [`delete_untracked`](Self::delete_untracked) may delete them. Adopt those that you need first.
    ///
    /// Call it in `RaftNode::read_blocking`. It deletes nothing, and stays in effect until the member detects that its
    /// store was replaced.
    ///
    /// # Errors
    /// The store or the member's directory failed.
    pub fn give_up_untracked(&self) -> io::Result<()> {
        self.0.give_up_untracked()
    }
}

impl<S: CidStore> App for CidBlocks<S> {
    type Command = CidCommand<S>;
    type Reply = bool;

    fn apply(&mut self, command: CidCommand<S>) -> bool {
        self.0.apply_one(command)
    }

    fn apply_batch(&mut self, commands: &mut dyn Iterator<Item = (LogIndex, CidCommand<S>)>) -> io::Result<Vec<bool>> {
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

impl<S: CidStore> fmt::Debug for CidBlocks<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CidBlocks").field("count", &self.count()).finish_non_exhaustive()
    }
}

pub(crate) fn key(cid: &Cid) -> Key {
    Key::new(&cid.to_bytes())
}

pub(crate) struct CidBackend<S>(S);

impl<S: CidStore> CidBackend<S> {
    /// Reads a block without verifying it.
    pub(crate) async fn read(&self, cid: &Cid) -> io::Result<Option<Bytes>> {
        self.0.get(cid).await.map_err(|error| store_failed(&*error))
    }

    /// Fails if the store would reject the block.
    pub(crate) fn check_block(&self, cid: &Cid, bytes: &[u8]) -> io::Result<()> {
        self.0.check_block(cid, bytes).map_err(|error| {
            let text = with_causes(&format!("the block store doesn't accept block {cid}"), &*error);
            io::Error::new(io::ErrorKind::InvalidInput, text)
        })
    }

    /// Whether the store has each block, in order.
    pub(crate) fn has_each(&self, cids: impl Iterator<Item = Cid>) -> impl Stream<Item = io::Result<bool>> {
        let has = move |cid: Cid| async move { self.0.has(&cid).await.map_err(|error| store_failed(&*error)) };
        stream::iter(cids).map(has).buffered(CALLS_MAX)
    }

    /// Finds those of `blocks` whose existing copies in the store are damaged or unreadable. This must precede the put:
    /// many stores skip a put for a key that they already have, even if a power cut has torn its bytes, and a write
    /// buffer would hide the damage afterwards.
    async fn inspect(&self, blocks: &[(Cid, Bytes)]) -> BlockCopyInspection {
        // `None` if the store has no copy.
        let is_intact = |cid: Cid| async move {
            let may_be_present = self.0.has(&cid).await.unwrap_or(true);
            Ok(if may_be_present { Some(self.get(cid).await?.is_some()) } else { None })
        };
        let checks = stream::iter(blocks).map(|(cid, _)| is_intact(*cid));
        let results: Vec<io::Result<Option<bool>>> = checks.buffered(CALLS_MAX).collect().await;
        let mut inspection = BlockCopyInspection::default();
        for (index, result) in results.into_iter().enumerate() {
            match result {
                Ok(None) => {}
                Ok(Some(true)) => inspection.intact.push(index),
                Ok(Some(false)) => inspection.damaged.push(index),
                Err(error) => {
                    inspection.unreadable.insert(index, error);
                }
            }
        }
        inspection
    }

    /// Deletes the `doubtful` copies, and then puts `blocks`.
    async fn replace(&self, doubtful: &[Cid], blocks: &[(Cid, Bytes)]) -> io::Result<()> {
        if !doubtful.is_empty() {
            self.delete_many(doubtful).await?;
        }
        if blocks.is_empty() { Ok(()) } else { self.0.put_many(blocks).await.map_err(|error| store_failed(&*error)) }
    }
}

fn cids_at(blocks: &[(Cid, Bytes)], indexes: impl Iterator<Item = usize>) -> Vec<Cid> {
    indexes.filter_map(|index| Some(blocks.get(index)?.0)).collect()
}

/// The store's existing copies, by their index in a batch, in ascending order.
#[derive(Default)]
struct BlockCopyInspection {
    intact: Vec<usize>,
    damaged: Vec<usize>,
    unreadable: UnreadableBlocks,
}

impl<S: CidStore> BlockStoreBackend for CidBackend<S> {
    type Id = Cid;
    type Block = (Cid, Bytes);
    type Command = CidCommand<S>;

    const SNAPSHOT_FORMAT: u8 = 3;

    fn parse(key: &Key) -> io::Result<Cid> {
        parse_cid(key.as_bytes()).ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a key is not a CID"))
    }

    fn verify_many(blocks: Vec<(Cid, Bytes)>) -> Vec<Option<(Cid, Bytes)>> {
        let results = verify_each::<S>(&blocks);
        blocks.into_iter().zip(results).map(|(block, result)| result.ok().map(|()| block)).collect()
    }

    fn verify_all(commands: &[CidCommand<S>]) -> io::Result<()> {
        verify_all::<S>(commands)
    }

    fn parse_put(command: &[u8]) -> Option<(Cid, &[u8])> {
        parse_put(command)
    }

    fn verify(cid: Cid, bytes: Bytes) -> Option<(Cid, Bytes)> {
        verify::<S>(&cid, &bytes).ok().map(|()| (cid, bytes))
    }

    fn copy((cid, bytes): (Cid, Bytes)) -> Option<(Cid, Bytes)> {
        Some((cid, Bytes::copy_from_slice(&bytes)))
    }

    fn with_key((_, bytes): (Cid, Bytes), key: &Key) -> io::Result<(Cid, Bytes)> {
        Ok((Self::parse(key)?, bytes))
    }

    fn bytes((_, bytes): &(Cid, Bytes)) -> &Bytes {
        bytes
    }

    fn put_command((cid, bytes): (Cid, Bytes)) -> CidCommand<S> {
        CidCommand::verified_put(cid, bytes)
    }

    fn delete_command(cid: Cid) -> CidCommand<S> {
        CidCommand::delete(cid)
    }

    fn split(CidCommand { cid, action, .. }: CidCommand<S>) -> (Key, BlockEffect<(Cid, Bytes)>) {
        let effect = match action {
            Action::Put(bytes) => BlockEffect::Put((cid, bytes)),
            Action::Delete => BlockEffect::Delete,
            Action::Adopt { mark } => BlockEffect::Adopt { mark },
            Action::AdoptMultihash { mark } => BlockEffect::AdoptMultihash { mark },
            Action::IgnoreCodecs => BlockEffect::IgnoreCodecs,
        };
        (key(&cid), effect)
    }

    fn adds_blocks(command: &CidCommand<S>) -> bool {
        matches!(command.action, Action::Put(_) | Action::Adopt { .. } | Action::AdoptMultihash { .. })
    }

    fn is_decodable(command: &CidCommand<S>) -> bool {
        parse_cid(&command.cid.to_bytes()).is_some()
    }

    fn check(&self, command: &CidCommand<S>) -> io::Result<()> {
        command.bytes().map_or(Ok(()), |bytes| self.check_block(&command.cid, bytes))
    }

    async fn get(&self, cid: Cid) -> io::Result<Option<(Cid, Bytes)>> {
        let bytes = self.read(&cid).await?;
        Ok(bytes.and_then(|bytes| Self::verify(cid, bytes)))
    }

    async fn has_many(&self, cids: &[Cid]) -> io::Result<Vec<bool>> {
        self.has_each(cids.iter().copied()).try_collect().await
    }

    async fn put_logged(&self, blocks: &[(Cid, Bytes)]) -> io::Result<()> {
        let BlockCopyInspection { damaged, unreadable, .. } =
            if S::PUTS_REPLACE_DAMAGED_COPIES { BlockCopyInspection::default() } else { self.inspect(blocks).await };
        self.replace(&cids_at(blocks, damaged.into_iter().chain(unreadable.into_keys())), blocks).await
    }

    async fn put_fetched(&self, blocks: &[(Cid, Bytes)]) -> io::Result<UnreadableBlocks> {
        let before = self.inspect(blocks).await;
        let needed = blocks.iter().enumerate().filter(|(index, _)| before.intact.binary_search(index).is_err());
        let needed = Vec::from_iter(needed.map(|(_, block)| block.clone()));
        self.replace(&cids_at(blocks, before.damaged.into_iter()), &needed).await?;
        if before.unreadable.is_empty() {
            return Ok(before.unreadable);
        }
        // Some copies were unreadable before the put, so check them again: the put may have replaced them, or the read
        // errors may have been transient. Report a copy with wrong bytes as unreadable too; the next repair attempt
        // deletes it.
        let BlockCopyInspection { damaged, mut unreadable, .. } = self.inspect(blocks).await;
        unreadable.extend(damaged.into_iter().map(|index| (index, io::Error::other("the store kept a damaged copy"))));
        Ok(unreadable)
    }

    async fn delete_many(&self, cids: &[Cid]) -> io::Result<()> {
        self.0.delete_many(cids).await.map_err(|error| store_failed(&*error))
    }

    async fn flush(&self) -> io::Result<()> {
        self.0.flush().await.map_err(|error| store_failed(&*error))
    }

    async fn has_any(&self) -> Option<bool> {
        self.0.has_any().await
    }

    async fn owner(&self) -> io::Result<Option<String>> {
        self.0.owner().await.map_err(|error| store_failed(&*error))
    }

    async fn set_owner(&self, label: &str) -> io::Result<()> {
        self.0.set_owner(label).await.map_err(|error| store_failed(&*error))
    }
}

/// The maximum number of concurrent `has` or `get` calls to the store. Concurrency hides the latency of a remote store.
const CALLS_MAX: usize = 16;
