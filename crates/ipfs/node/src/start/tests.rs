//! Starting: parts of different nodes or clusters are refused by name.

mod lost_blocks;
mod versions;

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::MemoryTable;
use blockraft_driver::StopReason;
use blockraft_driver::config::CompactionPolicy;
use blockraft_log::MemoryDisk;
use blockraft_node_core::member::config::{Identity, NodeConfig};
use blockraft_node_core::member::start_error::StartError;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_transport::{Incoming, Network, Peer, Transport};
use blockraft_types::frames::FrameKind;
use blockraft_types::frames::frame;
use blockraft_types::frames::node::{self, ChangeMembersRequest, ChangeMembersResult, HighWaterReply, NodeMessage};
use blockraft_types::{
    BootNonce, ClusterId, GroupId, Incarnation, LogIndex, Membership, MembershipChange, NodeId, RemoteRequestId, Term,
};
use tokio::time::timeout;

use super::start;
use crate::node::Node;
use crate::parts::Parts;
use crate::testing::settle::{WATCHDOG, eventually};
use crate::testing::virtual_time;

/// The storage of a single node between its runs.
pub(crate) struct Kept {
    pub(crate) disk: MemoryDisk,
    pub(crate) blocks: Arc<MemoryStore>,
    pub(crate) table: Arc<MemoryTable>,
}

impl Kept {
    pub(crate) fn nothing() -> Self {
        Self { disk: MemoryDisk::new(), blocks: Arc::new(MemoryStore::new()), table: Arc::new(MemoryTable::new()) }
    }

    pub(crate) async fn start(&self, config: NodeConfig) -> Result<Node, StartError> {
        self.start_on(&Network::new(), config).await
    }

    async fn start_on(&self, network: &Network, config: NodeConfig) -> Result<Node, StartError> {
        self.blocks.reopen();
        let Identity { node, incarnation, boot, .. } = config.identity;
        let parts = Parts {
            log: Box::new(self.disk.open()),
            transport: Arc::new(network.endpoint(Peer { node, incarnation, boot })),
            blocks: Arc::clone(&self.blocks) as _,
            table: Arc::clone(&self.table) as _,
        };
        start(config, parts).await
    }

    /// Number of references to the catalog's table, including the one here.
    fn table_holders(&self) -> usize {
        Arc::strong_count(&self.table)
    }

    /// The storage left by a single node of `cluster` that stored some blocks and compacted its log.
    async fn after_a_life(cluster: u8) -> Self {
        let kept = Self::nothing();
        let mut config = single_node_config(cluster, 1);
        config.driver.replica.compaction =
            CompactionPolicy { entries_max: 4, bytes_max: 1_000, ..CompactionPolicy::default() };
        let node = kept.start(config).await.expect("it starts from nothing");
        for seed in 0..20_u8 {
            node.put(Block::hash(HashCode::Blake3, vec![seed; 300])).await.expect("put");
        }
        let compacted = || Some(node.status()).filter(|status| status.log_entries() < status.commit_index().0);
        eventually("the log keeps four entries", WATCHDOG, compacted).await;
        node.shutdown().await;
        kept
    }
}

/// The configuration of node 1 under `incarnation`, in a cluster of its own.
pub(crate) fn single_node_config(cluster: u8, incarnation: u8) -> NodeConfig {
    let node = NodeId(1);
    let incarnation = Incarnation::from_bytes([incarnation; 16]);
    let identity = Identity { cluster: ClusterId::from_bytes([cluster; 16]), node, incarnation, boot: BootNonce(1) };
    NodeConfig::new(identity, Membership::of_voters([(node, incarnation)]))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_a_node_that_has_shut_down_nobody_holds_the_catalog() {
    for _ in 0..20 {
        let kept = Kept::nothing();
        let node = kept.start(single_node_config(1, 1)).await.expect("it starts from nothing");
        for seed in 0..20_u8 {
            node.put(Block::hash(HashCode::Blake3, vec![seed; 5_000])).await.expect("put");
        }
        // As held by a detached task that ends late.
        let _writer = node.shared.writer.clone();
        node.shutdown().await;
        drop(node);
        assert_eq!(kept.table_holders(), 1);
    }
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_that_its_cluster_was_born_without_is_refused() {
    let mut config = single_node_config(1, 1);
    config.identity.node = NodeId(2);
    let refused = Kept::nothing().start(config).await;
    assert!(matches!(refused, Err(StartError::NotAMember { node: NodeId(2) })), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn another_incarnation_than_the_members_know_is_refused() {
    let mut config = single_node_config(1, 1);
    config.identity.incarnation = Incarnation::from_bytes([2; 16]);
    let refused = Kept::nothing().start(config).await;
    assert!(matches!(refused, Err(StartError::OtherIncarnation { node: NodeId(1) })), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_log_of_another_cluster_is_refused() {
    let kept = Kept::nothing();
    kept.start(single_node_config(1, 1)).await.expect("it starts from nothing").shutdown().await;
    let disk = kept.disk;
    let mixed = Kept { disk, ..Kept::nothing() };
    let refused = mixed.start(single_node_config(2, 1)).await;
    assert!(matches!(refused, Err(StartError::ForeignLog { .. })), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_log_of_other_initial_members_is_refused() {
    let kept = Kept::nothing();
    kept.start(single_node_config(1, 1)).await.expect("it starts from nothing").shutdown().await;
    let mixed = Kept { disk: kept.disk, ..Kept::nothing() };
    let refused = mixed.start(single_node_config(1, 2)).await;
    assert!(matches!(refused, Err(StartError::ForeignLog { .. })), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_catalog_of_another_cluster_is_refused() {
    let kept = Kept::after_a_life(1).await;
    let mixed = Kept { table: kept.table, ..Kept::nothing() };
    let refused = mixed.start(single_node_config(2, 1)).await;
    assert!(matches!(refused, Err(StartError::Catalog(_))), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_catalog_that_outlived_its_log_is_refused() {
    let kept = Kept::after_a_life(1).await;
    let mixed = Kept { disk: MemoryDisk::new(), ..kept };
    let refused = mixed.start(single_node_config(1, 1)).await;
    assert!(refused.is_err(), "a node that lost its log would vote without its memory");
}

#[tokio::test(crate = "virtual_time")]
async fn a_compacted_log_that_outlived_its_catalog_is_refused() {
    let kept = Kept::after_a_life(1).await;
    let mixed = Kept { table: Arc::new(MemoryTable::new()), ..kept };
    let refused = mixed.start(single_node_config(1, 1)).await;
    assert!(refused.is_err(), "what the log was compacted away would be missing");
}

#[tokio::test(crate = "virtual_time")]
async fn parts_that_belong_together_start_again() {
    let kept = Kept::after_a_life(1).await;
    kept.start(single_node_config(1, 1)).await.expect("it starts from what it kept").shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn bounds_that_contradict_each_other_are_refused() {
    let mut config = single_node_config(1, 1);
    let mut exchange = blockraft_node_core::payloads::PayloadExchangeConfig::for_ticks_of(10);
    exchange.grace_ticks = 1;
    config.exchange = Some(exchange);
    let refused = Kept::nothing().start(config).await;
    assert!(matches!(refused, Err(StartError::ExchangeConfig(_))), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_that_hears_late_that_it_is_behind_its_past_stops_before_it_says_anything_else() {
    let network = Network::new();
    let two = NodeId(2);
    let incarnation = Incarnation::from_bytes([2; 16]);
    let mut config = single_node_config(1, 1);
    config.genesis = Membership::of_voters([(NodeId(1), config.identity.incarnation), (two, incarnation)]);
    let started = Kept::nothing().start_on(&network, config).await;
    let node = started.expect("nobody is there who remembers anything");

    let witness = network.endpoint(Peer { node: two, incarnation, boot: BootNonce(7) });
    witness.set_peer(NodeId(1), Some(network.address()));
    let responses = async {
        while let Some(incoming) = witness.receive().await {
            let Incoming::Message { from, frame } = incoming else { continue };
            if matches!(crate::data_plane::exchange_frame::decode_clock(&frame), Ok(Some(_))) {
                continue;
            }
            assert_eq!(frame::kind(&frame).expect("a frame"), FrameKind::Node, "it campaigns before it has asked");
            let Ok(NodeMessage::Recall(question)) = node::decode(frame) else { panic!("something else is said") };
            let remembered = HighWaterReply {
                group: question.group,
                ticket: question.ticket,
                term: Term(9),
                voted_for: None,
                index: LogIndex(3),
            };
            let reply = node::encode(&NodeMessage::RecallReply(remembered)).expect("it is short");
            let _gone = witness.send(from.node, reply);
        }
    };
    let reason = tokio::select! {
        reason = timeout(Duration::from_secs(20), node.stopped()) => reason.expect("it hears of its past"),
        () = responses => unreachable!("the network stays"),
    };
    let StopReason::MemberUnfit { source } = reason else { panic!("{reason:?}") };
    assert!(source.to_string().starts_with("node 1 is behind its own past: node 2 has seen it in term 9"), "{source}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_change_of_members_beyond_the_limit_is_not_begun() {
    let network = Network::new();
    let two = NodeId(2);
    let incarnation = Incarnation::from_bytes([2; 16]);
    let mut config = single_node_config(1, 1);
    config.genesis = Membership::of_voters([(NodeId(1), config.identity.incarnation), (two, incarnation)]);
    let node = Kept::nothing().start_on(&network, config).await.expect("it starts from nothing");
    // The limit is reached: no request of another node is accepted any more.
    node.finish(Duration::ZERO).await;

    let other = network.endpoint(Peer { node: two, incarnation, boot: BootNonce(7) });
    other.set_peer(NodeId(1), Some(network.address()));
    let ticket = RemoteRequestId { incarnation, boot: BootNonce(7), counter: 1 };
    let question = ChangeMembersRequest { group: GroupId(0), ticket, change: MembershipChange::Revert };
    let question = node::encode(&NodeMessage::ChangeMembers(question)).expect("it is short");
    let reply = async {
        loop {
            match other.receive().await.expect("the network stays") {
                Incoming::Connected(peer) => other.send(peer.node, question.clone()).expect("they are connected"),
                Incoming::Message { frame, .. } => {
                    if let Ok(NodeMessage::ChangeMembersReply(reply)) = node::decode(frame) {
                        return reply.result;
                    }
                }
                Incoming::Disconnected(_) => {}
            }
        }
    };
    let result = timeout(Duration::from_secs(20), reply).await.expect("each question is answered");
    assert_eq!(result, ChangeMembersResult::Unknown);
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_write_that_waits_for_its_entry_surely_did_not_happen_once_the_node_finishes() {
    let node = Kept::nothing().start(single_node_config(1, 1)).await.expect("it starts from nothing");
    node.put(Block::hash(HashCode::Sha2_256, "first")).await.expect("put");
    let mut waiting = Box::pin(node.put(Block::hash(HashCode::Sha2_256, "second")));
    // On this runtime's only thread, the command stays in the queue until the test yields.
    assert!(futures::poll!(&mut waiting).is_pending());
    node.finish(Duration::ZERO).await;
    assert_eq!(waiting.await, Err(WriteError::Stopping));
    node.shutdown().await;
    assert_eq!(node.status().catalog.blocks, 1);
}

#[tokio::test(crate = "virtual_time")]
async fn a_write_that_waits_for_its_entry_surely_did_not_happen_if_the_driver_stopped_first() {
    let node = Kept::nothing().start(single_node_config(1, 1)).await.expect("it starts from nothing");
    node.shared.driver.shutdown().await;
    let mut waiting = Box::pin(node.put(Block::hash(HashCode::Sha2_256, "late")));
    assert!(futures::poll!(&mut waiting).is_pending());
    node.stopped().await;
    assert_eq!(waiting.await, Err(WriteError::Stopping));
}
