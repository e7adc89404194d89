//! Decides when an obstructed leader hands over, and to whom.
//!
//! Every entry waits for the leader's copy of its payload, so a leader that can't store payloads obstructs the whole
//! group. The leader hands over to the next voter, in the ring of ids, that could take over at once. If that voter is
//! obstructed as well, leadership passes on to the next voter in the ring. So a voter that can lead is found after as
//! many handovers as the group has voters. A fit voter of [higher priority](crate::preference) replaces the ring's
//! choice.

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
    /// Whether an attempt is due. A member that was made leader again keeps the role for a while: all voters may be
    /// obstructed, and then a handover is useless.
    pub(crate) fn is_due(&self, tick: u64, term: Term) -> bool {
        self.last.is_none_or(|last| {
            let pause = if last.term == term { RETRY_TICKS } else { REST_TICKS };
            last.tick.saturating_add(pause) <= tick
        })
    }

    /// Whether an attempt is due for a leader that knows of a better one.
    pub(crate) fn is_retry_due(&self, tick: u64) -> bool {
        self.last.is_none_or(|last| last.tick.saturating_add(RETRY_TICKS) <= tick)
    }

    /// The voter that is to take over from the leader with this `status`; `None` if no other voter is reachable and up
    /// to date.
    pub(crate) fn begin(&mut self, tick: u64, status: &Status, silence_max: u32) -> Option<NodeId> {
        let able = |node: &NodeId| status.check_successor(*node, status.commit_index, silence_max).is_ok();
        // The voter that was asked before in this term didn't become leader, so the others are asked first.
        let term = status.hard_state.term;
        let behind = self.last.filter(|last| last.term == term).map_or(status.id, |last| last.to);
        // In the order of ids, beginning after `behind`.
        let to = status.successors(silence_max).into_iter().filter(able).min_by_key(|node| (*node <= behind, *node))?;
        self.last = Some(HandoverAttempt { tick, term, to });
        Some(to)
    }
}

/// Ticks between two attempts of one term. The first attempt may have met a voter that had just fallen behind.
const RETRY_TICKS: u64 = 100;

/// Ticks until a leader that handed over and was made leader again hands over again.
const REST_TICKS: u64 = 3_000;

#[cfg(test)]
mod tests;
