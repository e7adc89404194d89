//! The rule by which empty members bootstrap a cluster, without I/O.
//!
//! The first configuration requires that all listed members are empty at the same time. Only the first member in the
//! list creates it. The others take their identity from a running member.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_types::Incarnation;

/// The bootstrap state of an empty member. `K` identifies a member in the list.
#[derive(Debug)]
pub struct Bootstrap<K> {
    own: K,
    incarnation: Incarnation,
    listed: BTreeSet<K>,
    /// The members of the previous round, if all were empty.
    all_empty: Option<BTreeMap<K, Incarnation>>,
}

/// Another member's response to a bootstrap query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BootstrapResponse {
    /// The member is empty, and has the same list.
    Empty(Incarnation),
    /// The member belongs to a cluster.
    Running {
        /// Whether the first configuration, or a committed one, has the requester's incarnation.
        names_us: bool,
    },
}

/// The next step of an empty member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BootstrapDecision<K> {
    /// Take the identity from this member's response.
    Join(K),
    /// Store this first configuration, and respond as a running member afterwards.
    Found(BTreeMap<K, Incarnation>),
    /// The cluster exists without this incarnation. Ask again until it is added.
    AwaitAdmission,
    /// Ask again.
    AwaitMembers {
        /// The members that have the incarnation of an earlier member of the list.
        copies: Vec<K>,
    },
}

impl<K: Ord + Clone> Bootstrap<K> {
    /// Creates the state of a member that has asked nobody yet. It bootstraps the cluster only if `listed` begins with
    /// `own`.
    #[must_use]
    pub const fn new(own: K, incarnation: Incarnation, listed: BTreeSet<K>) -> Self {
        Self { own, incarnation, listed, all_empty: None }
    }

    /// Decides the next step from the usable responses of a round, which must have begun after the end of the previous
    /// round.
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
        // The responses of one round arrive at different times, and a volume may be formatted or wiped in between. Two
        // equal rounds show a moment at which all volumes were empty.
        if self.listed.first() == Some(&self.own) && before.as_ref() == Some(&empty) {
            return BootstrapDecision::Found(empty);
        }
        self.all_empty = (empty.len() == self.listed.len()).then_some(empty);
        BootstrapDecision::AwaitMembers { copies }
    }
}

#[cfg(test)]
mod tests;
