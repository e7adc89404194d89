//! How far each member lags behind the leader.
//!
//! Payload lag can turn into write downtime: when an up-to-date voter fails, no entry commits until another voter has
//! copied the missing payloads. So a majority plus one more voter should be close to the end of the log.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_types::{Incarnation, LogIndex, Membership, NodeId};

/// How far a member lags, as known to the leader.
///
/// A member that hasn't responded to this leader yet is assumed to have an empty log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicationLag {
    /// The member.
    pub node: NodeId,
    /// Payload bytes of log entries not known to be acknowledged by the member, already staged payloads included.
    ///
    /// For a member behind the start of the log, the size of the whole state: the member receives a snapshot and
    /// fetches only missing payloads, so the value is an upper bound.
    pub bytes: u64,
    /// Entries not known to be acknowledged by the member, including entries already compacted away.
    pub entries: u64,
}

/// The leader's knowledge of its own log and of each member's progress, from which replication lag is computed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReplicationLagInputs {
    /// The index up to which each member's log is known to match the leader's. A member that isn't in the map is
    /// assumed to have an empty log.
    pub matched: BTreeMap<NodeId, LogIndex>,
    /// The last index that was compacted out of the leader's log.
    pub compacted: LogIndex,
    /// The last entry of the leader's log.
    pub last: LogIndex,
    /// The total size of all blocks in the catalog, in bytes.
    pub state_bytes: u64,
}

/// Whether the group can lose a voter and still commit, without waiting for a voter that is far behind.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuorumSafetyMargin {
    /// Every active configuration has one or two voters: the majority is all of them, so none may fail anyway.
    Impossible,
    /// In every active configuration with more than two voters, a majority plus one voter are close to the end of the
    /// leader's log.
    Enough,
    /// In some active configuration, too few voters are close to the end of the leader's log.
    Short {
        /// The voters, of any active configuration, that lag too far behind the leader.
        far: BTreeSet<NodeId>,
    },
}

impl ReplicationLag {
    /// Whether the member could catch up quickly: at most [`CLOSE_BYTES_MAX`] and [`CLOSE_ENTRIES_MAX`] behind.
    #[must_use]
    pub(crate) const fn is_close(&self) -> bool {
        self.bytes <= CLOSE_BYTES_MAX && self.entries <= CLOSE_ENTRIES_MAX
    }
}

/// Determines whether the group has a spare voter, beyond a majority, that is nearly up to date.
///
/// A voter that isn't in `lags` counts as far behind.
#[must_use]
pub fn reserve(membership: &Membership, lags: &[ReplicationLag]) -> QuorumSafetyMargin {
    let close: BTreeSet<NodeId> = lags.iter().filter(|lag| lag.is_close()).map(|lag| lag.node).collect();
    let halves = [&membership.voters, &membership.outgoing].map(|voters| of_configuration(voters, &close));
    if halves.contains(&ConfigurationLag::Short) {
        let voters = membership.voters.keys().chain(membership.outgoing.keys());
        return QuorumSafetyMargin::Short { far: voters.filter(|voter| !close.contains(voter)).copied().collect() };
    }
    if halves.contains(&ConfigurationLag::Enough) { QuorumSafetyMargin::Enough } else { QuorumSafetyMargin::Impossible }
}

/// The `QuorumSafetyMargin` of a single voter configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConfigurationLag {
    Impossible,
    Enough,
    Short,
}

fn of_configuration(voters: &BTreeMap<NodeId, Incarnation>, close: &BTreeSet<NodeId>) -> ConfigurationLag {
    let needed = voters.len() / 2 + 2;
    if voters.len() < needed {
        return ConfigurationLag::Impossible;
    }
    let close = voters.keys().filter(|voter| close.contains(voter)).count();
    if needed <= close { ConfigurationLag::Enough } else { ConfigurationLag::Short }
}

/// The maximum number of payload bytes that a voter may lack and still count as nearly up to date: a few seconds of
/// copying.
///
/// For comparison, the data plane accepts 64 MiB of puts at once.
pub(crate) const CLOSE_BYTES_MAX: u64 = 256 << 20;

/// The maximum number of entries that a voter may lack and still count as nearly up to date.
///
/// For comparison, by default a leader has at most 6,400 in flight per follower: 64 appends of 100.
pub(crate) const CLOSE_ENTRIES_MAX: u64 = 10_000;

#[cfg(test)]
mod tests;
