//! A group on QUIC changes its shared secret, in real time.

use std::net::UdpSocket;

use blockraft_transport_quic::Quic;
use blockraft_types::NodeId;

use crate::node::RaftNode;
use crate::tests::group::{Group, TEST_TIMEOUT, soon};
use crate::tests::list::List;

#[tokio::test]
async fn any_two_members_accept_writes_throughout_a_rotation() {
    let sockets = [1, 2, 3].map(|id| (id, UdpSocket::bind("127.0.0.1:0").unwrap()));
    let members = sockets.map(|(id, socket)| format!("{id}={}", socket.local_addr().unwrap())).join(",");
    let mut group = Group::planned(3);
    group.config.request_timeout = TEST_TIMEOUT;
    let old = Quic::from_secret(OLD).unwrap();
    let new = Quic::from_secret(NEW).unwrap();
    for id in 1..=3 {
        start(&mut group, id, &members, old.clone()).await;
    }
    group.write(1, 1).await;

    for quic in [old.also_accept(NEW).unwrap(), new.clone().also_accept(OLD).unwrap(), new] {
        for id in 1..=3 {
            group.shut_down(id).await;
            // While member 2 is down, the quorum consists of members in different rounds.
            group.write(id % 3 + 1, 1).await;
            start(&mut group, id, &members, quic.clone()).await;
            group.write(id, 1).await;
        }
    }
    group.check().await;
}

async fn start(group: &mut Group, id: u64, members: &str, quic: Quic) {
    let builder = RaftNode::builder(NodeId(id), List::on(group.host(id)))
        .members(members)
        .config(group.config)
        .in_memory(group.storages.entry(id).or_default())
        .transport(quic);
    group.nodes.insert(id, soon(builder.start()).await.unwrap());
}

const OLD: &str = "the old secret, of at least 32 bytes";
const NEW: &str = "the new secret, of at least 32 bytes";
