//! A member starts again after a power cut at any change of its files.

use core::time::Duration;

use crate::tests::group::{Group, pass};
use crate::tests::transfers::with_lagging_member;

/// Runs `case` with a cut after 0, 1, 2 and more changes, until the case ends before the cut.
async fn at_every_change(at_least: u32, case: impl AsyncFn(u32) -> (Group, u64)) {
    for changes in 0.. {
        let (mut group, id) = case(changes).await;
        if group.storages[&id].awaits_power_cut() {
            return assert!(at_least <= changes, "only {changes} changes");
        }
        if group.nodes.contains_key(&id) {
            group.crash(id).await;
        }
        group.start(id).await.unwrap();
        group.write(id, 1).await;
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn during_bootstrap() {
    for victim in [1, 2] {
        let case = async |changes| {
            let mut group = Group::planned(3);
            group.storages.entry(victim).or_default().cut_power_after(Some(changes));
            for id in 1..=3 {
                assert!(group.start(id).await.is_ok() || id == victim);
            }
            pass(1_500).await;
            (group, victim)
        };
        at_every_change(8, case).await;
    }
}

#[tokio::test(start_paused = true)]
async fn during_the_first_two_snapshots() {
    let case = async |changes| {
        let group = Group::of(1).await;
        group.storages[&1].cut_power_after(Some(changes));
        // Each write ends before a tick begins a snapshot.
        let writer = group.keep_writing(1, Duration::from_millis(20));
        pass(800).await;
        assert_eq!(writer.await.is_ok(), group.storages[&1].awaits_power_cut());
        (group, 1)
    };
    at_every_change(8, case).await;
}

#[tokio::test(start_paused = true)]
async fn during_an_installation() {
    for planned in [|| Group::planned(3), || Group::planned(3).with_databases()] {
        let case = async |changes| {
            let (mut group, [.., lagging]) = with_lagging_member(planned()).await;
            group.storages[&lagging].cut_power_after(Some(changes));
            group.start(lagging).await.unwrap();
            pass(500).await;
            (group, lagging)
        };
        at_every_change(6, case).await;
    }
}

#[tokio::test(start_paused = true)]
async fn at_the_sender_of_a_snapshot() {
    let case = async |changes| {
        let (mut group, [leader, _, lagging]) = with_lagging_member(Group::planned(3)).await;
        group.storages[&leader].cut_power_after(Some(changes));
        group.start(lagging).await.unwrap();
        pass(500).await;
        (group, leader)
    };
    at_every_change(5, case).await;
}
