//! Delays background compaction after bulk deletes, until writes pause.
//!
//! Garbage collection deletes in hash order, so all segments become half dead together. Compacting them at once would
//! copy blocks that are about to be deleted, and would slow down the next upload.

use std::time::{Duration, Instant};

use crate::segments::Segments;

/// While compaction is delayed: the time of the bulk delete that started the delay, and the time of the latest write.
#[derive(Debug, Default)]
pub(super) struct CompactionDelay(Option<(Instant, Instant)>);

impl CompactionDelay {
    /// Records that a batch with `deletes` deletes was written at `now`. A bulk delete starts the compaction delay, and
    /// any later write extends it.
    pub(super) fn written(&mut self, now: Instant, deletes: usize) {
        match &mut self.0 {
            Some((_, latest)) => *latest = now,
            None => self.0 = (deletes >= BULK_DELETES_MIN).then_some((now, now)),
        }
    }

    /// Resets the delay when there is nothing left to compact. A new delay can start only after this call, so that
    /// continuous deletes can't starve compaction.
    pub(super) const fn caught_up(&mut self) {
        self.0 = None;
    }

    /// Returns how much longer compaction should be delayed. Zero if the store has a size limit or the disk is short of
    /// free space.
    pub(super) fn left(&self, now: Instant, segments: &Segments) -> Duration {
        let Some((first, latest)) = self.0 else { return Duration::ZERO };
        let left = (first + DELAY_MAX).min(latest + QUIET).saturating_duration_since(now);
        let ample = segments.options.reserve_bytes.saturating_add(SPARE_BYTES_MIN);
        let may_wait = !left.is_zero()
            && segments.size_limit.is_none()
            && segments.disk_free_bytes().is_ok_and(|free| ample <= free);
        if may_wait { left } else { Duration::ZERO }
    }
}

const BULK_DELETES_MIN: usize = 64;
/// A delayed compaction starts once there have been no writes for this long, or after [`DELAY_MAX`] at the latest.
const QUIET: Duration = Duration::from_secs(1);
const DELAY_MAX: Duration = Duration::from_secs(30);
/// Compaction is delayed only if the disk has at least this many free bytes beyond the store's reserve.
const SPARE_BYTES_MIN: u64 = 2 << 30;

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::{BULK_DELETES_MIN, CompactionDelay, DELAY_MAX, Duration, Instant, QUIET, SPARE_BYTES_MIN};
    use crate::{MemoryDisk, MemoryTable, Options, Segments};

    #[test]
    fn compaction_waits_after_bulk_deletes_for_a_limited_time_and_only_with_free_space() {
        let disk = MemoryDisk::new(1);
        disk.set_capacity_bytes(2 * SPARE_BYTES_MIN);
        let segments =
            Segments::open(Arc::new(disk.clone()), Arc::new(MemoryTable::new()), Options::default()).unwrap();
        let mut delay = CompactionDelay::default();
        let start = Instant::now();
        for (time, deletes, left) in [
            (Duration::ZERO, 1, Duration::ZERO),
            (Duration::ZERO, BULK_DELETES_MIN, QUIET),
            (QUIET / 2, 0, QUIET),
            (DELAY_MAX, BULK_DELETES_MIN, Duration::ZERO),
        ] {
            delay.written(start + time, deletes);
            assert_eq!(delay.left(start + time, &segments), left);
        }
        let now = start + DELAY_MAX;
        delay.caught_up();
        delay.written(now, BULK_DELETES_MIN);
        assert_eq!(delay.left(now, &segments), QUIET);
        disk.set_capacity_bytes(SPARE_BYTES_MIN);
        assert_eq!(delay.left(now, &segments), Duration::ZERO);
    }
}
