//! Backups and checkpoints continue without lost blocks, but not without blocks that are only out of reach.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use blockraft_client::{Client, ClientConfig};
use blockraft_objects::MemoryObjectStore;
use blockraft_objects_s3::{S3Settings, Target};
use blockraft_types::Position;
use futures::future::try_join_all;

use super::addresses::member_addresses;
use super::buckets::{attach, blocks, builder, checkpoint, hurry, put};
use super::settle::WATCHDOG;
use super::stored_cluster::{files, stop, until};
use crate::Server;
use crate::backup::ClusterBackupSource;
use crate::backup::repository::{BackupError, CreatedBackup, OnMissingBlocks, Repository, VerifyDepth};
use crate::init::{self, InitOptions};
use crate::recover::{further_checkpoint, survey};

async fn cluster(dir: &Path, members: usize) -> Vec<Server> {
    let formed = init::run(InitOptions { dir: dir.to_owned(), addresses: member_addresses(members) }).unwrap();
    // During an election, a backup can't confirm that a block is lost.
    let start = |dir: &Path| builder(dir).set("election_min_ms", 3_000).set("election_max_ms", 4_000).start();
    let servers = try_join_all(formed.members.iter().map(|member| start(&member.data_dir))).await.unwrap();
    until(|| servers.iter().all(|server| server.node().current_leader().is_some())).await;
    servers
}

/// Damages each copy of the block that consists of `byte`.
fn damage(directory: &Path, byte: u8) {
    for path in
        files(directory).iter().filter(|path| path.extension().is_some_and(|end| end == "segment" || end == "car"))
    {
        if let Some(chunk_index) = fs::read(path).unwrap().chunks(1_024).position(|chunk| chunk == [byte; 1_024]) {
            fs::File::options()
                .write(true)
                .open(path)
                .unwrap()
                .write_all_at(&[!byte], chunk_index as u64 * 1_024)
                .unwrap();
        }
    }
}

async fn back_up(dir: &Path, seconds: u64) -> Result<CreatedBackup, BackupError> {
    let mut config = ClientConfig::load(&dir.join("client")).unwrap();
    config.options.request_time_max = Duration::from_secs(seconds);
    // A pause of the machine must not make a member look unreachable.
    config.options.silence_min = WATCHDOG;
    let cluster = config.cluster;
    let mut source = ClusterBackupSource::new(Client::connect_within(config, WATCHDOG).await.unwrap(), cluster);
    Repository::new(Arc::new(MemoryObjectStore::new())).create_with(&mut source, OnMissingBlocks::GoOn).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_block_is_lost_only_if_every_member_denies_it() {
    let home = tempfile::tempdir().unwrap();
    let mut servers = cluster(home.path(), 3).await;
    put(&servers[0], blocks(1..4)).await;
    until(|| servers.iter().all(|server| server.node().status().catalog.blocks == 3)).await;
    for (node, byte) in [(1, 1), (2, 1), (3, 1), (1, 2), (2, 2)] {
        damage(&home.path().join(format!("node-{node}")), byte);
    }
    let created = back_up(home.path(), 60).await.unwrap();
    assert_eq!((created.new_blocks, created.lost), (2, vec![*blocks(1..2)[0].multihash()]));
    servers.sort_by_cached_key(|server| !server.node().is_leader());
    stop(servers.pop()).await;
    assert!(matches!(back_up(home.path(), 2).await, Err(BackupError::Source(_))));
    stop(servers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_blocks_of_a_missing_pack_are_lost_but_not_those_of_an_unmounted_bucket() {
    let [home, bucket] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let server = cluster(home.path(), 1).await.remove(0);
    put(&server, blocks(0..40)).await;
    hurry(&server);
    attach(&server, bucket.path()).await;
    until(|| server.node().bucket_status().traffic.evicted_bytes > 1 << 20).await;
    checkpoint(&server).await;
    // Unlike an unmount, a rename would let an upload in progress make the directory anew.
    let stored = server.node().bucket_status().last_checkpoint;
    until(|| stored <= server.node().bucket_status().last_point).await;
    let directory = server.node().bucket_status().folder;
    let away = bucket.path().join("away");
    fs::rename(&directory, &away).unwrap();
    assert!(matches!(back_up(home.path(), 2).await, Err(BackupError::Source(_))));
    fs::remove_dir_all(away.join("packs")).unwrap();
    fs::rename(away, directory).unwrap();
    let created = back_up(home.path(), 60).await.unwrap();
    assert!(!created.lost.is_empty() && created.new_blocks + created.backup.lost_blocks == 40);
    stop([server]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoints_go_on_without_a_lost_block_and_the_last_whole_one_stays() {
    let [home, bucket] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let server = cluster(home.path(), 1).await.remove(0);
    let mut policy = blockraft_node::TieringPolicy::default();
    (policy.beat, policy.checkpoints_kept, policy.pack_delay) = (Duration::from_millis(5), 1, Duration::from_hours(1));
    server.node().set_cold_policy(policy);
    attach(&server, bucket.path()).await;
    checkpoint(&server).await;
    put(&server, blocks(1..3)).await;
    damage(home.path(), 1);
    for _ in 0..2 {
        checkpoint(&server).await;
    }
    let directory: Target = server.node().bucket_status().folder.parse().unwrap();
    stop([server]).await;

    let repository = Repository::new(directory.open(&S3Settings::new()).unwrap());
    assert_eq!(repository.find(None).await.unwrap().lost_blocks, 1);
    let whole = repository.whole_checkpoint(VerifyDepth::Blocks).await.unwrap().unwrap();
    assert_eq!(whole.blocks, 0);
    let dir = home.path().join("node-1");
    assert_eq!(further_checkpoint(&dir, Position::ZERO).await.unwrap(), Some((whole, directory.to_string())));
    assert_eq!(further_checkpoint(&dir, survey(&dir).unwrap().remnant.reach()).await.unwrap(), None);
}
