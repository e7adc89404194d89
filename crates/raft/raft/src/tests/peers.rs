//! Peer health, learners and leadership transfer.

use core::time::Duration;
use std::fs;

use blockraft_types::{NodeId, Role};
use tempfile::NamedTempFile;
use tokio::time::Instant;
use tracing::Dispatch;

use crate::error::ErrorKind;
use crate::health::PeerHealth;
use crate::message::Message;
use crate::tests::group::{COMPACTION, Group, MANY, assert_error, pass, soon};
use crate::tests::transfers::with_lagging_member;
use crate::tests::type_changes::logged;

fn seen(group: &Group, at: u64, id: u64) -> PeerHealth {
    group[at].peers().into_iter().find(|peer| peer.id == NodeId(id)).unwrap()
}

#[tokio::test(start_paused = true)]
async fn every_member_sees_a_dead_peer_and_its_lag() {
    let mut group = Group::of(3).await;
    let [leader, follower, dead] = group.roles();
    pass(1_000).await;
    let applied = group[dead].stats().last_applied;
    group.crash(dead).await;
    group.write(leader, 5).await;
    pass(5_000).await;
    for at in [leader, follower] {
        let peer = seen(&group, at, dead);
        assert_eq!((peer.connected, peer.lag, peer.last_applied), (false, Some(5), Some(applied)));
        assert_eq!(peer.last_contact.unwrap().as_secs(), 5);
        assert_eq!(peer.match_index, (at == leader).then_some(applied));
        assert_eq!(peer.address, Some(format!("host:{dead}")));
        assert_eq!(serde_json::from_value::<PeerHealth>(serde_json::to_value(&peer).unwrap()).unwrap(), peer);
    }
    group.start(dead).await.unwrap();
    let writer = group.keep_writing(leader, Duration::from_millis(10));
    pass(1_300).await;
    for peers in group.nodes.values().map(crate::node::RaftNode::peers) {
        assert_eq!(peers.iter().filter(|peer| peer.connected && peer.lag.unwrap() <= 2).count(), 2, "{peers:?}");
    }
    writer.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_dead_member_is_logged_once_a_minute_until_it_returns() {
    // With a single subscriber, `tracing` lets another test's thread disable the event for all threads.
    let log = NamedTempFile::new().unwrap();
    let _second = Dispatch::new(tracing_subscriber::registry());
    let _log = tracing::subscriber::set_default(tracing_subscriber::fmt().with_writer(log.reopen().unwrap()).finish());
    let count = |event| fs::read_to_string(&log).unwrap().matches(event).count();
    let mut group = Group::of(2).await;
    group.crash(2).await;
    for (milliseconds, warnings) in [(9_000, 0), (2_000, 1), (60_000, 2)] {
        pass(milliseconds).await;
        assert_eq!(count("member_unreachable"), warnings);
    }
    group.start(2).await.unwrap();
    pass(2_000).await;
    assert_eq!(count("member_reachable_again"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_silent_peer_is_down_even_if_its_process_has_sent_no_status() {
    let mut group = Group::of(3).await;
    let [_, follower, other] = group.roles();
    for restarts in [false, true] {
        pass(1_000).await;
        assert!(seen(&group, follower, other).connected);
        group.traffic.lock().drops = Some(|message| matches!(message, Message::Status(_)));
        if restarts {
            group.crash(other).await;
            group.start(other).await.unwrap();
        }
        pass(5_000).await;
        assert!(!seen(&group, follower, other).connected);
        group.traffic.lock().drops = None;
    }
}

/// Release 0.6.0 greets with version 4. The control is version 5, that of 0.7.0.
#[tokio::test(start_paused = true)]
async fn a_member_older_than_0_7_0_gets_no_entries_and_the_operator_learns_how_to_upgrade() {
    const ADVICE: &str = "stop all members, and upgrade them together";

    for (version, is_accepted) in [(4, false), (5, true)] {
        let mut group = Group::of(3).await;
        let [leader, follower, old] = group.roles();
        group.shut_down(old).await;
        group.write(leader, 1).await;
        group.traffic.lock().versions_told_to = [leader, follower].map(|id| (NodeId(id), version)).into();
        let return_of_old = async {
            group.start(old).await.unwrap();
            pass(5_000).await;
        };
        let events = logged("refused_old_member", return_of_old).await;
        assert_eq!(events.len(), if is_accepted { 0 } else { 2 }, "{events:?}");
        assert!(events.iter().all(|event| event.contains(ADVICE)), "{events:?}");
        for at in [leader, follower] {
            let peer = seen(&group, at, old);
            assert_eq!(peer.connected, is_accepted);
            assert_eq!(peer.connect_failure.is_some_and(|cause| cause.contains(ADVICE)), !is_accepted);
        }
        assert_eq!(group[old].last_entry() == group[leader].last_entry(), is_accepted);
        group.write(leader, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_learner_serves_requests_without_counting_until_it_is_promoted() {
    let mut group = Group::of(1).await;
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    group.start(2).await.unwrap();
    for _ in 0..2 {
        group[1].add_learner(NodeId(2), "host:2").await.unwrap();
        group.write(2, 1).await;
    }
    assert_eq!((group[2].stats().state, seen(&group, 1, 2).is_voter), (Role::Learner, false));
    assert_error(&group[1].transfer_leadership(NodeId(2)).await.unwrap_err(), ErrorKind::Invalid, "isn't a voter");
    group.crash(2).await;
    group.write(1, MANY).await;
    group.start(2).await.unwrap();
    group.check().await;
    group[2].add_member(NodeId(2), "host:2").await.unwrap();
    assert!(seen(&group, 1, 2).is_voter);
    assert_error(&group[1].add_learner(NodeId(2), "host:2").await.unwrap_err(), ErrorKind::Invalid, "is a voter");
}

#[tokio::test(start_paused = true)]
async fn any_member_transfers_leadership_to_any_and_no_command_fails() {
    let group = Group::of(3).await;
    let writer = group.keep_writing(1, Duration::from_millis(5));
    for (caller, target) in [(0, 0), (0, 1), (1, 0), (1, 1), (1, 2)] {
        let [at, to] = [caller, target].map(|role| group.roles()[role]);
        let began = Instant::now();
        let term = group[at].current_term().0;
        group[at].transfer_leadership(NodeId(to)).await.unwrap();
        assert!(group[to].is_leader() && began.elapsed() < Duration::from_secs(1));
        assert_eq!(group[to].current_term().0, term + u64::from(target != 0));
    }
    writer.await.unwrap();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_transfer_to_a_dead_or_lagging_member_fails_without_delaying_commands() {
    let (mut group, [leader, follower, lagging]) = with_lagging_member(Group::planned(3)).await;
    group.traffic.lock().chunk_time = Duration::from_secs(20);
    for words in ["is unreachable", "hasn't caught up"] {
        let write = async {
            for _ in 0..100 {
                tokio::time::timeout(Duration::from_millis(50), group.write(leader, 1)).await.unwrap();
                pass(100).await;
            }
        };
        let (result, ()) = tokio::join!(group[follower].transfer_leadership(NodeId(lagging)), write);
        assert_error(&result.unwrap_err(), ErrorKind::Unavailable, words);
        if !group.nodes.contains_key(&lagging) {
            group.start(lagging).await.unwrap();
            pass(100).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn add_member_reports_a_failed_snapshot_transfer_and_the_retries_slow_down() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    group.write(leader, MANY).await;
    pass(COMPACTION).await;
    // Otherwise the leader would hand over to a voter that can write the snapshot.
    group[leader].set_voters([NodeId(leader)]).await.unwrap();
    group.host(leader).lock().failing = Some("snapshot");
    group.traffic.lock().damages_all_chunks = true;
    group.start(4).await.unwrap();
    for words in [&format!("member {leader} can't write the snapshot"), "member 4 can't store the snapshot"] {
        let error = soon(group[follower].add_member(NodeId(4), "host:4")).await.unwrap_err();
        assert_error(&error, ErrorKind::Unavailable, words);
        assert!(seen(&group, leader, 4).snapshot_error.unwrap().contains(words));
    }
    pass(70_000).await;
    assert_eq!(group.traffic.lock().transfers.len(), 4);
    group.traffic.lock().damages_all_chunks = false;
    soon(group[follower].add_member(NodeId(4), "host:4")).await.unwrap();
    group.check().await;
    assert_eq!(seen(&group, leader, 4).snapshot_error, None);
}
