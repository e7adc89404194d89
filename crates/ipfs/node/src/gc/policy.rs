//! A node's garbage collection policy, and the tracking of log entry ages from which the ages of blocks are derived.

use core::time::Duration;
use std::collections::VecDeque;

use blockraft_catalog::PinId;
use blockraft_node_core::keeper::IncompletePinGcGuard;
use blockraft_node_core::member::entry_ages::EntryAges;
use blockraft_node_core::member::freshness::MonotonicTime;
use blockraft_types::LogIndex;
use parking_lot::Mutex;
use tokio::time::Instant;

/// Whether and how fast a node garbage collects blocks while it is the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GcPolicy {
    /// Whether GC runs continuously or only on request. Default: off (only on request).
    pub mode: GcMode,
    /// How long a block is kept after it was put, or lost its last pin. Default: 24 hours.
    ///
    /// A block may be kept up to a quarter longer, because putting a block that is already present doesn't always write
    /// a log entry.
    ///
    /// Each node counts the time since its own start, so a restart or a leader change can only delay garbage
    /// collection.
    pub grace: Duration,
    /// The maximum number of blocks deleted per second. Default: 100.
    pub blocks_per_second: u32,
}

/// When a node runs garbage collection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum GcMode {
    /// Garbage collection runs only on request.
    #[default]
    Off,
    /// The leader continuously removes old, unpinned blocks.
    Continuous,
}

impl Default for GcPolicy {
    fn default() -> Self {
        Self { mode: GcMode::Off, grace: Duration::from_secs(24 * 3_600), blocks_per_second: 100 }
    }
}

/// A node's GC state, including its policy and the ages of log entries.
#[derive(Debug)]
pub(crate) struct GcState {
    pub(crate) policy: Mutex<GcPolicy>,
    ages: Mutex<EntryAges>,
    /// Recent read indexes, each with an instant from before it was requested. Log entries after such an index were
    /// committed after that instant, which gives an upper limit for the entries' age.
    read_indexes: Mutex<VecDeque<(Instant, LogIndex)>>,
    pub(crate) guard: IncompletePinGcGuard,
    /// The pin that paused the last attempt to collect.
    pub(crate) paused_by: Mutex<Option<PinId>>,
    /// When to search again for references whose target isn't pinned. Until then, the result of the last search is
    /// used.
    pub(crate) next_reference_search: Mutex<Option<Instant>>,
    pub(crate) begun: Instant,
}

impl GcState {
    pub(crate) fn begin() -> Self {
        let (policy, ages, guard, paused_by, next_reference_search) = Default::default();
        Self {
            policy,
            ages,
            read_indexes: Mutex::default(),
            guard,
            paused_by,
            next_reference_search,
            begun: Instant::now(),
        }
    }

    /// Returns the log index before which unpinned blocks are old enough to be garbage collected.
    pub(crate) fn old_before(&self) -> LogIndex {
        let age = collected_after(self.policy.lock().grace);
        self.ages.lock().older_than(self.now(), age)
    }

    /// Records that all entries up to `applied` exist by now, so their age is measured from now at the latest. Returns
    /// the current policy.
    pub(crate) fn note(&self, applied: LogIndex) -> GcPolicy {
        let policy = *self.policy.lock();
        self.ages.lock().note(self.now(), applied, collected_after(policy.grace));
        policy
    }

    /// Records a read index that was requested after the instant `asked`. All later entries are younger than that
    /// instant.
    pub(crate) fn note_read_index(&self, asked: Instant, index: LogIndex) {
        let age = renewed_after(self.policy.lock().grace);
        let mut notes = self.read_indexes.lock();
        while notes.front().is_some_and(|(noted, _)| age <= noted.elapsed()) {
            notes.pop_front();
        }
        if notes.back().is_none_or(|(last, _)| age / NOTES_PER_AGE <= asked.saturating_duration_since(*last)) {
            notes.push_back((asked, index));
        }
    }

    /// Returns the log index up to which blocks may be so old that putting one again must reset its age in the catalog.
    ///
    /// Just after startup, a node knows no ages, and treats all blocks as old.
    pub(crate) fn old_through(&self) -> LogIndex {
        let age = renewed_after(self.policy.lock().grace);
        let notes = self.read_indexes.lock();
        notes.iter().find(|(noted, _)| noted.elapsed() < age).map_or(LogIndex(u64::MAX), |(_, index)| *index)
    }

    fn now(&self) -> MonotonicTime {
        MonotonicTime(self.begun.elapsed())
    }
}

/// The age from which putting a block that is already present resets its age: a quarter of the grace period.
fn renewed_after(grace: Duration) -> Duration {
    grace / 4
}

/// The age from which a block may be collected: the grace period plus the renewal age. The renewal age is the minimum
/// age at which putting a block again resets its age, so a block may have been put that much more recently than its age
/// suggests.
fn collected_after(grace: Duration) -> Duration {
    grace.saturating_add(renewed_after(grace))
}

/// The approximate number of read index samples that are kept.
const NOTES_PER_AGE: u32 = 16;
