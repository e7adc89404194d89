//! A `DurableMember` with nothing replaced repairs what happened to its store while it was down.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use blockraft::DurableMember;
use blockraft_blocks::BlockStore;
use blockraft_raft::{Network, NodeId};
use blockraft_raft_blocks::{BlockNode, Bytes, Cid, CidStore, cid_of};
use blockraft_test_inputs::{rounds, seeds};
use rand::rngs::StdRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use tempfile::tempdir;

use crate::member::{adapt, open_segments, soon, stable_leader, stored};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum StoreFault {
    Lost,
    RolledBack,
    FlippedBit,
    TruncatedSegment,
    LostIndex,
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_member_repairs_a_lost_outdated_or_damaged_store_from_its_peer() {
    let root = tempdir().unwrap();
    let [first, second] = ["1", "2"].map(|name| root.path().join(name));
    let store = second.join("store");
    let network = Network::new();
    let member = |directory: &Path| {
        DurableMember::new(directory, network.clone()).configure(|builder| builder.config(stable_leader()))
    };
    let leader = soon(member(&first).create(NodeId(1), "1=host:1")).await.unwrap();
    let follower = member(&second).join(NodeId(2), "1=host:1,2=host:2").await.unwrap();
    soon(leader.add_member(NodeId(2), "host:2")).await.unwrap();
    soon(follower.shutdown()).await;

    let mut blocks = Vec::new();
    for seed in seeds(0..rounds(1, 5)) {
        let rng = &mut StdRng::seed_from_u64(seed);
        let mut faults = FAULTS;
        faults.shuffle(rng);
        for fault in faults {
            println!("seed {seed}: {fault:?}");
            let older = tempdir().unwrap();
            copy(&store, older.path());
            let follower = member(&second).open().await.unwrap();
            let added = Vec::from_iter((0..rng.random_range(1..20)).map(|_| random_block(rng)));
            leader.put_many(added.clone()).await.unwrap();
            blocks.extend(added);
            stored(&follower).await;
            // Otherwise the restart would put the blocks again from the log.
            follower.snapshot().await.unwrap();
            soon(follower.shutdown()).await;

            fault.inject(&store, older.path(), &blocks.choose(rng).unwrap().1);
            assert_eq!(has_all(&store, &blocks).await, fault == StoreFault::LostIndex, "the control");

            let follower = member(&second);
            let follower = if fault == StoreFault::Lost { follower.replace_lost_store() } else { follower };
            let follower = follower.open().await.unwrap();
            stored(&follower).await;
            assert!(soon(follower.compare_replicas()).await.unwrap().all_equal());
            stored(&follower).await;
            soon(follower.shutdown()).await;
            assert!(has_all(&store, &blocks).await);
        }
    }

    // A single voter shuts down without a handover, which could last for an election timeout.
    let follower = member(&second).open().await.unwrap();
    soon(leader.remove_member(NodeId(2))).await.unwrap();
    soon(follower.shutdown()).await;
    soon(leader.shutdown()).await;
}

impl StoreFault {
    fn inject(self, store: &Path, older: &Path, victim: &[u8]) {
        match self {
            Self::Lost => {
                fs::remove_dir_all(store).unwrap();
                fs::create_dir(store).unwrap();
            }
            Self::RolledBack => {
                fs::remove_dir_all(store).unwrap();
                copy(older, store);
            }
            Self::FlippedBit => edit_segment(store, victim, |bytes, offset| bytes[offset] ^= 1),
            Self::TruncatedSegment => edit_segment(store, victim, Vec::truncate),
            Self::LostIndex => fs::remove_dir_all(store.join("index")).unwrap(),
        }
    }
}

/// Calls `edit` with the segment that has `block`, and an offset within that block.
fn edit_segment(store: &Path, block: &[u8], edit: impl FnOnce(&mut Vec<u8>, usize)) {
    let mut segments = entries(store).filter(|path| path.extension().is_some_and(|extension| extension == "segment"));
    let (path, mut bytes, start) = segments
        .find_map(|path| {
            let bytes = fs::read(&path).unwrap();
            let start = bytes.windows(block.len()).position(|window| window == block)?;
            Some((path, bytes, start))
        })
        .unwrap();
    edit(&mut bytes, start + block.len() / 2);
    fs::write(path, bytes).unwrap();
}

/// Reads a copy of a closed store, so that the check repairs nothing.
async fn has_all(store: &Path, blocks: &[(Cid, Bytes)]) -> bool {
    let directory = tempdir().unwrap();
    copy(store, &directory.path().join("store"));
    let segments = Arc::new(open_segments(directory.path()));
    let store = adapt(directory.path(), segments.clone());
    let mut is_intact = true;
    for (cid, bytes) in blocks {
        is_intact &= store.get(cid).await.is_ok_and(|found| found.as_ref() == Some(bytes));
    }
    segments.close().await.unwrap();
    is_intact
}

fn random_block(rng: &mut StdRng) -> (Cid, Bytes) {
    let bytes = Bytes::from_iter((0..rng.random_range(32..2_000)).map(|_| rng.random::<u8>()));
    (cid_of(0x55, &bytes), bytes)
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for path in entries(from) {
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy(&path, &target);
        } else {
            fs::copy(path, target).unwrap();
        }
    }
}

fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> {
    fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path())
}

const FAULTS: [StoreFault; 5] = [
    StoreFault::Lost,
    StoreFault::RolledBack,
    StoreFault::FlippedBit,
    StoreFault::TruncatedSegment,
    StoreFault::LostIndex,
];
