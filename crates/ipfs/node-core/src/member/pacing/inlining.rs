//! Decides from the current load which blocks are inlined in their log entries.
//!
//! An inlined block saves its put a sync and a round trip, but is written to the log, to the log's tables and to the
//! store. The more bytes share a sync, the less is saved: under load, blocks are replicated outside the log and written
//! only once.

use core::sync::atomic::{AtomicBool, Ordering};
use core::time::Duration;

use parking_lot::Mutex;

use crate::member::freshness::MonotonicTime;

/// Chooses the size limit for inlining from the writes in flight. A limit lasts for a while, so that all blocks of the
/// next rounds are treated alike.
#[derive(Debug, Default)]
pub struct InliningPolicy {
    until: Mutex<InliningLimitDeadlines>,
    /// Whether short blocks are inlined under any load.
    keeps_short: AtomicBool,
}

/// When each limit expires, as the time since the node's start.
#[derive(Debug, Default)]
struct InliningLimitDeadlines {
    short_only: Duration,
    tiny_only: Duration,
}

impl InliningPolicy {
    /// Sets whether short blocks are inlined under any load.
    pub fn keep_short(&self, keeps: bool) {
        self.keeps_short.store(keeps, Ordering::Relaxed);
    }

    /// The longest block to inline, while `writes` with `bytes` are under way through this node.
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

/// With this many writes in flight, only short blocks are inlined.
const FEW: usize = 4;

/// Fits a file of 4 KiB, even when it is wrapped in a dag-pb block.
const SHORT_BYTES_MAX: u32 = (4 << 10) + 16;

/// With this many writes and bytes in flight, only tiny blocks are inlined. Replicating a tiny block outside the log
/// would save few bytes: its entry and its rows are about as long as the block.
const MANY: usize = 48;
const MANY_BYTES: usize = MANY * TINY_BYTES_MAX as usize;
const TINY_BYTES_MAX: u32 = 512;

/// How long a limit stays in force after the load has dropped.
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
