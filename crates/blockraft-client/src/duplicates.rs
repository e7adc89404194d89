//! Predicts whether the next blocks to put are already present.
//!
//! Most blocks are present when a user uploads slightly changed data again. A presence query by multihash then saves
//! sending their bytes; otherwise the query costs a round trip and saves nothing. So the client queries if most blocks
//! of its last put were present. Without such a sign, the client queries before its first large put, and rarely
//! afterwards.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// Whether the next blocks are probably present already.
#[derive(Debug, Default)]
pub(crate) struct DuplicateBlockPredictor {
    are_likely: AtomicBool,
    /// The number of upcoming puts that skip the presence query, because the last query saved nothing.
    unasked: AtomicU32,
    /// The number of upcoming large puts that skip the presence query as long as duplicates are unlikely.
    large_unasked: AtomicU32,
}

impl DuplicateBlockPredictor {
    /// Records how many blocks of a put were present.
    pub(crate) fn saw(&self, present: usize, blocks: usize) {
        self.are_likely.store(blocks < 2 * present, Ordering::Relaxed);
    }

    /// Records that asking which blocks are present saved no upload, so that the next puts skip that query.
    pub(crate) fn asked_in_vain(&self) {
        if self.are_likely.load(Ordering::Relaxed) {
            self.unasked.store(UNASKED_AFTER_VAIN, Ordering::Relaxed);
        }
        self.large_unasked.store(LARGE_UNASKED_AFTER_VAIN, Ordering::Relaxed);
    }

    /// Whether the client should check which blocks of a put are present before sending their `bytes`.
    pub(crate) fn should_query(&self, bytes: usize) -> bool {
        let count_down = |skips: &AtomicU32| {
            skips.try_update(Ordering::Relaxed, Ordering::Relaxed, |skips| skips.checked_sub(1)).is_err()
        };
        if self.are_likely.load(Ordering::Relaxed) {
            count_down(&self.unasked)
        } else {
            bytes >= LARGE_BYTES_MIN && count_down(&self.large_unasked)
        }
    }
}

/// The number of puts that skip asking which blocks are present, after such a query has saved no upload.
const UNASKED_AFTER_VAIN: u32 = 16;
const LARGE_UNASKED_AFTER_VAIN: u32 = 64;

/// A put of at least this size is worth a presence query even without a sign of duplicates.
const LARGE_BYTES_MIN: usize = 256 << 10;
