//! Decides how empty members (those without data) bootstrap a cluster. Does no I/O.
//!
//! The first configuration is created only if all listed members are empty at the same time, and only by the first
//! member in the list. The others get their identity from a running member.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_types::Incarnation;

/// The bootstrap state of an empty member. `K` identifies a member in the list.
#[derive(Debug)]
pub struct Bootstrap<K> {
    own: K,
    incarnation: Incarnation,
    listed: BTreeSet<K>,
    /// The incarnations that the listed members reported in the previous round of queries, if all of them were empty.
    all_empty: Option<BTreeMap<K, Incarnation>>,
}

/// Another member's response to a bootstrap query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapResponse {
    /// The member has no data yet, and is configured with the same member list.
    Empty(Incarnation),
    /// The member belongs to a cluster.
    Running {
        /// Whether the cluster's first configuration, or a committed one, contains the requester's incarnation.
        names_us: bool,
    },
}

/// What a member with an empty storage should do next during bootstrap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapDecision<K> {
    /// Join the cluster, with the identity from this member's response.
    Join(K),
    /// Bootstrap the cluster: store this first configuration, and respond as a running member afterwards.
    Found(BTreeMap<K, Incarnation>),
    /// The cluster exists, but this incarnation isn't a member. Repeat the queries until it is added.
    AwaitAdmission,
    /// The cluster can't be bootstrapped yet. Query the other members again.
    AwaitMembers {
        /// The members that report the same incarnation as an earlier member of the list, and so appear to be copies of
        /// it.
        copies: Vec<K>,
    },
}

impl<K: Ord + Clone> Bootstrap<K> {
    /// Creates the state of a member that hasn't queried any other yet. It bootstraps the cluster only if `own` is the
    /// first of `listed`.
    #[must_use]
    pub const fn new(own: K, incarnation: Incarnation, listed: BTreeSet<K>) -> Self {
        Self { own, incarnation, listed, all_empty: None }
    }

    /// Decides the next step from the usable responses to one round of queries. Each round must start after the
    /// previous one has ended.
    pub fn decide(&mut self, round: &BTreeMap<K, BootstrapResponse>) -> BootstrapDecision<K> {
        let before = self.all_empty.take();
        if let Some((member, _)) =
            round.iter().find(|(_, found)| matches!(found, BootstrapResponse::Running { names_us: true }))
        {
            return BootstrapDecision::Join(member.clone());
        }
        if round.values().any(|found| matches!(found, BootstrapResponse::Running { .. })) {
            return BootstrapDecision::AwaitAdmission;
        }
        let mut empty = BTreeMap::new();
        let mut copies = Vec::new();
        for member in &self.listed {
            let incarnation = match round.get(member) {
                _ if *member == self.own => self.incarnation,
                Some(BootstrapResponse::Empty(incarnation)) => *incarnation,
                Some(BootstrapResponse::Running { .. }) | None => continue,
            };
            if empty.values().any(|other| *other == incarnation) {
                copies.push(member.clone());
            } else {
                empty.insert(member.clone(), incarnation);
            }
        }
        // Bootstrap only after two rounds of asking the members have returned identical responses, which proves that
        // all volumes were empty at one moment. One round doesn't: its responses arrive at different times, and a
        // volume may be formatted or wiped in between.
        if self.listed.first() == Some(&self.own) && before.as_ref() == Some(&empty) {
            return BootstrapDecision::Found(empty);
        }
        self.all_empty = (empty.len() == self.listed.len()).then_some(empty);
        BootstrapDecision::AwaitMembers { copies }
    }
}

#[cfg(test)]
mod tests;
