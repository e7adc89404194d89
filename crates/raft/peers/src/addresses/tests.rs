use std::sync::Arc;

use blockraft_driver::{ActiveMembership, MembershipStatus};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, Incarnation, LogIndex, Membership, NodeId};
use tokio::sync::watch;
use tokio::time::timeout;

use super::{DISCONNECT_DELAY, keep_addresses};

#[tokio::test(start_paused = true)]
async fn fixed_addresses_stay_and_a_removed_node_goes_after_its_farewell() {
    let incarnation = Incarnation::from_bytes([1; 16]);
    let transport = Arc::new(Network::new().endpoint(Peer { node: NodeId(1), incarnation, boot: BootNonce(1) }));
    for node in [2, 3, 4, 5] {
        transport.set_peer(NodeId(node), Some("owner:1".parse().unwrap()));
    }
    let addresses = || -> Vec<String> {
        transport.peers().into_iter().map(|peer| peer.address.unwrap().as_str().to_owned()).collect()
    };
    let members = [1, 2, 3, 5].map(NodeId);
    let membership = Membership {
        addresses: members.map(|node| (node, "log:1".to_owned())).into(),
        removed_through: Some(NodeId(4)),
        ..Membership::of_voters(members.map(|node| (node, incarnation)))
    };
    let (driver, memberships) = watch::channel(ActiveMembership {
        membership,
        index: LogIndex(1),
        membership_status: MembershipStatus::Committed,
    });
    let mut keeping = Box::pin(keep_addresses(NodeId(1), memberships, Arc::clone(&transport) as _, [NodeId(2)].into()));

    timeout(DISCONNECT_DELAY / 10, &mut keeping).await.unwrap_err();
    assert_eq!(addresses(), ["owner:1", "log:1", "log:1"], "node 4 was removed before the start");

    driver.send_modify(|ActiveMembership { membership, .. }| {
        membership.voters.remove(&NodeId(5));
        membership.addresses.remove(&NodeId(5));
        membership.removed_through = Some(NodeId(5));
    });
    timeout(DISCONNECT_DELAY * 2 / 3, &mut keeping).await.unwrap_err();
    assert_eq!(addresses(), ["owner:1", "log:1", "log:1"]);

    // A later configuration doesn't prolong the farewell.
    driver.send_modify(|active_membership| active_membership.index = LogIndex(2));
    timeout(DISCONNECT_DELAY * 2 / 3, &mut keeping).await.unwrap_err();
    assert_eq!(addresses(), ["owner:1", "log:1"]);

    drop(driver);
    timeout(DISCONNECT_DELAY, keeping).await.expect("it ends with the driver");
}
