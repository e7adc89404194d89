//! Blocks, the user's state and the store's label across restarts.

use std::fs;
use std::path::Path;
use std::sync::Arc;

use blockraft_blocks::BlockStore;
use blockraft_log::LogFaults;
use blockraft_raft::{App, Network, RaftNode};
use blockraft_raft_blocks::{
    AttachedBlock, BlockNode, ByMultihash, Cid, CidBlocks, CidStore, StateLogic, StateNode, Transaction, cid_of,
};
use tempfile::tempdir;

use crate::member::{adapt, blocks, open_segments, soon, start, stored};

/// Opens the store, runs `test` on a single member, and closes both.
async fn run<A: App>(
    directory: &Path,
    app: fn(CidBlocks<ByMultihash>) -> A,
    test: impl AsyncFnOnce(&RaftNode<A>, ByMultihash),
) {
    let store = Arc::new(open_segments(directory));
    let node = start(1, app(blocks(directory, store.clone())), directory, &Network::new(), LogFaults::none()).await;
    test(&node, adapt(directory, store.clone())).await;
    soon(node.shutdown()).await;
    store.close().await.unwrap();
}

fn raw(text: &'static str) -> (Cid, &'static str) {
    (cid_of(0x55, text.as_bytes()), text)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn blocks_deletes_and_the_label_survive_a_restart() {
    let directory = tempdir().unwrap();
    let [kept, deleted, late] = ["kept", "deleted", "late"].map(raw);
    let other_codec = Cid::new_v1(0x71, *kept.0.hash());
    let label = || fs::read_to_string(directory.path().join("store/OWNER")).unwrap();
    let first = async |node: &RaftNode<_>, _| {
        assert_eq!(node.put_many([kept, deleted, (other_codec, kept.1)]).await.unwrap(), 3);
        node.snapshot().await.unwrap();
        assert_eq!(node.delete_many([deleted.0, other_codec]).await.unwrap(), 2);
        assert_eq!(node.put(late.1).await.unwrap(), late.0);
    };
    run(directory.path(), |blocks| blocks, first).await;
    let first_label = label();

    let second = async |node: &RaftNode<_>, store: ByMultihash| {
        stored(node).await;
        let found = node.get_many(&[kept.0, deleted.0, other_codec, late.0]).await.unwrap();
        assert_eq!(found, [Some(kept.1.into()), None, None, Some(late.1.into())]);
        assert!(store.has(&kept.0).await.unwrap() && store.has(&late.0).await.unwrap());
    };
    run(directory.path(), |blocks| blocks, second).await;
    assert_eq!(label(), first_label, "a member labels an unrecognised store anew");
}

/// Keeps the attached block under a name.
struct Names;

impl StateLogic for Names {
    type Command = String;
    type Reply = ();

    fn apply(transaction: &mut Transaction<'_>, name: String, blocks: Vec<AttachedBlock>) {
        for block in blocks {
            transaction.insert(&name, block.cid().to_bytes());
            transaction.put_block(block);
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn names_and_their_blocks_survive_a_restart() {
    let directory = tempdir().unwrap();
    run(directory.path(), CidBlocks::with_state::<Names>, async |node, _| {
        node.execute_with("a".to_owned(), [raw("before the snapshot")]).await.unwrap();
        node.snapshot().await.unwrap();
        node.execute_with("b".to_owned(), [raw("after the snapshot")]).await.unwrap();
    })
    .await;

    run(directory.path(), CidBlocks::with_state::<Names>, async |node, store| {
        for (name, text) in [("a", "before the snapshot"), ("b", "after the snapshot")] {
            let cid = Cid::try_from(node.read(|app| app.state().get(name)).await.unwrap().unwrap()).unwrap();
            assert_eq!(node.get(&cid).await.unwrap().unwrap(), text);
        }
        assert!(store.has(&raw("before the snapshot").0).await.unwrap());
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_bytes_with_a_valid_checksum_are_never_returned_and_a_put_replaces_them() {
    let directory = tempdir().unwrap();
    let (cid, text) = raw("right");
    let test = async |node: &RaftNode<_>, store: ByMultihash| {
        store.put_many(&[(cid, "wrong".into())]).await.unwrap();
        node.put(text).await.unwrap();
        stored(node).await;
        assert_eq!(store.get(&cid).await.unwrap().unwrap(), text);

        store.delete_many(&[cid]).await.unwrap();
        store.put_many(&[(cid, "wrong".into())]).await.unwrap();
        assert!(node.get(&cid).await.is_err());
    };
    run(directory.path(), |blocks| blocks, test).await;
}
