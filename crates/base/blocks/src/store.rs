//! The traits of block stores, with their results and errors.

use core::fmt;
use std::error::Error as StdError;
use std::sync::Arc;

use async_trait::async_trait;
use thiserror::Error;

use crate::block::{Block, BlockVerifyError};
use crate::limits::BlockTooLarge;
use crate::multihash::Multihash;
use crate::vouched::VouchedBlock;

/// A local block store, keyed by multihash.
///
/// # Who calls it
///
/// Any task or thread, concurrently and without limit; one value behind an `Arc` serves a whole process. The futures
/// need no particular runtime.
///
/// # What an implementation promises
///
/// - *Durable when it resolves.* After `Ok`, blocks stored by [`put_many`](Self::put_many) survive a power cut, and
///   blocks removed by [`delete_many`](Self::delete_many) don't come back. [`PutOutcome::AlreadyPresent`] is returned
///   only for durable blocks: if another put is still writing the block, the call waits for the other put.
/// - *Verified on each read.* A read hashes the bytes and returns a [`Block`], or [`Lookup::Damaged`]. It never returns
///   other bytes, and never reports a damaged block as absent. A put of a block whose copy was found damaged writes the
///   block again. A store on a disk should verify an existing copy during a put, since the caller then drops its bytes.
/// - *A batch is not a transaction.* If a batch fails, any part may have been done. Trying again is safe: puts and
///   deletes are idempotent. A block may occur twice in a batch; the second time it is already present (or already
///   absent).
/// - *Order.* A call sees the effects of all calls that resolved before it began. Concurrent calls on one block take
///   effect in some order.
/// - *A failed write or sync is final.* Afterwards each write fails with [`WriteError::Poisoned`] until the store is
///   reopened. A sync is never tried twice, since the second sync may report success for data that the first one lost.
/// - *Bounded.* While too many bytes wait to be written, further writes wait rather than use up memory.
///
/// # Cancellation
///
/// Dropping the future of a read has no effect. Dropping the future of a write leaves the outcome unknown: all of the
/// write, a part or nothing may be done, now or soon.
///
/// # What it must never do
///
/// Interpret block bytes, remember codecs, evict blocks on its own, or wait for a timer before making writes durable.
///
/// # Checking an implementation
///
/// [`suite::run`](crate::suite::run) checks any implementation in about ten lines, for everything except power cuts.
#[async_trait]
pub trait BlockStore: Send + Sync + fmt::Debug + 'static {
    /// Stores blocks, durably, and returns in order whether each block was new.
    ///
    /// # Errors
    ///
    /// [`WriteError`]; some of the blocks may be stored nevertheless.
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError>;

    /// Reads blocks and verifies them, in the order given.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read. Damage is a result ([`Lookup::Damaged`]), not an error.
    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError>;

    /// The lengths of blocks in bytes, in the order given; `None` for a block that is absent or known to be damaged.
    ///
    /// Reads no block, and so finds no new damage.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError>;

    /// Removes blocks, durably, and returns in order whether each block was present.
    ///
    /// The space is freed later.
    ///
    /// # Errors
    ///
    /// [`WriteError`]; some of the blocks may be gone nevertheless. A delete must not fail because the disk is full.
    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError>;

    /// Lists at most `limit` blocks in the order of their multihashes, starting after `after`.
    ///
    /// A `limit` outside of 1 to [`LIST_LIMIT_MAX`] is clamped to that range. A listing over several pages holds each
    /// block exactly once if the block is present the whole time. Blocks that are put or deleted meanwhile may be
    /// listed or not.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read. If blocks remain after a page, [`Page::next`] always says
    /// so.
    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError>;

    /// The number of blocks.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn count(&self) -> Result<u64, ReadError>;

    /// The free bytes of the disk under the store; `None` if the store has no disk, or can't tell.
    async fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// Waits until all earlier writes are durable, and saves state that makes the next opening fast.
    ///
    /// Callers never need this for durability: a put or delete is already durable when it returns.
    ///
    /// # Errors
    ///
    /// [`WriteError`] if a pending write failed.
    async fn flush(&self) -> Result<(), WriteError>;

    /// Flushes and closes the store.
    ///
    /// Once the future resolves, files and locks are released, and the store can be opened again. Later calls fail with
    /// `Closed`; closing twice is fine.
    ///
    /// # Errors
    ///
    /// As [`flush`](Self::flush); the store is closed nevertheless.
    async fn close(&self) -> Result<(), WriteError>;

    /// Stores a block; see [`put_many`](Self::put_many).
    ///
    /// # Errors
    ///
    /// [`WriteError`]; the block may be stored nevertheless.
    async fn put(&self, block: Block) -> Result<PutOutcome, WriteError> {
        let outcomes = self.put_many(&[block]).await?;
        Ok(outcomes.into_iter().next().expect("put_many returns one result per block"))
    }

    /// Stores a block that a log entry requires on this machine.
    ///
    /// If the store reserves free space that ordinary puts can't use, this put may use part of it: refusing the block
    /// would only prevent log compaction, which frees space. By default, this is an ordinary put.
    ///
    /// # Errors
    ///
    /// As [`put_many`](Self::put_many).
    async fn put_reserved(&self, block: Block) -> Result<PutOutcome, WriteError> {
        self.put(block).await
    }

    /// Returns the store's interface for blocks that another member has already hashed, if the store keeps a checksum
    /// for each block.
    ///
    /// With `None`, the receiver of a block must hash it before storing it.
    fn vouched(&self) -> Option<&dyn VouchedStore> {
        None
    }

    /// Reads a block; see [`get_many`](Self::get_many).
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn get(&self, multihash: Multihash) -> Result<Lookup, ReadError> {
        let lookups = self.get_many(&[multihash]).await?;
        Ok(lookups.into_iter().next().expect("get_many returns one result per hash"))
    }

    /// The length in bytes of a readable block; see [`stat_many`](Self::stat_many).
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn stat(&self, multihash: Multihash) -> Result<Option<u32>, ReadError> {
        let lengths = self.stat_many(&[multihash]).await?;
        Ok(lengths.into_iter().next().expect("stat_many returns one result per hash"))
    }

    /// Whether blocks are present and not known to be damaged, in the order given.
    ///
    /// Reads no block.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn has_many(&self, multihashes: &[Multihash]) -> Result<Vec<bool>, ReadError> {
        Ok(self.stat_many(multihashes).await?.iter().map(Option::is_some).collect())
    }

    /// Whether a block is present; see [`has_many`](Self::has_many).
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn has(&self, multihash: Multihash) -> Result<bool, ReadError> {
        Ok(self.stat(multihash).await?.is_some())
    }

    /// Removes a block; see [`delete_many`](Self::delete_many).
    ///
    /// # Errors
    ///
    /// [`WriteError`]; the block may be gone nevertheless.
    async fn delete(&self, multihash: Multihash) -> Result<DeleteOutcome, WriteError> {
        let outcomes = self.delete_many(&[multihash]).await?;
        Ok(outcomes.into_iter().next().expect("delete_many returns one result per hash"))
    }
}

/// An extension of [`BlockStore`] for stores that keep a checksum beside each block: puts and reads that skip hashing.
///
/// An implementation stores [`VouchedBlock::checksum`] as given, and never computes a new checksum from the bytes:
/// corruption since the original checksum was computed would go unnoticed.
#[async_trait]
pub trait VouchedStore: Send + Sync {
    /// Like [`BlockStore::put_many`], but for blocks that another member may have hashed instead of this one.
    ///
    /// # Errors
    ///
    /// As [`BlockStore::put_many`].
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError>;

    /// Like [`BlockStore::put_reserved`], but for a block that another member may have hashed instead of this one.
    ///
    /// # Errors
    ///
    /// As [`BlockStore::put_reserved`].
    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError>;

    /// Reads a block and checks the stored checksum.
    ///
    /// Returns `None` if there is no intact copy; [`BlockStore::get`] then shows whether the block is absent or
    /// damaged.
    ///
    /// # Errors
    ///
    /// [`ReadError`] if the store is closed or can't be read.
    async fn get_vouched(&self, multihash: Multihash) -> Result<Option<VouchedBlock>, ReadError>;

    /// Whether [`get_vouched`](Self::get_vouched) would find the block. Reads all bytes, but needn't keep them.
    ///
    /// # Errors
    ///
    /// As [`get_vouched`](Self::get_vouched).
    async fn is_intact(&self, multihash: Multihash) -> Result<bool, ReadError> {
        Ok(self.get_vouched(multihash).await?.is_some())
    }
}

/// The result of a put.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum PutOutcome {
    /// The block was written: it was absent, or its copy was known to be damaged.
    Created,
    /// The block was present already, and durable.
    AlreadyPresent,
}

/// The result of a delete.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum DeleteOutcome {
    /// The block was present, and is deleted now.
    Deleted,
    /// The block was absent.
    Absent,
}

/// The result of a read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Lookup {
    /// The block, verified just now.
    Present(Block),
    /// The store doesn't have the block.
    Absent,
    /// The store has the block, but its bytes are wrong or can't be read. Fetch the block elsewhere and put it, which
    /// repairs the copy.
    Damaged,
}

/// Part of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// Blocks in the order of their multihashes.
    pub entries: Vec<ListedBlock>,
    /// The last block of the page, to pass as `after` for the next page; `None` at the end of the listing.
    pub next: Option<Multihash>,
}

/// A block in a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ListedBlock {
    /// The block's multihash.
    pub multihash: Multihash,
    /// The block's length in bytes.
    pub length: u32,
}

/// Why a write failed, grouped by what the caller can do about it.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum WriteError {
    /// Retry later: the store has no space for another block. Some blocks of the call may be stored. Deletes still
    /// work, and puts work again once space is free.
    #[error("not enough disk space: {free_bytes} bytes are free, of which {reserve_bytes} are kept in reserve")]
    Full {
        /// The free space in bytes.
        free_bytes: u64,
        /// How many bytes of the free space are reserved for deletes and compaction.
        reserve_bytes: u64,
    },
    /// Retry later: the process is at its limit of open files, and the store needs another file. Some blocks of the
    /// call may be stored. Deletes still work, and puts work again once files are closed or the limit is raised.
    #[error("the limit of open files is reached")]
    TooManyFiles,
    /// Don't try again: a block is larger than any store accepts.
    #[error(transparent)]
    TooLarge(#[from] BlockTooLarge),
    /// Don't try again: the bytes of a block [hashed by another member](crate::VouchedBlock) don't match its multihash.
    #[error("the bytes don't match the block's hash")]
    Mismatch(#[from] BlockVerifyError),
    /// Stop using the store: a write or sync failed. The outcome of the call is unknown.
    #[error("could not {attempt}")]
    Failed {
        /// The attempted operation, such as `sync segment 12`.
        attempt: String,
        /// The system's error.
        #[source]
        source: Cause,
    },
    /// Stop using the store: an earlier write or sync failed, and the store must be reopened. The call wrote nothing.
    #[error("the store takes no more writes because it could not {attempt}")]
    Poisoned {
        /// The operation that failed earlier.
        attempt: String,
    },
    /// The store was closed.
    #[error("the block store is closed")]
    Closed,
}

/// Why a read failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum ReadError {
    /// The store could not be read.
    #[error("could not {attempt}")]
    Failed {
        /// The attempted operation.
        attempt: String,
        /// The system's error.
        #[source]
        source: Cause,
    },
    /// The store was closed.
    #[error("the block store is closed")]
    Closed,
}

/// The cause of an error. It is shared, because one failed sync fails many calls.
pub type Cause = Arc<dyn StdError + Send + Sync>;

/// The maximum number of entries in a [`Page`].
pub const LIST_LIMIT_MAX: usize = 1_000;

impl Page {
    /// Builds a page from `entries`, which must be sorted and start after the requested cursor.
    ///
    /// At most `limit` + 1 entries are taken.
    pub fn cut(entries: impl IntoIterator<Item = ListedBlock>, limit: usize) -> Self {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let mut entries = entries.into_iter();
        let page: Vec<ListedBlock> = entries.by_ref().take(limit).collect();
        let next = entries.next().and(page.last().map(|last| last.multihash));
        Self { entries: page, next }
    }
}
