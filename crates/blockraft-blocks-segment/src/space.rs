//! The live and dead space of all segments, and the choice of the next segment to compact.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;

use crate::index::{Tracking, Usage};

/// The accounts of all segments.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// The number of record bytes in each sealed segment with a readable header.
    sealed: BTreeMap<u64, u64>,
    usages: BTreeMap<u64, Usage>,
    /// Segments that compaction keeps since a part can't be read: the given block, or an unknown part.
    held: BTreeMap<u64, Option<Multihash>>,
    /// Segments with a file whose tracking is not complete.
    untracked: BTreeSet<u64>,
}

/// The percentage of dead bytes, and the segment. The highest rank is compacted first.
type Rank = (u64, Reverse<u64>);

impl Space {
    pub(crate) fn usage(&self, segment: u64) -> Option<Usage> {
        self.usages.get(&segment).copied()
    }

    pub(crate) fn usages(&self) -> &BTreeMap<u64, Usage> {
        &self.usages
    }

    pub(crate) fn sealed(&self) -> &BTreeMap<u64, u64> {
        &self.sealed
    }

    pub(crate) fn segments_held(&self) -> usize {
        self.held.len()
    }

    pub(crate) fn live_bytes(&self) -> u64 {
        self.usages.values().map(|usage| usage.live_bytes).sum()
    }

    pub(crate) fn sealed_bytes(&self) -> u64 {
        self.sealed.values().sum()
    }

    /// Whether an older segment may have dead records that no grave lists.
    pub(crate) fn follows_untracked(&self, segment: u64) -> bool {
        self.untracked.first().is_some_and(|untracked| *untracked < segment)
    }

    pub(crate) fn set_usage(&mut self, segment: u64, usage: Usage) {
        self.usages.insert(segment, usage);
        match usage.tracking {
            Tracking::Complete => self.untracked.remove(&segment),
            Tracking::Emptying | Tracking::Gaps => self.untracked.insert(segment),
        };
    }

    pub(crate) fn seal(&mut self, segment: u64, record_bytes: u64) {
        self.sealed.insert(segment, record_bytes);
    }

    pub(crate) fn remove(&mut self, segment: u64) {
        self.sealed.remove(&segment);
        self.usages.remove(&segment);
        self.untracked.remove(&segment);
    }

    /// Excludes a segment from compaction, because of the damaged block, or of damage in unknown blocks.
    pub(crate) fn hold(&mut self, segment: u64, damaged: Option<Multihash>) {
        self.held.insert(segment, damaged);
    }

    /// Ends the hold for a block that was put again or deleted.
    pub(crate) fn release(&mut self, multihash: &Multihash) {
        self.held.retain(|_, damaged| damaged.as_ref() != Some(multihash));
    }

    /// The segment with the largest share of dead bytes, if at least `least_percent`. The `active` segment competes with
    /// its number and record bytes.
    pub(crate) fn worth_emptying(&self, least_percent: u64, active: Option<(u64, u64)>) -> Option<u64> {
        let candidates = self.sealed.iter().map(|(segment, bytes)| (*segment, *bytes)).chain(active);
        let (percent, Reverse(segment)) = candidates.filter_map(|(segment, bytes)| self.rank(segment, bytes)).max()?;
        (least_percent <= percent).then_some(segment)
    }

    /// `None` for a held segment.
    fn rank(&self, segment: u64, bytes: u64) -> Option<Rank> {
        let usage = self.usage(segment).unwrap_or_default();
        let keeps_all = self.lastingly_untracked().is_some_and(|untracked| untracked < segment);
        let tombstone_bytes = if keeps_all { usage.tombstone_bytes } else { usage.needed_tombstone_bytes };
        let dead_bytes = bytes.saturating_sub(usage.live_bytes + tombstone_bytes);
        let percent = match usage.tracking {
            // An interrupted compaction goes first, since it keeps all later tombstones.
            Tracking::Emptying => u64::MAX,
            Tracking::Complete | Tracking::Gaps => (dead_bytes * 100).checked_div(bytes).unwrap_or(100),
        };
        (!self.held.contains_key(&segment)).then_some((percent, Reverse(segment)))
    }

    /// The oldest untracked segment that compaction won't remove first.
    fn lastingly_untracked(&self) -> Option<u64> {
        self.untracked.iter().copied().find(|segment| {
            let is_emptying = self.usage(*segment).is_some_and(|usage| usage.tracking == Tracking::Emptying);
            !is_emptying || self.held.contains_key(segment) || !self.sealed.contains_key(segment)
        })
    }
}
