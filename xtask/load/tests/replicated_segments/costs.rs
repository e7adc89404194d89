//! Counts the syncs, hashes and index lookups of puts and gets.

use std::sync::Arc;

use blockraft_blocks::BlockStore;
use blockraft_log::LogFaults;
use blockraft_raft::{Network, NodeId, RaftNode};
use blockraft_raft_blocks::{BlockNode, ByMultihash, CidBlocks};
use futures::future::join_all;
use tempfile::{TempDir, tempdir};

use crate::member::{blocks, open_segments, soon, start, stored};
use crate::watched::{Calls, Watched};

struct Member {
    node: RaftNode<CidBlocks<ByMultihash>>,
    store: Arc<Watched>,
    /// Counts the writes of the log, each of which is one sync.
    log: LogFaults,
    _directory: TempDir,
}

/// Members that have stored one block, and have nothing left to do.
async fn idle_group(size: u64) -> Vec<Member> {
    let network = Network::new();
    let mut members: Vec<Member> = Vec::new();
    for id in 1..=size {
        let directory = tempdir().unwrap();
        let store = Arc::new(Watched::new(open_segments(directory.path())));
        let log = LogFaults::none();
        let node = start(id, blocks(directory.path(), store.clone()), directory.path(), &network, log.clone()).await;
        if let Some(leader) = members.first() {
            soon(leader.node.add_member(NodeId(id), format!("host:{id}"))).await.unwrap();
        }
        members.push(Member { node, store, log, _directory: directory });
    }
    members[0].node.put("first").await.unwrap();
    for member in &members {
        stored(&member.node).await;
        member.store.take_calls();
    }
    members
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_takes_one_sync_of_each_log_and_is_readable_while_the_stores_are_blocked() {
    let members = idle_group(3).await;
    let blocked = join_all(members.iter().map(|member| member.store.gate.write())).await;
    let syncs = || Vec::from_iter(members.iter().map(|member| member.log.writes()));
    for (number, caller) in members.iter().cycle().take(PUTS).enumerate() {
        let expected = Vec::from_iter(syncs().into_iter().map(|before| before + 1));
        let text = format!("block {number}");
        let cid = soon(caller.node.put(text.clone())).await.unwrap();
        for member in &members {
            assert_eq!(soon(member.node.get(&cid)).await.unwrap().unwrap(), text);
        }
        assert_eq!(syncs(), expected);
    }
    for member in &members {
        assert_eq!(member.store.take_calls(), Calls::default());
    }

    drop(blocked);
    for member in &members {
        stored(&member.node).await;
        // The write that was blocked, and one for all later blocks.
        assert!(matches!(member.store.take_calls().writes, 1 | 2));
        assert_eq!(member.store.segments.count().await.unwrap(), 1 + PUTS as u64);
    }
    // A single voter shuts down without a handover, which could last for an election timeout.
    for id in [2, 3] {
        soon(members[0].node.remove_member(NodeId(id))).await.unwrap();
    }
    soon(join_all(members.iter().map(|member| member.node.shutdown()))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_put_and_a_get_are_one_call_each_and_the_store_hashes_nothing() {
    let member = idle_group(1).await.remove(0);
    let cid = member.node.put("second").await.unwrap();
    stored(&member.node).await;
    assert_eq!(member.node.get(&cid).await.unwrap().unwrap(), "second");
    assert_eq!(member.store.take_calls(), Calls { writes: 1, reads: 1, hashing: 0, lookups: 0 });
    member.node.shutdown().await;
}

const PUTS: usize = 6;
