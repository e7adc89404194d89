//! Application versions guard a rolling upgrade.

use blockraft_types::NodeId;

use crate::error::{Error, ErrorKind};
use crate::message::Message;
use crate::tests::group::{Group, assert_error, pass};
use crate::tests::list::Command;

async fn deploy(group: &mut Group, id: u64, version: u32) -> Result<(), Error> {
    if group.nodes.contains_key(&id) {
        group.crash(id).await;
    }
    group.host(id).lock().app_version = version;
    group.start(id).await
}

async fn deploy_all(mut group: Group, version: u32) -> Group {
    for id in group.listed.clone() {
        deploy(&mut group, id, version).await.unwrap();
    }
    group
}

async fn assert_refused(group: &Group, at: u64, version: u32, words: &str) {
    assert_error(&group[at].append_entry(Command::Since(version)).await.unwrap_err(), ErrorKind::Unsupported, words);
}

#[tokio::test(start_paused = true)]
async fn a_new_group_accepts_its_version_at_once_and_no_higher_one() {
    for size in [1, 3] {
        let group = deploy_all(Group::planned(size), 2).await;
        group[size].append_entry(Command::Since(2)).await.unwrap();
        assert_refused(&group, 1, 3, "this member runs version 2").await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_is_refused_until_every_voter_and_learner_is_upgraded() {
    let mut group = Group::of(3).await;
    group.start(4).await.unwrap();
    group[1].add_learner(NodeId(4), "host:4").await.unwrap();
    for id in 1..=3 {
        deploy(&mut group, id, 1).await.unwrap();
        pass(1_000).await;
        assert_refused(&group, 1, 1, &format!("but member {} runs version 0", id + 1)).await;
        group.write(id, 1).await;
    }
    deploy(&mut group, 4, 2).await.unwrap();
    group[4].append_entry(Command::Since(1)).await.unwrap();
    group.check().await;
    assert!(group.nodes.values().all(|node| node.group_version() == 1));
}

#[tokio::test(start_paused = true)]
async fn a_member_that_is_down_holds_the_version_back_until_it_is_removed() {
    let mut group = Group::of(3).await;
    for id in [1, 3] {
        deploy(&mut group, id, 1).await.unwrap();
    }
    pass(1_000).await;
    group.crash(3).await;
    deploy(&mut group, 2, 1).await.unwrap();
    assert_refused(&group, 1, 1, "but member 3 is unreachable").await;
    group[1].remove_member(NodeId(3)).await.unwrap();
    group[1].append_entry(Command::Since(1)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_member_that_sends_no_status_counts_as_version_zero() {
    let group = Group::of(2).await;
    group.traffic.lock().drops = Some(|message| matches!(message, Message::Status(_)));
    assert_refused(&deploy_all(group, 1).await, 1, 1, "member 2 runs version 0").await;
}

#[tokio::test(start_paused = true)]
async fn the_version_survives_restarts_without_a_minority_and_stops_a_downgrade() {
    let mut group = deploy_all(Group::planned(3), 2).await;
    pass(2_000).await;
    for id in 1..=3 {
        group.crash(id).await;
    }
    assert_error(&deploy(&mut group, 3, 1).await.unwrap_err(), ErrorKind::Unsupported, "version 2 or later");
    for id in [2, 3] {
        group.storages[&id].open().0.replace("group-version", b"damaged").unwrap();
    }
    group.start(1).await.unwrap();
    group.start(2).await.unwrap();
    group[2].append_entry(Command::Since(2)).await.unwrap();
    let reason = match group.start(3).await {
        Ok(()) => group.stopped(3).await,
        Err(reason) => reason,
    };
    assert_error(&reason, ErrorKind::Unsupported, "version 2 or later");
    deploy(&mut group, 3, 2).await.unwrap();
    group.write(3, 1).await;
}

#[tokio::test(start_paused = true)]
async fn a_newcomer_below_the_group_version_is_not_added() {
    let mut group = deploy_all(Group::planned(1), 2).await;
    for version in [0, 1] {
        deploy(&mut group, 2, version).await.unwrap();
        let id = NodeId(2);
        let words = format!("member 2 runs application version {version}");
        assert_error(&group[1].add_member(id, "host:2").await.unwrap_err(), ErrorKind::Unsupported, &words);
        assert_error(&group[1].add_learner(id, "host:2").await.unwrap_err(), ErrorKind::Unsupported, &words);
        assert_eq!(group[1].peers(), []);
    }
    deploy(&mut group, 2, 2).await.unwrap();
    group[1].add_member(NodeId(2), "host:2").await.unwrap();
    group[2].append_entry(Command::Since(2)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_newcomer_whose_version_does_not_arrive_in_time_is_not_called_outdated() {
    let mut group = Group::planned(1);
    group.config.request_timeout = core::time::Duration::from_millis(500);
    let mut group = deploy_all(group, 2).await;
    group.traffic.lock().drops = Some(|message| matches!(message, Message::Waiting { .. }));
    deploy(&mut group, 2, 2).await.unwrap();
    let error = group[1].add_member(NodeId(2), "host:2").await.unwrap_err();
    assert_error(&error, ErrorKind::Unavailable, "hasn't stated its application version");
    group.traffic.lock().drops = None;
    group[1].add_member(NodeId(2), "host:2").await.unwrap();
}
