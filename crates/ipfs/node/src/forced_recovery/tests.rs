//! After a forced recovery, the surviving member's log and catalog match.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore};
use blockraft_driver::forced_recovery::{ForcedRecoveryBatch, ForcedRecoveryPlan, ForcedRecoveryRefusal, TERMS_AHEAD};
use blockraft_log::LogStore;
use blockraft_node_core::member::config::{Identity, NodeConfig};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::lost_tail::LostLogTailError;
use blockraft_node_core::member::start_error::StartError;
use blockraft_types::{BootNonce, ClusterId, GroupId, Incarnation, Membership, NodeId, Term};

use super::{DiskInspectionError, RecoverError, StoppedMember};
use crate::node::Node;
use crate::start::tests::Kept;
use crate::testing::virtual_time;

/// The disks of node 1, one of its group's initial voters.
struct Disks {
    kept: Kept,
    genesis: Membership,
}

impl Disks {
    fn of_voters(voters: u8) -> Self {
        let voters = (1..=voters).map(|id| (NodeId(id.into()), Incarnation::from_bytes([id; 16])));
        Self { kept: Kept::nothing(), genesis: Membership::of_voters(voters) }
    }

    async fn start(&self) -> Result<Node, StartError> {
        let identity = Identity { cluster: CLUSTER, node: NODE, incarnation: INCARNATION, boot: BootNonce(1) };
        self.kept.start(NodeConfig::new(identity, self.genesis.clone())).await
    }

    async fn recover(&self, lost: &[u64]) -> Result<ForcedRecoveryPlan, RecoverError> {
        self.kept.blocks.reopen();
        let lost: BTreeSet<NodeId> = lost.iter().copied().map(NodeId).collect();
        self.stopped().recover(&mut self.kept.disk.open(), self.kept.blocks.as_ref(), &lost).await
    }

    fn stopped(&self) -> StoppedMember<'_> {
        let genesis = &self.genesis;
        let table = Arc::clone(&self.kept.table) as _;
        StoppedMember { cluster: CLUSTER, node: NODE, incarnation: INCARNATION, group: GROUP, genesis, table }
    }
}

fn block(seed: u8) -> Block {
    Block::hash(HashCode::Blake3, vec![seed; 300])
}

fn appended(plan: ForcedRecoveryPlan) -> ForcedRecoveryBatch {
    match plan {
        ForcedRecoveryPlan::Append(succession) => *succession,
        ForcedRecoveryPlan::AlreadySo => panic!("it wasn't so"),
    }
}

/// The catalog has applied entries that the log has lost, so the log must first be reset to the catalog's position.
/// Otherwise a new entry would get the index of another entry that the catalog has already applied.
#[tokio::test(crate = "virtual_time")]
async fn a_single_node_whose_log_lost_its_end_continues_with_what_its_catalog_holds() {
    let disks = Disks::of_voters(1);
    let node = disks.start().await.expect("it starts from nothing");
    node.put(block(1)).await.expect("put");
    disks.kept.disk.remember();
    node.put(block(2)).await.expect("put");
    node.shutdown().await;
    disks.kept.disk.lose_tail();
    let refused = disks.start().await.expect_err("nobody could tell what was committed");
    assert!(matches!(refused, StartError::LostTail(LostLogTailError::NoQuorum { .. })), "{refused:?}");

    let succession = appended(disks.recover(&[]).await.expect("it has lost its only log"));
    assert!(succession.removed.is_empty());
    let node = disks.start().await.expect("it goes on");
    for seed in [1, 2] {
        let read = node.get(*block(seed).multihash(), Consistency::Linearizable).await.expect("get");
        assert_eq!(read.value, Some(block(seed)));
    }
    node.put(block(3)).await.expect("put");
    node.shutdown().await;
}

/// When the power goes, the body of a small block may be in the log alone. Resetting the log to the catalog's position
/// would delete the body.
#[tokio::test(crate = "virtual_time")]
async fn a_body_that_only_the_log_holds_outlives_the_reset_of_the_log() {
    let mut disks = Disks::of_voters(1);
    let node = disks.start().await.expect("it starts from nothing");
    node.put(block(1)).await.expect("put");
    disks.kept.disk.remember();
    node.put(block(2)).await.expect("put");
    node.shutdown().await;
    disks.kept.disk.lose_tail();
    disks.kept.blocks = Arc::new(MemoryStore::new());
    disks.kept.blocks.put(block(2)).await.expect("what isn't in the log any more is in the store");

    appended(disks.recover(&[]).await.expect("it has lost its only log"));
    let node = disks.start().await.expect("it goes on");
    for seed in [1, 2] {
        let read = node.get(*block(seed).multihash(), Consistency::Linearizable).await.expect("get");
        assert_eq!(read.value, Some(block(seed)));
    }
    node.shutdown().await;
}

#[tokio::test(crate = "virtual_time")]
async fn one_of_two_continues_alone_in_a_term_of_its_own_and_takes_writes() {
    let disks = Disks::of_voters(2);
    disks.start().await.expect("it starts from nothing").shutdown().await;
    let succession = appended(disks.recover(&[2]).await.expect("half of two can't go on"));
    assert!(succession.hard_state.term >= Term(TERMS_AHEAD));
    assert_eq!(disks.recover(&[2]).await.expect("again"), ForcedRecoveryPlan::AlreadySo);
    let node = disks.start().await.expect("it goes on");
    node.put(block(1)).await.expect("put");
    assert!(node.memberships().borrow().membership.is_removed(NodeId(2)));
    node.shutdown().await;
    assert_eq!(disks.recover(&[2]).await.expect("again, after it has served"), ForcedRecoveryPlan::AlreadySo);
}

#[tokio::test(crate = "virtual_time")]
async fn what_is_refused_leaves_the_log_as_it_was() {
    let disks = Disks::of_voters(1);
    disks.start().await.expect("it starts from nothing").shutdown().await;
    let before = disks.kept.disk.open().load(GROUP).expect("it is there");
    let refused = disks.recover(&[]).await;
    assert!(matches!(refused, Err(RecoverError::Refused(ForcedRecoveryRefusal::QuorumLeft { .. }))), "{refused:?}");
    assert_eq!(disks.kept.disk.open().load(GROUP).expect("it is there"), before);
}

#[tokio::test(crate = "virtual_time")]
async fn a_node_that_never_ran_has_nothing_to_go_on_with() {
    let refused = Disks::of_voters(3).recover(&[2, 3]).await;
    assert!(matches!(refused, Err(RecoverError::NeverRan { .. })), "{refused:?}");
}

#[tokio::test(crate = "virtual_time")]
async fn a_log_of_another_cluster_is_refused() {
    let disks = Disks::of_voters(2);
    disks.start().await.expect("it starts from nothing").shutdown().await;
    let log = disks.kept.disk.open().load(GROUP).expect("it is there").expect("it ran");
    let strange = StoppedMember { cluster: ClusterId::from_bytes([9; 16]), ..disks.stopped() };
    assert!(matches!(strange.survey(&log), Err(DiskInspectionError::ForeignLog)));
}

const CLUSTER: ClusterId = ClusterId::from_bytes([1; 16]);
const NODE: NodeId = NodeId(1);
const INCARNATION: Incarnation = Incarnation::from_bytes([1; 16]);
const GROUP: GroupId = GroupId(0);
