//! Member addresses for transports that need none.

use blockraft_raft::NodeId;

/// An address that is never dialled: hooks and the in-process network find members by id.
pub(crate) fn placeholder(node: NodeId) -> String {
    format!("member-{node}.invalid:1")
}

pub(crate) fn member_list(nodes: impl IntoIterator<Item = NodeId>) -> String {
    nodes.into_iter().map(|node| format!("{node}={}", placeholder(node))).collect::<Vec<_>>().join(",")
}
