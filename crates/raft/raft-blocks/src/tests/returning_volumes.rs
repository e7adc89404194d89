//! A volume that returns after its member has run on the empty mount point.

use crate::tests::group::{Group, pass};
use crate::tests::store::{Store, WriteOutcome, cid, delete};
use crate::tracker::state::ownership::StoreOwnershipVerdict;

#[tokio::test(start_paused = true)]
pub(super) async fn a_returning_volume_gets_the_deletes_that_it_has_missed() {
    for group in Group::of_both_kinds(3) {
        let mut group = with_labels(group).await;
        group.crash(3).await;
        let volume = unmount(&mut group).await;
        group[1].append_entry(delete(0)).await.unwrap();
        remount(&mut group, &volume).await;
        volume.assert_holds(1..4);
    }
}

#[tokio::test(start_paused = true)]
async fn a_returning_volume_is_verified_since_it_has_missed_the_replay_of_the_log() {
    for group in Group::of_both_kinds(3) {
        let mut group = with_labels(group).await;
        group.put(1, 4..6).await;
        pass(100).await;
        group.cut_power(3, WriteOutcome::Torn).await;
        let volume = unmount(&mut group).await;
        remount(&mut group, &volume).await;
        volume.assert_holds(0..6);
    }
}

#[tokio::test(start_paused = true)]
async fn a_mount_point_is_not_recognised_although_the_saved_state_has_all_blocks_as_missing() {
    for group in Group::of_both_kinds(3) {
        let mut group = group.started(4).await;
        group.compact().await;
        group.start_new(4).await;
        group.add(1, 4).await.unwrap();
        group.crash(4).await;
        let mount_point = group.store(4).blank();
        group.stores.insert(4, mount_point);
        group.traffic.lock().loses_transfers = true;
        group.start(4).await;
        pass(2_000).await;
        assert!(
            group[4]
                .read(|blocks| blocks.0.view().status().ownership == StoreOwnershipVerdict::Unrecognised)
                .await
                .unwrap()
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_without_a_label_verifies_a_volume_that_has_one() {
    let mut group = Group::planned(3);
    let volume = group.store(2);
    volume.0.lock().keeps_label = true;
    let mut group = group.started(4).await;
    group.compact().await;
    group.crash(2).await;
    group.crash(3).await;
    volume.damage(&cid(0));
    group.stores.insert(3, volume.clone());
    group.start(3).await;
    group.until_missing(3, 0).await;
    volume.assert_holds(0..4);
}

async fn with_labels(mut group: Group) -> Group {
    (1..=3).for_each(|id| group.store(id).0.lock().keeps_label = true);
    let group = group.started(4).await;
    group.compact().await;
    group
}

/// Starts member 3 on a mount point that it can't refill, and so doesn't claim.
async fn unmount(group: &mut Group) -> Store {
    let volume = group.store(3);
    group.stores.insert(3, volume.blank());
    group.traffic.lock().loses_transfers = true;
    group.start(3).await;
    group.catch_up().await;
    volume
}

async fn remount(group: &mut Group, volume: &Store) {
    pass(5_000).await;
    group.compact().await;
    group.crash(3).await;
    group.stores.insert(3, volume.clone());
    group.traffic.lock().loses_transfers = false;
    group.start(3).await;
    group.until_missing(3, 0).await;
    pass(5_000).await;
}
