//! Decides when an obstructed leader (one that can't store payloads) transfers leadership, and to whom.
//!
//! No entry is appended until the leader has stored its payloads, so such a leader blocks the whole group. It picks the
//! next voter in id order, wrapping around, that could take over at once. If that voter is obstructed as well, it
//! passes leadership on in the same way. So a voter that can lead is found after at most as many transfers as the group
//! has voters. A healthy voter of [higher priority](crate::preference) takes precedence over the id order.

use blockraft_core::Status;
use blockraft_types::{NodeId, Term};

#[derive(Debug, Default)]
pub(crate) struct LeadershipHandover {
    last: Option<HandoverAttempt>,
}

#[derive(Clone, Copy, Debug)]
struct HandoverAttempt {
    tick: u64,
    term: Term,
    to: NodeId,
}

impl LeadershipHandover {
    /// Whether an obstructed leader may attempt a leadership transfer now. A member that became leader again after a
    /// transfer waits longer: all voters may be obstructed, and then transfers are useless.
    pub(crate) fn is_due(&self, tick: u64, term: Term) -> bool {
        self.last.is_none_or(|last| {
            let pause = if last.term == term { RETRY_TICKS } else { REST_TICKS };
            last.tick.saturating_add(pause) <= tick
        })
    }

    /// Whether `RETRY_TICKS` have passed since the last transfer attempt, in any term. Used when the leader knows of a
    /// voter that would lead better.
    pub(crate) fn is_retry_due(&self, tick: u64) -> bool {
        self.last.is_none_or(|last| last.tick.saturating_add(RETRY_TICKS) <= tick)
    }

    /// Chooses the voter that is to take over from the leader with this `status`, and records the attempt. Returns
    /// `None` if no other voter is reachable and up to date.
    pub(crate) fn begin(&mut self, tick: u64, status: &Status, silence_max: u32) -> Option<NodeId> {
        let able = |node: &NodeId| status.check_successor(*node, status.commit_index, silence_max).is_ok();
        // If a voter was already asked in this term, it failed to take over, so start the search after it.
        let term = status.hard_state.term;
        let behind = self.last.filter(|last| last.term == term).map_or(status.id, |last| last.to);
        // Pick the eligible voter with the next id after `behind` (this leader, or the voter last asked), wrapping
        // around to the lowest id.
        let to = status.successors(silence_max).into_iter().filter(able).min_by_key(|node| (*node <= behind, *node))?;
        self.last = Some(HandoverAttempt { tick, term, to });
        Some(to)
    }
}

/// Minimum ticks between two transfer attempts in the same term. A retry helps if the first target had just fallen
/// behind.
const RETRY_TICKS: u64 = 100;

/// Minimum ticks after a leadership transfer before the same member, if it is leader again, attempts another.
const REST_TICKS: u64 = 3_000;

#[cfg(test)]
mod tests;
