//! A member with a limit on its local bytes stores copies of the blocks that its clients have read from packs.
//!
//! The copies are stored in the same way as repaired blocks, so the data plane reclaims them after a delete like all
//! others.
//!
//! Caching stops at 11/16 of `local_bytes`, because blocks that await upload take priority.

use blockraft_blocks::Block;
use futures::future::join_all;

use crate::tiering::policy::disk_bytes_for;
use crate::tiering::tiering_context::TieringContext;

/// Stores local copies of the blocks in the promotion queue, as space allows. Never returns.
pub(crate) async fn store_promotions(work: &TieringContext) {
    let mut beats_left = SPACE_BEATS;
    loop {
        let blocks = work.tiering_state.promotion_queue.first(KEPT_AT_ONCE).await;
        let count = fitting(work, &blocks);
        if count > 0 {
            beats_left = SPACE_BEATS;
            join_all(blocks.into_iter().take(count).map(|block| keep(work, block))).await;
        } else if beats_left > 0 {
            beats_left -= 1;
            work.member.sleep(work.member.policy().beat).await;
            continue;
        }
        work.tiering_state.promotion_queue.remove(count.max(1));
    }
}

/// How many of the blocks fit below 11/16 of the local capacity. That limit is high enough to trigger an eviction, and
/// too low to throttle puts.
fn fitting(work: &TieringContext, blocks: &[Block]) -> usize {
    let bytes_max = work.member.policy().local_bytes.unwrap_or(0) / 16 * 11;
    let mut bytes = work.tiering_state.local_bytes();
    let fits = |block: &&Block| {
        bytes += disk_bytes_for(block.bytes().len() as u32);
        bytes <= bytes_max
    };
    blocks.iter().take_while(fits).count()
}

async fn keep(work: &TieringContext, block: Block) {
    // Cache the block locally only if it can be evicted again. It may have been deleted since the read, and a copy that
    // can't be evicted would take up space that puts need.
    if matches!(work.member.rows().evictable(&[*block.multihash()]).as_deref(), Ok([Some(_)])) {
        let _the_pack_has_it = work.member.keep(block).await;
    }
}

/// The maximum number of blocks that are copied back to the local store concurrently: a quarter of the data plane's
/// default limit on concurrent repairs.
const KEPT_AT_ONCE: usize = 64;

/// How many beats queued blocks wait for an eviction to free space, before they are dropped from the queue.
const SPACE_BEATS: u32 = 30;
