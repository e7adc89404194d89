//! Keeps entries in the log that no snapshot could replace.

use blockraft_types::{Entry, EntryKind, LogIndex};

use crate::effect::DriverAlarm;
use crate::gate::SnapshotSupport;

/// Limits compaction for a gate without snapshots, and raises alarms about the consequences.
#[derive(Debug)]
pub(crate) struct LogRetentionLimiter {
    snapshots: SnapshotSupport,
    /// Whether the log may have the only copy of a configuration.
    watches_memberships: bool,
    /// The first configuration entry that may be the only copy.
    membership: Option<LogIndex>,
    /// The ticks before which an alarm isn't repeated.
    next_long_log: u64,
    next_snapshot: u64,
}

impl LogRetentionLimiter {
    pub(crate) const fn new(snapshots: SnapshotSupport) -> Self {
        Self { snapshots, watches_memberships: false, membership: None, next_long_log: 0, next_snapshot: 0 }
    }

    /// Watches for configuration entries, since the state machine isn't known to store them. `first` is the first one
    /// in the log.
    pub(crate) fn watch_memberships(&mut self, first: Option<LogIndex>) -> Option<DriverAlarm> {
        // A snapshot includes its configuration, so a program with snapshots stores it.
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

    /// The last entry that may be dropped.
    pub(crate) fn floor(&self, held_by_all: LogIndex) -> LogIndex {
        if self.snapshots != SnapshotSupport::Absent {
            return UNLIMITED;
        }
        let before_membership = self.membership.map_or(UNLIMITED, LogIndex::previous);
        held_by_all.min(before_membership)
    }

    /// Returns an alarm, if one is due, for a log that exceeds its limits. The policy would drop the entries through
    /// `excess`.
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

    /// Returns an alarm, if one is due, when the leader offers a snapshot.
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

/// A minute, at 10 ms a tick.
const ALARM_TICKS: u64 = 6_000;
