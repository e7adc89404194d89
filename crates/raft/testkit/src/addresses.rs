//! Member addresses for transports that need none.

use blockraft_raft::NodeId;

/// Returns a placeholder address for `node`. It is never dialled, since the test transports find members by id.
pub(crate) fn placeholder(node: NodeId) -> String {
    format!("member-{node}.invalid:1")
}

pub(crate) fn member_list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    nodes.into_iter().map(|node| format!("{node}={}", placeholder(node))).collect::<Vec<_>>().join(",")
}
