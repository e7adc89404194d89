//! The active configuration: the newest in the log, committed or not (thesis 4.1).
//!
//! Uncommitted configurations are kept by index, so that a truncation restores the previous one. Older configurations
//! aren't kept, but the members that they removed are remembered until those entries are compacted.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use blockraft_types::{LogIndex, Membership, NodeId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MembershipHistory {
    /// The newest committed configuration.
    committed: Membership,
    committed_index: LogIndex,
    /// The uncommitted configurations with their log indexes, in ascending order.
    later: Vec<(LogIndex, Membership)>,
    /// Removed members that are no longer in `committed`, each with the index of its removal. Kept until that entry is
    /// compacted.
    gone: BTreeMap<NodeId, LogIndex>,
}

impl MembershipHistory {
    pub(crate) const fn new(committed: Membership, committed_index: LogIndex) -> Self {
        Self { committed, committed_index, later: Vec::new(), gone: BTreeMap::new() }
    }

    /// Creates a history that starts at `committed`, and remembers the members removed since the log's `earlier`
    /// configurations, which must be in log order.
    pub(crate) fn after(earlier: &[(LogIndex, Membership)], committed: Membership, committed_index: LogIndex) -> Self {
        let mut history = Self::new(committed, committed_index);
        let last = (history.committed_index, history.committed.clone());
        let nexts = earlier.iter().skip(1).chain(core::iter::once(&last));
        history.gone =
            earlier.iter().zip(nexts).flat_map(|((_, before), (at, after))| gone(before, *at, after)).collect();
        history
    }

    /// The active configuration.
    pub(crate) fn current(&self) -> &Membership {
        self.later.last().map_or(&self.committed, |(_, membership)| membership)
    }

    /// All configurations that may be active on some member: the newest committed one and all later ones.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Membership> {
        core::iter::once(&self.committed).chain(self.later.iter().map(|(_, membership)| membership))
    }

    /// Whether the removal of `node` is committed.
    pub(crate) fn has_removed(&self, node: NodeId) -> bool {
        self.committed.is_removed(node)
    }

    /// Returns the members that configurations still in the log have removed, each with the index of its removal.
    pub(crate) fn departed(&self) -> BTreeMap<NodeId, LogIndex> {
        let mut departed = self.gone.clone();
        let mut before = &self.committed;
        for (at, after) in &self.later {
            departed.extend(gone(before, *at, after));
            before = after;
        }
        departed
    }

    /// Returns the log index of the active configuration; zero if it is the initial configuration.
    pub(crate) fn current_index(&self) -> LogIndex {
        self.later.last().map_or(self.committed_index, |(index, _)| *index)
    }

    pub(crate) fn append(&mut self, index: LogIndex, membership: Membership) {
        assert!(self.later.last().is_none_or(|(newest, _)| *newest < index), "configurations come in log order");
        assert!(self.committed_index < index, "a new configuration must follow the committed one in the log");
        self.later.push((index, membership));
    }

    pub(crate) fn truncate_from(&mut self, index: LogIndex) {
        self.later.retain(|(at, _)| *at < index);
    }

    /// Resets the history to the configuration of a snapshot that has replaced the log.
    pub(crate) fn reset(&mut self, committed: Membership, index: LogIndex) {
        *self = Self::new(committed, index);
    }

    pub(crate) fn commit(&mut self, index: LogIndex) {
        let committed = self.later.partition_point(|(at, _)| *at <= index);
        for (at, membership) in self.later.drain(..committed) {
            self.gone.extend(gone(&self.committed, at, &membership));
            self.committed = membership;
            self.committed_index = at;
        }
    }

    /// Forgets the member removals recorded in the entries up to `index`, which the log no longer contains.
    pub(crate) fn forget_through(&mut self, index: LogIndex) {
        self.gone.retain(|_, removal| index < *removal);
    }
}

/// The members of `before` that are missing in `after`, the configuration of entry `at`. Ids are never reused, so the
/// removal is final.
///
/// Voters that vanish without a joint configuration were removed by a forced recovery, and are left out: the member
/// that continues alone must not lead them, since their logs may hold committed entries that its own log lacks. Where a
/// forced recovery would look like the end of a joint configuration, the recovery marks an unused id as removed, so
/// that the two can be told apart.
fn gone(before: &Membership, at: LogIndex, after: &Membership) -> impl Iterator<Item = (NodeId, LogIndex)> {
    let is_forced = Some(before.next_id()) <= after.removed_through;
    let in_order = !is_forced && (after.voters == before.voters || after.outgoing == before.voters);
    let gone = before.members().filter(move |(node, _)| in_order && after.incarnation(*node).is_none());
    gone.map(move |(node, _)| (node, at))
}

#[cfg(test)]
mod tests;
