use std::sync::Arc;

use blockraft_blocks_segment::{Options, SegmentStore};
use blockraft_raft_blocks::{ByMultihash, StoreResult};

fn open_store(id: u64) -> StoreResult<ByMultihash> {
    let segments = SegmentStore::open(format!("store-{id}"), Options::default())?;
    Ok(ByMultihash::new(Arc::new(segments)).with_label_file(format!("store-{id}/OWNER")))
}
