//! The condition of members, from their status and health.
//!
//! The module is public only for the program, and may change in any release.

use std::collections::BTreeMap;

use blockraft_input::size;
use blockraft_types::{NodeId, Role};
use blockraft_wire::client::{GroupStatus, MemberKind, NodeHealth, NodeStatus, StoreHealth};
use futures::future::join_all;

use crate::client::Client;
use crate::config::Member;
use crate::inspection::InspectError;
use crate::status::{StatusError, furthest};

/// A member with its answer.
pub type Asked = (Member, Result<NodeStatus, StatusError>);

/// The health of the nodes that told their status.
pub type Healths = BTreeMap<NodeId, Result<NodeHealth, InspectError>>;

/// The disk, the copies and the catch-up of one member.
#[derive(Debug)]
pub struct Condition {
    /// The member's own report.
    pub health: Option<NodeHealth>,
    /// The blocks that a member far behind has, and the blocks of the cluster.
    pub catch_up: Option<(u64, u64)>,
}

impl Condition {
    /// The condition of `node` among the others.
    #[must_use]
    pub fn of(node: NodeId, nodes: &[Asked], healths: &Healths) -> Self {
        let health = healths.get(&node).and_then(|health| health.as_ref().ok()).copied();
        let catch_up = of_node(nodes, node).zip(furthest(nodes).and_then(group)).and_then(|(own, ahead)| {
            let entries = ahead.last_applied.index.0.saturating_sub(own.last_applied.index.0);
            let bytes = ahead.block_bytes.saturating_sub(own.block_bytes);
            let blocks = ahead.blocks.saturating_sub(own.blocks);
            let is_far = FAR_ENTRIES < entries || (0 < entries && (FAR_BYTES < bytes || FAR_BLOCKS < blocks));
            let done = health.and_then(|health| health.snapshot_blocks).or(is_far.then_some(own.blocks))?;
            Some((done.min(ahead.blocks), ahead.blocks))
        });
        Self { health, catch_up }
    }

    /// Why the cluster can't rely on the member.
    #[must_use]
    pub fn troubles(&self) -> Vec<String> {
        let catch_up = self.catch_up.map(|(done, all)| format!("it is catching up: {done} of {all} blocks"));
        let health = self.health.as_ref();
        [health.and_then(store_trouble), health.and_then(copies_trouble), catch_up].into_iter().flatten().collect()
    }
}

/// Asks the nodes that told their status.
pub async fn healths(client: &Client, nodes: &[Asked]) -> Healths {
    let answered = nodes.iter().filter(|(_, status)| status.is_ok()).map(|(member, _)| member.node);
    join_all(answered.map(|node| async move { (node, client.health_of(node).await) })).await.into_iter().collect()
}

/// The status of one node, if the node answered.
#[must_use]
pub fn of_node(nodes: &[Asked], node: NodeId) -> Option<&GroupStatus> {
    group(nodes.iter().find(|(member, _)| member.node == node)?.1.as_ref().ok()?)
}

/// Whether the node claims to lead.
#[must_use]
pub fn leads(status: &Result<NodeStatus, StatusError>) -> bool {
    status.as_ref().ok().and_then(group).is_some_and(|group| group.role == Role::Leader)
}

/// The leader's status; if several nodes claim to lead, that of the latest term.
#[must_use]
pub fn of_leader(nodes: &[Asked]) -> Option<&GroupStatus> {
    let leading = nodes.iter().filter(|(_, status)| leads(status));
    leading.filter_map(|(_, status)| group(status.as_ref().ok()?)).max_by_key(|group| group.term)
}

/// The status of the node's group. A node has only one so far.
#[must_use]
pub fn group(status: &NodeStatus) -> Option<&GroupStatus> {
    status.groups.first()
}

/// Whether the members that count are a majority of the new voters and of the old voters.
#[must_use]
pub fn is_quorum(view: &GroupStatus, counts: impl Fn(NodeId) -> bool) -> bool {
    [MemberKind::Joining, MemberKind::Leaving].into_iter().all(|side| {
        let voters = view.members.iter().filter(|member| [MemberKind::Voter, side].contains(&member.kind));
        voters.clone().count() < 2 * voters.filter(|member| counts(member.node)).count()
    })
}

/// Why the block store takes no writes.
#[must_use]
pub fn store_trouble(health: &NodeHealth) -> Option<String> {
    Some(match (health.store, health.free_bytes) {
        (StoreHealth::Working, _) => return None,
        (StoreHealth::Full, Some(free)) => format!("its disk is full ({} free, reserve included)", size::human(free)),
        (StoreHealth::Full, None) => "its disk is full".to_owned(),
        (StoreHealth::Stalled, _) => "its disk doesn't finish its writes".to_owned(),
        _ => "its block store takes no writes; check the disk, then restart the node".to_owned(),
    })
}

fn copies_trouble(health: &NodeHealth) -> Option<String> {
    match health.unrepairable {
        0 => health.lacks_copies.then(|| "it is repairing damaged or missing copies".to_owned()),
        blocks => Some(format!("it gets no good copy of {blocks} of its blocks; see `blockraft scrub`")),
    }
}

/// A smaller lag is usual under load.
const FAR_ENTRIES: u64 = 1_000;
const FAR_BLOCKS: u64 = 10_000;
const FAR_BYTES: u64 = 64 << 20;
