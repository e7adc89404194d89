//! Separate checkers for a node after a forced recovery while the other members live.
//!
//! From the recovery on, the node has a history of its own. Its checkers begin with a copy of the common state, and
//! their findings don't count. The other members are checked as before: the recovery must not cost them any data.

use blockraft_log::{Anchor, LogWriteBatch};
use blockraft_types::{Entry, EntryMetadata};

use crate::coverage::CoveragePoint;
use crate::environment::{Environment, Fork, Side};
use crate::node_index::node_at;

impl Environment {
    /// Begins the separate history of the node at `node_index`: its log begins after `anchor`, and ends with `entry` from
    /// `batch`.
    pub(crate) fn fork(&mut self, node_index: usize, anchor: Anchor, (batch, entry): (&LogWriteBatch, &Entry)) {
        self.shadows.forget_remembered(node_index);
        self.fork = Some(Fork {
            node_index,
            side: Side::Others,
            entry: entry.head.clone(),
            snapshot: self.shadows.snapshot(node_index),
            committed: self.oracle.len(),
            has_led: false,
            shadows: self.shadows.clone(),
            oracle: self.oracle.clone(),
            leading: self.leading.clone(),
        });
        self.before_checkers_of(node_index, |env| {
            if env.shadows.anchor(node_index) < anchor.position.index {
                env.reset(node_index, anchor);
                env.durably_reset(node_index, anchor);
            }
            if let Ok((change, _)) = env.shadows.handed(node_index, batch, |_| true) {
                let verdict = env.shadows.durable(node_index, &change);
                env.check(verdict);
            }
        });
    }

    /// Whether `node_index` continued alone and `other` had been removed from the group before.
    ///
    /// `node_index` would still tell `other` of the removal, and `other` has no separate checkers.
    pub(crate) fn is_apart(&self, node_index: usize, other: usize) -> bool {
        self.forked() == Some(node_index) && self.shadows.configuration(node_index).is_removed(node_at(other))
    }

    /// The index of the node that continued alone, if any.
    pub(crate) fn forked(&self) -> Option<usize> {
        self.fork.as_ref().map(|fork| fork.node_index)
    }

    /// Runs `act` for the node at `node_index`, under that node's checkers.
    pub(crate) fn before_checkers_of<T>(&mut self, node_index: usize, act: impl FnOnce(&mut Self) -> T) -> T {
        if !self.fork.as_ref().is_some_and(|fork| fork.node_index == node_index && fork.side == Side::Others) {
            return act(self);
        }
        self.change_checkers(Side::Alone);
        let result = act(self);
        self.change_checkers(Side::Others);
        result
    }

    /// Whether the node that continued alone is acting.
    pub(crate) fn is_alone(&self) -> bool {
        self.fork.as_ref().is_some_and(|fork| fork.side == Side::Alone)
    }

    /// Whether the node at `node_index` has given up its own history for that of the others.
    ///
    /// The node then dropped the entry of the forced recovery, or took a snapshot, which only another member can have
    /// sent. It would be an ordinary member again.
    pub(crate) fn is_taken_back(&self, node_index: usize) -> bool {
        self.fork.as_ref().is_some_and(|fork| {
            let EntryMetadata { position, chain, .. } = fork.entry;
            let has_snapshot = fork.shadows.snapshot(node_index) != fork.snapshot;
            fork.node_index == node_index && (has_snapshot || !fork.shadows.holds(node_index, position, chain))
        })
    }

    /// Removes the node's separate history.
    pub(crate) fn end_fork(&mut self, node_index: usize) {
        if self.forked() != Some(node_index) {
            return;
        }
        self.change_checkers(Side::Others);
        if let Some(fork) = self.fork.take()
            && fork.has_led
            && fork.committed < self.oracle.len()
        {
            self.meet(CoveragePoint::WentOnAlone);
        }
    }

    fn change_checkers(&mut self, side: Side) {
        let Self { fork: Some(fork), shadows, oracle, leading, .. } = self else { return };
        if fork.side != side {
            fork.has_led |= fork.side == Side::Alone && leading.get(fork.node_index).is_some_and(Option::is_some);
            fork.side = side;
            core::mem::swap(&mut fork.shadows, shadows);
            core::mem::swap(&mut fork.oracle, oracle);
            core::mem::swap(&mut fork.leading, leading);
        }
    }
}
