//! An entry of a running member's log becomes unreadable.

use std::fs;

use blockraft_driver::RaftConfig;
use blockraft_log_file::FileLog;
use blockraft_types::{LogIndex, NodeId};

use crate::storage::delays::StorageWorkKind;
use crate::tests::group::{Group, TEST_TIMEOUT, pass, until};
use crate::tests::list::Command;

/// With databases, each restore is a snapshot from another member. No log is compacted for its size.
fn planned() -> Group {
    let mut group = Group::planned(3).with_databases();
    group.config = RaftConfig::default();
    group
}

/// Member 1 leads, and member 3 is down. Returns the first of several entries that member 3 lacks.
async fn with_absent_member(group: Group) -> (Group, LogIndex) {
    let mut group = group.started().await;
    group[1].transfer_leadership(NodeId(1)).await.unwrap();
    group.check().await;
    group.shut_down(3).await;
    let first = last_index(&group, 1).next();
    group.write(1, 10).await;
    evict_from_memory(&group).await;
    (group, first)
}

/// Writes more than a member keeps in memory.
async fn evict_from_memory(group: &Group) {
    for _ in 0..22 {
        group[1].append_entry(Command::Ignore("x".repeat(200_000))).await.unwrap();
    }
    group.check().await;
}

fn last_index(group: &Group, id: u64) -> LogIndex {
    group[id].last_entry().unwrap().index
}

fn is_damaged(group: &Group, id: u64) -> bool {
    group.storages[&id].log_disk().is_damaged()
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_cannot_read_an_entry_hands_over_and_drops_the_entry() {
    let (mut group, first) = with_absent_member(planned()).await;
    group.storages[&1].log_disk().damage(first.plus(5));
    let term = group[1].current_term();
    group.start(3).await.unwrap();
    group.check().await;
    pass(60_000).await;
    assert!(group[2].is_leader() && group[2].current_term() == term.next());
    assert_eq!(group.host(3).lock().restores, 0, "member 2 has the entries");
    assert!(!is_damaged(&group, 1));
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_member_with_a_large_snapshot_drops_the_entry_without_further_writes() {
    let mut group = Group::planned(3);
    group.config = RaftConfig::default();
    let mut group = group.started().await;
    group.host(1).lock().snapshot_padding = 24 << 20;
    group[1].snapshot().await.unwrap();
    group.host(1).lock().snapshot_padding = 0;
    group[1].transfer_leadership(NodeId(1)).await.unwrap();
    group.check().await;
    group.shut_down(3).await;
    let first = last_index(&group, 1).next();
    evict_from_memory(&group).await;
    group.storages[&1].log_disk().damage(first);
    group.start(3).await.unwrap();
    group.check().await;
    pass(60_000).await;
    assert!(!is_damaged(&group, 1));
}

#[tokio::test(start_paused = true)]
async fn a_leader_without_a_successor_sends_a_snapshot() {
    let (mut group, first) = with_absent_member(planned()).await;
    (3..8).for_each(|offset| group.storages[&1].log_disk().damage(first.plus(offset)));
    group.crash(2).await;
    group.start(3).await.unwrap();
    group.write(3, 1).await;
    group.check().await;
    assert_eq!(group.host(3).lock().restores, 1);
    assert!(!is_damaged(&group, 1));
}

#[tokio::test(start_paused = true)]
async fn a_follower_catches_up_although_both_other_logs_are_damaged() {
    for offsets in [[0, 0], [5, 5], [2, 7], [7, 2]] {
        let (mut group, first) = with_absent_member(planned()).await;
        for (id, offset) in (1..).zip(offsets) {
            group.storages[&id].log_disk().damage(first.plus(offset));
        }
        let term = group[1].current_term();
        group.start(3).await.unwrap();
        group.check().await;
        pass(60_000).await;
        assert!(group[1].current_term().0 <= term.0 + 3, "{offsets:?}");
        assert!(!is_damaged(&group, 1), "{offsets:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_preferred_leader_returns_only_when_its_log_is_intact() {
    let mut group = planned();
    group.priorities.insert(1, 1);
    let storage = group.storages.entry(1).or_default();
    storage.delay_work(|work| pass(if matches!(work, StorageWorkKind::Flush) { 8_000 } else { 0 }));
    let (mut group, first) = with_absent_member(group).await;
    // The compaction of member 1 takes longer than its probation.
    group.storages[&1].log_disk().damage(first);
    let term = group[1].current_term();
    group.start(3).await.unwrap();
    group.check().await;
    until(|| group[2].is_leader()).await;
    until(|| group[1].is_leader()).await;
    assert!(!is_damaged(&group, 1));
    pass(120_000).await;
    assert!(group[1].is_leader() && group[1].current_term().0 == term.0 + 2);
}

/// No compaction can end at that entry, and no later one is committed without member 3.
#[tokio::test(start_paused = true)]
async fn a_follower_that_the_quorum_needs_gets_past_a_damaged_last_entry() {
    for has_uncommitted_entry in [false, true] {
        let (mut group, _) = with_absent_member(planned()).await;
        pass(1_000).await;
        let last = group[1].stats().commit_index;
        group.crash(2).await;
        if has_uncommitted_entry {
            group[1].append_entry(Command::Ignore(String::new())).await.unwrap_err();
        }
        group.shut_down(1).await;
        group.start(1).await.unwrap();
        pass(1_000).await;
        group.storages[&1].log_disk().damage(last);
        group.start(3).await.unwrap();
        let cause = || group[1].peers().into_iter().find_map(|peer| Some((peer.id, peer.log_error?)));
        until(|| cause().is_some()).await;
        assert!(cause().is_some_and(|(id, text)| id == NodeId(3) && text.contains(&format!("entry {last} "))));
        group.write(3, 1).await;
        group.check().await;
        assert_eq!(cause(), None);
        until(|| !is_damaged(&group, 1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_compaction_that_ends_at_a_damaged_entry_stops_no_member() {
    let group = planned().started().await;
    pass(1_000).await;
    for id in 1..=3 {
        group.storages[&id].log_disk().damage(last_index(&group, id));
        group[id].snapshot().await.unwrap();
    }
    pass(5_000).await;
    group.write(1, 1).await;
    group.check().await;
    until(|| (1..=3).all(|id| !is_damaged(&group, id))).await;
}

#[tokio::test]
async fn a_member_starts_again_after_a_bit_has_flipped_in_its_log_file() {
    let directory = tempfile::tempdir().unwrap();
    let start = async |group: &mut Group, id: u64| {
        let builder = group.builder(id).on_disk(directory.path().join(id.to_string()), FileLog::opener());
        group.nodes.insert(id, builder.start().await.unwrap());
    };
    let mut group = planned();
    group.config = group.config.with_request_timeout(TEST_TIMEOUT);
    for id in 1..=3 {
        start(&mut group, id).await;
    }
    group.write(1, 1).await;
    group.check().await;
    group.shut_down(3).await;
    evict_from_memory(&group).await;
    evict_from_memory(&group).await;
    // Without member 2, only member 1 can lead.
    group.shut_down(2).await;

    let paths = fs::read_dir(directory.path().join("1/log")).unwrap().map(|entry| entry.unwrap().path());
    let oldest = paths.filter(|path| path.extension().is_some_and(|end| end == "segment")).min().unwrap();
    let mut bytes = fs::read(&oldest).unwrap();
    assert_eq!(bytes[100_000], b'x');
    bytes[100_000] ^= 1;
    let mut file = fs::File::options().write(true).open(oldest).unwrap();
    std::io::Write::write_all(&mut file, &bytes[..=100_000]).unwrap();

    start(&mut group, 3).await;
    group.check().await;
    until(|| group[1].stats().log_size < 10).await;
    group.shut_down(1).await;
    start(&mut group, 1).await;
    group.check().await;
    for id in [1, 3] {
        group.shut_down(id).await;
    }
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_a_rule_for_damaged_logs_is_caught() {
    let tests: [(&str, fn()); 4] = [
        ("DamagedLeaderStays", a_leader_that_cannot_read_an_entry_hands_over_and_drops_the_entry),
        ("DamageStaysInLog", a_leader_that_cannot_read_an_entry_hands_over_and_drops_the_entry),
        ("DamagedLastEntryStrands", a_follower_that_the_quorum_needs_gets_past_a_damaged_last_entry),
        ("DamagedMemberPreferred", a_preferred_leader_returns_only_when_its_log_is_intact),
    ];
    for (mutation, test) in tests {
        blockraft_driver::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}

#[cfg(mutations)]
#[test]
fn a_snapshot_that_ignores_damage_is_caught() {
    crate::mutations::choose(Some("LargeSnapshotKeepsDamage"));
    assert!(std::panic::catch_unwind(a_member_with_a_large_snapshot_drops_the_entry_without_further_writes).is_err());
}
