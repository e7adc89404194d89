//! Prevents compaction from dropping entries that are still needed when the gate provides no snapshots.

use blockraft_types::{Entry, EntryKind, LogIndex};

use crate::effect::DriverAlarm;
use crate::gate::SnapshotSupport;

/// Limits log compaction if the application provides no snapshots, and raises alarms when the log grows too long or a
/// snapshot is needed as a result.
#[derive(Debug)]
pub(crate) struct LogRetentionLimiter {
    snapshots: SnapshotSupport,
    /// Whether to track configuration entries, because the log may have the only stored copy of the group's
    /// configuration.
    watches_memberships: bool,
    /// The index of the first configuration entry that may be stored nowhere but in the log.
    membership: Option<LogIndex>,
    /// The earliest tick at which the log-too-long alarm may fire again. `next_snapshot` is the same for the
    /// missing-snapshot alarm.
    next_long_log: u64,
    next_snapshot: u64,
}

impl LogRetentionLimiter {
    pub(crate) const fn new(snapshots: SnapshotSupport) -> Self {
        Self { snapshots, watches_memberships: false, membership: None, next_long_log: 0, next_snapshot: 0 }
    }

    /// Starts tracking configuration entries in the log, for a state machine that isn't known to store the
    /// configuration. `first` is the first such entry already in the log. Returns an alarm if that entry may be the
    /// only copy.
    pub(crate) fn watch_memberships(&mut self, first: Option<LogIndex>) -> Option<DriverAlarm> {
        // Configuration entries needn't be tracked if the application provides snapshots: a snapshot includes the
        // configuration, so such an application stores it.
        self.watches_memberships = self.snapshots != SnapshotSupport::Provided;
        self.membership = first.filter(|_| self.watches_memberships);
        self.membership.map(|index| DriverAlarm::UnstoredMembership { index })
    }

    /// Records that the log was truncated at `truncate_from`, and that `entries` were then appended.
    pub(crate) fn appended(&mut self, truncate_from: Option<LogIndex>, entries: &[Entry]) -> Option<DriverAlarm> {
        self.membership.take_if(|index| truncate_from.is_some_and(|from| from <= *index));
        if !self.watches_memberships || self.membership.is_some() {
            return None;
        }
        let first = entries.iter().find(|entry| matches!(entry.head.kind, EntryKind::Membership(_)))?;
        self.watch_memberships(Some(first.head.position.index))
    }

    /// Returns the last entry that may be dropped. Without snapshots, the log must keep entries that some member lacks,
    /// and configurations that are stored nowhere else.
    pub(crate) fn floor(&self, held_by_all: LogIndex) -> LogIndex {
        if self.snapshots != SnapshotSupport::Absent {
            return UNLIMITED;
        }
        let before_membership = self.membership.map_or(UNLIMITED, LogIndex::previous);
        held_by_all.min(before_membership)
    }

    /// Handles a log that exceeds its limits, so that the compaction policy would drop the entries through `excess`.
    /// Returns an alarm if some of those entries must be kept, unless that alarm was raised recently.
    pub(crate) fn exceeded(&mut self, now: u64, excess: LogIndex, held_by_all: LogIndex) -> Option<DriverAlarm> {
        let floor = self.floor(held_by_all);
        (floor < excess && is_due(&mut self.next_long_log, now)).then(|| {
            let index = floor.next();
            if floor < held_by_all {
                DriverAlarm::UnstoredMembership { index }
            } else {
                DriverAlarm::LogKeptForMember { index }
            }
        })
    }

    /// Handles the leader's offer of a snapshot. Returns an alarm if the gate has no snapshots, at most once per
    /// `ALARM_TICKS`.
    pub(crate) fn snapshot_wanted(&mut self, now: u64) -> Option<DriverAlarm> {
        (self.snapshots == SnapshotSupport::Absent && is_due(&mut self.next_snapshot, now))
            .then_some(DriverAlarm::NoSnapshot)
    }
}

const fn is_due(next: &mut u64, now: u64) -> bool {
    let is_due = *next <= now;
    if is_due {
        *next = now + ALARM_TICKS;
    }
    is_due
}

const UNLIMITED: LogIndex = LogIndex(u64::MAX);

/// Minimum ticks between two alarms of the same kind: one minute at 10 ms per tick.
const ALARM_TICKS: u64 = 6_000;
