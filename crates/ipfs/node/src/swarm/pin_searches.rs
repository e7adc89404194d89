//! Searches for a shared pin above a block. A short search never waits for a long one.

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
    /// Two search lanes, each with its permits and the number of reads that a search may make in it. One of the
    /// reader's scan permits stays free for clients.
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
                // The search holds the permit itself, because it continues if the caller is cancelled.
                let _index = permit;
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
