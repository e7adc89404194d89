//! Predicts whether the next blocks to put are present already.
//!
//! Most blocks are present when a user uploads slightly changed data again. Then asking for the blocks by name saves
//! sending their bytes; otherwise the question costs a round trip and saves nothing. So the client asks if most blocks
//! of its last put were present. Without such a sign, the client asks before its first large put, and then seldom.

use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

/// Whether the next blocks are probably present already.
#[derive(Debug, Default)]
pub(crate) struct DuplicatePredictor {
    are_likely: AtomicBool,
    /// How many puts still skip the question because the last question saved nothing.
    unasked: AtomicU32,
    /// How many large puts still skip the question while duplicates are unlikely.
    large_unasked: AtomicU32,
}

impl DuplicatePredictor {
    /// Records how many blocks of a put were present.
    pub(crate) fn saw(&self, present: usize, blocks: usize) {
        self.are_likely.store(blocks < 2 * present, Ordering::Relaxed);
    }

    /// Records a question that saved nothing.
    pub(crate) fn asked_in_vain(&self) {
        if self.are_likely.load(Ordering::Relaxed) {
            self.unasked.store(UNASKED_AFTER_VAIN, Ordering::Relaxed);
        }
        self.large_unasked.store(LARGE_UNASKED_AFTER_VAIN, Ordering::Relaxed);
    }

    /// Whether the client should ask for the blocks of a put before sending their `bytes`.
    pub(crate) fn are_worth_a_question(&self, bytes: usize) -> bool {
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

/// How many puts skip the question after one that saved nothing.
const UNASKED_AFTER_VAIN: u32 = 16;
const LARGE_UNASKED_AFTER_VAIN: u32 = 64;

/// From this size on, a put is worth a question without a sign of duplicates.
const LARGE_BYTES_MIN: usize = 256 << 10;
