//! Snapshots reach lagging and new members.

use core::time::Duration;

use blockraft_types::NodeId;

use crate::storage::files::RECEIVED;
use crate::tests::group::{COMPACTION, Group, MANY, pass, until};

/// A group with a stopped follower that needs a snapshot, and the roles with that follower last.
pub(super) async fn with_lagging_member(planned: Group) -> (Group, [u64; 3]) {
    let mut group = planned.started().await;
    let roles @ [leader, _, lagging] = group.roles();
    group.crash(lagging).await;
    group.write(leader, MANY).await;
    (group, roles)
}

#[tokio::test(start_paused = true)]
async fn a_slow_transfer_under_writes_needs_one_snapshot_and_then_frees_the_log() {
    let mut group = Group::of(1).await;
    group.write(1, MANY).await;
    pass(COMPACTION).await;
    group.traffic.lock().chunk_time = Duration::from_secs(35);
    let writer = group.keep_writing(1, Duration::from_millis(500));
    group.add(1, 2).await;
    writer.await.unwrap();
    group.check().await;
    assert_eq!(group.traffic.lock().transfers.len(), 1);
    assert_eq!(group.host(2).lock().restores, 1);
    pass(500).await;
    assert!(group[1].stats().log_size <= 16);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_catches_up_just_at_the_timeout_is_added() {
    for milliseconds in (260..380).step_by(20) {
        let mut group = Group::planned(1);
        group.config.request_timeout = Duration::from_secs(1);
        let mut group = group.started().await;
        group.write(1, MANY).await;
        pass(COMPACTION).await;
        group.traffic.lock().chunk_time = Duration::from_millis(milliseconds);
        group.add(1, 2).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_transfer_survives_the_loss_of_its_leader() {
    let (mut group, [leader, follower, lagging]) = with_lagging_member(Group::planned(3)).await;
    group.traffic.lock().chunk_time = Duration::from_millis(400);
    group.start(lagging).await.unwrap();
    pass(700).await;
    group.crash(leader).await;
    group.write(follower, 1).await;
    group.check().await;
    assert_eq!(group.traffic.lock().transfers.len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_transfer_ends_when_another_leader_supplies_the_entries() {
    let mut group = Group::of(3).await;
    let [leader, follower, lagging] = group.roles();
    group.crash(lagging).await;
    group.crash(follower).await;
    group.config.max_log_entries = 10 * MANY;
    group.start(follower).await.unwrap();
    group.write(follower, 1).await;
    group[leader].transfer_leadership(NodeId(leader)).await.unwrap();
    group.write(leader, MANY).await;
    pass(COMPACTION).await;
    group.traffic.lock().chunk_time = Duration::from_secs(1);
    group.start(lagging).await.unwrap();
    until(|| !group.traffic.lock().transfers.is_empty()).await;
    group[leader].transfer_leadership(NodeId(follower)).await.unwrap();
    group.check().await;
    pass(1_000).await;
    let files = group.storages[&lagging].copy().open().0;
    assert!(files.length(RECEIVED).is_err() && group.host(lagging).lock().restores == 0);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_snapshot_is_fetched_again_and_never_restored() {
    let (mut group, [.., lagging]) = with_lagging_member(Group::planned(3)).await;
    group.traffic.lock().damages_next_chunk = true;
    group.start(lagging).await.unwrap();
    group.check().await;
    assert_eq!(group.traffic.lock().transfers.len(), 2);
    assert_eq!(group.host(lagging).lock().restores, 1);
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_has_gone_holds_the_log_only_for_a_while() {
    let (mut group, [leader, _, lagging]) = with_lagging_member(Group::planned(3)).await;
    group.traffic.lock().chunk_time = Duration::from_secs(1);
    group.start(lagging).await.unwrap();
    until(|| !group.traffic.lock().transfers.is_empty()).await;
    group.crash(lagging).await;
    group.write(leader, MANY).await;
    pass(COMPACTION).await;
    assert!(group[leader].stats().log_size >= MANY);
    pass(32_000).await;
    assert!(group[leader].stats().log_size <= 16);
}

#[cfg(mutations)]
#[test]
fn the_injected_bug_of_an_unneeded_transfer_is_caught() {
    crate::mutations::choose(Some("UnneededTransferContinues"));
    assert!(std::panic::catch_unwind(a_transfer_ends_when_another_leader_supplies_the_entries).is_err());
}
