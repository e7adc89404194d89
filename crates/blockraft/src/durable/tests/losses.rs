//! Directories that are absent, or have lost a part.

use std::fs;

use blockraft_raft::{ErrorKind, NodeId};
use blockraft_raft_blocks::BlockNode;

use crate::durable::tests::group::{PAIR, TEXT, TestGroup, assert_has, create_alone, in_time, stop};

#[tokio::test]
async fn an_absent_or_empty_directory_is_not_opened() {
    let group = TestGroup::new();
    fs::create_dir(group.path(2)).unwrap();
    fs::create_dir_all(group.path(3).join("lost+found")).unwrap();
    for id in 1..=3 {
        let open = group.member(id).replace_lost_store().open();
        group.assert_refused(open, ErrorKind::Invalid, "that the volume is mounted").await;
    }
}

#[tokio::test]
async fn a_missing_part_is_refused_until_it_is_back() {
    let group = TestGroup::new();
    let cid = group.stopped_pair().await;
    let away = group.root.path().join("away");
    for (name, kind, advice) in [
        ("member", ErrorKind::Invalid, "no file `member`"),
        ("identity", ErrorKind::DataLost, "`identity` is missing"),
        ("log", ErrorKind::DataLost, "`log` is missing"),
        ("table", ErrorKind::DataLost, "`table` is missing"),
        ("store", ErrorKind::Failed, "`replace_lost_store`"),
    ] {
        let part = group.path(1).join(name);
        fs::rename(&part, &away).unwrap();
        group.assert_refused(group.member(1).open(), kind, advice).await;
        group.assert_refused(group.member(1).create(NodeId(1), PAIR), ErrorKind::Invalid, "empty directory").await;
        if fs::metadata(&away).unwrap().is_dir() {
            fs::create_dir_all(part.join("lost+found")).unwrap();
            group.assert_refused(group.member(1).open(), kind, advice).await;
            fs::remove_dir_all(&part).unwrap();
        }
        fs::rename(&away, &part).unwrap();
    }
    let nodes = group.open_pair().await;
    assert_has(&nodes[0], &cid).await;
    stop(nodes).await;
}

#[tokio::test]
async fn a_store_or_table_with_only_a_stray_file_is_not_created() {
    for (name, kind, advice) in
        [("store", ErrorKind::Failed, "`replace_lost_store`"), ("table", ErrorKind::DataLost, "`remove_member`")]
    {
        let group = TestGroup::new();
        group.member(1).create(NodeId(1), PAIR).await.unwrap().shutdown().await;
        let part = group.path(1).join(name);
        fs::remove_dir_all(&part).unwrap();
        fs::create_dir(&part).unwrap();
        fs::write(part.join("stray"), "file").unwrap();
        let error = group.member(1).open().await.unwrap_err();
        assert!(error.kind() == kind && error.to_string().contains(advice), "{error:?}");
        assert_eq!(fs::read_dir(&part).unwrap().count(), 1);
    }
}

#[tokio::test]
async fn a_damaged_record_or_identity_is_data_loss() {
    let group = TestGroup::new();
    group.member(1).create(NodeId(1), PAIR).await.unwrap().shutdown().await;
    for name in ["identity", "member"] {
        let path = group.path(1).join(name);
        let mut bytes = fs::read(&path).unwrap();
        bytes[22] ^= 1;
        fs::write(&path, bytes).unwrap();
        group.assert_refused(group.member(1).open(), ErrorKind::DataLost, &format!("`{name}` is damaged")).await;
    }
}

#[tokio::test]
async fn a_replaced_store_is_refilled_from_the_other_member() {
    let group = TestGroup::new();
    let cid = group.stopped_pair().await;
    fs::remove_dir_all(group.path(1).join("store")).unwrap();
    let one = group.member(1).replace_lost_store().open().await.unwrap();
    let two = group.member(2).replace_lost_store().open().await.unwrap();
    in_time(one.wait_for(|blocks| (blocks.missing_blocks() == Some(0)).then_some(()))).await.unwrap();
    stop([one, two]).await;

    let alone = group.member(1).configure(|builder| builder.force_recovery([NodeId(2)])).open().await.unwrap();
    assert_has(&alone, &cid).await;
    alone.shutdown().await;
}

#[tokio::test]
async fn a_store_that_outlived_its_member_gets_no_second_group() {
    let group = TestGroup::new();
    let node = create_alone(group.member(1), 1).await.unwrap();
    node.put(TEXT).await.unwrap();
    node.shutdown().await;
    fs::create_dir(group.path(2)).unwrap();
    fs::rename(group.path(1).join("store"), group.path(2).join("store")).unwrap();
    group.assert_refused(group.member(2).open(), ErrorKind::Invalid, "has no member").await;
    let error = create_alone(group.member(2), 1).await.unwrap_err();
    assert!(error.to_string().contains("belongs to an existing group"), "{error:?}");
}
