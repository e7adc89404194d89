//! A backup of a cluster that changes meanwhile has exactly the state of its position.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::ReferenceTarget;
use blockraft_client::{Client, ClientConfig, ReferenceChange};
use blockraft_node::{BlockRecord, Consistency, Node};
use blockraft_objects::MemoryObjectStore;
use blockraft_types::ClusterId;
use futures::future::join_all;
use tokio::time::{Instant, interval};

use crate::Server;
use crate::backup::repository::{BOOTSTRAP_ID_REFERENCE, BackupSource, BackupSourcePage, ErrorSource, Repository};
use crate::backup::{ClusterBackupSource, RestoreOptions, restore};
use crate::init::{self, InitOptions};
use crate::location::lasting_address;
use crate::tests::addresses::member_addresses;
use crate::tests::settle::WATCHDOG;

/// Changes the cluster behind the first page of the first dump.
struct Disturbed {
    source: ClusterBackupSource,
    /// The node of the dump comes first.
    servers: Vec<Server>,
    stops_node: bool,
    dumps: usize,
}

#[async_trait]
impl BackupSource for Disturbed {
    fn cluster(&self) -> ClusterId {
        self.source.cluster()
    }

    async fn page(&mut self, number: u64) -> Result<BackupSourcePage, ErrorSource> {
        self.dumps += usize::from(number == 0);
        if (self.dumps, number) == (1, 1) {
            let node = self.servers[1].node();
            for block in blocks(0..10) {
                node.delete_once(*block.multihash()).await?;
            }
            assert!(node.put_many_once(blocks(20..25)).await.iter().all(Result::is_ok));
            until(|| self.servers[1..].iter().all(|server| server.node().status().exchange.reclaimed >= 10)).await;
            assert_eq!(self.servers[0].node().status().exchange.reclaimed, 0, "the dump holds the deleted blocks");
            if self.stops_node {
                self.servers.remove(0).shutdown().await?;
            }
        }
        self.source.page(number).await
    }

    async fn blocks(&self, wanted: Vec<(Multihash, u32)>) -> Result<Vec<Option<Block>>, ErrorSource> {
        self.source.blocks(wanted).await
    }
}

fn blocks(bytes: std::ops::Range<u8>) -> Vec<Block> {
    bytes.map(|byte| Block::hash(HashCode::Blake3, vec![byte; 32 << 10])).collect()
}

async fn serve(dir: impl AsRef<Path>) -> Server {
    let builder = Server::builder(dir.as_ref()).set("disk_reserve_bytes", 0).set("log_seconds_max", 1);
    builder.set("election_min_ms", 600).set("election_max_ms", 1200).start().await.expect("started")
}

async fn rows(node: &Node) -> Vec<(Multihash, BlockRecord)> {
    node.list(None, 1_000, Consistency::Linearizable).await.expect("listed").value.entries
}

async fn until(holds: impl Fn() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(120);
    let mut ticks = interval(Duration::from_millis(20));
    while !holds() {
        assert!(ticks.tick().await < deadline, "waited in vain");
    }
}

async fn back_up_and_restore(stops_node: bool) {
    let directory = tempfile::tempdir().unwrap();
    let dir = directory.path().join("old");
    let formed = init::run(InitOptions { dir, addresses: member_addresses(3) }).unwrap();
    let mut servers = join_all(formed.members.iter().map(|member| serve(&member.data_dir))).await;
    assert!(servers[0].node().put_many_once(blocks(0..20)).await.iter().all(Result::is_ok));
    until(|| servers.iter().all(|server| server.node().status().catalog.blocks == 20)).await;
    servers.sort_by_cached_key(|server| !server.node().is_leader());
    let before = rows(servers[0].node()).await;
    let mut config = ClientConfig::load(&formed.client_dir).unwrap();
    config.members.retain(|member| member.node == servers[0].id());
    // A pause of the machine must not move the dump to another node.
    config.options.silence_min = WATCHDOG;
    let client = Client::connect_within(config, WATCHDOG).await.unwrap();
    assert_eq!(client.status_all().await.len(), 3);

    let repository = Repository::new(Arc::new(MemoryObjectStore::new()));
    let mut disturbed =
        Disturbed { source: ClusterBackupSource::new(client.clone(), formed.cluster), servers, stops_node, dumps: 0 };
    let backup = repository.create(&mut disturbed).await.unwrap().backup;
    let Disturbed { source, servers, .. } = disturbed;
    let expected = if stops_node { rows(servers[0].node()).await } else { before };
    source.finish(&backup).await.unwrap();
    until(|| servers[0].node().status().exchange.reclaimed >= 10).await;

    // Without the reference, the cluster is like one that release 0.2.0 has backed up.
    let drawn = Some(ReferenceTarget::of_record(&backup.formation.unwrap()).unwrap().0);
    client
        .change_reference(ReferenceChange { name: BOOTSTRAP_ID_REFERENCE.into(), expected: drawn, target: None })
        .await
        .unwrap();
    let next = repository.create(&mut ClusterBackupSource::new(client, formed.cluster)).await.unwrap().backup;
    assert_eq!(next.formation, Some(backup.time));
    assert!(join_all(servers.into_iter().map(Server::shutdown)).await.iter().all(Result::is_ok));

    let options = RestoreOptions { address: Some(lasting_address().into()), ..RestoreOptions::default() };
    restore(&repository, &backup, &directory.path().join("new"), &options).await.unwrap();
    let server = serve(directory.path().join("new")).await;
    assert_ne!(server.cluster(), formed.cluster);
    assert_eq!(rows(server.node()).await, expected);
    for block in blocks(if stops_node { 10..25 } else { 0..20 }) {
        assert_eq!(server.node().get(*block.multihash(), Consistency::Local).await.unwrap().value, Some(block));
    }
    server.shutdown().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_that_are_deleted_during_a_backup_are_kept_for_it() {
    back_up_and_restore(false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_whose_node_ends_takes_a_newer_state_from_another_node() {
    back_up_and_restore(true).await;
}
