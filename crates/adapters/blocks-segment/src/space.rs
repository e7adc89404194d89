//! The live and dead space of all segments, and the choice of the next segment to compact.
//!
//! The totals and the ranking are updated incrementally. All segments are ranked again only after damage or its repair.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;

use crate::index::{DeadRecordTracking, SegmentUsage};

/// The live and dead bytes of all segments.
#[derive(Debug, Default)]
pub(crate) struct SpaceAccounting {
    /// The number of record bytes in each sealed segment with a readable header.
    sealed: BTreeMap<u64, u64>,
    /// The length of the file of each segment in `sealed`.
    lengths: BTreeMap<u64, u64>,
    usages: BTreeMap<u64, SegmentUsage>,
    /// Segments that are excluded from compaction because a part of them can't be read. The value is the unreadable
    /// block, or `None` if it is unknown which part is affected.
    held: BTreeMap<u64, Option<Multihash>>,
    /// The existing segments for which the index doesn't list all dead (deleted or superseded) records.
    untracked: BTreeSet<u64>,
    /// The oldest [incompletely tracked](Self::lastingly_untracked) segment as of the last computation of `ranking`.
    /// The ranking assumes that compaction must keep all tombstones in later segments.
    tombstones_kept_behind: Option<u64>,
    /// The compaction priority of each sealed segment, except those excluded from compaction in `held`.
    ranking: BTreeSet<CompactionPriority>,
    live_bytes: u64,
    sealed_bytes: u64,
    sealed_file_bytes: u64,
    #[cfg(test)]
    pub(crate) ranks_computed: parking_lot::Mutex<u64>,
}

/// A segment's percentage of dead bytes, and its number. The segment with the greatest value is compacted first.
type CompactionPriority = (u64, Reverse<u64>);

impl SpaceAccounting {
    pub(crate) fn usage(&self, segment: u64) -> Option<SegmentUsage> {
        self.usages.get(&segment).copied()
    }

    pub(crate) fn tracking(&self, segment: u64) -> DeadRecordTracking {
        self.usage(segment).unwrap_or_default().tracking
    }

    /// Whether the index may be missing live records of `segment`, or of a later segment, because they couldn't be
    /// read.
    pub(crate) fn has_unread_from(&self, segment: u64) -> bool {
        self.untracked.range(segment..).any(|untracked| self.tracking(*untracked) == DeadRecordTracking::Unread)
    }

    pub(crate) fn usages(&self) -> &BTreeMap<u64, SegmentUsage> {
        &self.usages
    }

    pub(crate) fn sealed(&self) -> &BTreeMap<u64, u64> {
        &self.sealed
    }

    pub(crate) fn segments_held(&self) -> usize {
        self.held.len()
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.live_bytes
    }

    pub(crate) fn sealed_bytes(&self) -> u64 {
        self.sealed_bytes
    }

    /// The bytes of the sealed files, with headers and footers.
    pub(crate) fn sealed_file_bytes(&self) -> u64 {
        self.sealed_file_bytes
    }

    /// Whether a segment older than `segment` may contain dead records that the index doesn't track.
    pub(crate) fn follows_untracked(&self, segment: u64) -> bool {
        self.untracked.first().is_some_and(|untracked| *untracked < segment)
    }

    pub(crate) fn set_usage(&mut self, segment: u64, usage: SegmentUsage) {
        self.change(segment, |space| {
            space.usages.insert(segment, usage);
            match usage.tracking {
                DeadRecordTracking::Complete => space.untracked.remove(&segment),
                DeadRecordTracking::Emptying
                | DeadRecordTracking::Gaps
                | DeadRecordTracking::Unlisted
                | DeadRecordTracking::Unread => space.untracked.insert(segment),
            }
        });
    }

    pub(crate) fn seal(&mut self, segment: u64, record_bytes: u64, file_bytes: u64) {
        self.sealed_file_bytes += file_bytes;
        self.sealed_file_bytes -= self.lengths.insert(segment, file_bytes).unwrap_or(0);
        self.change(segment, |space| space.sealed.insert(segment, record_bytes));
    }

    pub(crate) fn remove(&mut self, segment: u64) {
        self.sealed_file_bytes -= self.lengths.remove(&segment).unwrap_or(0);
        self.change(segment, |space| {
            space.sealed.remove(&segment);
            space.usages.remove(&segment);
            space.untracked.remove(&segment);
        });
    }

    /// Stops accounting for the file of a lost segment. Its usage entry is kept, because the index still points to
    /// blocks in it.
    pub(crate) fn lose(&mut self, segment: u64) {
        self.sealed_file_bytes -= self.lengths.remove(&segment).unwrap_or(0);
        self.change(segment, |space| (space.sealed.remove(&segment), space.held.remove(&segment)));
    }

    /// Excludes a damaged segment from compaction. `damaged` is the corrupt block, or `None` if the affected blocks are
    /// unknown.
    pub(crate) fn hold(&mut self, segment: u64, damaged: Option<Multihash>) {
        self.change(segment, |space| space.held.insert(segment, damaged));
    }

    /// Allows a segment to be compacted again once its damaged block was put again or deleted.
    pub(crate) fn release(&mut self, multihash: &Multihash) {
        while let Some((&segment, _)) = self.held.iter().find(|(_, damaged)| damaged.as_ref() == Some(multihash)) {
            self.change(segment, |space| space.held.remove(&segment));
        }
    }

    /// Returns the segment with the largest share of dead bytes, if that share is at least `least_percent`. To include
    /// the active segment among the candidates, pass its number and the total size of its records as `active`.
    pub(crate) fn worth_emptying(&self, least_percent: u64, active: Option<(u64, u64)>) -> Option<u64> {
        let active = active.and_then(|(segment, bytes)| self.rank(segment, bytes));
        let (percent, Reverse(segment)) = self.ranking.last().copied().max(active)?;
        (least_percent <= percent).then_some(segment)
    }

    /// Runs `change`, which modifies the state of one segment, and updates the byte totals and the compaction ranking
    /// to match.
    fn change<T>(&mut self, segment: u64, change: impl FnOnce(&mut Self) -> T) {
        let live_bytes = |space: &Self| space.usage(segment).map_or(0, |usage| usage.live_bytes);
        let sealed_bytes = |space: &Self| space.sealed.get(&segment).copied().unwrap_or(0);
        let rank = |space: &Self| space.rank(segment, *space.sealed.get(&segment)?);
        self.live_bytes -= live_bytes(self);
        self.sealed_bytes -= sealed_bytes(self);
        if let Some(rank) = rank(self) {
            self.ranking.remove(&rank);
        }
        change(self);
        self.live_bytes += live_bytes(self);
        self.sealed_bytes += sealed_bytes(self);
        let untracked = self.lastingly_untracked();
        if untracked == self.tombstones_kept_behind {
            self.ranking.extend(rank(self));
        } else {
            self.tombstones_kept_behind = untracked;
            self.ranking = self.sealed.iter().filter_map(|(segment, bytes)| self.rank(*segment, *bytes)).collect();
        }
    }

    /// Computes the compaction priority of a segment with `bytes` of records. Returns `None` if the segment is excluded
    /// from compaction because of damage.
    fn rank(&self, segment: u64, bytes: u64) -> Option<CompactionPriority> {
        #[cfg(test)]
        {
            *self.ranks_computed.lock() += 1;
        }
        let usage = self.usage(segment).unwrap_or_default();
        let keeps_all = self.tombstones_kept_behind.is_some_and(|untracked| untracked < segment);
        let tombstone_bytes = if keeps_all { usage.tombstone_bytes } else { usage.needed_tombstone_bytes };
        let dead_bytes = bytes.saturating_sub(usage.live_bytes + tombstone_bytes);
        let percent = match usage.tracking {
            // Give top priority to a segment whose compaction was interrupted: until that is done, no tombstone in a
            // later segment can be dropped.
            DeadRecordTracking::Emptying => u64::MAX,
            DeadRecordTracking::Complete
            | DeadRecordTracking::Gaps
            | DeadRecordTracking::Unlisted
            | DeadRecordTracking::Unread => (dead_bytes * 100).checked_div(bytes).unwrap_or(100),
        };
        (!self.held.contains_key(&segment)).then_some((percent, Reverse(segment)))
    }

    /// Returns the oldest segment whose dead records aren't completely tracked, ignoring segments that an ongoing
    /// compaction is about to remove.
    fn lastingly_untracked(&self) -> Option<u64> {
        self.untracked.iter().copied().find(|segment| {
            let is_emptying = self.usage(*segment).is_some_and(|usage| usage.tracking == DeadRecordTracking::Emptying);
            !is_emptying || self.held.contains_key(segment) || !self.sealed.contains_key(segment)
        })
    }
}
