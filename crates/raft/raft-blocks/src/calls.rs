//! Convenience methods for putting, reading, deleting and adopting blocks at a member that replicates a
//! [`CidStore`](crate::CidStore).

use std::io;

use blockraft_raft::RaftNode;
use bytes::Bytes;
use cid::Cid;
use futures::stream::{self, StreamExt, TryStreamExt};

use crate::adoption::adopt;
use crate::adoption::outcome::BlockAdoptionOutcome;
use crate::block_app::BlockApp;
use crate::cid_command::{CidCommand, RAW, cid_of};
use crate::error::{BlockError, verified_put, within_limit};
use crate::log_entries::{ENTRY_COMMANDS_MAX, append, count_changes, in_entries};

/// Puts, reads and deletes blocks at any member of a group. All reads are linearizable.
///
/// The members of [`CidBlocks`](crate::CidBlocks) and of [`BlocksWithState`](crate::BlocksWithState) have these
/// methods, even when wrapped in [`Deduplicated`](blockraft_raft::Deduplicated).
///
/// The calls for many blocks take any number of them, in several log entries, so a failed call may have been applied in
/// part. Each entry takes effect at most once. These calls wait through elections and overload for 30 seconds beyond
/// the request timeout. For all-or-nothing changes, pass [`CidCommand`]s to [`RaftNode::append_entries`].
///
/// # Holds
///
/// A put or an adoption gives `BlockNode` a *hold* on its block, and a delete releases it. A [`StateLogic`](crate::StateLogic) has
/// holds of its own. A block is deleted when nobody holds it. Reads find the blocks of both, but the counts that puts, adoptions
/// and deletes return are about the caller's own holds. Holds aren't counted: one delete releases any number of puts.
pub trait BlockNode: sealed::Sealed {
    /// Stores `bytes` as a raw block, and returns its CID. For other codecs, see [`cid_of`] and [`put_many`](Self::put_many).
    fn put(&self, bytes: impl Into<Bytes>) -> impl Future<Output = Result<Cid, BlockError>> + Send;

    /// Verifies and stores blocks, and returns how many of them weren't [held](Self#holds) yet. The iterator `blocks`
    /// is consumed lazily.
    fn put_many<B: Into<Bytes>>(
        &self,
        blocks: impl IntoIterator<Item = (Cid, B), IntoIter: Send> + Send,
    ) -> impl Future<Output = Result<usize, BlockError>> + Send;

    /// Reads a block; `None` if it isn't replicated. A damaged or missing copy is first fetched from another member.
    fn get(&self, cid: &Cid) -> impl Future<Output = Result<Option<Bytes>, BlockError>> + Send;

    /// As [`get`](Self::get), for several blocks at once.
    fn get_many(&self, cids: &[Cid]) -> impl Future<Output = Result<Vec<Option<Bytes>>, BlockError>> + Send;

    /// Releases the [holds](Self#holds) on blocks, and returns how many holds were released. Each block is deleted on
    /// every member, unless a [`StateLogic`](crate::StateLogic) holds it.
    fn delete_many(
        &self,
        cids: impl IntoIterator<Item = Cid, IntoIter: Send> + Send,
    ) -> impl Future<Output = Result<usize, BlockError>> + Send;

    /// Replicates blocks that are already in this member's durable store, without writing them again.
    ///
    /// Only the CIDs pass through the log. Every member verifies the copies that its own store has, and fetches the rest. The call
    /// returns once a majority of the voters has them all; until then, this member may have the only copy. If it is
    /// interrupted, repeat it.
    ///
    /// A store that is keyed by multihash, like Kubo's, lists its files under raw CIDs. Every CID with the multihash finds such a
    /// block, and deletes it, and inline CIDs are always present from then on. A block that is also put stays under the CID of
    /// that put, until that CID is deleted.
    ///
    /// A block that this member deletes before or during the call stays deleted, although the listing may still have its file.
    ///
    /// # Errors
    /// The call skips an error in `cids`, and a block that the store lacks or can't read, that has an unknown hash function, or
    /// that is larger than 64 MiB less 6 bytes. It adopts all other blocks, and then fails with an error that has a
    /// [`partial_adoption`](BlockError::partial_adoption). After any other error, the adoption may be unfinished.
    ///
    /// A store that is keyed by multihash is refused while a member may run release 0.7.0, unless the group ignores codecs.
    fn adopt(
        &self,
        cids: impl IntoIterator<Item = io::Result<Cid>, IntoIter: Send> + Send,
    ) -> impl Future<Output = Result<BlockAdoptionOutcome, BlockError>> + Send;

    /// Makes the group identify blocks by their multihash alone, as Kubo does. This can't be undone, and may be repeated.
    ///
    /// From now on, `get`, `has`, puts and deletes treat all CIDs with the same multihash as one block, whatever their version
    /// and codec. An inline CID is always present, since it contains its bytes. [`adopt`](Self::adopt) doesn't need this call.
    fn ignore_codecs(&self) -> impl Future<Output = Result<(), BlockError>> + Send;
}

mod sealed {
    #[expect(unnameable_types, reason = "later releases may add methods to `BlockNode`")]
    pub trait Sealed {}
}

impl<A: BlockApp> sealed::Sealed for RaftNode<A> {}

impl<A: BlockApp> BlockNode for RaftNode<A> {
    fn put(&self, bytes: impl Into<Bytes>) -> impl Future<Output = Result<Cid, BlockError>> + Send {
        let block = within_limit(bytes.into()).map(|bytes| (cid_of(RAW, &bytes), bytes));
        async move {
            let (cid, bytes) = block?;
            self.append_entry(A::command(CidCommand::verified_put(cid, bytes))).await?;
            Ok(cid)
        }
    }

    async fn put_many<B: Into<Bytes>>(
        &self,
        blocks: impl IntoIterator<Item = (Cid, B), IntoIter: Send> + Send,
    ) -> Result<usize, BlockError> {
        in_entries(blocks.into_iter().map(verified_put), |entry| count_changes(self, entry)).await
    }

    async fn get(&self, cid: &Cid) -> Result<Option<Bytes>, BlockError> {
        Ok(self.read(|app| app.cid_blocks().get(cid)).await?.await?)
    }

    async fn get_many(&self, cids: &[Cid]) -> Result<Vec<Option<Bytes>>, BlockError> {
        let mut found = Vec::with_capacity(cids.len());
        for part in cids.chunks(ENTRY_COMMANDS_MAX) {
            let reads = self.read(|app| Vec::from_iter(part.iter().map(|cid| app.cid_blocks().get(cid)))).await?;
            found.extend(stream::iter(reads).buffered(READS_MAX).try_collect::<Vec<_>>().await?);
        }
        Ok(found)
    }

    async fn delete_many(
        &self,
        cids: impl IntoIterator<Item = Cid, IntoIter: Send> + Send,
    ) -> Result<usize, BlockError> {
        in_entries(cids.into_iter().map(CidCommand::delete).map(Ok), |entry| count_changes(self, entry)).await
    }

    async fn adopt(
        &self,
        cids: impl IntoIterator<Item = io::Result<Cid>, IntoIter: Send> + Send,
    ) -> Result<BlockAdoptionOutcome, BlockError> {
        adopt(self, cids.into_iter()).await
    }

    async fn ignore_codecs(&self) -> Result<(), BlockError> {
        if !self.read(|app| app.cid_blocks().ignores_codecs()).await? {
            append(self, vec![CidCommand::ignore_codecs()]).await?;
        }
        Ok(())
    }
}

const READS_MAX: usize = 64;
