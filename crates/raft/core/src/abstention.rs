//! A leader that stepped down because it could not commit abstains from campaigning until its uncommitted tail is
//! committed or replaced.
//!
//! Otherwise a member whose payloads no other member can fetch would win again and again with the longest log. The
//! abstention ends when the tail commits, when another leader replaces the tail, or after a while without a leader:
//! then any leader is better than none.

use blockraft_types::{LogIndex, Position};

use crate::log_view::LogView;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct ElectionAbstention {
    /// The position of the last log entry when this member stepped down and stopped campaigning.
    tail: Position,
    /// How many more ticks without a leader must pass before this member may campaign again.
    leaderless_ticks_left: u32,
    leaderless_ticks: u32,
}

impl ElectionAbstention {
    pub(crate) const fn new(tail: Position, leaderless_ticks: u32) -> Self {
        Self { tail, leaderless_ticks_left: leaderless_ticks, leaderless_ticks }
    }

    /// Whether the entry at `tail` has been committed or overwritten, so that this member may campaign again.
    pub(crate) fn is_settled(&self, log: &LogView, commit_index: LogIndex) -> bool {
        self.tail.index <= commit_index || log.term_at(self.tail.index) != Some(self.tail.term)
    }

    pub(crate) const fn leader_heard(&mut self) {
        self.leaderless_ticks_left = self.leaderless_ticks;
    }

    /// Counts a tick without a leader. Returns whether the abstention has expired.
    pub(crate) const fn tick(&mut self) -> bool {
        self.leaderless_ticks_left = self.leaderless_ticks_left.saturating_sub(1);
        self.leaderless_ticks_left == 0
    }
}
