//! A single node bootstraps, and a second group that began by mistake gives way to the real one.

use blockraft_types::NodeId;

use crate::builder::Builder;
use crate::error::ErrorKind;
use crate::tests::group::{Group, assert_error, pass};

/// A group that grew from member 1, which still lists only itself.
async fn grown() -> Group {
    let mut group = Group::of(1).await;
    group.add(1, 2).await;
    group.add(1, 3).await;
    group
}

#[tokio::test(start_paused = true)]
async fn the_option_matters_only_on_an_empty_storage() {
    let mut group = Group::planned(1);
    let refusal = group.start_with(1, |builder| builder.bootstrap_if(false)).await.unwrap_err();
    assert_error(&refusal, ErrorKind::Invalid, "has no group");
    for flag in [true, true, false] {
        group.start_with(1, |builder| builder.bootstrap_if(flag)).await.unwrap();
        group.write(1, 1).await;
        group.check().await;
        group.crash(1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_current_list_protects_a_wiped_member_that_kept_the_option() {
    let mut group = grown().await;
    group.isolate(1);
    group.wipe(1).await;
    group.listed = vec![1, 2, 3];
    group.start_with(1, Builder::bootstrap).await.unwrap();
    assert_eq!(group[1].read(|_| ()).await.unwrap_err().kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_detected_wipe_survives_restarts_even_if_the_second_group_has_grown() {
    for grows in [false, true] {
        let mut group = grown().await;
        group.isolate(1);
        group.wipe(1).await;
        group.start_with(1, Builder::bootstrap).await.unwrap();
        group[1].read(|_| ()).await.unwrap();
        if grows {
            group.add(1, 4).await;
            group.crash(4).await;
        }
        group.reconnect(1);
        assert_error(&group.stopped(1).await, ErrorKind::DataLost, "other data");
        group.isolate(1);
        assert_error(&group.start_with(1, Builder::bootstrap).await.unwrap_err(), ErrorKind::DataLost, "other data");
        group.write(2, 1).await;
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn members_of_the_second_group_do_not_stop_the_real_first_member() {
    for (added, listed) in [(vec![4], vec![1]), (vec![4, 5], vec![1, 2, 3])] {
        let mut group = grown().await;
        let unmounted = group.storages[&1].clone();
        group.isolate(1);
        group.wipe(1).await;
        group.start(1).await.unwrap();
        for id in &added {
            group.add(1, *id).await;
        }
        group.crash(1).await;
        group.reconnect(1);
        let _second_group: Vec<_> = added.iter().map(|id| group.nodes.remove(id)).collect();
        group.storages.insert(1, unmounted);
        group.listed = listed;
        for _ in 0..2 {
            group.start(1).await.unwrap();
            pass(20_000).await;
            group.write(1, 1).await;
            group.check().await;
            group.crash(1).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_in_the_second_group_does_not_stop_the_real_member() {
    let mut group = Group::of(1).await;
    group.add(1, 2).await;
    group.crash(2).await;
    group.wipe(1).await;
    group.start(1).await.unwrap();
    group.add(1, 3).await;
    group[1].remove_member(NodeId(3)).await.unwrap();
    group.start(2).await.unwrap();
    pass(20_000).await;
    group[2].read_stale(|_| ()).await.unwrap();
}
