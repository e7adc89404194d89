//! The addresses that an opened member uses.

use std::io;
use std::sync::Arc;

use blockraft_raft::NodeId;
use blockraft_transport::{Binding, Transport};
use tokio::sync::oneshot;

use crate::durable::member::DurableMember;
use crate::durable::tests::group::{PAIR, TestGroup, patient, stop};

#[tokio::test]
async fn an_opened_member_follows_the_membership_and_not_its_first_list() {
    let group = TestGroup::new();
    let ([one, two], _) = group.pair().await;
    let three = group.member(3).join(NodeId(3), format!("{PAIR},3=c:7000")).await.unwrap();
    one.add_member(NodeId(3), "c:7000").await.unwrap();
    one.add_member(NodeId(2), "moved:7000").await.unwrap();
    stop([one, two, three]).await;
    assert_eq!(addresses_in_use(&group, "").await, "a:7000 2=moved:7000 3=c:7000");
}

#[tokio::test]
async fn a_new_own_address_is_kept_and_that_of_a_peer_lasts_for_one_start() {
    let group = TestGroup::new();
    group.stopped_pair().await;
    assert_eq!(addresses_in_use(&group, "1=new-a:7000,2=new-b:7000").await, "new-a:7000 2=new-b:7000");
    assert_eq!(addresses_in_use(&group, "").await, "new-a:7000 2=b:7000");
}

#[tokio::test]
async fn a_member_without_a_group_keeps_all_new_addresses() {
    let group = TestGroup::new();
    group.member(1).create(NodeId(1), "1=a:7000,2=typo:7000").await.unwrap().shutdown().await;
    group.member(1).with_addresses("2=b:7000").open().await.unwrap().shutdown().await;
    let one = group.member(1).open().await.unwrap();
    let two = group.member(2).create(NodeId(2), PAIR).await.unwrap();
    assert_eq!(two.members().await.unwrap().addresses[&NodeId(2)], "b:7000");
    stop([one, two]).await;
}

/// Opens member 1, and returns its own address and those that it dials.
async fn addresses_in_use(group: &TestGroup, new_addresses: &str) -> String {
    let (opened, transport) = oneshot::channel();
    let network = group.network.clone();
    let opener = |binding: Binding| async move {
        let endpoint = Arc::new(network.endpoint(binding.peer()));
        assert!(opened.send((binding.address().to_string(), Arc::clone(&endpoint))).is_ok());
        io::Result::Ok(endpoint)
    };
    let node = patient(DurableMember::new(group.path(1), opener)).with_addresses(new_addresses).open().await.unwrap();
    let (own, endpoint) = transport.await.unwrap();
    let peers = endpoint.peers().into_iter().map(|peer| format!(" {}={}", peer.node, peer.address.unwrap()));
    let addresses = own + &String::from_iter(peers);
    node.shutdown().await;
    addresses
}
