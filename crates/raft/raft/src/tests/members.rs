//! Bootstrap and membership changes.

use core::time::Duration;

use blockraft_transport::{ConnectFailure, PeerProbeOutcome};
use blockraft_types::{Incarnation, NodeId};

use crate::error::ErrorKind;
use crate::tests::group::{Group, MANY, assert_error, pass};
use crate::tests::list::Command;

#[tokio::test(start_paused = true)]
async fn members_with_different_lists_wait_until_the_lists_agree() {
    let mut group = Group::planned(2);
    group.start(1).await.unwrap();
    group.listed.push(3);
    group.start(2).await.unwrap();
    group.start(3).await.unwrap();
    assert_error(&group[2].append_entry(Command::Push(0)).await.unwrap_err(), ErrorKind::Unavailable, "new group");
    group.shut_down(1).await;
    group.start(1).await.unwrap();
    group.write(2, 1).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn an_initial_member_remembers_later_members_after_compaction_and_restart() {
    for planned in [Group::planned(1), Group::planned(1).with_databases()] {
        let mut group = planned.started().await;
        group.add(1, 2).await;
        group.add(2, 3).await;
        group.write(1, MANY).await;
        group.isolate(1);
        group.crash(1).await;
        group.start(1).await.unwrap();
        assert_eq!(group[1].append_entry(Command::Push(0)).await.unwrap_err().kind(), ErrorKind::Unavailable);
        group.write(2, 1).await;
        group.reconnect(1);
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_of_another_group_is_not_added() {
    let group = Group::of(1).await;
    let mut other = Group::planned(0);
    other.network = group.network.clone();
    other.start(2).await.unwrap();
    other.write(2, 3).await;
    assert_error(&group[1].add_member(NodeId(2), "host:2").await.unwrap_err(), ErrorKind::Unavailable, "empty storage");
    assert_eq!(group[1].members().await.unwrap().members().count(), 1);
    group.check().await;
    other.check().await;
}

#[tokio::test(start_paused = true)]
async fn wrong_changes_are_refused_and_repeated_ones_succeed() {
    let mut group = Group::of(1).await;
    assert_error(&group[1].remove_member(NodeId(1)).await.unwrap_err(), ErrorKind::Invalid, "no voter");
    assert_error(&group[1].remove_member(NodeId(9)).await.unwrap_err(), ErrorKind::Invalid, "not a member");
    assert_error(&group[1].add_member(NodeId(2), "host").await.unwrap_err(), ErrorKind::Invalid, "host");
    group.add(1, 3).await;
    group[1].add_member(NodeId(3), " moved:3\n").await.unwrap();
    assert_eq!(group[3].members().await.unwrap().addresses[&NodeId(3)], "moved:3");
    for id in [0, 2, 3] {
        group[1].remove_member(NodeId(3)).await.unwrap();
        assert_error(
            &group[1].add_member(NodeId(id), "host:2").await.unwrap_err(),
            ErrorKind::Invalid,
            "next one is 4",
        );
    }
}

#[tokio::test(start_paused = true)]
async fn any_member_removes_any_and_no_outcome_is_unknown() {
    for (caller, removed) in [(0, 0), (0, 1), (1, 0), (1, 1), (1, 2)] {
        for writes_at in [removed, (removed + 1) % 3] {
            let mut group = Group::of(3).await;
            let [caller, removed, writes_at] = [caller, removed, writes_at].map(|role| group.roles()[role]);
            let writer = group.keep_writing(writes_at, Duration::ZERO);
            pass(10).await;
            group[caller].remove_member(NodeId(removed)).await.unwrap();
            pass(20).await;
            let expected = (writes_at == removed).then_some(ErrorKind::Removed);
            assert_eq!(writer.await.err().map(|error| error.kind()), expected, "{caller} removes {removed}");
            assert_eq!(group.stopped(removed).await.kind(), ErrorKind::Removed);
            group.check().await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removed_id_stops_on_its_old_storage_and_on_an_empty_one() {
    let mut group = Group::of(3).await;
    group.crash(3).await;
    group[1].remove_member(NodeId(3)).await.unwrap();
    group.check().await;
    assert_error(&group.start(3).await.unwrap_err(), ErrorKind::Removed, "new id");
    group.storages.remove(&3);
    group.start(3).await.unwrap();
    assert_error(&group.stopped(3).await, ErrorKind::Removed, "new id");
}

#[tokio::test(start_paused = true)]
async fn an_id_below_that_of_a_member_is_told_the_next_id() {
    let mut group = Group::of(1).await;
    group.add(1, 3).await;
    group.start(2).await.unwrap();
    assert_error(&group.stopped(2).await, ErrorKind::Invalid, "as 4 or higher");
}

#[tokio::test(start_paused = true)]
async fn a_group_outlives_all_its_initial_members() {
    let mut group = Group::of(1).await;
    for id in 2..=4 {
        group.listed = vec![id - 1];
        group.add(id - 1, id).await;
        group[id].remove_member(NodeId(id - 1)).await.unwrap();
        group.stopped(id - 1).await;
        group.crash(id).await;
        group.start(id).await.unwrap();
        group.write(id, 1).await;
    }
    group.check().await;
}

/// What a probe finds at the address of the running member `id`.
fn reached(group: &Group, id: u64) -> PeerProbeOutcome {
    PeerProbeOutcome::Reached { node: NodeId(id), incarnation: group[id].shared().writes.own.incarnation }
}

fn no_route() -> ConnectFailure {
    ConnectFailure::Other("no route".to_owned())
}

#[tokio::test(start_paused = true)]
async fn a_running_member_gets_a_new_address_only_if_it_responds_there() {
    let group = Group::of(3).await;
    let newcomer = PeerProbeOutcome::Reached { node: NodeId(3), incarnation: Incarnation::from_bytes([9; 16]) };
    for (probe, kind, words) in [
        (newcomer, ErrorKind::Invalid, "not that member's data: start a new member on an empty storage as 4"),
        (reached(&group, 2), ErrorKind::Invalid, "member 2 responds at new:3"),
        (PeerProbeOutcome::Failed(no_route()), ErrorKind::Unavailable, "can't be reached at new:3 (no route)"),
    ] {
        group.traffic.lock().probes.insert("new:3", probe);
        for caller in [1, 3] {
            assert_error(&group[caller].add_member(NodeId(3), "new:3").await.unwrap_err(), kind, words);
        }
        assert_eq!(group[1].members().await.unwrap().addresses[&NodeId(3)], "host:3");
    }
    let moved = reached(&group, 3);
    group.traffic.lock().probes.insert("new:3", moved);
    group[1].add_member(NodeId(3), "new:3").await.unwrap();
    assert_eq!(group[1].members().await.unwrap().addresses[&NodeId(3)], "new:3");
}

#[tokio::test(start_paused = true)]
async fn a_new_member_is_not_added_with_the_address_of_another() {
    let mut group = Group::of(2).await;
    group.start(3).await.unwrap();
    let other = reached(&group, 2);
    group.traffic.lock().probes.insert("host:2", other);
    assert_error(
        &group[1].add_learner(NodeId(3), "host:2").await.unwrap_err(),
        ErrorKind::Invalid,
        "member 2 responds",
    );
    assert_eq!(group[1].members().await.unwrap().members().count(), 2);
    group[1].add_member(NodeId(3), "host:3").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_call_that_reaches_nobody_names_the_cause() {
    let mut group = Group::of(3).await;
    group.crash(3).await;
    group.traffic.lock().connect_failure = Some(no_route());
    group.traffic.lock().probes.insert("new:3", PeerProbeOutcome::Failed(no_route()));
    for id in [3, 4] {
        let error = group[1].add_member(NodeId(id), format!("new:{id}")).await.unwrap_err();
        assert_error(&error, ErrorKind::Unavailable, "(no route): start it");
    }
    assert_eq!(group[1].members().await.unwrap().addresses[&NodeId(3)], "new:3", "it may start there later");
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_the_check_of_addresses_is_caught() {
    for (mutation, test) in [
        ("AddressOfOtherDataRecorded", a_running_member_gets_a_new_address_only_if_it_responds_there as fn()),
        ("SilentAddressRecorded", a_running_member_gets_a_new_address_only_if_it_responds_there),
        ("AddressOfOtherMemberRecorded", a_new_member_is_not_added_with_the_address_of_another),
        ("ConnectFailureHidden", a_call_that_reaches_nobody_names_the_cause),
    ] {
        crate::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
