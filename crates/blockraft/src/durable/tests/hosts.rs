//! Durable members as groups on hosts.

use blockraft_groups::{Host, HostId};
use blockraft_raft::{ErrorKind, NodeId};
use blockraft_raft_blocks::{BlockNode, StateNode};

use crate::durable::member::DurableMember;
use crate::durable::tests::group::{LastText, TEXT, TestGroup, assert_has, create_alone, files, patient, stop};

#[tokio::test]
async fn groups_on_hosts_are_created_and_opened_after_a_restart() {
    let group = TestGroup::new();
    let one = start_host(&group, 1).await;
    let two = start_host(&group, 2).await;
    let first = member(&one, "plain").create(NodeId(1), HOSTS).await.unwrap();
    let second = member(&two, "plain").create(NodeId(2), HOSTS).await.unwrap();
    let cid = first.put(TEXT).await.unwrap();
    assert_has(&second, &cid).await;
    stop([first, second]).await;
    member(&one, "late").with_state::<LastText>().create(NodeId(1), HOSTS).await.unwrap().shutdown().await;
    one.shutdown().await;

    let one = start_host(&group, 1).await;
    let nodes = [member(&one, "plain").open().await.unwrap(), member(&two, "plain").open().await.unwrap()];
    assert_has(&nodes[0], &cid).await;
    stop(nodes).await;
    assert!(member(&one, "late").is_created().await.unwrap());
    let first = member(&one, "late").with_state::<LastText>().open().await.unwrap();
    let second = member(&two, "late").with_state::<LastText>().create(NodeId(2), HOSTS).await.unwrap();
    second.execute(TEXT.to_owned()).await.unwrap();
    stop([first, second]).await;
}

#[tokio::test]
async fn a_host_records_nothing_for_an_unknown_group_or_a_wrong_list() {
    let group = TestGroup::new();
    let host = start_host(&group, 1).await;
    assert!(!member(&host, "typo").is_created().await.unwrap());
    group.assert_refused(member(&host, "typo").open(), ErrorKind::Invalid, "`typo` on this host has no member").await;
    group.assert_refused(member(&host, "../up").open(), ErrorKind::Invalid, "can't name a group").await;
    group.assert_refused(member(&host, "new").create(NodeId(3), HOSTS), ErrorKind::Invalid, "needs `3=").await;
    assert_eq!(host.groups(), []);
}

#[tokio::test]
async fn a_deletion_removes_the_store_and_the_table_for_good() {
    let group = TestGroup::new();
    let host = start_host(&group, 1).await;
    let node = create_alone(member(&host, "tenant"), 1).await.unwrap();
    node.put(TEXT).await.unwrap();
    host.delete("tenant", NodeId(1)).await.unwrap_err();
    node.shutdown().await;
    for (id, advice) in [(1, "already has member 1"), (2, "stores member 1")] {
        group.assert_refused(member(&host, "tenant").create(NodeId(id), HOSTS), ErrorKind::Invalid, advice).await;
    }

    host.delete("tenant", NodeId(1)).await.unwrap();
    let left = ["group-tenant-deleted-1", "lock"].map(|name| group.path(1).join(name));
    assert_eq!(Vec::from_iter(files(&group.path(1)).into_keys()), left);
    group.assert_refused(member(&host, "tenant").open(), ErrorKind::Removed, "was deleted").await;
    group.assert_refused(member(&host, "tenant").create(NodeId(1), HOSTS), ErrorKind::Removed, "was deleted").await;
}

async fn start_host(group: &TestGroup, id: u64) -> Host {
    let host = Host::start(HostId(id), format!("host-{id}:7000"), group.path(id), group.network.clone()).await.unwrap();
    for other in [1, 2] {
        host.add_host(HostId(other), format!("host-{other}:7000")).unwrap();
    }
    host
}

fn member(host: &Host, name: &str) -> DurableMember {
    patient(DurableMember::on_host(host, name))
}

const HOSTS: &str = "1=host-1:7000,2=host-2:7000";
