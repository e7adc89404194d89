//! Members whose applications hang or fail, and the limit of the log.

use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_driver::RaftConfig;
use blockraft_types::NodeId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::error::{Error, ErrorKind};
use crate::storage::delays::StorageWorkKind;
use crate::tests::group::{Group, assert_error, pass, soon, until};
use crate::tests::list::Command;

/// The members and kinds of work that hang.
#[derive(Clone, Default)]
struct Hangs(Arc<Mutex<BTreeSet<(u64, u8)>>>);

impl Hangs {
    fn begin(&self, id: u64, work: StorageWorkKind) {
        self.0.lock().insert(Self::key(id, work));
    }

    fn end(&self) {
        self.0.lock().clear();
    }

    const fn key(id: u64, work: StorageWorkKind) -> (u64, u8) {
        match work {
            StorageWorkKind::Apply(_) => (id, 0),
            StorageWorkKind::Flush => (id, 1),
            StorageWorkKind::Export => (id, 2),
            StorageWorkKind::Restore | StorageWorkKind::Store => (id, 3),
        }
    }
}

async fn group(size: u64) -> (Group, Hangs) {
    let (group, hangs) = planned(size);
    (group.started().await, hangs)
}

fn planned(size: u64) -> (Group, Hangs) {
    let mut group = Group::planned(size);
    let hangs = Hangs::default();
    group.config = RaftConfig::default().with_max_log_bytes(LIMIT);
    for id in 1..=4 {
        let hangs = hangs.clone();
        group.storages.entry(id).or_default().delay_work(move |work| {
            let hangs = hangs.clone();
            async move {
                while hangs.0.lock().contains(&Hangs::key(id, work)) {
                    pass(100).await;
                }
            }
        });
    }
    (group, hangs)
}

/// Writes a 64th of the limit so many times, and returns the most entries that any log has had meanwhile.
async fn fill(group: &Group, at: u64, count: u64) -> Result<u64, Error> {
    let mut longest = 0;
    for _ in 0..count {
        group[at].append_entry(Command::Ignore("x".repeat(LIMIT as usize / 64))).await?;
        pass(20).await;
        longest = group.nodes.values().map(|node| node.stats().log_size).fold(longest, u64::max);
    }
    Ok(longest)
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_leader_that_applies_nothing_hands_over_to_a_voter_that_does() {
    let (group, hangs) = group(3).await;
    let [leader, stuck, healthy] = group.roles();
    hangs.begin(leader, APPLY);
    hangs.begin(stuck, APPLY);
    group.write(healthy, 1).await;
    let began = Instant::now();
    let term = group[healthy].current_term();
    until(|| group[healthy].is_leader()).await;
    assert!(began.elapsed() < Duration::from_secs(12));
    assert_eq!(group[healthy].current_term(), term.next());
    hangs.end();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_hangs_again_loses_the_leadership_just_as_fast() {
    let (group, hangs) = group(3).await;
    let [leader, follower, _] = group.roles();
    for _ in 0..3 {
        hangs.begin(leader, APPLY);
        group.write(follower, 1).await;
        let began = Instant::now();
        until(|| !group[leader].is_leader()).await;
        assert!((10..12).contains(&began.elapsed().as_secs()), "{:?}", began.elapsed());
        hangs.end();
        group[follower].transfer_leadership(NodeId(leader)).await.unwrap();
        until(|| group[leader].is_leader()).await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_pause_of_the_leader_that_is_shorter_than_the_request_timeout_cancels_no_task() {
    let (group, hangs) = group(3).await;
    let [leader, follower, _] = group.roles();
    let writer = group.keep_writing(follower, Duration::from_millis(500));
    let finished = Notify::new();
    let task = group[leader].while_leader(|_| async {
        for _ in 0..3 {
            hangs.begin(leader, APPLY);
            pass(8_000).await;
            hangs.end();
            group[leader].append_entry(Command::Ignore(String::new())).await.unwrap();
        }
        finished.notify_one();
    });
    tokio::select! {
        reason = task => panic!("{reason}"),
        () = soon(finished.notified()) => writer.await.unwrap(),
    }
}

/// A member in memory has no thread that a read could block, so the test sets the flag of a waiting change.
#[tokio::test(start_paused = true)]
pub(super) async fn a_long_read_at_the_leader_holds_up_no_follower_and_keeps_the_leadership() {
    let (mut group, hangs) = planned(3);
    group.config = RaftConfig::default();
    let group = group.started().await;
    let [leader, follower, _] = group.roles();
    let term = group[leader].current_term();
    let waits_for_reader = Arc::clone(&group[leader].if_running().unwrap().state.waits_for_reader);
    hangs.begin(leader, APPLY);
    waits_for_reader.store(true, Ordering::Relaxed);
    // More batches than the leader has slots for pending proposals.
    group.write(follower, 4_200).await;
    pass(60_000).await;
    waits_for_reader.store(false, Ordering::Relaxed);
    // The leader needs a while to catch up.
    pass(2_000).await;
    hangs.end();
    group.check().await;
    assert_eq!(group[leader].current_term(), term);
}

#[tokio::test(start_paused = true)]
pub(super) async fn no_member_transfers_the_leadership_to_one_that_hangs() {
    for caller in 0..3 {
        let (group, hangs) = group(3).await;
        let roles @ [leader, stuck, _] = group.roles();
        hangs.begin(stuck, APPLY);
        group.write(leader, 1).await;
        let refusal = group[roles[caller]].transfer_leadership(NodeId(stuck)).await.unwrap_err();
        assert_eq!(refusal.kind(), ErrorKind::Unavailable);
        assert!(group[leader].is_leader());
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn no_member_transfers_the_leadership_to_one_whose_log_is_full() {
    let (mut group, _) = group(3).await;
    let [leader, full, other] = group.roles();
    group.host(full).lock().has_broken_snapshots = true;
    fill(&group, leader, 58).await.unwrap();
    for (caller, words) in [(leader, "has a full log"), (other, "its warnings")] {
        assert_error(
            &group[caller].transfer_leadership(NodeId(full)).await.unwrap_err(),
            ErrorKind::Unavailable,
            words,
        );
        assert!(group[leader].is_leader());
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_stopping_leader_avoids_a_voter_that_applies_nothing() {
    for role in [1, 2] {
        let (mut group, hangs) = group(3).await;
        let roles = group.roles();
        hangs.begin(roles[role], APPLY);
        group.write(roles[0], 1).await;
        pass(5_000).await;
        group.shut_down(roles[0]).await;
        pass(100).await;
        assert!(group[roles[3 - role]].is_leader());
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn the_log_of_a_stuck_member_keeps_its_limit_while_the_others_serve() {
    for (role, work) in [(0, APPLY), (1, APPLY), (0, StorageWorkKind::Flush), (1, StorageWorkKind::Flush)] {
        let (group, hangs) = group(3).await;
        let roles = group.roles();
        hangs.begin(roles[role], work);
        let longest = fill(&group, roles[2], 300).await.unwrap();
        assert!((56..=70).contains(&longest), "{longest} entries");
        hangs.end();
        group.write(roles[2], 1).await;
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn when_all_logs_are_full_writes_are_refused_and_leadership_stays() {
    let (mut group, _) = group(3).await;
    let [leader, follower, other] = group.roles();
    let term = group[1].current_term();
    (1..=3).for_each(|id| group.host(id).lock().has_broken_snapshots = true);
    assert_error(&fill(&group, follower, 64).await.unwrap_err(), ErrorKind::Unavailable, "raise `max_log_bytes`");
    assert_error(&fill(&group, leader, 1).await.unwrap_err(), ErrorKind::Unavailable, "raise `max_log_bytes`");
    group[follower].demote_member(NodeId(other)).await.unwrap();
    group.check().await;
    assert_eq!(group[1].current_term(), term);
    (1..=3).for_each(|id| group.host(id).lock().has_broken_snapshots = false);
    until(|| group.nodes.values().all(|node| node.stats().log_size < 32)).await;
    fill(&group, follower, 100).await.unwrap();
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_leader_whose_snapshots_fail_hands_over_when_its_log_is_full() {
    let (mut group, _) = group(3).await;
    let [leader, ..] = group.roles();
    group.host(leader).lock().has_broken_snapshots = true;
    fill(&group, leader, 60).await.unwrap();
    assert!(!group[leader].is_leader());
    group.traffic.lock().damages_all_chunks = true;
    fill(&group, group.roles()[0], 20).await.unwrap();
    assert_error(&group[leader].read(|_| ()).await.unwrap_err(), ErrorKind::Unavailable, "this member's log is full");
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_stuck_voter_of_two_stops_the_writes_but_not_its_removal() {
    let (mut group, hangs) = group(2).await;
    let leader = group.roles()[0];
    hangs.begin(3 - leader, APPLY);
    assert_eq!(fill(&group, leader, 100).await.unwrap_err().kind(), ErrorKind::Unavailable);
    group[leader].remove_member(NodeId(3 - leader)).await.unwrap();
    group.nodes.remove(&(3 - leader));
    fill(&group, leader, 100).await.unwrap();
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_leader_that_writes_no_snapshot_for_a_new_member_hands_over() {
    for does_hang in [false, true] {
        let (mut group, hangs) = group(3).await;
        let [leader, follower, _] = group.roles();
        fill(&group, leader, 50).await.unwrap();
        group.host(leader).lock().has_broken_snapshots = !does_hang;
        hangs.begin(if does_hang { leader } else { 0 }, StorageWorkKind::Export);
        group.start(4).await.unwrap();
        group[follower].add_learner(NodeId(4), "host:4").await.unwrap();
        soon(group[4].wait_for(|_| Some(()))).await.unwrap();
        assert!(!group[leader].is_leader());
    }
}

/// A member that needs a snapshot, whose restore hangs. The state is twice as large as the limit.
async fn restoring_member() -> (Group, Hangs, [u64; 3]) {
    let (mut group, hangs) = group(3).await;
    let roles @ [leader, absent, _] = group.roles();
    (1..=3).for_each(|id| group.host(id).lock().snapshot_padding = (2 * LIMIT) as usize);
    hangs.begin(absent, StorageWorkKind::Restore);
    group.isolate(absent);
    fill(&group, leader, 150).await.unwrap();
    group.reconnect(absent);
    pass(2_000).await;
    (group, hangs, roles)
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_large_state_catches_up_although_more_than_the_limit_is_written_meanwhile() {
    let (mut group, hangs, [leader, absent, _]) = restoring_member().await;
    assert!(fill(&group, leader, 128).await.unwrap() >= 128);
    hangs.end();
    group.check().await;
    assert_eq!(group.host(absent).lock().restores, 1);
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_transfer_that_never_ends_is_given_up_before_writes_wait() {
    let (group, hangs, [leader, ..]) = restoring_member().await;
    let mut longest = 0;
    for _ in 0..1_000 {
        let began = Instant::now();
        longest = fill(&group, leader, 1).await.unwrap().max(longest);
        assert!(began.elapsed() < Duration::from_millis(30), "a write waited: {:?}", began.elapsed());
    }
    assert!(longest < 5 * 64, "{longest} entries are more than the limit and twice the snapshot");
    assert!(
        group[leader]
            .peers()
            .iter()
            .any(|peer| peer.snapshot_error.as_ref().is_some_and(|text| text.contains("limit")))
    );
    hangs.end();
    soon(group.check()).await;
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_restart_remembers_the_size_of_the_log() {
    let (mut group, _) = group(1).await;
    for _ in 0..5 {
        assert!(fill(&group, 1, 25).await.unwrap() < 48);
        group.shut_down(1).await;
        group.start(1).await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_snapshot_that_a_shutdown_cancels_leaves_the_stored_one() {
    let (mut group, _) = group(1).await;
    group[1].snapshot().await.unwrap();
    group.write(1, 3).await;
    group[1].if_running().unwrap().state.is_stopping.store(true, Ordering::Relaxed);
    assert_error(&group[1].snapshot().await.unwrap_err(), ErrorKind::Failed, "cancelled");
    group.crash(1).await;
    group.start(1).await.unwrap();
    group.check().await;
}

const APPLY: StorageWorkKind = StorageWorkKind::Apply(1);
const LIMIT: u64 = 256 << 10;
