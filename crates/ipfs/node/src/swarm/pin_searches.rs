//! Searches a block's ancestors for a shared pin. Short searches have their own permits, so they never wait for a long
//! one.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_catalog::PublicBlocks;
use blockraft_node_core::member::consistency::Consistency;
use tokio::sync::Semaphore;

use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;

#[derive(Debug)]
pub(crate) struct PinSearches {
    pub(crate) marked: Arc<PublicBlocks>,
    pub(crate) pinned: Arc<PublicBlocks>,
    /// The concurrency permits and the maximum number of catalog reads per search: first for short searches, then for
    /// long ones. The permits add up to one less than the block reader's limit on concurrent scans, which leaves one
    /// scan for clients.
    lanes: [(Arc<Semaphore>, usize); 2],
}

impl Default for PinSearches {
    fn default() -> Self {
        let lanes = [(Arc::new(Semaphore::new(2)), SHORT_READS_MAX), (Arc::new(Semaphore::new(1)), usize::MAX)];
        Self { marked: Arc::new(PublicBlocks::marked()), pinned: Arc::new(PublicBlocks::pinned()), lanes }
    }
}

impl PinSearches {
    pub(crate) async fn find(
        &self,
        reader: &BlockReader,
        blocks: &Arc<PublicBlocks>,
        multihash: Multihash,
    ) -> Result<bool, ReadError> {
        for (permits, reads_max) in self.lanes.clone() {
            let permit = permits.acquire_owned().await;
            let blocks = Arc::clone(blocks);
            let search = reader.look_up(Consistency::Local, move |rows| {
                // Move the permit into the closure, because the search keeps running if the caller is cancelled.
                let _permit = permit;
                blocks.contains(rows, &multihash, reads_max)
            });
            if let Some(found) = search.await?.value {
                return Ok(found);
            }
        }
        Ok(false)
    }
}

const SHORT_READS_MAX: usize = 256;
