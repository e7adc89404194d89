//! Comparisons among nodes in memory, their verdicts and their schedule.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::{ClusterVersion, MemoryTable, Table};
use blockraft_log::MemoryDisk;
use blockraft_node_core::member::config::{Identity, NodeConfig};
use blockraft_protocol::client::{AuditFinding, CatalogAlarm, CatalogAudit, CatalogAuditScope, DumpOperation};
use blockraft_table::{Change, KeyRange, WriteBatch};
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, ClusterId, Incarnation, Membership, NodeId};
use futures::future::join_all;

use crate::audit::records::fault_among;
use crate::audit::task::is_due;
use crate::gc::sweep::GcPageError;
use crate::node::Node;
use crate::parts::Parts;
use crate::read::read_error::ReadError;
use crate::start::start;
use crate::testing::settle::until;
use crate::testing::virtual_time;

async fn put(node: &Node, number: u64) {
    node.put_many_once(vec![Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())]).await.remove(0).unwrap();
}

/// Three members with one block, and the changes that remove and restore its row.
async fn trio() -> (Vec<Node>, [MemoryTable; 3], [WriteBatch; 2]) {
    let network = Network::new();
    let incarnation = Incarnation::from_bytes([1; 16]);
    let ids = [1, 2, 3].map(NodeId);
    let mut nodes = Vec::new();
    let tables = ids.map(|_| MemoryTable::new());
    for (node, table) in ids.into_iter().zip(tables.clone()) {
        let boot = BootNonce(node.0);
        let identity = Identity { cluster: ClusterId::from_bytes([1; 16]), node, incarnation, boot };
        let config = NodeConfig::new(identity, Membership::of_voters(ids.map(|id| (id, incarnation))));
        let transport = Arc::new(network.endpoint(Peer { node, incarnation, boot }));
        ids.into_iter().filter(|peer| *peer != node).for_each(|peer| transport.set_peer(peer, Some(network.address())));
        let log = Box::new(MemoryDisk::new().open());
        let blocks = Arc::new(MemoryStore::new());
        nodes.push(start(config, Parts { log, transport, blocks, table: Arc::new(table) }).await.unwrap());
    }
    put(&nodes[0], 0).await;
    nodes[0].require_version(ClusterVersion::Upkeep).await.unwrap();
    until(async || nodes.iter().all(|node| node.status().catalog.blocks == 1)).await;
    let records = tables[0].view().scan(KeyRange { first: &[], end: &[0xff] }, 100).unwrap();
    let (key, value) = records.into_iter().find(|(key, _)| key[4] == b'r').unwrap();
    let changes = [Change::Remove { key: key.clone() }, Change::Set { key, value }];
    (nodes, tables, changes.map(|change| WriteBatch { changes: vec![change] }))
}

/// The alarm after a round in which `away` members didn't report.
async fn compare(node: &Node, scope: CatalogAuditScope, away: usize) -> Option<CatalogAlarm> {
    until(async || node.begin_catalog_audit(scope).await.is_ok()).await;
    until(async || node.catalog_audit().await.is_ok_and(|audit| audit.uncompared() == away && audit.is_in_force)).await;
    node.catalog_audit().await.unwrap().alarm
}

async fn serves_backups(node: &Node) -> bool {
    match node.dump(DumpOperation::Page { dump: 1, number: 0 }).await {
        Err(ReadError::Storage { .. }) => false,
        page => page.and(node.dump(DumpOperation::Close { dump: 1 }).await).map(|_| true).unwrap(),
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_named_member_neither_leads_nor_serves_backups() {
    let (nodes, tables, [lose, restore]) = trio().await;
    let leads = async || {
        nodes.iter().filter(|node| node.is_leader()).for_each(|node| node.transfer_leadership(NodeId(3)));
        nodes[2].is_leader()
    };
    until(leads).await;
    tables[2].write(lose).unwrap();
    assert!(compare(&nodes[0], CatalogAuditScope::Digests, 0).await.is_some());
    assert!(!serves_backups(&nodes[0]).await, "the majority may be wrong until the recount");
    assert!(compare(&nodes[0], CatalogAuditScope::Holds, 0).await.is_some());
    until(async || nodes[..2].iter().any(Node::is_leader)).await;
    assert_eq!(join_all(nodes.iter().map(serves_backups)).await, [true, true, false]);
    tables[2].write(restore).unwrap();
    assert_eq!(compare(&nodes[0], CatalogAuditScope::Holds, 0).await, None);
    assert!(serves_backups(&nodes[2]).await);
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_differing_member_stops_the_gc_until_all_members_are_found_equal() {
    let (nodes, tables, [lose, restore]) = trio().await;
    let node = &nodes[0];
    let differs = Some(CatalogAlarm::Differs(vec![NodeId(3)]));
    let writes = async {
        for number in 1..u64::MAX {
            put(&nodes[1], number).await;
        }
    };
    tokio::select! {
        alarm = compare(node, CatalogAuditScope::Holds, 0) => assert_eq!(alarm, None),
        () = writes => {}
    }
    tables[2].write(lose.clone()).unwrap();
    assert_eq!(compare(node, CatalogAuditScope::Digests, 0).await, differs);
    assert!(matches!(nodes[1].collect(None, 10).await, Err(GcPageError::Suspect)));
    assert_eq!(compare(node, CatalogAuditScope::AcceptCounts, 0).await, differs);
    tables[2].write(restore).unwrap();
    assert_eq!(compare(node, CatalogAuditScope::Digests, 0).await, None);

    tables[2].write(lose).unwrap();
    assert_eq!(compare(node, CatalogAuditScope::Digests, 0).await, differs);
    nodes[2].shutdown().await;
    assert_eq!(compare(node, CatalogAuditScope::Digests, 1).await, differs, "an absent member isn't equal");
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn equal_wrong_counts_stop_the_gc_until_they_are_accepted() {
    let (nodes, tables, [lose, _]) = trio().await;
    let node = &nodes[0];
    put(node, 1).await;
    tables.iter().for_each(|table| table.write(lose.clone()).unwrap());
    assert_eq!(compare(node, CatalogAuditScope::Digests, 0).await, None);
    for scope in [CatalogAuditScope::Holds, CatalogAuditScope::Digests] {
        assert_eq!(compare(node, scope, 0).await, Some(CatalogAlarm::Miscounted));
    }
    assert!(!serves_backups(node).await);
    assert!(matches!(node.collect(None, 10).await, Err(GcPageError::Suspect)));
    assert_eq!(compare(node, CatalogAuditScope::AcceptCounts, 0).await, None);
    assert_eq!(node.collect(None, 10).await.unwrap().blocks, 1);
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[test]
fn a_recount_outweighs_a_majority_and_a_tie_blames_nobody() {
    let read = |digest, faults| AuditFinding::Read { digest: [digest; 16], faults: Some(faults) };
    let fault = |findings: [AuditFinding; 3]| fault_among(&(1..).map(NodeId).zip(findings).collect::<Vec<_>>());
    assert_eq!(fault([read(1, 1), read(1, 1), read(2, 0)]), Some(CatalogAlarm::Differs(vec![NodeId(1), NodeId(2)])));
    assert_eq!(fault([read(1, 1), read(1, 1), read(2, 1)]), Some(CatalogAlarm::Differs(vec![NodeId(3)])));
    assert_eq!(fault([read(1, 0), read(2, 0), AuditFinding::Missed]), Some(CatalogAlarm::Undecided));
    assert_eq!(fault([read(1, 0), AuditFinding::Unreadable, AuditFinding::Awaited]), None);
}

#[test]
fn a_round_that_left_a_doubt_is_repeated_before_the_period_ends() {
    let hours = |count: u64| Duration::from_secs(count * 3_600);
    let due_after = |audit: &CatalogAudit| (0..999).find(|age| is_due(audit, hours(100), hours(*age), hours(1)));
    let mut audit = CatalogAudit::default();
    audit.is_in_force = true;
    assert_eq!(due_after(&audit), Some(100));
    audit.members.push((NodeId(1), AuditFinding::Missed));
    assert_eq!(due_after(&audit), Some(24));
    audit.alarm = Some(CatalogAlarm::Undecided);
    assert_eq!(due_after(&audit), Some(1));
    for faults in [None, Some(0)] {
        audit.members = vec![(NodeId(1), AuditFinding::Read { digest: [0; 16], faults })];
        assert_eq!(is_due(&audit, hours(100), Duration::from_secs(60), hours(1)), faults.is_none());
    }
}
