//! The hashes of the most recent blocks of an upload.

use std::collections::HashSet;
use std::mem::take;

use async_trait::async_trait;
use blockraft_blocks::{Block, Cid, Multihash, PutOutcome};
use blockraft_files::internal::MemoryBudget;
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node::internal::Upload;
use parking_lot::Mutex;

/// Block access that remembers the hashes of at least the last [`NAMES_MIN`] stored blocks. These include the first 16
/// roots of a CAR file, which an import stores last.
pub(crate) struct UploadTrackingAccess<'a> {
    access: &'a Upload,
    names: Mutex<RecentHashes>,
}

#[derive(Default)]
struct RecentHashes {
    newer: HashSet<Multihash>,
    older: HashSet<Multihash>,
}

impl<'a> UploadTrackingAccess<'a> {
    pub(crate) fn new(access: &'a Upload) -> Self {
        Self { access, names: Mutex::default() }
    }

    /// Whether the block of `cid` was uploaded recently, or is inlined in the CID.
    pub(crate) fn contains(&self, cid: &Cid) -> bool {
        let names = self.names.lock();
        cid.multihash().is_none_or(|name| names.newer.contains(name) || names.older.contains(name))
    }

    fn remember(&self, blocks: &[Block]) {
        let mut names = self.names.lock();
        if names.newer.len() >= NAMES_MIN {
            let full = take(&mut names.newer);
            names.older = full;
        }
        names.newer.extend(blocks.iter().map(|block| *block.multihash()));
    }
}

#[async_trait]
impl BlockAccess for UploadTrackingAccess<'_> {
    fn memory_budget(&self) -> MemoryBudget {
        self.access.memory_budget()
    }

    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        self.remember(&blocks);
        self.access.put_blocks(blocks).await
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        self.access.get_blocks(names).await
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        self.access.has_blocks(names).await
    }
}

const NAMES_MIN: usize = 1 << 14;
