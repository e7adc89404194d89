//! Repairs, new members, backups and full volumes.

use core::sync::atomic::Ordering;

use blockraft_raft::{ErrorKind, NodeId};
use blockraft_raft_blocks::{CidBlocks, StateCommand, StateNode};
use blockraft_testkit::Simulation;
use blockraft_testkit::rand::RngExt;
use blockraft_testkit::rand::rngs::StdRng;
use futures::StreamExt;

use crate::chunks::{chunk_cid, sha256};
use crate::command::BlobCommand;
use crate::error::BlobError;
use crate::logic::{BlobState, PlainBlobs};
use crate::options::Condition::Always;
use crate::tests::group::{Group, TestCommand, TestStore, in_pieces, random_bytes, read, until};

#[tokio::test(start_paused = true)]
async fn a_chunk_is_repaired_if_it_has_a_copy_and_otherwise_ends_the_read_with_an_error() {
    let group = Group::with_tiny_chunks().await;
    let bytes = random_bytes(0, 100);
    group[1].put("a", bytes.clone(), Always).await.unwrap();
    group.settle().await;
    let cid = chunk_cid(&sha256(&bytes[40..44]));
    group.machines[&1].store.blocks.lock().insert(cid, bytes.slice(40..42));
    assert_eq!(read(&group[1], "a").await, bytes);
    group.settle().await;

    group.machines.values().for_each(|machine| drop(machine.store.blocks.lock().remove(&cid)));
    assert!(matches!(group[1].get_range("a", 30..50).await, Err(BlobError::Block(_))));
    let mut pieces: Vec<_> = group[1].get("a").await.unwrap().collect().await;
    assert!(matches!(pieces.pop(), Some(Err(BlobError::Block(_)))));
    assert_eq!(Vec::from_iter(pieces.into_iter().flat_map(Result::unwrap)), bytes[..40]);

    group[2].put("b", bytes.clone(), Always).await.unwrap();
    assert_eq!(read(&group[1], "a").await, bytes);
    group.nodes[&1].execute(TestCommand::DeleteBlock(cid.to_bytes())).await.unwrap().unwrap();
    assert!(matches!(group[1].get_range("a", 30..50).await, Err(BlobError::Damaged)));
    assert!(group[1].get("a").await.unwrap().bytes().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn a_new_member_gets_blobs_and_running_uploads_from_a_snapshot() {
    let mut group = Group::with_tiny_chunks().await;
    let bytes = random_bytes(0, 200);
    group[1].put("a", bytes.slice(..100), Always).await.unwrap();
    let mut upload = group[1].upload(in_pieces(&bytes, 9)).await.unwrap();
    for node in group.nodes.values() {
        node.read(|_| ()).await.unwrap();
        node.snapshot().await.unwrap();
    }
    until(async || group.nodes.values().all(|node| node.stats().log_size < 3)).await;
    group.start(4).await;
    group.nodes[&1].add_member(NodeId(4), "host:4").await.unwrap();
    upload.commit("b", Always).await.unwrap();
    drop(upload);
    assert_eq!(read(&group[4], "a").await, bytes[..100]);
    assert_eq!(read(&group[4], "b").await, bytes);
    group.settle().await;
    assert!(group.nodes[&4].compare_replicas().await.unwrap().all_equal());
}

#[tokio::test(start_paused = true)]
async fn a_restored_group_has_the_blobs_and_frees_the_uploads_of_its_backup() {
    let group = Group::with_tiny_chunks().await;
    let bytes = random_bytes(0, 100);
    let info = group[1].put("a", bytes.clone(), Always).await.unwrap();
    let _running = group[1].upload(in_pieces(&random_bytes(1, 100), 9)).await.unwrap();
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join("backup");
    group.nodes[&1].backup(&path).await.unwrap();

    let mut restored = Group::planned(1);
    restored.machines.clear();
    restored.start_with(1, |builder| builder.bootstrap_from(&path)).await;
    restored.settle().await;
    assert_eq!(restored[1].head("a").await.unwrap(), info);
    assert_eq!(read(&restored[1], "a").await, bytes);
    assert_eq!(restored[1].usage().await.unwrap().chunk_bytes, 100);
}

#[tokio::test(start_paused = true)]
async fn reads_deletes_renewals_expiry_and_sweeps_work_on_a_full_volume() {
    let mut group = Group::with_tiny_chunks().await;
    let bytes = random_bytes(0, 2400);
    group[1].put("large", bytes.clone(), Always).await.unwrap();
    group[1].put("small", bytes.slice(..8), Always).await.unwrap();
    group.settle().await;
    let live = group[1].upload(in_pieces(&random_bytes(1, 40), 40)).await.unwrap();
    let abandoned = group[2].upload(in_pieces(&random_bytes(2, 1200), 1200)).await.unwrap();
    group.crash(2).await;
    drop(abandoned);
    group.start(2).await;
    group.machines.values().for_each(|machine| machine.table.is_full.store(true, Ordering::Relaxed));
    until(async || {
        group.nodes.values().all(|node| node.peers().iter().any(|it| it.blocks.is_some_and(|it| it.is_full)))
    })
    .await;

    let is_full = |error: BlobError| error.raft_kind() == Some(ErrorKind::StorageFull);
    assert!(is_full(group[3].put("new", "bytes", Always).await.unwrap_err()));
    assert!(is_full(group[3].copy("large", "new", Always).await.unwrap_err()));
    assert_eq!(read(&group[3], "large").await, bytes);
    group[3].delete("large", Always).await.unwrap();
    group[3].delete("small", Always).await.unwrap();
    assert!(matches!(group[3].delete("small", Always).await, Err(BlobError::NotFound { .. })));
    until(async || group[3].usage().await.unwrap().chunk_bytes == 40).await;
    drop(live);
    group.settle().await;
    assert_eq!(group.machines[&3].store.cids(), []);
}

#[test]
fn the_simulation_of_the_testkit_runs_blobs() {
    let command = |rng: &mut StdRng| {
        let name = rng.random_range(0..4).to_string();
        let (put, blocks) = BlobCommand::put(&name, vec![rng.random_range(0..3)]);
        if rng.random() {
            StateCommand::with_blocks(put, blocks).unwrap()
        } else {
            StateCommand::new(BlobCommand::delete(&name))
        }
    };
    let simulation = Simulation::with_fingerprint(
        || CidBlocks::volatile(TestStore::default()).with_state::<PlainBlobs>(),
        command,
        |app| (Vec::from_iter(app.state().blobs("")), Vec::from_iter(app.blocks().list(None))),
    );
    assert!(simulation.seeds(0..1).check().unwrap().acknowledged_commands > 0);
}
