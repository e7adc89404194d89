use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::{Block, HashCode};
use blockraft_catalog::batch::{self, BatchLimits};
use blockraft_catalog::{Command, MemoryTable, Table};
use blockraft_core::RestoredState;
use blockraft_driver::{Effect, OpenGate, Replica, ReplicaEvent, ReplicaOptions};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::freshness::{MonotonicTime, ReadFreshness};
use blockraft_node_core::member::read_machine::{BlockReadScope, ReadMachine, ReadStep, ReplicaView};
use blockraft_types::message::{AppendEntries, ReplicationStreamEpoch};
use blockraft_types::{
    BodyDigest, ChainDigest, ClusterId, Entry, EntryKind, EntryMetadata, GroupId, Incarnation, LogIndex, Membership,
    Message, NodeId, Position, Term,
};

use super::*;
use crate::active_mutation::LISTED_IN;

#[test]
fn mutations_that_the_simulator_must_detect_can_be_enabled_in_it() {
    for (name, _, noticed_by) in LISTED {
        let is_made = LISTED_IN.iter().any(|(_, names)| names.contains(name));
        assert!(is_made || *noticed_by != "simulator", "no node of a world makes {name}");
    }
}

#[test]
fn all_known_faults_and_ten_orders_of_events_are_covered() {
    let sources: BTreeSet<&str> = mutations().iter().map(|listed| listed.source).collect();
    for number in 1..=48 {
        assert!(sources.contains(format!("fault {number}").as_str()), "nothing makes fault {number}");
    }
    assert!(sources.iter().filter(|source| source.starts_with("rule ")).count() >= 10);
}

/// Whether a read asks again after its proof of freshness expired while the copy was read.
fn asks_anew() -> bool {
    let block = Block::hash(HashCode::Sha2_256, "a block");
    let genesis = ChainDigest::from_bytes([0; 16]);
    let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
    let mut catalog = blockraft_catalog::Catalog::open(table, GroupId(0), genesis).expect("a new one");
    let put = Command::Put { multihash: *block.multihash(), length: 7, inline: None };
    let body = batch::encode([put], BatchLimits::default()).expect("one command fits");
    let position = Position { term: Term(1), index: LogIndex(1) };
    let digest = BodyDigest::of(&body);
    let head = EntryMetadata::chained(genesis, position, EntryKind::Command, body.len() as u32, digest);
    catalog.apply(&[Entry { head, body }], |_| None).expect("it is the first entry");
    let rows = catalog.reader();
    let freshness = ReadFreshness::new(Duration::from_millis(100));
    let sight =
        |millis| ReplicaView { rows: &rows, freshness: &freshness, now: MonotonicTime(Duration::from_millis(millis)) };
    freshness.prove(MonotonicTime(Duration::ZERO));
    let mut machine = ReadMachine::new(*block.multihash(), Consistency::default(), BlockReadScope::Bytes);
    assert!(matches!(machine.begin(sight(50)), Ok(ReadStep::Copy)), "the proof holds at first");
    matches!(machine.copied(Some(block), sight(200)), Ok(ReadStep::CatchUp { .. }))
}

/// The simulator takes thousands of seeds to notice the mutation: a delete has to be acknowledged elsewhere during the
/// read.
#[test]
fn a_proof_that_is_looked_at_only_once_is_noticed() {
    assert!(asks_anew());
    blockraft_node_core::mutations::choose(Some("ProofLookedAtOnce"));
    assert!(!asks_anew());
    blockraft_node_core::mutations::choose(None);
}

/// Whether a member with an intact log stops when the leader's log contradicts it.
fn stops_when_contradicted() -> bool {
    let members = [1, 2, 3].map(|id| (NodeId(id), Incarnation::from_bytes([id as u8; 16])));
    let born =
        RestoredState::born(NodeId(1), ClusterId::from_bytes([1; 16]), GroupId(0), Membership::of_voters(members));
    let mut replica = Replica::new(ReplicaOptions::default(), 1, born, OpenGate).expect("nothing contradicts itself");
    let append = AppendEntries {
        term: Term(1),
        stream: ReplicationStreamEpoch(1),
        prev: Position::ZERO,
        prev_chain: ChainDigest::from_bytes([9; 16]),
        heads: Vec::new(),
        leader_commit: LogIndex::ZERO,
    };
    (0..2).any(|_| {
        let message = Message::AppendEntries(append.clone());
        replica.step(ReplicaEvent::Received { from: NodeId(2), message, bodies: Vec::new() });
        replica.take_effects().iter().any(|effect| matches!(effect, Effect::Contradicted(_)))
    })
}

/// In simulation runs, logs contradict each other only after another mutation.
#[test]
fn a_contradiction_that_is_left_at_an_alarm_is_noticed() {
    assert!(stops_when_contradicted());
    blockraft_driver::mutations::choose(Some("MismatchIgnored"));
    assert!(!stops_when_contradicted());
    blockraft_driver::mutations::choose(None);
}
