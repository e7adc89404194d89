//! The duties of a replica, step by step.

use blockraft_core::ProposalTicket;
use blockraft_log::Anchor;
use blockraft_types::message::{AppendEntries, Heartbeat, ReadRound, ReplicationStreamEpoch};
use blockraft_types::{BodyDigest, Entry, EntryKind, EntryMetadata, LogIndex, Message, NodeId, Position, Term};
use bytes::Bytes;

use crate::condition::MemberHealthReport;
use crate::event::ReplicaEvent;
use crate::proposal::ProposalRejection;
use crate::tests::cluster::{Cluster, NOTHING_CAN_BE_KEPT, Node, SPACE_IS_SHORT, anchor_of, birth, membership, tight};

fn alone() -> Node {
    let mut node = Node::new(1, &membership(1), tight());
    while !node.leads() {
        node.tick(1);
        node.settle();
    }
    node
}

#[test]
fn a_proposal_waits_for_its_payload_and_enters_once_it_is_here() {
    let mut node = alone();
    let early = Bytes::from_static(b"early");
    let late = Bytes::from_static(b"late");
    node.step(ReplicaEvent::Propose { ticket: ProposalTicket(1), term: None, body: late.clone() });
    node.announce(early.clone());
    node.step(ReplicaEvent::Propose { ticket: ProposalTicket(2), term: None, body: early });
    assert_eq!(node.accepted.keys().collect::<Vec<_>>(), [&ProposalTicket(2)]);
    node.announce(late.clone());
    node.settle();
    assert_eq!(node.applied.last().map(|entry| entry.body.clone()), Some(late));
    assert_eq!(node.replica.gate().leases(), 0);
}

#[test]
fn proposals_that_wait_are_refused_when_leadership_is_lost() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    let node = cluster.node(leader);
    node.step(ReplicaEvent::Propose { ticket: ProposalTicket(1), term: None, body: Bytes::from_static(b"nowhere") });
    assert_eq!(node.replica.status().waiting_proposals, 1);
    node.tick(100);
    assert!(!node.leads(), "a leader that hears nobody steps down");
    assert_eq!(node.refused, [(ProposalTicket(1), ProposalRejection::NotLeader)]);
    assert_eq!(node.replica.gate().leases(), 0);
}

#[test]
fn a_proposal_that_never_left_the_core_ends_its_lease_when_another_leader_takes_its_place() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    cluster.run(10);
    let bodies: Vec<Bytes> = (1..=3).map(|number| Bytes::from(format!("body {number}"))).collect();
    bodies.iter().for_each(|body| cluster.announce(body));
    let node = cluster.node(leader);
    for (ticket, body) in (1..).zip(&bodies) {
        node.step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket), term: None, body: body.clone() });
    }
    assert_eq!((node.batches.len(), node.accepted.len()), (2, 3), "the third proposal waits in the core");
    // Another leader has the first two entries, and a different third entry.
    let second = anchor_of(node.batches[1].entries.last().unwrap());
    let term = Term(second.position.term.0 + 1);
    let position = Position { term, index: second.position.index.next() };
    let head = EntryMetadata::chained(second.chain, position, EntryKind::Blank, 0, BodyDigest::of(&[]));
    let message = Message::AppendEntries(AppendEntries {
        term,
        stream: ReplicationStreamEpoch(1),
        prev: second.position,
        prev_chain: second.chain,
        heads: vec![head],
        leader_commit: LogIndex::ZERO,
    });
    node.receive(NodeId(1 + leader % 3), message, vec![Bytes::new()]);
    node.settle();
    assert_eq!((node.log_last(), node.replica.gate().leases()), (position, 0));
}

/// The loop steps all waiting events before taking the effects: a leader that was paused finds the proposal and the
/// append of the next leader at once.
#[test]
pub(super) fn a_proposal_that_is_replaced_within_one_turn_ends_its_lease() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    cluster.run(10);
    let body = Bytes::from_static(b"late");
    cluster.announce(&body);
    let node = cluster.node(leader);
    let last = anchor_of(node.applied.last().expect("the first entry of its term"));
    let term = Term(last.position.term.0 + 1);
    let position = Position { term, index: last.position.index.next() };
    let head = EntryMetadata::chained(last.chain, position, EntryKind::Blank, 0, BodyDigest::of(&[]));
    let message = Message::AppendEntries(AppendEntries {
        term,
        stream: ReplicationStreamEpoch(1),
        prev: last.position,
        prev_chain: last.chain,
        heads: vec![head],
        leader_commit: LogIndex::ZERO,
    });
    node.replica.step(ReplicaEvent::Propose { ticket: ProposalTicket(1), term: None, body });
    node.receive(NodeId(1 + leader % 3), message, vec![Bytes::new()]);
    node.settle();
    assert_eq!((node.log_last(), node.replica.gate().leases()), (position, 0));
}

#[test]
pub(super) fn responses_that_wait_for_a_disk_that_hangs_are_bounded_and_the_newest_stay() {
    let mut node = Node::new(1, &membership(3), tight());
    let heartbeat = |round| Heartbeat {
        term: Term(1),
        round: ReadRound(round),
        commit: LogIndex::ZERO,
        held_by_all: LogIndex::ZERO,
    };
    let rounds = 5_000;
    (1..=rounds).for_each(|round| node.receive(NodeId(2), Message::Heartbeat(heartbeat(round)), Vec::new()));
    assert!(node.sent.is_empty(), "the term isn't durable yet");
    node.settle();
    assert!(node.sent.len() <= 4_096, "{} answers were kept", node.sent.len());
    let newest = node.sent.last().map(|(_, message)| message);
    assert!(matches!(newest, Some(Message::HeartbeatReply(reply)) if reply.round == ReadRound(rounds)));
}

/// The acknowledgements of compacted entries were lost with the connection, so the leader sends the entries again, and
/// more.
#[test]
pub(super) fn an_append_that_begins_below_the_compacted_end_brings_its_new_entries() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    for ticket in 1..=40 {
        let body = Bytes::from(format!("body {ticket}"));
        cluster.announce(&body);
        cluster.node(leader).step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket), term: None, body });
        cluster.run(3);
    }
    cluster.run(30);
    let follower = cluster.node(1 + leader % 3);
    let compacted = follower.replica.status().core.anchor.index;
    let applied = follower.applied.clone();
    let (prev, sent) = applied.split_at(compacted.0 as usize - 2);
    let prev = anchor_of(prev.last().unwrap());
    let last = anchor_of(sent.last().unwrap());
    let body = Bytes::from_static(b"new");
    follower.announce(body.clone());
    let position = Position { term: last.position.term, index: last.position.index.next() };
    let head = EntryMetadata::chained(last.chain, position, EntryKind::Command, 3, BodyDigest::of(&body));
    let entries: Vec<Entry> = sent.iter().cloned().chain([Entry { head, body }]).collect();
    let message = Message::AppendEntries(AppendEntries {
        term: position.term,
        stream: ReplicationStreamEpoch(1_000),
        prev: prev.position,
        prev_chain: prev.chain,
        heads: entries.iter().map(|entry| entry.head.clone()).collect(),
        leader_commit: position.index,
    });
    follower.receive(NodeId(leader), message, entries.iter().map(|entry| entry.body.clone()).collect());
    follower.settle();
    assert_eq!(follower.applied.last(), entries.last());
}

/// No honest leader sends such an append, but the member must not stop because of it.
#[test]
pub(super) fn another_entry_below_an_unchanged_last_position_is_taken_or_refused_and_no_reason_to_panic() {
    let mut node = Node::new(1, &membership(3), tight());
    let genesis = birth(&membership(3));
    let command = |chain, term, index, body: &Bytes| {
        let position = Position { term: Term(term), index: LogIndex(index) };
        EntryMetadata::chained(chain, position, EntryKind::Command, body.len() as u32, BodyDigest::of(body))
    };
    let bodies = [1_u8, 2, 3, 4].map(|byte| Bytes::from(vec![byte; 10]));
    bodies.iter().for_each(|body| node.announce(body.clone()));
    let append = |heads: Vec<EntryMetadata>| {
        Message::AppendEntries(AppendEntries {
            term: Term(5),
            stream: ReplicationStreamEpoch(1),
            prev: genesis.position,
            prev_chain: genesis.chain,
            heads,
            leader_commit: LogIndex::ZERO,
        })
    };
    let first = command(genesis.chain, 3, 1, &bodies[0]);
    let second = command(first.chain, 5, 2, &bodies[1]);
    node.receive(NodeId(2), append(vec![first, second]), bodies[..2].to_vec());
    node.settle();
    let first = command(genesis.chain, 4, 1, &bodies[2]);
    let second = command(first.chain, 5, 2, &bodies[3]);
    node.receive(NodeId(2), append(vec![first, second]), bodies[2..].to_vec());
    node.settle();
    assert_eq!(node.log_last(), Position { term: Term(5), index: LogIndex(2) });
}

#[test]
fn a_leader_whose_disk_alone_stands_still_steps_down() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    let ticks = ticks_until_deposed(&mut cluster, leader, true).unwrap();
    assert!((30..50).contains(&ticks), "{ticks} ticks");
    let node = cluster.node(leader);
    assert_eq!(node.replica.status().persist_stalls, 1);
    assert!(node.alarms.iter().any(|alarm| alarm == "PersistStalled"));
    assert_ne!(cluster.elect(), leader, "another one takes over");
}

#[test]
pub(super) fn a_leader_outlasts_a_short_stall_of_all_disks() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    let ticks = ticks_until_deposed(&mut cluster, leader, false).unwrap();
    assert!((145..160).contains(&ticks), "{ticks} ticks");
}

#[test]
pub(super) fn a_leader_with_a_stalled_disk_stays_if_the_other_voters_are_no_quorum() {
    for voters in [1, 2] {
        let mut cluster = Cluster::new(voters, tight());
        let leader = cluster.elect();
        assert_eq!(ticks_until_deposed(&mut cluster, leader, true), None, "{voters} voters");
        assert!(cluster.node(leader).alarms.iter().any(|alarm| alarm == "PersistStalled"));
    }
}

/// The silent voter may still reach the third, and the leader's heartbeats would keep the two from an election.
#[test]
fn a_leader_with_a_stalled_disk_steps_down_late_if_a_voter_is_silent() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    cluster.nodes.retain(|id, _| id.0 != leader % 3 + 1);
    let ticks = ticks_until_deposed(&mut cluster, leader, true).unwrap();
    assert!((950..980).contains(&ticks), "{ticks} ticks");
}

/// Proposes now and then, while the leader's disk writes nothing.
fn ticks_until_deposed(cluster: &mut Cluster, leader: u64, others_write: bool) -> Option<u64> {
    let body = Bytes::from_static(b"stuck");
    cluster.announce(&body);
    for tick in 0..1_000 {
        if tick % 16 == 0 {
            cluster.node(leader).step(ReplicaEvent::Propose {
                ticket: ProposalTicket(tick),
                term: None,
                body: body.clone(),
            });
        }
        cluster.nodes.values_mut().for_each(|node| node.tick(1));
        cluster.nodes.iter_mut().filter(|(id, _)| others_write && id.0 != leader).for_each(|(_, node)| node.settle());
        cluster.gather();
        cluster.packets.retain(|packet| cluster.nodes.contains_key(&packet.to));
        core::mem::take(&mut cluster.packets).into_iter().for_each(|packet| cluster.deliver(packet));
        if !cluster.node(leader).leads() {
            return Some(tick);
        }
    }
    None
}

/// The log was compacted up to the snapshot's position while the snapshot was on its way.
#[test]
fn a_snapshot_at_the_compacted_end_of_the_log_changes_nothing() {
    let mut node = alone();
    for number in 0..40_u64 {
        let body = Bytes::from(number.to_le_bytes().to_vec());
        node.announce(body.clone());
        node.step(ReplicaEvent::Propose { ticket: ProposalTicket(number), term: None, body });
        node.settle();
    }
    node.tick(200);
    node.settle();
    let end = node.replica.status().core.anchor;
    assert!(end.index > LogIndex::ZERO, "it was compacted");
    // More batches than may be on their way to the disk: the last entry waits in the core.
    let bodies = [b"one", b"two", b"six"].map(|body| Bytes::from_static(body));
    for (ticket, body) in (90..).zip(&bodies) {
        node.announce(body.clone());
        node.step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket), term: None, body: body.clone() });
    }
    let state = node.applied.iter().take_while(|entry| entry.head.position.index <= end.index).cloned().collect();
    node.complete(state);
    node.settle();
    assert_eq!((node.replica.gate().installed, node.replica.gate().unneeded), (0, 1));
    assert_eq!(node.applied.last().map(|entry| entry.body.clone()).as_ref(), bodies.last());
    assert_eq!(node.replica.gate().leases(), 0);
}

/// Until then the log on disk holds the entries, and a crash brings them back.
#[test]
fn entries_that_a_snapshot_covers_keep_their_leases_until_it_is_installed() {
    let members = membership(3);
    let mut node = Node::new(1, &members, tight());
    let log_of = |term, bodies: &[&'static [u8]]| {
        let mut last = birth(&members);
        let entry = |body: &&'static [u8]| {
            let position = Position { term: Term(term), index: last.position.index.next() };
            let digest = BodyDigest::of(body);
            let head = EntryMetadata::chained(last.chain, position, EntryKind::Command, body.len() as u32, digest);
            last = Anchor { position, chain: head.chain };
            Entry { head, body: Bytes::from_static(body) }
        };
        bodies.iter().map(entry).collect::<Vec<Entry>>()
    };
    let old = log_of(1, &[b"one", b"two", b"six", b"ten"]);
    old.iter().for_each(|entry| node.announce(entry.body.clone()));
    let append = AppendEntries {
        term: Term(1),
        stream: ReplicationStreamEpoch(1),
        prev: Position::ZERO,
        prev_chain: birth(&members).chain,
        heads: old.iter().map(|entry| entry.head.clone()).collect(),
        leader_commit: LogIndex::ZERO,
    };
    node.receive(NodeId(2), Message::AppendEntries(append), old.iter().map(|entry| entry.body.clone()).collect());
    assert_eq!(node.replica.gate().leases(), 4);
    let new = log_of(2, &[b"seven", b"eight", b"nine"]);
    node.complete(new.clone());
    assert_eq!((node.replica.gate().installed, node.replica.gate().leases()), (0, 3));
    node.settle();
    assert_eq!((node.replica.gate().installed, node.replica.gate().leases()), (1, 0));
    assert_eq!((node.applied.clone(), node.log_last()), (new.clone(), new[2].head.position));
}

#[test]
fn a_leader_whose_gate_is_obstructed_hands_over_and_rests_when_the_role_comes_back() {
    let mut cluster = Cluster::new(3, tight());
    let first = cluster.elect();
    cluster.run(20);
    for id in 1..=3 {
        cluster.node(id).announce(Bytes::from_static(NOTHING_CAN_BE_KEPT));
    }
    cluster.run(200);
    let terms = |cluster: &mut Cluster| (1..=3).map(|id| cluster.node(id).replica.role().term).max();
    let after_one_round = terms(&mut cluster);
    let handed_over = |node: &mut Node| node.alarms.iter().filter(|alarm| alarm.contains("ObstructedLeader")).count();
    assert_eq!([1, 2, 3].map(|id| handed_over(cluster.node(id))), [1, 1, 1]);
    assert_eq!(cluster.elect(), first, "the role went round the ring");
    cluster.run(2_000);
    assert_eq!(terms(&mut cluster), after_one_round);
}

/// The default suits a group whose followers get their responses from the leader's state machine.
#[test]
pub(super) fn a_leader_hands_over_to_a_faster_voter_after_three_seconds_each_time() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    let faster = leader % 3 + 1;
    for _ in 0..3 {
        let mut ticks = 0;
        while cluster.node(leader).leads() && ticks < 1_000 {
            let condition = MemberHealthReport { applied: LogIndex(1_000), ..MemberHealthReport::default() };
            cluster.node(leader).replica.take_report(NodeId(faster), condition);
            cluster.run(1);
            ticks += 1;
        }
        assert!((300..310).contains(&ticks), "{ticks} ticks");
        cluster.run(20);
        cluster.node(faster).step(ReplicaEvent::TransferLeadership { to: NodeId(leader) });
        cluster.run(20);
    }
}

#[test]
fn a_disk_that_moves_slowly_is_no_stalled_disk() {
    let mut node = alone();
    for ticket in 1..=10 {
        let body = Bytes::from(vec![ticket; 3]);
        node.announce(body.clone());
        node.step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket.into()), term: None, body });
        node.tick(1);
    }
    for _ in 0..10 {
        node.tick(15);
        node.persist();
    }
    assert!(node.leads());
    assert_eq!(node.replica.status().persist_stalls, 0, "each batch took less than an election timeout");
}

#[test]
fn the_log_is_compacted_as_far_as_everyone_and_the_gate_allow() {
    let mut cluster = Cluster::new(3, tight());
    let leader = cluster.elect();
    for ticket in 1..=40 {
        let body = Bytes::from(format!("body {ticket}"));
        cluster.announce(&body);
        cluster.node(leader).step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket), term: None, body });
        cluster.run(3);
    }
    cluster.run(30);
    for node in cluster.nodes.values() {
        assert!(node.compactions > 0);
        assert!(node.replica.status().log_entries <= 16, "{}", node.replica.status().log_entries);
    }
}

#[test]
fn a_gate_that_needs_the_log_keeps_it() {
    let mut node = alone();
    let floor = LogIndex(3);
    node.hold_log_from(floor);
    for ticket in 1..=40 {
        let body = Bytes::from(format!("body {ticket}"));
        node.announce(body.clone());
        node.step(ReplicaEvent::Propose { ticket: ProposalTicket(ticket), term: None, body });
        node.settle();
        node.tick(3);
    }
    assert!(node.replica.status().core.anchor.index <= floor);
    assert!(node.compactions > 0, "up to the floor it is compacted");
}

/// The space of deleted blocks is freed only after a compaction. A short log would never be compacted, and the disk
/// would stay full.
#[test]
fn a_gate_that_is_short_of_space_has_a_short_log_compacted() {
    let mut node = alone();
    let wait = |node: &mut Node| {
        for _ in 0..300 {
            node.tick(1);
            node.settle();
        }
        node.compactions
    };
    assert_eq!(wait(&mut node), 0, "the log is short");
    node.announce(Bytes::from_static(SPACE_IS_SHORT));
    assert_eq!(wait(&mut node), 1, "once, and not for entries that give nothing back");
}
