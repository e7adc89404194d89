//! The node's status in wire format.

use blockraft_protocol::client::NodeStatus;
use futures::future::join_all;

use crate::native::served_node::ServedNode;

/// Returns the node's current status, completed with the members' addresses, the release and the uptime.
pub(crate) async fn of(served: &ServedNode) -> NodeStatus {
    let mut status = served.node.wire_status();
    let members = status.groups.iter_mut().flat_map(|group| &mut group.members);
    let members: Vec<_> = members.collect();
    join_all(members.into_iter().map(|member| async move { member.address = served.look_up(member.node).await })).await;
    status.release.clone_from(&served.info.release);
    status.uptime_ms = u64::try_from(served.info.started.elapsed().as_millis()).unwrap_or(u64::MAX);
    status
}
