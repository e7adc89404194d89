//! Tracks, for a block that this node puts, which members store it and which were asked to.

use blockraft_types::NodeId;

/// The state of one block at each member. A group has few members, so a list is the fastest map.
#[derive(Debug, Default)]
pub(super) struct BlockPlacement(Vec<MemberPlacement>);

#[derive(Clone, Copy, Debug)]
struct MemberPlacement {
    node: NodeId,
    holds: bool,
    ask: Option<StoreRequestState>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoreRequestState {
    /// Push number `counter` is in flight, or has been acknowledged.
    Pushed {
        counter: u64,
    },
    /// Push number `counter` to this member is overdue but still being sent. The block is pushed to other members
    /// meanwhile, but not to this one again: on a slow link, two concurrent copies would each take twice as long.
    Late {
        counter: u64,
    },
    /// The block is queued until the member's lane has capacity.
    Queued,
    Skipped,
    Failed {
        at: u64,
    },
}

impl BlockPlacement {
    /// Whether `node` has a durable copy.
    pub(super) fn holds(&self, node: NodeId) -> bool {
        self.find(node).is_some_and(|member| member.holds)
    }

    pub(super) fn holders(&self) -> impl Iterator<Item = NodeId> {
        self.0.iter().filter(|member| member.holds).map(|member| member.node)
    }

    pub(super) fn add_holder(&mut self, node: NodeId) {
        self.change(node, |member| member.holds = true);
    }

    pub(super) fn ask(&self, node: NodeId) -> Option<StoreRequestState> {
        self.find(node)?.ask
    }

    pub(super) fn set_ask(&mut self, node: NodeId, ask: StoreRequestState) {
        self.change(node, |member| member.ask = Some(ask));
    }

    pub(super) fn forget_ask(&mut self, node: NodeId) {
        self.change(node, |member| member.ask = None);
    }

    /// Forgets the pushes that failed up to the tick `last`, so that these members are asked again.
    pub(super) fn forget_failures(&mut self, last: u64) {
        for member in &mut self.0 {
            member.ask.take_if(|ask| matches!(ask, StoreRequestState::Failed { at } if *at <= last));
        }
    }

    /// Removes the block from the queues of all lanes.
    pub(super) fn leave_queues(&mut self) {
        for member in self.0.iter_mut().filter(|member| member.ask == Some(StoreRequestState::Queued)) {
            member.ask = Some(StoreRequestState::Skipped);
        }
    }

    /// Whether every node in `targets` either has the block or has a push of it in flight.
    pub(super) fn reaches(&self, targets: &[NodeId]) -> bool {
        let is_reached = |member: &MemberPlacement| {
            member.holds
                || matches!(member.ask, Some(StoreRequestState::Pushed { .. } | StoreRequestState::Late { .. }))
        };
        targets.iter().all(|node| self.find(*node).is_some_and(is_reached))
    }

    fn find(&self, node: NodeId) -> Option<&MemberPlacement> {
        self.0.iter().find(|member| member.node == node)
    }

    fn change(&mut self, node: NodeId, change: impl FnOnce(&mut MemberPlacement)) {
        if let Some(member) = self.0.iter_mut().find(|member| member.node == node) {
            return change(member);
        }
        let mut member = MemberPlacement { node, holds: false, ask: None };
        change(&mut member);
        self.0.push(member);
    }
}
