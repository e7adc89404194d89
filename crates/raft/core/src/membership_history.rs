//! The active configuration: the newest in the log, committed or not (thesis 4.1).
//!
//! Uncommitted configurations are kept by index, so that a truncation restores the previous one. Of the configurations
//! before the committed one, only the removed members are known, as long as the log shows the removals.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use blockraft_types::{LogIndex, Membership, NodeId};

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct MembershipHistory {
    /// The newest committed configuration.
    committed: Membership,
    committed_index: LogIndex,
    /// Later configurations, ascending.
    later: Vec<(LogIndex, Membership)>,
    /// Former members that `committed` lacks, each with the index of its removal, which is still in the log.
    gone: BTreeMap<NodeId, LogIndex>,
}

impl MembershipHistory {
    pub(crate) const fn new(committed: Membership, committed_index: LogIndex) -> Self {
        Self { committed, committed_index, later: Vec::new(), gone: BTreeMap::new() }
    }

    /// A history that continues from the log's `earlier` configurations, which must be in order.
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

    /// Whether an entry that can't be rolled back removed `node`.
    pub(crate) fn has_removed(&self, node: NodeId) -> bool {
        self.committed.is_removed(node)
    }

    /// The members of earlier configurations in the log that the active configuration lacks, and the entry of the
    /// removal.
    pub(crate) fn departed(&self) -> BTreeMap<NodeId, LogIndex> {
        let mut departed = self.gone.clone();
        let mut before = &self.committed;
        for (at, after) in &self.later {
            departed.extend(gone(before, *at, after));
            before = after;
        }
        departed
    }

    /// The entry with the active configuration; zero if it is the initial configuration.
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

    /// A snapshot replaces the log: only the snapshot's configuration is known.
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

    /// Forgets the removals up to `index`, which the log no longer contains.
    pub(crate) fn forget_through(&mut self, index: LogIndex) {
        self.gone.retain(|_, removal| index < *removal);
    }
}

/// The members of `before` that are missing in `after`, the configuration of entry `at`. Ids are never reused, so the
/// removal is final.
///
/// Voters that vanish without a joint configuration were removed by a forced recovery, and are left out: the member
/// that continues alone must not lead them, since their logs may hold committed entries that its own log lacks. Where a
/// forced recovery would look like the end of a joint configuration, the recovery uses up an unused id.
fn gone(before: &Membership, at: LogIndex, after: &Membership) -> impl Iterator<Item = (NodeId, LogIndex)> {
    let is_forced = Some(before.next_id()) <= after.removed_through;
    let in_order = !is_forced && (after.voters == before.voters || after.outgoing == before.voters);
    let gone = before.members().filter(move |(node, _)| in_order && after.incarnation(*node).is_none());
    gone.map(move |(node, _)| (node, at))
}

#[cfg(test)]
mod tests;
