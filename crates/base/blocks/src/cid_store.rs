//! The trait for a store that is keyed by CID.

use core::error::Error;
use std::sync::Arc;

use bytes::Bytes;
use cid::Cid;

/// The result of a store's call. `?` converts any error.
pub type StoreResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

/// Your block store on one machine, which `CidBlocks` replicates. Implement it with `async fn`.
///
/// The key is either the whole CID or only its multihash, as in Kubo's stores. A member doesn't delete a block while
/// any replicated CID has the same multihash. The store needn't verify hashes, and a batch needn't be atomic. Reads and
/// flushes may run concurrently with any other call.
#[doc(alias = "BlockStore")]
pub trait CidStore: Send + Sync + 'static {
    /// Whether a put verifies an existing copy and replaces it if damaged, so that the member needn't check for a copy
    /// first.
    #[doc(hidden)]
    const PUTS_REPLACE_DAMAGED_COPIES: bool = false;

    /// Stores verified blocks, some of which may be present already.
    ///
    /// If there is no space, return an [`std::io::Error`] of the kind `StorageFull`, or an error that has one as a
    /// source. The group then refuses puts until there is space again. Any other error stops the member, because the
    /// blocks are committed. State your store's limits in [`check_block`](Self::check_block).
    fn put_many(&self, blocks: &[(Cid, Bytes)]) -> impl Future<Output = StoreResult<()>> + Send;

    /// Refuses a block that [`put_many`](Self::put_many) would reject, such as one above your store's size limit.
    ///
    /// The member calls this before it proposes a put, or the adoption of a block that is already in the store. A
    /// refused put fails with the kind `Invalid`. The result must depend only on the block, and be the same on all
    /// members. This runs in the caller's task, so it must not block.
    ///
    /// # Errors
    /// Why the store doesn't accept the block. The caller of the put gets this text.
    fn check_block(&self, _cid: &Cid, _bytes: &[u8]) -> StoreResult<()> {
        Ok(())
    }

    /// Reads a block. After an error, wrong bytes or `None`, a replicated block is repaired from another member.
    ///
    /// A repair deletes a copy only after reading wrong bytes or `None`, and the member is incomplete until a read succeeds. So if
    /// your store verifies blocks itself and skips the put of a present one, return `None` for a damaged copy. Never return `None`
    /// for a failed read.
    ///
    /// This runs in the task of the reader. A read that hangs is retried on another member only if it doesn't block
    /// that thread.
    fn get(&self, cid: &Cid) -> impl Future<Output = StoreResult<Option<Bytes>>> + Send;

    /// Whether a block is present. Called before each put, and in the background for all blocks when a member with a
    /// durable store starts.
    fn has(&self, cid: &Cid) -> impl Future<Output = StoreResult<bool>> + Send;

    /// Deletes blocks, some of which may be absent. An error stops the member.
    fn delete_many(&self, cids: &[Cid]) -> impl Future<Output = StoreResult<()>> + Send;

    /// Makes all earlier writes survive a power cut. Until then the Raft log protects them, so they need no sync of
    /// their own.
    ///
    /// The flush must also cover blocks that were in the store when it was opened, since a member doesn't fetch a block
    /// of which it finds an intact copy. A durable store is flushed before the log is compacted, and in the background
    /// after every 8 MiB or 8,192 blocks.
    ///
    /// An error stops the member, and its restart puts the unflushed blocks again. Linux may still serve them from its cache
    /// although the disk lacks them. A store must therefore evict its files from the page cache when it is opened, even if
    /// its puts replace present blocks: a block that was fetched from a peer isn't put again if it reads back.
    fn flush(&self) -> impl Future<Output = StoreResult<()>> + Send;

    /// Whether the store has any block; `None` if it can't tell. Called only by a member with a new Raft directory.
    ///
    /// After `Some(false)`, `CidBlocks::delete_untracked` needs no further confirmation.
    fn has_any(&self) -> impl Future<Output = Option<bool>> + Send {
        async { None }
    }

    /// Returns the ownership label that [`set_owner`](Self::set_owner) last stored; `None` if the store has none.
    fn owner(&self) -> impl Future<Output = StoreResult<Option<String>>> + Send {
        async { Ok(None) }
    }

    /// Durably and atomically stores an ownership label, one line of text, on the same volume as the blocks.
    ///
    /// With this label, a member refuses the store of another group, bootstraps no second group after the loss of its Raft
    /// directory, and notices a volume that was swapped or isn't mounted.
    /// Without one, it notices only a store that has none of its blocks.
    fn set_owner(&self, _label: &str) -> impl Future<Output = StoreResult<()>> + Send {
        async { Ok(()) }
    }

    /// Override this to support more hash functions. Returns the digest of `bytes`, or `None` if you don't support the
    /// multihash `code`.
    ///
    /// SHA2-256, SHA2-512, SHA3-256, BLAKE3, BLAKE2b-256 and the identity function are built in. Upgrade all members
    /// before you use a new function: a member that can't verify a committed block stops until it is upgraded.
    #[must_use]
    fn digest(_code: u64, _bytes: &[u8]) -> Option<Vec<u8>> {
        None
    }
}

/// Forwards to the inner store, so that you can keep your own handle to a store that you pass to a member.
impl<S: CidStore> CidStore for Arc<S> {
    const PUTS_REPLACE_DAMAGED_COPIES: bool = S::PUTS_REPLACE_DAMAGED_COPIES;

    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        S::put_many(self, blocks).await
    }

    fn check_block(&self, cid: &Cid, bytes: &[u8]) -> StoreResult<()> {
        S::check_block(self, cid, bytes)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        S::get(self, cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        S::has(self, cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        S::delete_many(self, cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        S::flush(self).await
    }

    async fn has_any(&self) -> Option<bool> {
        S::has_any(self).await
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        S::owner(self).await
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        S::set_owner(self, label).await
    }

    fn digest(code: u64, bytes: &[u8]) -> Option<Vec<u8>> {
        S::digest(code, bytes)
    }
}
