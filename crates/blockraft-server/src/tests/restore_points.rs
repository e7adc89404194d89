//! Increments and restore points of real clusters.

use core::time::Duration;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use blockraft_node::{BucketOperation, CatalogAuditScope, TieringPolicy};
use blockraft_objects_s3::{S3Settings, Target};
use futures::future::join_all;
use tokio::time::timeout;

use super::buckets::{assert_has, attach, blocks, builder, checkpoint, hurry, put};
use super::stored_cluster::{StoredCluster, files, stop, until};
use crate::Server;
use crate::backup::repository::{BackupError, BackupManifest, Repository, VerifyDepth};
use crate::backup::{BucketTakeover, RestoreOptions, restore};
use crate::location::lasting_address;
use crate::tests::settle::WATCHDOG;

/// Only restore points keep old packs.
fn tune(server: &Server) {
    let mut policy = TieringPolicy::default();
    (policy.beat, policy.checkpoints_kept, policy.small_catalog_bytes) = (Duration::from_millis(5), 1, 0);
    policy.removal_delay = Duration::ZERO;
    policy.restore_period = Some(Duration::from_hours(1));
    server.node().set_cold_policy(policy);
}

fn repository(server: &Server) -> Repository {
    let prefix: Target = server.node().bucket_status().folder.parse().unwrap();
    Repository::new(prefix.open(&S3Settings::new()).unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_stop_together_or_one_by_one_leave_all_writes_in_increments() {
    let cluster = StoredCluster::formed(3);
    let bucket = tempfile::tempdir().unwrap();
    let settings = [("log_seconds_max", 600), ("bucket_checkpoints", 1)];
    let servers = cluster.serve_all(&[1, 2, 3], &settings).await;
    put(&servers[0], blocks(0..20)).await;
    for server in &servers {
        tune(server);
    }
    attach(&servers[0], bucket.path()).await;
    checkpoint(&servers[0]).await;
    let repository = repository(&servers[0]);
    put(&servers[0], blocks(20..21)).await;
    join_all(servers.into_iter().map(|server| stop([server]))).await;
    let first = repository.find(None).await.unwrap();
    assert_eq!(first.blocks, 21);

    let mut servers = cluster.serve_all(&[1, 2, 3], &settings).await;
    servers.iter().for_each(tune);
    put(&servers[0], blocks(21..22)).await;
    // A member that still saw the stop notices of the first run would record none of its own.
    assert_has(&servers[2], blocks(21..22)).await;
    stop(servers.pop()).await;
    put(&servers[0], blocks(22..23)).await;
    assert_has(&servers[1], blocks(22..23)).await;
    assert!(servers[1].node().save_to_bucket(WATCHDOG).await);
    // No point would have this write: the quorum is about to end.
    let late = timeout(Duration::from_millis(500), servers[0].node().put_many_once(blocks(23..24))).await;
    assert!(!late.is_ok_and(|written| written[0].is_ok()));
    stop(servers.pop()).await;
    stop(servers).await;
    let last = repository.find(None).await.unwrap();
    assert_eq!((last.blocks, last.base()), (23, first.base()));
    let verified = repository.verify(VerifyDepth::Blocks).await.unwrap().backups;
    assert!(verified.iter().any(|(id, result)| *id == last.id && result.is_ok()), "{verified:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_point_outlasts_its_checkpoint_until_a_purge_and_a_stop_outlasts_the_bucket() {
    let [dir, bucket] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let server = builder(dir.path()).create_if_missing().start().await.unwrap();
    let node = server.node();
    let name = *blocks(0..1)[0].multihash();
    tune(&server);
    put(&server, blocks(0..1)).await;
    attach(&server, bucket.path()).await;
    checkpoint(&server).await;
    let repository = repository(&server);
    let time = node.bucket_status().last_checkpoint.unwrap();
    let has_block = async || repository.blocks().await.unwrap().has_blocks(&[name]).await.unwrap() == [true];
    node.delete_once(name).await.unwrap();
    for _ in 0..3 {
        checkpoint(&server).await;
    }
    assert!(repository.find_at(time).await.unwrap().blocks == 1 && has_block().await);

    let wanted = node.bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    until(|| wanted <= node.bucket_status().purge_done).await;
    assert!(matches!(repository.find_at(time).await, Err(BackupError::TooEarly { .. })) && !has_block().await);

    let marker = format!("{}/cluster", node.bucket_status().folder);
    let away = bucket.path().join("away");
    fs::rename(&marker, &away).unwrap();
    put(&server, blocks(1..2)).await;
    assert!(!node.save_to_bucket(Duration::from_millis(200)).await);
    fs::rename(away, marker).unwrap();
    stop([server]).await;
    assert_eq!(repository.find(None).await.unwrap().blocks, 1);
}

/// A node whose newest checkpoint is an increment with 21 blocks, and its prefix in the bucket.
async fn with_increment(home: &Path) -> (Server, PathBuf) {
    let server = builder(&home.join("old")).create_if_missing().start().await.unwrap();
    tune(&server);
    put(&server, blocks(0..20)).await;
    fs::create_dir(home.join("bucket")).unwrap();
    attach(&server, &home.join("bucket")).await;
    checkpoint(&server).await;
    put(&server, blocks(20..21)).await;
    checkpoint(&server).await;
    assert!(repository(&server).find(None).await.unwrap().layers().len() > 1);
    let prefix = server.node().bucket_status().folder.into();
    (server, prefix)
}

fn damage(object: &Path) {
    fs::write(object, vec![0xff; fs::read(object).unwrap().len()]).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn no_checkpoint_builds_on_a_damaged_chunk() {
    let home = tempfile::tempdir().unwrap();
    let (server, prefix) = with_increment(home.path()).await;
    let before = repository(&server).find(None).await.unwrap();
    files(&prefix.join("catalogs")).iter().for_each(|chunk| damage(chunk));
    checkpoint(&server).await;
    assert!(before.time < repository(&server).find(None).await.unwrap().base());
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_restore_point_builds_on_a_missing_layer() {
    let home = tempfile::tempdir().unwrap();
    let (server, prefix) = with_increment(home.path()).await;
    // The leader checks a new checkpoint before it removes the old one.
    until(|| server.node().bucket_status().checkpoints == 1).await;
    let repository = repository(&server);
    fs::remove_file(files(&prefix.join("catalogs")).into_iter().max().unwrap()).unwrap();
    put(&server, blocks(21..22)).await;
    stop([server]).await;
    let last = repository.find(None).await.unwrap();
    assert!(last.blocks == 22 && last.needed_chunks().all(|(key, ..)| prefix.join(key).exists()));
}

/// The number of different dumps below the checkpoints that have all their chunks.
fn intact_dumps(prefix: &Path) -> usize {
    let read = |path: PathBuf| BackupManifest::decode(path.file_name()?.to_str()?, &fs::read(&path).ok()?).ok();
    let all = fs::read_dir(prefix.join("manifests")).unwrap().filter_map(|entry| read(entry.ok()?.path()));
    let intact = all.filter(|state| state.needed_chunks().all(|(key, ..)| prefix.join(key).exists()));
    intact.map(|state| state.base()).collect::<BTreeSet<_>>().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn two_independent_dumps_outlast_increments_a_purge_and_the_loss_of_all_chunks() {
    let home = tempfile::tempdir().unwrap();
    let (server, prefix) = with_increment(home.path()).await;
    let (node, mut policy) = (server.node(), TieringPolicy::default());
    (policy.beat, policy.small_catalog_bytes) = (Duration::from_millis(5), 0);
    node.set_cold_policy(policy);
    until(|| intact_dumps(&prefix) >= 2).await;
    for _ in 0..3 {
        checkpoint(&server).await;
        until(|| intact_dumps(&prefix) >= 2).await;
    }

    node.delete_once(*blocks(0..1)[0].multihash()).await.unwrap();
    let wanted = node.bucket(BucketOperation::Purge).await.unwrap().purge_wanted;
    until(|| wanted <= node.bucket_status().purge_done && intact_dumps(&prefix) >= 2).await;

    fs::rename(prefix.join("catalogs"), home.path().join("lost")).unwrap();
    node.begin_catalog_audit(CatalogAuditScope::Digests).await.unwrap();
    until(|| intact_dumps(&prefix) >= 2).await;
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_heir_of_an_earlier_point_heals_its_packs_before_it_removes_their_spares() {
    let home = tempfile::tempdir().unwrap();
    let (server, prefix) = with_increment(home.path()).await;
    let repository = repository(&server);
    let time = server.node().bucket_status().last_checkpoint.unwrap();
    server.node().delete_once(*blocks(20..21)[0].multihash()).await.unwrap();
    checkpoint(&server).await;
    stop([server]).await;
    // As if the original had healed its first pack after that time.
    let pack = files(&prefix.join("packs")).into_iter().min().unwrap();
    let index = prefix.join("indexes").join(pack.file_stem().unwrap());
    let name = format!("{:032x}", 1_u128 << 72);
    let spare = prefix.join(format!("packs/{name}.car"));
    fs::copy(&index, index.with_file_name(name)).unwrap();
    fs::copy(&pack, &spare).unwrap();
    damage(&pack);

    let takeover = BucketTakeover::new(prefix.file_name().unwrap().to_str().unwrap());
    let options = RestoreOptions {
        address: Some(lasting_address().into()),
        bucket: Some(home.path().join("bucket").display().to_string()),
        takeover: Some(BucketTakeover { wait: Duration::ZERO, ..takeover }),
        ..RestoreOptions::default()
    };
    restore(&repository, &repository.find_at(time).await.unwrap(), &home.path().join("heir"), &options).await.unwrap();
    let heir = builder(&home.path().join("heir")).start().await.unwrap();
    hurry(&heir);
    heir.node().bucket(BucketOperation::Adopt).await.unwrap();
    until(|| !spare.exists()).await;
    assert_has(&heir, blocks(0..21)).await;
    stop([heir]).await;
}
