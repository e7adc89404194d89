//! Decides from the current load which blocks are inlined in their log entries.
//!
//! Inlining saves a put one disk sync and a round trip, but the block is written three times: to the log, to the log's
//! tables and to the store. The saving shrinks as more writes share each sync, so under load, blocks are replicated
//! outside the log and written only once.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;

use parking_lot::Mutex;

use crate::member::freshness::MonotonicTime;

/// Chooses the maximum size of an inlined block from the number of writes in flight. A lowered limit stays in force for
/// `LIMIT_TIME`, so that the blocks of the next batches are treated alike.
#[derive(Debug, Default)]
pub struct InliningPolicy {
    until: Mutex<InliningLimitDeadlines>,
    /// Whether blocks of up to `SHORT_BYTES_MAX` are inlined even under heavy load.
    keeps_short: AtomicBool,
}

/// When each of the two lowered inlining size limits expires, as the time since the node started.
#[derive(Debug, Default)]
struct InliningLimitDeadlines {
    short_only: Duration,
    tiny_only: Duration,
}

impl InliningPolicy {
    /// Sets whether blocks of up to about 4 KiB are inlined even under heavy load.
    pub fn keep_short(&self, keeps: bool) {
        self.keeps_short.store(keeps, Ordering::Relaxed);
    }

    /// Returns the maximum size of a block to inline while this node has `writes` writes in flight, totalling `bytes`
    /// bytes.
    pub fn bytes_max(&self, MonotonicTime(now): MonotonicTime, writes: usize, bytes: usize) -> u32 {
        let mut until = self.until.lock();
        if writes >= FEW {
            until.short_only = now + LIMIT_TIME;
        }
        if writes >= MANY && bytes >= MANY_BYTES {
            until.tiny_only = now + LIMIT_TIME;
        }
        if now < until.tiny_only && !self.keeps_short.load(Ordering::Relaxed) {
            TINY_BYTES_MAX
        } else if now < until.short_only {
            SHORT_BYTES_MAX
        } else {
            u32::MAX
        }
    }
}

/// The number of writes in flight from which only blocks of up to `SHORT_BYTES_MAX` are inlined.
const FEW: usize = 4;

/// The maximum size of an inlined block under moderate load: enough for a 4 KiB file wrapped in a dag-pb block.
const SHORT_BYTES_MAX: u32 = (4 << 10) + 16;

/// The number of writes in flight from which, if they total at least `MANY_BYTES`, only blocks of up to
/// `TINY_BYTES_MAX` are inlined. Replicating such a block outside the log would save few bytes: its log entry and
/// catalog records are about as large as the block.
const MANY: usize = 48;
const MANY_BYTES: usize = MANY * TINY_BYTES_MAX as usize;
const TINY_BYTES_MAX: u32 = 512;

/// How long a lowered inlining size limit stays in force after the load has dropped.
const LIMIT_TIME: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::{FEW, InliningPolicy, LIMIT_TIME, MANY, MANY_BYTES, MonotonicTime, SHORT_BYTES_MAX, TINY_BYTES_MAX};

    #[test]
    fn a_limit_outlasts_its_load_and_then_ends() {
        for (writes, bytes, limit) in [
            (FEW - 1, MANY_BYTES, u32::MAX),
            (FEW, MANY_BYTES, SHORT_BYTES_MAX),
            (MANY - 1, MANY_BYTES, SHORT_BYTES_MAX),
            (MANY, MANY_BYTES - 1, SHORT_BYTES_MAX),
            (MANY, MANY_BYTES, TINY_BYTES_MAX),
        ] {
            let inlining = InliningPolicy::default();
            assert_eq!(inlining.bytes_max(MonotonicTime(LIMIT_TIME), writes, bytes), limit);
            assert_eq!(inlining.bytes_max(MonotonicTime(LIMIT_TIME * 3 / 2), 0, 0), limit);
            assert_eq!(inlining.bytes_max(MonotonicTime(LIMIT_TIME * 2), 0, 0), u32::MAX);
        }
    }
}
