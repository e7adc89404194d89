//! The members, the leader and the connected peers, as known to this node.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_types::{Membership, NodeId, Term};

#[derive(Debug)]
pub(crate) struct ClusterView {
    me: NodeId,
    membership: Membership,
    term: Term,
    leader: Option<NodeId>,
    connected: BTreeSet<NodeId>,
    /// The connected members to push payloads to, leader first. Cached, and rebuilt by `list_targets`, because every
    /// step of every put reads this list.
    targets: Vec<NodeId>,
}

impl ClusterView {
    pub(crate) fn new(me: NodeId) -> Self {
        Self {
            me,
            membership: Membership::default(),
            term: Term(0),
            leader: None,
            connected: BTreeSet::new(),
            targets: Vec::new(),
        }
    }

    pub(crate) const fn me(&self) -> NodeId {
        self.me
    }

    pub(crate) const fn leader(&self) -> Option<NodeId> {
        self.leader
    }

    pub(crate) fn observe_leader(&mut self, term: Term, leader: Option<NodeId>) {
        if term >= self.term {
            self.term = term;
            self.leader = leader;
            self.list_targets();
        }
    }

    pub(crate) fn set_membership(&mut self, membership: Membership) {
        self.membership = membership;
        self.list_targets();
    }

    pub(crate) fn connect(&mut self, peer: NodeId) {
        if peer != self.me {
            self.connected.insert(peer);
            self.list_targets();
        }
    }

    pub(crate) fn disconnect(&mut self, peer: NodeId) {
        self.connected.remove(&peer);
        self.list_targets();
    }

    pub(crate) fn is_connected(&self, peer: NodeId) -> bool {
        self.connected.contains(&peer)
    }

    pub(crate) const fn connected(&self) -> &BTreeSet<NodeId> {
        &self.connected
    }

    /// Connected members, the leader first, because every quorum needs the leader.
    pub(crate) fn targets(&self) -> &[NodeId] {
        &self.targets
    }

    fn list_targets(&mut self) {
        let reachable = |node: &NodeId| *node != self.me && self.is_connected(*node);
        let leader = self.leader.filter(reachable);
        let others = self.membership.members().map(|(node, _)| node).filter(reachable);
        self.targets = leader.into_iter().chain(others.filter(|node| Some(*node) != leader)).collect();
    }

    /// Returns each member once: the voters of all active configurations, and the learners.
    pub(crate) fn members(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.membership.members().map(|(node, _)| node)
    }

    /// Whether `node` was removed from the group for ever.
    pub(crate) fn is_removed(&self, node: NodeId) -> bool {
        self.membership.is_removed(node)
    }

    /// Whether the nodes for which `holds` returns true include a majority of every active configuration. An empty
    /// configuration has no majority.
    pub(crate) fn is_quorum(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        let majority = |half: &BTreeMap<NodeId, _>| half.len() < 2 * half.keys().filter(|node| holds(**node)).count();
        majority(&self.membership.voters)
            && (self.membership.outgoing.is_empty() || majority(&self.membership.outgoing))
    }

    /// Whether an entry may be proposed: the nodes that hold its payload form a commit quorum including the leader.
    pub(crate) fn may_propose(&self, holds: impl Fn(NodeId) -> bool) -> bool {
        self.leader.is_some_and(&holds) && self.is_quorum(holds)
    }
}
