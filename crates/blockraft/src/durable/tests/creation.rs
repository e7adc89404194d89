//! First starts, their interruptions, and restores.

use std::fs;
use std::io;
use std::sync::Arc;

use blockraft_raft::{ErrorKind, NodeId};
use blockraft_raft_blocks::BlockNode;
use blockraft_transport::Binding;
use blockraft_transport::network::endpoint::Endpoint;

use crate::durable::member::DurableMember;
use crate::durable::tests::group::{PAIR, TEXT, TestGroup, assert_has, create_alone, in_time, stop};

#[tokio::test]
async fn a_created_group_opens_again_right_after_its_shutdown() {
    let group = TestGroup::new();
    fs::create_dir_all(group.path(1).join("lost+found")).unwrap();
    fs::create_dir_all(group.path(2).join("store/lost+found")).unwrap();
    assert!(!group.member(1).is_created().await.unwrap());
    let (old_handles, cid) = group.pair().await;
    stop(old_handles.clone()).await;
    assert!(group.member(1).is_created().await.unwrap());

    let nodes = group.open_pair().await;
    for node in &nodes {
        assert_has(node, &cid).await;
    }
    assert!(fs::read_to_string(group.path(1).join("store/OWNER")).unwrap().contains("member 1"));
    stop(nodes).await;
}

#[tokio::test]
async fn a_used_directory_refuses_a_new_member() {
    let group = TestGroup::new();
    group.stopped_pair().await;
    for id in [1, 2] {
        let create = group.member(1).create(NodeId(id), PAIR);
        group.assert_refused(create, ErrorKind::Invalid, "already has member 1").await;
        let join = group.member(1).join(NodeId(id), PAIR);
        group.assert_refused(join, ErrorKind::Invalid, "start it with `open`").await;
    }
    fs::create_dir(group.path(3)).unwrap();
    fs::write(group.path(3).join("notes.txt"), "mine").unwrap();
    group.assert_refused(group.member(3).create(NodeId(1), PAIR), ErrorKind::Invalid, "`notes.txt`").await;
}

#[tokio::test]
async fn wrong_arguments_create_nothing() {
    let group = TestGroup::new();
    let invalid = ErrorKind::Invalid;
    group.assert_refused(group.member(1).create(NodeId(3), PAIR), invalid, "needs `3=host:port`").await;
    group.assert_refused(group.member(1).create(NodeId(1), "1=a"), invalid, "expected `id=host:port`").await;
    group.assert_refused(group.member(1).join(NodeId(1), "1=a:7000"), invalid, "current members").await;
    let moved = group.member(1).with_addresses("1=c:7000");
    group.assert_refused(moved.create(NodeId(1), PAIR), invalid, "is for `open`").await;
}

#[tokio::test]
async fn a_running_member_keeps_a_second_one_out() {
    let group = TestGroup::new();
    let (nodes, cid) = group.pair().await;
    let error = group.member(1).open().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains("a running member"), "{error:?}");
    assert_has(&nodes[0], &cid).await;
    stop(nodes).await;
}

#[tokio::test]
async fn members_that_stopped_before_the_bootstrap_continue_it() {
    let group = TestGroup::new();
    for id in [1, 2] {
        group.member(id).create(NodeId(id), PAIR).await.unwrap().shutdown().await;
    }
    let nodes = group.open_pair().await;
    assert_has(&nodes[1], &nodes[0].put(TEXT).await.unwrap()).await;
    stop(nodes).await;
}

#[tokio::test]
async fn joining_members_bootstrap_no_group_even_after_a_restart() {
    let group = TestGroup::new();
    for id in [1, 2] {
        group.member(id).join(NodeId(id), PAIR).await.unwrap().shutdown().await;
    }
    let nodes = group.open_pair().await;
    let first_to_stop = async {
        tokio::select! { reason = nodes[0].stopped() => reason, reason = nodes[1].stopped() => reason }
    };
    let reason = in_time(first_to_stop).await;
    assert!(reason.to_string().contains("no listed member has a group"), "{reason:?}");
    stop(nodes).await;
}

#[tokio::test]
async fn a_member_joins_after_a_restart_and_gets_the_blocks() {
    let group = TestGroup::new();
    let (nodes, cid) = group.pair().await;
    group.member(3).join(NodeId(3), format!("{PAIR},3=c:7000")).await.unwrap().shutdown().await;
    let three = group.member(3).open().await.unwrap();
    nodes[0].add_member(NodeId(3), "c:7000").await.unwrap();
    assert_has(&three, &cid).await;
    stop(nodes.into_iter().chain([three])).await;
}

#[tokio::test]
async fn a_failed_first_start_is_repeated_and_not_opened() {
    let group = TestGroup::new();
    let port_is_taken = |_: Binding| async { Err::<Arc<Endpoint>, _>(io::ErrorKind::AddrInUse.into()) };
    DurableMember::new(group.path(1), port_is_taken).create(NodeId(1), "1=typo:7000,2=b:7000").await.unwrap_err();
    assert!(!group.member(1).is_created().await.unwrap());
    group.assert_refused(group.member(1).open(), ErrorKind::Invalid, "repeat `create`").await;
    group.assert_refused(group.member(1).create(NodeId(2), PAIR), ErrorKind::Invalid, "with that id").await;
    stop(group.pair().await.0).await;
}

/// Builds the directory that a crash leaves after each step of `create`, from the files of a finished one.
#[tokio::test]
async fn a_creation_continues_after_a_crash_at_any_step() {
    let steps = ["lock", "member.new", "member-unfinished", "table", "store", "member", "log", "identity"];
    for done in 0..=steps.len() {
        let group = TestGroup::new();
        group.member(9).create(NodeId(1), PAIR).await.unwrap().shutdown().await;
        fs::create_dir(group.path(1)).unwrap();
        for name in &steps[..done] {
            let from = group.path(9).join(name);
            match *name {
                "member.new" | "member-unfinished" => fs::write(group.path(1).join(name), "").unwrap(),
                "member" => fs::rename(from, group.path(1).join("member-unfinished")).unwrap(),
                _ => fs::rename(from, group.path(1).join(name)).unwrap(),
            }
        }
        group.assert_refused(group.member(1).open(), ErrorKind::Invalid, "`create`").await;
        group.member(1).create(NodeId(1), PAIR).await.unwrap().shutdown().await;
        assert!(group.member(1).is_created().await.unwrap());
    }
}

#[tokio::test]
async fn a_member_that_got_its_group_before_a_crash_in_create_is_opened() {
    let group = TestGroup::new();
    let cid = group.stopped_pair().await;
    fs::rename(group.path(1).join("member"), group.path(1).join("member-unfinished")).unwrap();
    group.assert_refused(group.member(1).create(NodeId(1), PAIR), ErrorKind::Invalid, "`open`").await;
    let nodes = group.open_pair().await;
    assert_has(&nodes[0], &cid).await;
    assert!(group.path(1).join("member").try_exists().unwrap());
    stop(nodes).await;
}

#[tokio::test]
async fn a_backup_stays_out_of_the_directories_and_restores_a_group() {
    let group = TestGroup::new();
    let (nodes, cid) = group.pair().await;
    for name in ["member", "backup", "store/OWNER", "table/backup"] {
        assert_eq!(nodes[0].backup(group.path(1).join(name)).await.unwrap_err().kind(), ErrorKind::Invalid);
    }
    let backup = group.root.path().join("backup");
    nodes[0].backup(&backup).await.unwrap();
    stop(nodes).await;

    let restoring = |path| group.member(3).configure(|builder| builder.bootstrap_from(path));
    create_alone(restoring(group.root.path().join("typo")), 3).await.unwrap_err();
    group.assert_refused(group.member(3).open(), ErrorKind::Invalid, "repeat `create`").await;
    let error = create_alone(group.member(3), 3).await.unwrap_err();
    assert!(error.to_string().contains("a restore has failed here"), "{error:?}");
    create_alone(restoring(backup), 3).await.unwrap().shutdown().await;

    let restored = group.member(3).open().await.unwrap();
    assert_has(&restored, &cid).await;
    assert_eq!(restored.backup(group.path(1).join("member")).await.unwrap_err().kind(), ErrorKind::Invalid);
    restored.shutdown().await;
}
