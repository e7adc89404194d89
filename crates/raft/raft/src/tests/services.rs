//! Calls for services: many commands, waiting, leadership, snapshots on demand and the comparison of replicas.

use core::time::Duration;
use std::sync::Arc;

use blockraft_types::NodeId;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::batch::COMMAND_BYTES_MAX;
use crate::comparison::Agreement;
use crate::error::ErrorKind;
use crate::tests::group::{Group, assert_error, pass, soon, until};
use crate::tests::list::Command;

#[tokio::test(start_paused = true)]
async fn the_commands_of_one_call_stay_together_and_get_their_own_replies() {
    let group = Group::of(3).await;
    let mut calls = JoinSet::new();
    for count in 0..30 {
        let node = group[count % 3 + 1].clone();
        let numbers = 100 * count..101 * count;
        calls.spawn(async move { (numbers.clone(), node.append_entries(numbers.map(Command::Push)).await.unwrap()) });
    }
    let calls = calls.join_all().await;
    let all = group[1].read(|list| list.numbers.clone()).await.unwrap();
    assert_eq!(all.len(), 1 + (0..30).sum::<usize>());
    for (numbers, lengths) in calls {
        assert!(lengths.is_sorted_by(|earlier, later| earlier + 1 == *later), "{lengths:?}");
        assert!(numbers.eq(lengths.iter().map(|length| all[length - 1])));
    }
}

#[tokio::test(start_paused = true)]
async fn one_bad_command_or_too_many_refuse_the_whole_call() {
    let group = Group::of(3).await;
    let refused = group[1].append_entries([Command::Push(7), Command::Unreadable]).await.unwrap_err();
    assert_error(&refused, ErrorKind::Invalid, "can't decode");
    let endless = core::iter::repeat_with(|| Command::Ignore("x".repeat(COMMAND_BYTES_MAX / 4)));
    let refused = group[1].append_entries([Command::Push(7)].into_iter().chain(endless)).await.unwrap_err();
    assert_error(&refused, ErrorKind::TooLarge, "only 4 of the commands fit");
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_wait_outlasts_the_request_timeout_and_ends_with_its_condition_or_the_member() {
    let mut group = Group::of(3).await;
    let [leader, follower, _] = group.roles();
    let [third, never] = [2, 9].map(|at| {
        let node = group[follower].clone();
        tokio::spawn(async move { node.wait_for(|list| list.numbers.get(at).copied()).await })
    });
    group.write(leader, 1).await;
    pass(20_000).await;
    assert!(!third.is_finished());
    group.write(leader, 1).await;
    assert_eq!(soon(third).await.unwrap().unwrap(), 3);
    group.isolate(follower);
    let stale = timeout(Duration::from_secs(1), group[follower].wait_for(|_| Some(()))).await;
    assert!(stale.is_err(), "a wait begins with a linearizable read");
    group.shut_down(follower).await;
    assert_eq!(soon(never).await.unwrap().unwrap_err().kind(), ErrorKind::Stopped);
}

#[tokio::test(start_paused = true)]
async fn a_task_moves_with_the_leadership() {
    let mut group = Group::of(3).await;
    let (started, mut starts) = mpsc::unbounded_channel();
    let mut loops = JoinSet::new();
    for (id, node) in group.nodes.clone() {
        let started = started.clone();
        let task = move |term| {
            let alive = Arc::new(());
            started.send((id, term, Arc::downgrade(&alive))).unwrap();
            async move {
                let _alive = alive;
                core::future::pending::<()>().await;
            }
        };
        loops.spawn(async move { node.while_leader(task).await });
    }
    let (first, first_term, alive) = soon(starts.recv()).await.unwrap();
    pass(1_000).await;
    assert!(first == group.roles()[0] && starts.is_empty() && alive.strong_count() == 1);
    group.isolate(first);
    let (second, second_term, second_alive) = soon(starts.recv()).await.unwrap();
    assert!(second != first && first_term < second_term);
    until(|| alive.strong_count() == 0).await;

    let watch = group[second].leadership();
    let now = || (watch.borrow().leader, watch.borrow().is_leader);
    assert_eq!(now(), (Some(NodeId(second)), true));
    group.crash(second).await;
    assert_eq!(soon(loops.join_next()).await.unwrap().unwrap().kind(), ErrorKind::Failed);
    assert_eq!((now(), second_alive.strong_count()), ((None, false), 0));
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_on_demand_empties_the_log_and_survives_a_crash() {
    for group in [Group::planned(1), Group::planned(1).with_databases()] {
        let mut group = group.started().await;
        group.write(1, 5).await;
        pass(2_000).await;
        assert!(group[1].stats().log_size > 5);
        assert_eq!(group[1].snapshot().await.unwrap(), group[1].stats().last_applied);
        pass(2_000).await;
        assert_eq!(group[1].stats().log_size, 0);
        group.crash(1).await;
        group.start(1).await.unwrap();
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_sync_on_demand_stops_the_member() {
    let mut group = Group::planned(1).with_databases().started().await;
    group.host(1).lock().failing = Some("sync");
    assert_error(&group[1].snapshot().await.unwrap_err(), ErrorKind::Failed, "sync is broken");
    assert_error(&group.stopped(1).await, ErrorKind::Failed, "sync is broken");
}

#[tokio::test(start_paused = true)]
async fn replicas_are_equal_during_writes_and_concurrent_comparisons() {
    let group = Group::of(3).await;
    let writing = group.keep_writing(1, Duration::from_millis(1));
    let mut calls = JoinSet::new();
    for node in [1, 2, 2, 3].map(|id| group[id].clone()) {
        calls.spawn(async move { node.compare_replicas().await.unwrap() });
    }
    for comparison in soon(calls.join_all()).await {
        assert!(comparison.all_equal() && comparison.members.len() == 3, "{comparison:?}");
    }
    writing.await.unwrap();
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_comparison_names_members_that_differ_or_are_down() {
    let mut group = Group::planned(3).with_databases().started().await;
    group.write(1, 1).await;
    group.check().await;
    for (rows, expected) in [
        (vec![2, 1], Agreement::DifferentOrder),
        (vec![1, 3], Agreement::Different),
        (vec![1, 2, 5, 5], Agreement::Different),
        (vec![1, 2], Agreement::Equal),
    ] {
        group.shut_down(3).await;
        let without = group[1].compare_replicas().await.unwrap();
        assert!(matches!(without.members[&NodeId(3)], Agreement::Unknown(_)) && !without.all_equal(), "{without:?}");
        group.host(3).lock().committed.0 = rows;
        group.start(3).await.unwrap();
        group[3].read(|_| ()).await.unwrap();
        let members = group[1].compare_replicas().await.unwrap().members;
        assert_eq!(Vec::from_iter(members.into_values()), [Agreement::Equal, Agreement::Equal, expected]);
    }
}
