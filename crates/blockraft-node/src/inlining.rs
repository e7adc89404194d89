//! Which blocks ride in their entries at the moment.
//!
//! An inlined block saves its put a sync and a round trip, but is written to the log, to the log's tables and to the
//! store. The more bytes share a sync, the less is saved: under load, blocks go beside the log and are written once.

use core::time::Duration;

use blockraft_member::freshness::Moment;
use parking_lot::Mutex;

/// Follows the writes under way. A limit lasts for a while, so that all blocks of the next rounds go the same way.
#[derive(Debug, Default)]
pub(crate) struct Inlining(Mutex<Until>);

/// When each limit ends, since the node's start.
#[derive(Debug, Default)]
struct Until {
    short_only: Duration,
    tiny_only: Duration,
}

impl Inlining {
    /// The longest block to inline, while `writes` are under way through this node. Short blocks are always inlined while
    /// a connected peer runs commit 868a06d, which needs a transfer for every block.
    pub(crate) fn bytes_max(&self, Moment(now): Moment, writes: usize, all_take_groups: impl FnOnce() -> bool) -> u32 {
        let mut until = self.0.lock();
        if FEW <= writes {
            until.short_only = now + LIMIT_TIME;
        }
        if MANY <= writes && (now < until.tiny_only || all_take_groups()) {
            until.tiny_only = now + LIMIT_TIME;
        }
        if now < until.tiny_only {
            TINY_BYTES_MAX
        } else if now < until.short_only {
            SHORT_BYTES_MAX
        } else {
            u32::MAX
        }
    }
}

/// With so many writes under way, only short blocks are inlined.
const FEW: usize = 4;
const SHORT_BYTES_MAX: u32 = 4 << 10;

/// With so many writes under way, only tiny blocks are inlined. Their names and rows take about as many bytes as they do.
const MANY: usize = 48;
const TINY_BYTES_MAX: u32 = 512;

/// How long a limit outlasts its load.
const LIMIT_TIME: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests {
    use super::{FEW, Inlining, LIMIT_TIME, MANY, Moment, SHORT_BYTES_MAX, TINY_BYTES_MAX};

    #[test]
    fn a_limit_outlasts_its_load_and_then_ends() {
        for (writes, limit) in
            [(FEW - 1, u32::MAX), (FEW, SHORT_BYTES_MAX), (MANY - 1, SHORT_BYTES_MAX), (MANY, TINY_BYTES_MAX)]
        {
            let inlining = Inlining::default();
            assert_eq!(inlining.bytes_max(Moment(LIMIT_TIME), writes, || true), limit);
            assert_eq!(inlining.bytes_max(Moment(LIMIT_TIME * 3 / 2), 0, || true), limit);
            assert_eq!(inlining.bytes_max(Moment(LIMIT_TIME * 2), 0, || true), u32::MAX);
        }
    }

    #[test]
    fn small_blocks_ride_beside_a_peer_that_needs_a_transfer_for_each() {
        assert_eq!(Inlining::default().bytes_max(Moment(LIMIT_TIME), MANY, || false), SHORT_BYTES_MAX);
    }
}
