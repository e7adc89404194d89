//! A block store that tests can fill, stall, damage and repair while a node uses the store.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use async_trait::async_trait;
use blockraft_blocks::{
    Block, BlockStore, DeleteOutcome, Lookup, MemoryStore, Multihash, Page, PutOutcome, ReadError, VouchedBlock,
    VouchedStore, WriteError,
};
use tokio::sync::watch;

/// A wrapper around a store in memory, without a fault at first.
#[derive(Debug)]
pub struct ControlledStore {
    inner: Arc<MemoryStore>,
    fault: watch::Sender<StoreFault>,
    written: AtomicUsize,
    written_together: AtomicUsize,
    closes: AtomicUsize,
    /// Whether the store accepts blocks that a peer has hashed.
    keeps_checksums: bool,
}

/// The fault of a store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreFault {
    /// No fault.
    None,
    /// Puts find space only in the reserve; deletes and reads continue.
    Full,
    /// A store with so many blocks takes no more, not even into the reserve.
    Small {
        /// The capacity.
        blocks: u64,
    },
    /// Writes hang until the fault changes; reads continue.
    Stalled,
    /// Writes fail, as after a failed sync; reads continue.
    Broken,
    /// Reads of bytes hang until the fault changes; writes continue.
    Unresponsive,
    /// All reads find damage, however often the blocks are written again.
    Rotten,
    /// Closing hangs until the fault changes; all else continues.
    StalledClose,
    /// Listings hang until the fault changes; all else continues.
    StalledList,
}

/// Whether a put finds free space.
enum FreeSpace {
    Enough,
    Reserve,
    None,
}

impl ControlledStore {
    /// Wraps `inner`, without a fault.
    ///
    /// With `keeps_checksums` the store relies on the hashes of peers.
    #[must_use]
    pub fn new(inner: Arc<MemoryStore>, keeps_checksums: bool) -> Self {
        Self {
            inner,
            fault: watch::Sender::new(StoreFault::None),
            written: AtomicUsize::new(0),
            written_together: AtomicUsize::new(0),
            closes: AtomicUsize::new(0),
            keeps_checksums,
        }
    }

    /// Sets the fault of the store.
    ///
    /// Hanging writes look again.
    pub fn set(&self, fault: StoreFault) {
        self.fault.send_replace(fault);
    }

    /// How many blocks the store was given to write, in all lives of the node, including blocks that were stored
    /// already.
    pub fn written(&self) -> usize {
        self.written.load(Ordering::Relaxed)
    }

    /// The most blocks in a single write.
    pub fn written_together(&self) -> usize {
        self.written_together.load(Ordering::Relaxed)
    }

    /// How often the store was asked to close, in all lives of the node.
    pub fn closes(&self) -> usize {
        self.closes.load(Ordering::Relaxed)
    }

    /// Waits while writes hang, then returns whether puts find free space.
    async fn writable(&self) -> Result<FreeSpace, WriteError> {
        let mut fault = self.fault.subscribe();
        let found = *fault.wait_for(|fault| *fault != StoreFault::Stalled).await.expect("the sender lives in self");
        match found {
            StoreFault::None
            | StoreFault::Stalled
            | StoreFault::Unresponsive
            | StoreFault::Rotten
            | StoreFault::StalledClose
            | StoreFault::StalledList => Ok(FreeSpace::Enough),
            StoreFault::Full => Ok(FreeSpace::Reserve),
            StoreFault::Small { blocks } => Ok(if self.inner.count().await.is_ok_and(|count| blocks <= count) {
                FreeSpace::None
            } else {
                FreeSpace::Enough
            }),
            StoreFault::Broken => Err(WriteError::Poisoned { attempt: "sync in a test".to_owned() }),
        }
    }
}

#[async_trait]
impl BlockStore for ControlledStore {
    async fn put_many(&self, blocks: &[Block]) -> Result<Vec<PutOutcome>, WriteError> {
        match self.writable().await? {
            FreeSpace::Reserve | FreeSpace::None => Err(WriteError::Full { free_bytes: 0, reserve_bytes: 0 }),
            FreeSpace::Enough => {
                self.written.fetch_add(blocks.len(), Ordering::Relaxed);
                self.written_together.fetch_max(blocks.len(), Ordering::Relaxed);
                self.inner.put_many(blocks).await
            }
        }
    }

    async fn put_reserved(&self, block: Block) -> Result<PutOutcome, WriteError> {
        match self.writable().await? {
            FreeSpace::None => Err(WriteError::Full { free_bytes: 0, reserve_bytes: 0 }),
            FreeSpace::Reserve | FreeSpace::Enough => self.inner.put(block).await,
        }
    }

    async fn get_many(&self, multihashes: &[Multihash]) -> Result<Vec<Lookup>, ReadError> {
        let mut fault = self.fault.subscribe();
        let found =
            *fault.wait_for(|fault| *fault != StoreFault::Unresponsive).await.expect("the sender lives in self");
        let mut lookups = self.inner.get_many(multihashes).await?;
        if found == StoreFault::Rotten {
            lookups.iter_mut().filter(|lookup| **lookup != Lookup::Absent).for_each(|lookup| *lookup = Lookup::Damaged);
        }
        Ok(lookups)
    }

    async fn stat_many(&self, multihashes: &[Multihash]) -> Result<Vec<Option<u32>>, ReadError> {
        self.inner.stat_many(multihashes).await
    }

    async fn delete_many(&self, multihashes: &[Multihash]) -> Result<Vec<DeleteOutcome>, WriteError> {
        self.writable().await?;
        self.inner.delete_many(multihashes).await
    }

    async fn list(&self, after: Option<Multihash>, limit: usize) -> Result<Page, ReadError> {
        let mut fault = self.fault.subscribe();
        fault.wait_for(|fault| *fault != StoreFault::StalledList).await.expect("the sender lives in self");
        self.inner.list(after, limit).await
    }

    async fn count(&self) -> Result<u64, ReadError> {
        self.inner.count().await
    }

    fn vouched(&self) -> Option<&dyn VouchedStore> {
        self.keeps_checksums.then_some(self)
    }

    async fn flush(&self) -> Result<(), WriteError> {
        self.writable().await?;
        self.inner.flush().await
    }

    async fn close(&self) -> Result<(), WriteError> {
        self.closes.fetch_add(1, Ordering::Relaxed);
        let mut fault = self.fault.subscribe();
        fault.wait_for(|fault| *fault != StoreFault::StalledClose).await.expect("the sender lives in self");
        self.inner.close().await
    }
}

#[async_trait]
impl VouchedStore for ControlledStore {
    async fn put_vouched(&self, blocks: &[VouchedBlock]) -> Result<Vec<PutOutcome>, WriteError> {
        let blocks: Vec<Block> = blocks.iter().cloned().map(hashed).collect();
        self.put_many(&blocks).await
    }

    async fn put_vouched_reserved(&self, block: VouchedBlock) -> Result<PutOutcome, WriteError> {
        self.put_reserved(hashed(block)).await
    }

    async fn get_vouched(&self, multihash: Multihash) -> Result<Option<VouchedBlock>, ReadError> {
        match self.get(multihash).await? {
            Lookup::Present(block) => Ok(Some(block.into())),
            Lookup::Absent | Lookup::Damaged => Ok(None),
        }
    }
}

fn hashed(block: VouchedBlock) -> Block {
    block.verify().expect("members vouch only for what they have hashed")
}
