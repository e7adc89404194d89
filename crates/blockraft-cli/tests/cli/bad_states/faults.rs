//! The ways into the bad states. Node 1 always keeps its data.

use std::fs;

use blockraft_catalog::Table;
use blockraft_catalog_rocksdb::{RocksTable, RocksTableOptions};
use blockraft_table::{Change, KeyRange, WriteBatch};

use super::cluster::Cluster;
use crate::bucket::new_bucket;
use crate::harness::{TEST_TIMEOUT, wait_until};
use crate::health::{NO_SPACE, damage};
use crate::http_client::HTTP_API;
use crate::trio::free_addresses;

pub(super) fn kill_follower(cluster: &mut Cluster) {
    // A leader hands over when it stops, and returns as a follower.
    cluster.stop(3);
    cluster.start(3);
    cluster.done("status --check --wait 60");
    cluster.kill(3);
}

pub(super) fn pause_member(cluster: &mut Cluster) {
    cluster.pause(3);
}

pub(super) fn lose_member(cluster: &mut Cluster) {
    cluster.lose(3);
}

pub(super) fn kill_majority(cluster: &mut Cluster) {
    (2..=3).for_each(|node| cluster.kill(node));
}

pub(super) fn lose_majority(cluster: &mut Cluster) {
    (2..=3).for_each(|node| cluster.lose(node));
}

pub(super) fn return_removed(cluster: &mut Cluster) {
    recover_node_1(cluster);
    // A removed node that finds no majority of the old voters exits.
    (2..=3).for_each(|node| cluster.start(node));
    wait_until("the old majority's leader", TEST_TIMEOUT, || cluster.http(2).request("GET /ready", None).status == 200);
    cluster.start(1);
}

pub(super) fn wipe_member(cluster: &mut Cluster) {
    cluster.lose(3);
    cluster.start(3);
}

pub(super) fn unmount_member(cluster: &mut Cluster) {
    start_without_volume(cluster, 3);
}

pub(super) fn unmount_majority(cluster: &mut Cluster) {
    (2..=3).for_each(|node| start_without_volume(cluster, node));
}

pub(super) fn fill_disk(cluster: &mut Cluster) {
    cluster.trio().stop(3);
    cluster.trio().put(&vec![8; 100_000]);
    fs::write(cluster.path("full.toml"), [NO_SPACE, HTTP_API].concat()).unwrap();
    cluster.trio().serve_with(3, 3, &["--config", "full.toml"]);
}

pub(super) fn damage_all_copies(cluster: &mut Cluster) {
    for node in 1..=3 {
        assert!(damage(&cluster.path(&cluster.data(node)), 7));
    }
    assert_eq!(cluster.run("scrub").code, 1);
}

pub(super) fn drop_catalog_row(cluster: &mut Cluster) {
    cluster.stop(3);
    let table =
        RocksTable::open(&cluster.path(&cluster.data(3)).join("catalog"), &RocksTableOptions::default()).unwrap();
    let records = table.view().scan(KeyRange { first: &[], end: &[0xff] }, 100).unwrap();
    // After the group's id, `r` marks the row of a block.
    let (key, _) = records.into_iter().find(|(key, _)| key.get(4) == Some(&b'r')).unwrap();
    table.write(WriteBatch { changes: vec![Change::Remove { key }] }).unwrap();
    drop(table);
    cluster.start(3);
    cluster.done("status --wait 60");
    assert_eq!(cluster.run("scrub").code, 1);
}

pub(super) fn break_bucket(cluster: &mut Cluster) {
    attach_bucket(cluster);
    cluster.unmount("cold");
    // A write would create a missing directory again.
    fs::write(cluster.path("cold"), "").unwrap();
    cluster.trio().put(&vec![8; 100_000]);
    cluster.done("bucket checkpoint --no-wait");
}

pub(super) fn recover_with_bucket(cluster: &mut Cluster) {
    attach_bucket(cluster);
    // A spare checkpoint follows the first one. This waits for it.
    cluster.done("bucket checkpoint");
    cluster.done("bucket status --node 1");
    recover_node_1(cluster);
    cluster.start(1);
}

pub(super) fn take_over(cluster: &mut Cluster) {
    let prefix = attach_bucket(cluster);
    (1..=3).for_each(|node| cluster.kill(node));
    let address = free_addresses(1).remove(0);
    cluster.done(&format!("backup restore {prefix} --data successor --address {address} --take-over --wait 0"));
    (1..=3).for_each(|node| cluster.start(node));
}

fn start_without_volume(cluster: &mut Cluster, node: u64) {
    cluster.kill(node);
    cluster.unmount(&cluster.data(node));
    cluster.start(node);
}

fn recover_node_1(cluster: &mut Cluster) {
    (1..=3).for_each(|node| cluster.kill(node));
    cluster.done(&format!("recover --data {} --lost 2,3 --accept-data-loss", cluster.data(1)));
    cluster.removed.extend([2, 3]);
}

/// Returns the cluster's prefix in the bucket `cold`, which has a checkpoint.
fn attach_bucket(cluster: &Cluster) -> String {
    let attached = cluster.done(&format!("bucket attach {}", new_bucket(&cluster.path(""))));
    cluster.done("bucket checkpoint");
    attached.text().trim().to_owned()
}
