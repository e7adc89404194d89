//! Leadership moves to the member with the highest priority, and stays there.

use core::time::Duration;

use blockraft_driver::RaftConfig;
use blockraft_types::NodeId;
use tokio::time::Instant;

use crate::error::ErrorKind;
use crate::storage::delays::StorageWorkKind;
use crate::tests::group::{Group, pass, until};
use crate::tests::list::Command;

/// Member 1 leads, because the others have only just joined it.
async fn group(priorities: &[i32]) -> Group {
    let mut group = Group::planned(1);
    group.config = RaftConfig::default().with_max_log_bytes(64 << 10);
    group.priorities = (1..).zip(priorities.iter().copied()).collect();
    let mut group = group.started().await;
    for id in 2..=priorities.len() as u64 {
        group.add(1, id).await;
    }
    assert!(group[1].is_leader());
    group
}

/// Member 3 leads, and member 1 is no longer passed over for its short tenure.
async fn settled(priorities: &[i32]) -> Group {
    let group = group(priorities).await;
    until(|| group[3].is_leader()).await;
    pass(4_000).await;
    group
}

/// The terms that begin at member 1 during `scenario`.
async fn terms(group: &mut Group, scenario: impl AsyncFnOnce(&mut Group)) -> u64 {
    let before = group[1].current_term();
    scenario(group).await;
    group[1].current_term().0 - before.0
}

#[tokio::test(start_paused = true)]
async fn leadership_moves_once_to_the_highest_priority() {
    for (priorities, leader) in [([1, 2, 3], 3), ([0, 5, -5], 2), ([-1, -1, 0], 3), ([7, 7, 7], 1), ([1, 1, 0], 1)] {
        let mut group = group(&priorities).await;
        assert_eq!(terms(&mut group, async |_| pass(20_000).await).await, u64::from(leader != 1), "{priorities:?}");
        assert!(group[leader].is_leader(), "{priorities:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn leadership_moves_under_continuous_writes_with_a_short_pause() {
    let group = group(&[0, 0, 1]).await;
    group.traffic.lock().delay = Duration::from_millis(10);
    let writers = [1, 1, 1, 2].map(|id| {
        let node = group[id].clone();
        tokio::spawn(async move {
            let began = Instant::now();
            while began.elapsed() < Duration::from_secs(5) {
                let sent = Instant::now();
                node.append_entry(Command::Ignore(String::new())).await.unwrap();
                assert!(sent.elapsed() < Duration::from_millis(300), "{:?}", sent.elapsed());
            }
        })
    });
    pass(4_500).await;
    assert!(group[3].is_leader());
    for writer in writers {
        writer.await.unwrap();
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_restarts_in_a_loop_soon_stops_getting_the_leadership() {
    let mut group = group(&[0, 0, 1]).await;
    let mut tenures = Vec::new();
    for _ in 0..8 {
        pass(10_000).await;
        tenures.push(group[3].is_leader());
        group.crash(3).await;
        pass(1_000).await;
        group.start(3).await.unwrap();
    }
    assert_eq!(tenures, [true, true, false, false, false, false, false, false]);
    until(|| group[3].is_leader()).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_whose_link_flaps_is_passed_over() {
    let mut group = group(&[0, 1, 2]).await;
    let flap = async |group: &mut Group| {
        for _ in 0..10 {
            pass(2_000).await;
            group.isolate(3);
            pass(100).await;
            group.reconnect(3);
        }
    };
    assert_eq!(terms(&mut group, flap).await, 1);
    assert!(group[2].is_leader());
}

#[tokio::test(start_paused = true)]
async fn a_member_with_a_slow_state_machine_is_passed_over() {
    let mut group = group(&[0, 1, 2]).await;
    group.crash(3).await;
    group.storages[&3].delay_work(|work| pass(if matches!(work, StorageWorkKind::Apply(_)) { 2_000 } else { 0 }));
    group.start(3).await.unwrap();
    let writer = group.keep_writing(1, Duration::from_millis(100));
    assert_eq!(terms(&mut group, async |_| pass(20_000).await).await, 1);
    assert!(group[2].is_leader());
    writer.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_hands_over_with_a_full_log_does_not_get_the_leadership_back() {
    let mut group = settled(&[0, 1, 2, 0]).await;
    group.host(3).lock().has_broken_snapshots = true;
    let fill = async |group: &mut Group| {
        for _ in 0..58 {
            group[1].append_entry(Command::Ignore("x".repeat(1 << 10))).await.unwrap();
            pass(20).await;
        }
        pass(30_000).await;
    };
    assert_eq!(terms(&mut group, fill).await, 1);
    assert!(group[2].is_leader());
}

#[tokio::test(start_paused = true)]
async fn a_member_that_reaches_no_quorum_is_passed_over() {
    let mut group = group(&[0, 0, 1, 0, 0]).await;
    for other in [2, 4, 5] {
        group.network.disconnect(NodeId(3), NodeId(other));
    }
    assert_eq!(terms(&mut group, async |_| pass(20_000).await).await, 0);
    group.reconnect(3);
    until(|| group[3].is_leader()).await;
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_stopping_is_passed_over() {
    let mut group = group(&[0, 0, 1]).await;
    group[3].shared().writes.refuse(&ErrorKind::Stopped.saying("the first step of a shutdown"));
    assert_eq!(terms(&mut group, async |_| pass(10_000).await).await, 0);
}

#[tokio::test(start_paused = true)]
async fn a_learner_gets_the_leadership_only_after_its_promotion() {
    let mut group = group(&[0, 0, 1]).await;
    group[1].demote_member(NodeId(3)).await.unwrap();
    assert_eq!(terms(&mut group, async |_| pass(10_000).await).await, 0);
    group[1].add_member(NodeId(3), "host:3").await.unwrap();
    until(|| group[3].is_leader()).await;
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_stops_or_is_removed_hands_over_to_the_next_priority() {
    for (priorities, next) in [([-1, 0, 2, 1], 4), ([-1, 1, 2, 0], 2)] {
        let mut group = settled(&priorities).await;
        group.shut_down(3).await;
        pass(100).await;
        assert!(group[next].is_leader(), "{priorities:?}");
    }
    for (priorities, next) in [([0, 1, 2], 2), ([0, -1, 2], 1)] {
        let group = settled(&priorities).await;
        group[1].remove_member(NodeId(3)).await.unwrap();
        pass(100).await;
        assert!(group[next].is_leader(), "{priorities:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stopping_leader_prefers_a_member_whose_last_tenure_was_short() {
    let mut group = group(&[1, 1, -1]).await;
    pass(2_000).await;
    for (leader, next) in [(1, 2), (2, 1)].repeat(4) {
        group.shut_down(leader).await;
        until(|| group[next].is_leader() || group[3].is_leader()).await;
        assert!(group[next].is_leader(), "member {leader} has stopped");
        group.start(leader).await.unwrap();
        group.check().await;
        pass(2_000).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_explicit_transfer_holds_until_the_end_of_the_term() {
    for caller in 1..=3 {
        let mut group = settled(&[0, 1, 2]).await;
        group[caller].transfer_leadership(NodeId(1)).await.unwrap();
        if caller != 1 {
            group.shut_down(caller).await;
            group.start(caller).await.unwrap();
        }
        assert_eq!(terms(&mut group, async |_| pass(20_000).await).await, 0, "caller {caller}");
        assert!(group[1].is_leader());
        group.crash(1).await;
        group.start(1).await.unwrap();
        until(|| group[3].is_leader()).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_explicit_transfer_to_the_leader_holds_too() {
    for caller in [1, 2] {
        let mut group = group(&[0, 1, 2]).await;
        group[caller].transfer_leadership(NodeId(1)).await.unwrap();
        assert_eq!(terms(&mut group, async |_| pass(10_000).await).await, 0, "caller {caller}");
    }
}

#[cfg(mutations)]
#[test]
fn each_mutation_of_a_priority_rule_is_caught() {
    let tests: [(&str, fn()); 3] = [
        ("ProbationNeverGrows", a_member_that_restarts_in_a_loop_soon_stops_getting_the_leadership),
        ("ExplicitTransferUndone", an_explicit_transfer_holds_until_the_end_of_the_term),
        ("ProbationDelaysUrgentHandover", a_stopping_leader_prefers_a_member_whose_last_tenure_was_short),
    ];
    for (mutation, test) in tests {
        blockraft_driver::mutations::choose(Some(mutation));
        assert!(std::panic::catch_unwind(test).is_err(), "nothing catches {mutation}");
    }
}
