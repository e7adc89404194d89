//! Separate judges for a node after a forced recovery while the other members live.
//!
//! From the recovery on, the node has a history of its own. Its judges begin with a copy of the common state, and their
//! findings don't count. The other members are judged as before: the recovery must not cost them any data.

use blockraft_log::{Anchor, Batch};
use blockraft_types::{Entry, EntryHead};

use crate::coverage::CoveragePoint;
use crate::node_index::node_at;
use crate::environment::{Fork, Side, Environment};

impl Environment {
    /// Begins the separate history of the node at `place`: its log begins after `anchor`, and ends with `entry` from
    /// `batch`.
    pub(crate) fn fork(&mut self, place: usize, anchor: Anchor, (batch, entry): (&Batch, &Entry)) {
        self.shadows.forget_remembered(place);
        self.fork = Some(Fork {
            place,
            side: Side::Others,
            entry: entry.head.clone(),
            snapshot: self.shadows.snapshot(place),
            committed: self.oracle.len(),
            has_led: false,
            shadows: self.shadows.clone(),
            oracle: self.oracle.clone(),
            leading: self.leading.clone(),
        });
        self.before_judges_of(place, |stage| {
            if stage.shadows.anchor(place) < anchor.position.index {
                stage.reset(place, anchor);
                stage.durably_reset(place, anchor);
            }
            if let Ok((change, _)) = stage.shadows.handed(place, batch, |_| true) {
                let verdict = stage.shadows.durable(place, &change);
                stage.judge(verdict);
            }
        });
    }

    /// Whether `place` went on alone and `other` had been removed from the group before.
    ///
    /// `place` would still tell `other` of the removal, and `other` has no separate judges.
    pub(crate) fn is_apart(&self, place: usize, other: usize) -> bool {
        self.forked() == Some(place) && self.shadows.configuration(place).is_removed(node_at(other))
    }

    /// The place of the node that went on alone, if any.
    pub(crate) fn forked(&self) -> Option<usize> {
        self.fork.as_ref().map(|fork| fork.place)
    }

    /// Runs `act` for the node at `place`, in front of that node's judges.
    pub(crate) fn before_judges_of<T>(&mut self, place: usize, act: impl FnOnce(&mut Self) -> T) -> T {
        if !self.fork.as_ref().is_some_and(|fork| fork.place == place && fork.side == Side::Others) {
            return act(self);
        }
        self.change_judges(Side::Alone);
        let result = act(self);
        self.change_judges(Side::Others);
        result
    }

    /// Whether the node that went on alone is acting.
    pub(crate) fn is_alone(&self) -> bool {
        self.fork.as_ref().is_some_and(|fork| fork.side == Side::Alone)
    }

    /// Whether the node at `place` has given up its own history for that of the others.
    ///
    /// The node then dropped the entry of the forced recovery, or took a snapshot, which only another member can have
    /// sent. It would be an ordinary member again.
    pub(crate) fn is_taken_back(&self, place: usize) -> bool {
        self.fork.as_ref().is_some_and(|fork| {
            let EntryHead { position, chain, .. } = fork.entry;
            let has_snapshot = fork.shadows.snapshot(place) != fork.snapshot;
            fork.place == place && (has_snapshot || !fork.shadows.holds(place, position, chain))
        })
    }

    /// Removes the node's separate history.
    pub(crate) fn end_fork(&mut self, place: usize) {
        if self.forked() != Some(place) {
            return;
        }
        self.change_judges(Side::Others);
        if let Some(fork) = self.fork.take()
            && fork.has_led
            && fork.committed < self.oracle.len()
        {
            self.meet(CoveragePoint::WentOnAlone);
        }
    }

    fn change_judges(&mut self, side: Side) {
        let Self { fork: Some(fork), shadows, oracle, leading, .. } = self else { return };
        if fork.side != side {
            fork.has_led |= fork.side == Side::Alone && leading.get(fork.place).is_some_and(Option::is_some);
            fork.side = side;
            core::mem::swap(&mut fork.shadows, shadows);
            core::mem::swap(&mut fork.oracle, oracle);
            core::mem::swap(&mut fork.leading, leading);
        }
    }
}
