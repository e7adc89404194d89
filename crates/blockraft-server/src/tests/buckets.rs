//! Servers that use a directory as their bucket.

use std::fs;
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::audit::AUDIT_ALARM;
use blockraft_catalog::{Label, ReferenceChange, ReferenceTarget};
use blockraft_node::{BucketOpener, BucketOperation, CatalogAuditScope, Consistency, TieringPolicy};
use blockraft_objects::{MemoryObjectStore, ObjectError, ObjectStore};
use futures::StreamExt;

use super::stored_cluster::{StoredCluster, files, stop, until};
use crate::{Server, ServerBuilder, recover};

pub(super) fn builder(dir: &Path) -> ServerBuilder {
    Server::builder(dir).set("disk_reserve_bytes", 0).set("log_seconds_max", 1)
}

pub(super) fn blocks(bytes: Range<u8>) -> Vec<Block> {
    bytes.map(|byte| Block::hash(HashCode::Blake3, vec![byte; 64 << 10])).collect()
}

/// Makes the node pack, evict and remove at once.
pub(super) fn hurry(server: &Server) {
    let mut policy = TieringPolicy::default();
    (policy.local_bytes, policy.beat, policy.checkpoints_kept) = (Some(1 << 20), Duration::from_millis(5), 1);
    policy.pack_delay = Duration::ZERO;
    policy.removal_delay = Duration::ZERO;
    server.node().set_cold_policy(policy);
}

pub(super) async fn attach(server: &Server, bucket: &Path) {
    server.node().bucket(BucketOperation::Attach(bucket.display().to_string())).await.unwrap();
}

pub(super) async fn put(server: &Server, blocks: Vec<Block>) {
    for written in server.node().put_many_once(blocks).await {
        written.unwrap();
    }
}

pub(super) async fn assert_has(server: &Server, blocks: Vec<Block>) {
    for block in blocks {
        assert!(server.node().get(*block.multihash(), Consistency::Linearizable).await.unwrap().value == Some(block));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_evicts_into_a_directory_and_reads_from_there_after_a_restart() {
    let [dir, bucket] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    fs::write(dir.path().join("bucket.env"), "\nAWS_REGOIN=eu-1").unwrap();
    let server = builder(dir.path()).create_if_missing().set("local_bytes", "1GiB").start().await.unwrap();
    assert_eq!(server.node().bucket_status().local_bytes_max, Some(1 << 30));
    let refused = server.node().bucket(BucketOperation::Attach(bucket.path().display().to_string())).await;
    assert!(refused.unwrap_err().to_string().contains("bucket.env: line 2"));
    fs::write(dir.path().join("node-1/bucket.env"), "AWS_REGION=eu-1").unwrap();
    put(&server, blocks(0..40)).await;
    hurry(&server);
    attach(&server, bucket.path()).await;
    until(|| server.node().bucket_status().traffic.evicted_bytes > 1 << 20).await;
    stop([server]).await;

    let server = builder(dir.path()).set("local_bytes", "1GiB").start().await.unwrap();
    assert_has(&server, blocks(0..40)).await;
    assert!(server.node().bucket_status().traffic.cold_reads > 0);
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn local_bytes_bounds_the_segment_files() {
    let dir = tempfile::tempdir().unwrap();
    let server = builder(dir.path()).create_if_missing().set("local_bytes", "256MiB").start().await.unwrap();
    let mut taken = 0;
    while server.node().put(Block::hash(HashCode::Blake3, vec![taken; 2 << 20])).await.is_ok() {
        taken += 1;
        assert!(taken < 128, "the bound doesn't hold");
    }
    assert!(taken > 100, "{taken}");
    stop([server]).await;
}

#[derive(Debug)]
struct InMemory(MemoryObjectStore);

#[async_trait]
impl BucketOpener for InMemory {
    async fn open(&self, address: &str) -> Result<Arc<dyn ObjectStore>, ObjectError> {
        assert_eq!(address, "memory:");
        Ok(Arc::new(self.0.clone()))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_program_brings_its_own_opener() {
    let dir = tempfile::tempdir().unwrap();
    let objects = MemoryObjectStore::new();
    let builder = builder(dir.path()).create_if_missing().set("bucket_pack_delay_seconds", 0);
    let server = builder.bucket_opener(Arc::new(InMemory(objects.clone()))).start().await.unwrap();
    attach(&server, Path::new("memory:")).await;
    put(&server, blocks(0..1)).await;
    until(|| server.node().bucket_status().cold_blocks == 1).await;
    assert!(objects.list("").any(async |object| object.unwrap().key.contains("/packs/")).await);
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_cluster_reads_its_packs_and_awaits_their_adoption() {
    let cluster = StoredCluster::formed(3);
    let bucket = tempfile::tempdir().unwrap();
    let servers = cluster.serve_all(&[1, 2, 3], &[("log_seconds_max", 1)]).await;
    put(&servers[0], blocks(0..40)).await;
    servers.iter().for_each(hurry);
    attach(&servers[0], bucket.path()).await;
    let status = || servers[0].node().bucket_status();
    until(|| status().traffic.evicted_bytes > 1 << 20 && status().backlog_blocks == 0).await;
    assert!(!status().awaits_adoption);
    stop(servers).await;
    let packs = || files(bucket.path()).into_iter().filter(|path| path.extension().is_some_and(|end| end == "car"));
    let before: Vec<_> = packs().collect();

    recover::recover(&cluster.dir(1), &[2, 3].map(blockraft_types::NodeId).into()).await.unwrap();
    let server = cluster.serve(1, &[("log_seconds_max", 1)]).await.unwrap();
    hurry(&server);
    assert_has(&server, blocks(0..40)).await;
    assert!(server.node().bucket(BucketOperation::Status).await.unwrap().awaits_adoption);
    for block in blocks(0..40) {
        server.node().delete_once(*block.multihash()).await.unwrap();
    }
    checkpoint(&server).await;
    assert!(before.iter().all(|pack| pack.exists()));
    assert!(!server.node().bucket(BucketOperation::Adopt).await.unwrap().awaits_adoption);
    until(|| before.iter().all(|pack| !pack.exists())).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purge_waits_until_a_suspect_catalog_has_passed_a_comparison() {
    let [dir, bucket] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let server = builder(dir.path()).create_if_missing().start().await.unwrap();
    let has_pack = || files(bucket.path()).iter().any(|path| path.extension().is_some_and(|end| end == "car"));
    let node = server.node();
    hurry(&server);
    attach(&server, bucket.path()).await;
    put(&server, blocks(0..1)).await;
    checkpoint(&server).await;
    let name = Label::new(AUDIT_ALARM).unwrap();
    let target = ReferenceTarget::of_record(&()).ok();
    node.change_reference(ReferenceChange { name, expected: None, target }).await.unwrap();
    node.delete_once(*blocks(0..1)[0].multihash()).await.unwrap();
    node.bucket(BucketOperation::Purge).await.unwrap();
    until(|| format!("{:?}", node.bucket_status()).contains("catalogs differ")).await;
    assert!(has_pack());
    node.begin_catalog_audit(CatalogAuditScope::Digests).await.unwrap();
    until(|| !has_pack()).await;
    stop([server]).await;
}

pub(super) async fn checkpoint(server: &Server) {
    let wanted = server.node().bucket(BucketOperation::Checkpoint).await.unwrap().checkpoint_wanted;
    until(|| wanted <= server.node().bucket_status().checkpoint_done).await;
}
