//! Detects streaming writes, whose bytes should leave the page cache once they are durable.
//!
//! A stream that stays in the cache displaces the blocks that clients read. The kernel also has to find a free page for
//! every 4 KiB, which in a virtual machine can cost more than the write itself. Other writes stay cached.

use core::ops::Range;
use core::time::Duration;
use std::time::Instant;

/// Tracks the most recent run of consecutive appends to a file, to detect streaming writes.
#[derive(Debug, Default)]
pub(super) struct WritebackWindow {
    /// The byte range that the current run of appends covers, and the time at which the run started.
    window: Option<(Range<u64>, Instant)>,
}

impl WritebackWindow {
    /// Records a write.
    pub(super) fn written(&mut self, bytes: Range<u64>, now: Instant) {
        match &mut self.window {
            Some((window, since)) if window.end == bytes.start && now - *since < WINDOW_TIME_MAX => {
                window.end = bytes.end;
            }
            window => *window = Some((bytes, now)),
        }
    }

    /// Records a sync. If the recent writes were streaming, returns the byte range to drop from the page cache.
    pub(super) fn synced(&mut self) -> Option<Range<u64>> {
        let (window, _) = self.window.take_if(|(window, _)| is_stream(window))?;
        // Evict the bytes just streamed. Round the start down: the kernel drops only whole folios (groups of pages), so
        // the previous eviction skipped the folio in which this range starts. Exclude the last byte, or the next append
        // would have to read its page back from the disk.
        Some(window.start - window.start % FOLIO_BYTES_MAX..window.end - 1)
    }
}

const fn is_stream(window: &Range<u64>) -> bool {
    window.end - window.start >= WINDOW_BYTES_MIN
}

/// Writing this many bytes within [`WINDOW_TIME_MAX`] counts as streaming: 8 MiB a second.
const WINDOW_BYTES_MIN: u64 = 4 << 20;
const WINDOW_TIME_MAX: Duration = Duration::from_millis(500);

/// The maximum size of a folio (the page cache's unit of allocation) on systems with 4 KiB pages.
const FOLIO_BYTES_MAX: u64 = 2 << 20;

#[cfg(test)]
mod tests {
    use super::{Duration, Instant, Range, WritebackWindow};

    const MIB: u64 = 1 << 20;

    /// Simulates ten synced writes of 1 MiB, `interval` apart and starting at offset 100, and returns the ranges
    /// dropped from the page cache.
    fn dropped(interval: Duration) -> Vec<Range<u64>> {
        let mut streaming = WritebackWindow::default();
        let start = Instant::now();
        let write = |number: u32| {
            let offset = 100 + u64::from(number) * MIB;
            streaming.written(offset..offset + MIB, start + interval * number);
            streaming.synced()
        };
        (0..10).filter_map(write).collect()
    }

    #[test]
    fn a_stream_leaves_the_cache_without_gaps() {
        assert_eq!(dropped(Duration::from_millis(10)), [0..4 * MIB + 99, 4 * MIB..8 * MIB + 99]);
    }

    #[test]
    fn slow_writes_stay_in_the_cache() {
        assert_eq!(dropped(Duration::from_millis(200)), []);
    }
}
