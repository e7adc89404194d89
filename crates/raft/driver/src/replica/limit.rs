//! Keeps the log within its size limit: a leader refuses proposals near the limit, and a follower delays appends at the
//! limit.

use blockraft_types::{Entry, NodeId, Role};

use crate::condition::MemberHealthReport;
use crate::effect::{DriverAlarm, Effect};
use crate::gate::{AppendGate, LogEvent};
use crate::replica::Replica;

impl<G: AppendGate> Replica<G> {
    /// Returns the health report that this member sends to its leader.
    pub(crate) fn condition(&self) -> MemberHealthReport {
        MemberHealthReport {
            applied: self.backlog.applied(),
            is_log_full: self.is_log_nearly_full(),
            is_obstructed: self.gate.is_obstructed() || self.damage.first().is_some(),
            ..MemberHealthReport::default()
        }
    }

    pub(crate) fn take_report(&mut self, from: NodeId, condition: MemberHealthReport) {
        if self.raft.membership().incarnation(from).is_some() {
            self.reports.take(self.tick, from, condition, self.backlog.applied());
            if condition.has_chosen_leader {
                self.take_choice(from);
            }
        }
    }

    /// Sets how many ticks a leader may lag behind another voter, or have a full log, before it transfers its
    /// leadership.
    pub(crate) const fn set_tolerance(&mut self, ticks: u64) {
        self.reports.tolerance = ticks;
    }

    pub(super) fn tick_limit(&mut self) {
        self.compaction.set_limit(self.gate.log_bytes_max());
        self.reports.expire(self.tick);
        let silence_max = self.raft.election_ticks_max();
        self.backpressure.quorum_is_full = self.role.role == Role::Leader
            && self.reports.has_full_log()
            && self.reports.quorum_needs_full_log(&self.raft.status(), silence_max);
        let since = self.backpressure.full_since.unwrap_or(self.tick);
        self.backpressure.full_since = self.is_log_nearly_full().then_some(since);
        let overdue = self.ticks_past_tolerance();
        if overdue.is_some_and(|ticks| ticks.is_multiple_of(REMINDER_TOLERANCES * self.reports.tolerance)) {
            let bytes = self.compaction.bytes();
            let applied = self.backlog.applied();
            self.effects.push(Effect::Alarm(DriverAlarm::LogFull { bytes, applied }));
        }
        self.release_if_there_is_space();
    }

    /// Returns for how many ticks the log has been nearly full beyond the grace period allowed for a compaction; `None`
    /// if it isn't nearly full, or the grace period hasn't ended.
    pub(super) fn ticks_past_tolerance(&self) -> Option<u64> {
        self.tick.checked_sub(self.backpressure.full_since? + self.reports.tolerance)
    }

    pub(super) fn has_space_for_proposals(&self) -> bool {
        !self.backpressure.quorum_is_full && !self.is_log_nearly_full()
    }

    /// Returns how many of `entries` the log's size limit allows now; `None` if it allows all of them.
    ///
    /// A full log still accepts entries without bodies, so that elections and membership changes continue.
    pub(super) fn admitted_by_limit(&self, entries: &[Entry]) -> Option<usize> {
        let needs_no_space = |entry: &&Entry| entry.body.is_empty() || self.in_log(entry);
        self.is_log_full().then(|| entries.iter().take_while(needs_no_space).count()).filter(|n| *n < entries.len())
    }

    /// Returns how many of the newly arrived `entries` may enter the log, checking first the log's size limit and then
    /// the gate.
    pub(super) fn admit_arrived(&mut self, entries: &[Entry]) -> usize {
        let allowed = self.admitted_by_limit(entries);
        let (admitted, holds_appends) = admit(&mut self.gate, entries, allowed);
        if let Some(unseen) = allowed.and_then(|allowed| entries.get(allowed..)) {
            self.gate.observe(LogEvent::Held { entries: unseen });
        }
        self.backpressure.holds_appends = holds_appends;
        admitted
    }

    /// As [`admit_arrived`](Self::admit_arrived), for the first waiting append. Returns its numbers of admitted entries
    /// and of all entries.
    pub(super) fn admit_held(&mut self) -> Option<(usize, usize)> {
        let entries = &self.held.front()?.entries;
        let allowed = self.admitted_by_limit(entries);
        let (admitted, holds_appends) = admit(&mut self.gate, entries, allowed);
        self.backpressure.holds_appends = holds_appends;
        Some((admitted, entries.len()))
    }

    pub(super) fn release_if_there_is_space(&mut self) {
        if self.backpressure.holds_appends && !self.is_log_full() {
            self.backpressure.holds_appends = false;
            self.recheck_held();
        }
    }

    fn is_log_nearly_full(&self) -> bool {
        self.compaction.is_nearly_full(self.backlog.applied())
    }

    fn is_log_full(&self) -> bool {
        self.compaction.is_full(self.backlog.applied(), self.raft.commit_index())
    }
}

/// Offers the first `allowed` of `entries` (all if `None`) to the `AppendGate`. Returns how many it admitted, and
/// whether the log's size limit blocked any.
fn admit(gate: &mut impl AppendGate, entries: &[Entry], allowed: Option<usize>) -> (usize, bool) {
    let asked = allowed.and_then(|allowed| entries.get(..allowed)).unwrap_or(entries);
    (if asked.is_empty() { 0 } else { gate.admit(asked).min(asked.len()) }, allowed.is_some())
}

/// The interval between alarms about a full log, in multiples of the three-second tolerance: one minute.
const REMINDER_TOLERANCES: u64 = 20;
