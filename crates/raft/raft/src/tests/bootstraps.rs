//! Which members bootstrap, and how a second group that began by mistake gives way to the real one.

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
async fn no_group_is_bootstrapped_with_a_member_that_forbids_it() {
    for forbidding in [1, 3] {
        let mut group = Group::planned(3);
        for id in 1..=3 {
            group.start_with(id, |builder| builder.bootstrap_if(id != forbidding)).await.unwrap();
        }
        assert_error(&group.stopped(forbidding).await, ErrorKind::Invalid, "`bootstrap_if(false)`");
        assert_eq!(group[2].read(|_| ()).await.unwrap_err().kind(), ErrorKind::Unavailable);
        group.start_with(forbidding, Builder::bootstrap).await.unwrap();
        group.write(2, 1).await;
        group.check().await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_member_that_forbids_a_bootstrap_is_no_initial_member_even_while_it_keeps_waiting() {
    let mut group = Group::planned(3);
    // Member 3 can't rule out that member 2 has a group, so it keeps responding to member 1.
    group.network.disconnect(NodeId(2), NodeId(3));
    for id in 1..=3 {
        group.start_with(id, |builder| builder.bootstrap_if(id != 3)).await.unwrap();
    }
    pass(20_000).await;
    assert_eq!(group[1].read(|_| ()).await.unwrap_err().kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_member_that_forbids_a_bootstrap_can_be_added() {
    let mut group = Group::of(1).await;
    group.listed.push(2);
    group.start_with(2, |builder| builder.bootstrap_if(false)).await.unwrap();
    group[1].add_member(NodeId(2), "host:2").await.unwrap();
    group.write(2, 1).await;
    group.check().await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_restore_is_followed_by_no_empty_group() {
    let directory = tempfile::tempdir().unwrap();
    let missing = directory.path().join("backup");
    let mut alone = Group::planned(1);
    alone.start_with(1, |builder| builder.bootstrap_from(&missing)).await.unwrap_err();
    assert_error(&alone.start_with(1, Builder::bootstrap).await.unwrap_err(), ErrorKind::Invalid, "restore has failed");

    let mut three = Group::planned(3);
    three.start_with(2, |builder| builder.bootstrap_from(&missing)).await.unwrap_err();
    for id in 1..=3 {
        three.start(id).await.unwrap();
    }
    assert_error(&three.stopped(2).await, ErrorKind::Invalid, "restore has failed");
}

#[cfg(mutations)]
#[test]
fn each_injected_bug_of_a_bootstrap_is_noticed() {
    for (bug, test) in [
        ("ForbiddenBootstrapOfSeveral", no_group_is_bootstrapped_with_a_member_that_forbids_it as fn()),
        ("VetoHiddenFromPeers", a_member_that_forbids_a_bootstrap_is_no_initial_member_even_while_it_keeps_waiting),
        ("FailedRestoreForgotten", a_failed_restore_is_followed_by_no_empty_group),
    ] {
        crate::mutations::choose(Some(bug));
        let noticed = std::panic::catch_unwind(test);
        crate::mutations::choose(None);
        assert!(noticed.is_err(), "{bug}");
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
        assert_error(&group.stopped(1).await, ErrorKind::DataLost, "different data directory");
        group.isolate(1);
        assert_error(
            &group.start_with(1, Builder::bootstrap).await.unwrap_err(),
            ErrorKind::DataLost,
            "different data directory",
        );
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
