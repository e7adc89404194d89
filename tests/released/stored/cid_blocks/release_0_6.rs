//! The directories and `Flatfs` stores of three members that ran `CidBlocks::on_disk` of release 0.6.0, and a backup.
//!
//! The members were killed at once. Their block lists in `blocks.redb` were flushed at entry 168, after puts, deletes and
//! two adoptions. The redb logs have format 2, and end at entry 200, after more puts, deletes that include adopted blocks,
//! and puts of deleted CIDs. `expected.txt` lists the present and the deleted CIDs, of which some share a file.

use std::fs;
use std::path::Path;

use blockraft_flatfs::Flatfs;
use blockraft_log::LogStore;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{Network, RaftNode};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidBlocks, CidStore, cid_of};
use blockraft_table_redb::RedbTable;
use blockraft_types::LogIndex;
use futures::future::{join_all, try_join_all};

use crate::stored::archive::unpacked;
use crate::stored::cid_blocks::sample::{Sample, differences};

#[tokio::test]
async fn the_cid_blocks_of_eb1c6fc1_keep_their_blocks_and_accept_changes() {
    OnDisk::assert_members_keep_their_blocks_and_accept_changes().await;
}

#[tokio::test]
async fn the_cid_blocks_of_eb1c6fc1_refill_an_emptied_store_from_the_other_members() {
    OnDisk::assert_an_emptied_store_is_refilled().await;
}

#[tokio::test]
async fn the_cid_blocks_backup_of_eb1c6fc1_restores_its_blocks() {
    OnDisk::assert_backup_restores_the_blocks().await;
}

#[tokio::test]
async fn two_members_of_eb1c6fc1_adopt_a_block_and_ignore_codecs_and_the_third_follows() {
    let archive = unpacked(OnDisk::ARCHIVE);
    let stores = OnDisk::open_stores(archive.path());
    let bytes = Bytes::from("adopted by a quorum");
    let raw = cid_of(RAW, &bytes);
    stores[0].put_many(&[(raw, bytes.clone())]).await.unwrap();

    let network = Network::new();
    let start = |id| OnDisk::start_member(archive.path(), &network, &stores, id);
    let mut nodes = try_join_all([1, 2].map(start)).await.unwrap();
    nodes[1].ignore_codecs().await.unwrap();
    assert_eq!(nodes[0].adopt([Ok(raw)]).await.unwrap().added, 1);

    nodes.push(start(3).await.unwrap());
    assert_eq!(nodes[2].get(&cid_of(DAG_CBOR, &bytes)).await.unwrap(), Some(bytes));
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

/// A start applies only the entries after the last flush, but a lagging member may need the earlier ones.
#[test]
fn the_redb_logs_of_eb1c6fc1_return_all_their_entries() {
    let archive = unpacked(OnDisk::ARCHIVE);
    for (id, count) in [(1, 73), (2, 32), (3, 74)] {
        let directory = archive.path().join(format!("raft-{id}/log"));
        assert_eq!(fs::read_to_string(directory.join("FORMAT")).unwrap(), "blockraft-log-redb 2\n");
        let log = RedbLog::open(directory).unwrap();
        // The reader verifies each entry against its digest.
        let entries = log.reader().entries(log.groups()[0], LogIndex(201 - count), LogIndex(200), u64::MAX).unwrap();
        assert_eq!(entries.len() as u64, count, "member {id}");
    }
}

/// The negative control.
#[tokio::test]
async fn a_block_that_all_stores_of_eb1c6fc1_have_lost_is_found() {
    let archive = unpacked(OnDisk::ARCHIVE);
    let stores = OnDisk::open_stores(archive.path());
    let expected = OnDisk::released_blocks(archive.path(), &stores[0]).await;
    let lost: Cid = ONLY_IN_STORES.parse().unwrap();
    for store in &stores {
        store.delete_many(&[lost]).await.unwrap();
    }

    let nodes = OnDisk::start(archive.path(), &stores).await;
    assert_eq!(differences(&nodes[0], &expected).await, [lost]);
    join_all(nodes.iter().map(RaftNode::shutdown)).await;
}

struct OnDisk;

impl Sample for OnDisk {
    type Store = Flatfs;

    const ARCHIVE: &str = "eb1c6fc1-cid-blocks";
    const PRESENT: usize = 216;
    const DELETED: usize = 27;

    fn present(archive: &Path) -> Vec<Cid> {
        cids(archive, "present ")
    }

    fn deleted(archive: &Path) -> Vec<Cid> {
        cids(archive, "deleted ")
    }

    fn open_store(directory: &Path) -> Flatfs {
        // With the default reserve, puts would depend on the machine's free space.
        Flatfs::open(directory).unwrap().with_reserve(0)
    }

    fn store_key(cid: &Cid) -> Cid {
        Flatfs::key(cid)
    }

    fn store_keys(store: &Flatfs) -> Vec<Cid> {
        store.cids().map(Result::unwrap).collect()
    }

    fn app(store: Flatfs, raft_directory: &Path) -> CidBlocks<Flatfs> {
        CidBlocks::on_disk(store, RedbTable::open(raft_directory.join("blocks.redb")).unwrap()).unwrap()
    }
}

/// The CIDs on the lines of `expected.txt` that begin with `prefix`.
fn cids(archive: &Path, prefix: &str) -> Vec<Cid> {
    let text = fs::read_to_string(archive.join("expected.txt")).unwrap();
    text.lines().filter_map(|line| line.strip_prefix(prefix)).map(|cid| cid.parse().unwrap()).collect()
}

const RAW: u64 = 0x55;
const DAG_CBOR: u64 = 0x71;

/// A present block whose bytes are in no log, so that no replay restores them.
const ONLY_IN_STORES: &str = "bafkreibn4uu4fjllq7yuohziyzt3w4ek7sncl7mtb342kqxgsaphyra5au";
