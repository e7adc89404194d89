//! Writes to the node's block store, including the final writes at shutdown.
//!
//! If the store keeps no checksums, a `VouchedBlock` is hashed before it is written.

use core::error::Error;
use core::time::Duration;

use blockraft_blocks::{Block, BlockStore, VouchedBlock, WriteError};
use blockraft_node_core::payloads::effect::WriteSpaceAllowance;
use tokio::time::timeout;
use tracing::warn;

/// Stores one block. `space` says whether the write may use the store's reserved disk space.
pub(crate) async fn write_one(
    store: &dyn BlockStore,
    block: VouchedBlock,
    space: WriteSpaceAllowance,
) -> Result<(), WriteError> {
    match (store.vouched(), space) {
        (Some(store), WriteSpaceAllowance::Common) => store.put_vouched(&[block]).await.map(drop),
        (Some(store), WriteSpaceAllowance::Reserve) => store.put_vouched_reserved(block).await.map(drop),
        (None, WriteSpaceAllowance::Common) => store.put(block.verify()?).await.map(drop),
        (None, WriteSpaceAllowance::Reserve) => store.put_reserved(block.verify()?).await.map(drop),
    }
}

/// Stores all blocks with one write, without using the store's reserved disk space.
pub(crate) async fn write_together(store: &dyn BlockStore, blocks: &[VouchedBlock]) -> Result<(), WriteError> {
    match store.vouched() {
        Some(store) => store.put_vouched(blocks).await.map(drop),
        None => {
            let hashed: Result<Vec<Block>, _> = blocks.iter().cloned().map(VouchedBlock::verify).collect();
            store.put_many(&hashed?).await.map(drop)
        }
    }
}

/// Stores the inlined blocks of applied entries, for a node that stops.
///
/// The catalog on the disk may already list these blocks. Without this write, the log would hold their only copy while
/// the node is down, and a recovery from a damaged log may drop their entries. If the write fails, the next start finds
/// the bytes in the log.
pub(crate) async fn write_at_stop(store: &dyn BlockStore, blocks: Vec<VouchedBlock>) {
    let error: Box<dyn Error> = match timeout(STOP_TIMEOUT, write_committed(store, &blocks)).await {
        // A closed store isn't a failure: it means that an earlier, cancelled shutdown has already attempted this
        // write.
        Ok(Ok(()) | Err(WriteError::Closed)) => return,
        Ok(Err(error)) => error.into(),
        Err(late) => late.into(),
    };
    warn!(error = error.as_ref(), "inlined_blocks_left_in_log");
}

/// Closes the store of a node that stops. Acknowledged blocks don't depend on this last write.
pub(crate) async fn close_at_stop(store: &dyn BlockStore) {
    let error: Box<dyn Error> = match timeout(CLOSE_TIMEOUT, store.close()).await {
        Ok(Ok(())) => return,
        Ok(Err(error)) => error.into(),
        Err(late) => late.into(),
    };
    warn!(error = error.as_ref(), "block_store_close_failed");
}

/// Stores the blocks in groups. Their entries are committed, so the blocks may use the reserved disk space if the store
/// is full.
async fn write_committed(store: &dyn BlockStore, blocks: &[VouchedBlock]) -> Result<(), WriteError> {
    for group in blocks.chunks(GROUP_BLOCKS_MAX) {
        match write_together(store, group).await {
            Err(WriteError::Full { .. } | WriteError::TooManyFiles) => {
                for block in group {
                    write_one(store, block.clone(), WriteSpaceAllowance::Reserve).await?;
                }
            }
            written => written?,
        }
    }
    Ok(())
}

/// How long a stopping node waits for the writes of its inlined blocks.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stopping node waits for its store to close. Longer than the 10 s that `blockraft serve` allows for a
/// stop, so that the program reports a store that hangs as a failure.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);

/// The maximum number of blocks in one write at shutdown.
const GROUP_BLOCKS_MAX: usize = 512;

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore};

    use super::{GROUP_BLOCKS_MAX, write_at_stop};

    #[tokio::test]
    async fn a_stop_stores_more_blocks_than_one_write_takes() {
        let store = MemoryStore::new();
        let count = 2 * GROUP_BLOCKS_MAX + 1;
        let blocks = (0..count).map(|number| Block::hash(HashCode::Blake3, number.to_string()).into());
        write_at_stop(&store, blocks.collect()).await;
        assert_eq!(store.count().await.unwrap(), count as u64);
    }
}
