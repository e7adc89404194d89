//! Every start searches for missing blocks, including those that the log no longer names.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use blockraft_blocks::internal::{HookedStore, StoreHooks};
use blockraft_blocks::store::{LIST_LIMIT_MAX, ReadError};
use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};
use blockraft_driver::config::CompactionPolicy;
use blockraft_node_core::member::config::NodeConfig;
use blockraft_transport::{Network, Peer, Transport};
use blockraft_types::{BootNonce, Membership, NodeId};
use futures::future::join_all;

use super::{Kept, single_node_config};
use crate::node::Node;
use crate::parts::Parts;
use crate::start::start;
use crate::testing::settle::until;
use crate::testing::virtual_time;

#[tokio::test(crate = "virtual_time")]
async fn an_intact_start_reads_no_block_and_counts_no_damage() {
    let pair = Pair::filled().await;
    let node = pair.start(0, 2).await;
    assert!(node.health().await.lacks_copies, "the search hasn't ended");
    // The search needs no leader.
    until(async || !node.health().await.lacks_copies).await;
    let status = node.scrub_status();
    assert_eq!((pair.reads.load(Ordering::Relaxed), status.checked, status.damaged, status.progress), (0, 0, 0, None));
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_lacks_copies_until_the_blocks_lost_while_it_was_down_are_back() {
    assert_eq!(missing_once_the_node_reports_none().await, 0);
}

#[tokio::test(crate = "virtual_time")]
async fn a_block_that_no_member_has_is_reported_until_it_is_deleted() {
    let pair = Pair::filled().await;
    let lost = *block(0).multihash();
    for kept in &pair.kept {
        kept.blocks.delete(lost).await.expect("deleted");
    }
    let nodes = join_all([0, 1].map(|index| pair.start(index, 2))).await;
    until(async || nodes[0].unrepairable_blocks() == [lost]).await;
    assert!(nodes[0].health().await.lacks_copies);
    nodes[0].delete_once(lost).await.expect("deleted");
    until(async || !nodes[0].health().await.lacks_copies).await;
    join_all(nodes.iter().map(Node::shutdown)).await;
}

#[tokio::test(crate = "virtual_time")]
async fn members_that_lack_the_same_block_report_the_same_digest_although_their_logs_name_it() {
    let pair = Pair { network: Network::new(), kept: [Kept::nothing(), Kept::nothing()], reads: Arc::default() };
    let nodes = join_all([0, 1].map(|index| pair.start(index, 1))).await;
    nodes[0].put(block(0)).await.expect("put");
    until(async || nodes.iter().all(|node| node.status().catalog.blocks == 1)).await;
    join_all(nodes.iter().map(Node::shutdown)).await;
    for kept in &pair.kept {
        kept.blocks.reopen();
        kept.blocks.delete(*block(0).multihash()).await.expect("deleted");
    }
    let nodes = join_all([0, 1].map(|index| pair.start(index, 2))).await;
    let digest = async |index: usize| nodes[index].health().await.unrepairable_digest;
    assert_eq!(digest(0).await, None, "the search hasn't ended");
    until(async || digest(0).await.is_some() && digest(0).await == digest(1).await).await;
    join_all(nodes.iter().map(Node::shutdown)).await;
}

async fn missing_once_the_node_reports_none() -> usize {
    let pair = Pair::filled().await;
    let mut names: Vec<Multihash> = (0..BLOCKS).map(|number| *block(number).multihash()).collect();
    names.sort_unstable();
    // Some of each page of the catalog.
    let lost: Vec<Multihash> = names.into_iter().step_by(10).collect();
    pair.kept[0].blocks.delete_many(&lost).await.expect("deleted");
    let nodes = join_all([0, 1].map(|index| pair.start(index, 2))).await;
    until(async || !nodes[0].health().await.lacks_copies).await;
    let missing = pair.kept[0].blocks.has_many(&lost).await.expect("read").iter().filter(|has| !**has).count();
    let status = nodes[0].scrub_status();
    let found = (lost.len() - missing) as u64;
    assert_eq!((status.damaged, status.repaired, nodes[1].scrub_status().damaged), (found, found, 0));
    join_all(nodes.iter().map(Node::shutdown)).await;
    missing
}

/// The storage of two members, and the number of blocks that they have read.
struct Pair {
    network: Network,
    kept: [Kept; 2],
    reads: Arc<AtomicUsize>,
}

impl Pair {
    /// Stopped members with [`BLOCKS`] blocks that their logs don't name.
    async fn filled() -> Self {
        let pair = Self { network: Network::new(), kept: [Kept::nothing(), Kept::nothing()], reads: Arc::default() };
        let nodes = join_all([0, 1].map(|index| pair.start(index, 1))).await;
        assert!(nodes[0].put_many_once((0..BLOCKS).map(block).collect()).await.iter().all(Result::is_ok));
        let filled = nodes[0].status().commit_index().0;
        let mut next = BLOCKS;
        until(async || {
            next += 1;
            nodes[0].put(block(next)).await.expect("put");
            nodes.iter().map(Node::status).all(|status| filled + status.log_entries() < status.commit_index().0)
        })
        .await;
        join_all(nodes.iter().map(Node::shutdown)).await;
        pair.kept.iter().for_each(|kept| kept.blocks.reopen());
        pair.reads.store(0, Ordering::Relaxed);
        pair
    }

    async fn start(&self, index: usize, boot: u64) -> Node {
        let kept = &self.kept[index];
        let ids = [NodeId(1), NodeId(2)];
        let mut identity = single_node_config(1, 1).identity;
        let node = ids[index];
        let incarnation = identity.incarnation;
        let boot = BootNonce(boot);
        identity.node = node;
        identity.boot = boot;
        let mut config = NodeConfig::new(identity, Membership::of_voters(ids.map(|id| (id, incarnation))));
        // A start reads the copies of the blocks that are inlined in its log.
        config.limits.inline_bytes_max = 0;
        config.driver.replica.compaction =
            CompactionPolicy { entries_max: 4, entries_kept: 0, ..CompactionPolicy::default() };
        let transport = Arc::new(self.network.endpoint(Peer { node, incarnation, boot }));
        transport.set_peer(ids[1 - index], Some(self.network.address()));
        let blocks = Arc::new(HookedStore(CountsReads(Arc::clone(&kept.blocks), Arc::clone(&self.reads))));
        let parts = Parts { log: Box::new(kept.disk.open()), transport, blocks, table: Arc::clone(&kept.table) as _ };
        start(config, parts).await.expect("started")
    }
}

#[derive(Debug)]
struct CountsReads(Arc<MemoryStore>, Arc<AtomicUsize>);

impl StoreHooks for CountsReads {
    async fn inner(&self) -> &dyn BlockStore {
        &*self.0
    }

    fn before_read(&self, names: &[Multihash]) -> Result<(), ReadError> {
        self.1.fetch_add(names.len(), Ordering::Relaxed);
        Ok(())
    }
}

fn block(number: usize) -> Block {
    Block::hash(HashCode::Blake3, number.to_le_bytes().to_vec())
}

const BLOCKS: usize = LIST_LIMIT_MAX + 100;
