//! Other logs, stores, tables and logics.

use std::fs;

use blockraft_blocks_segment::{Options, SegmentStore};
use blockraft_flatfs::Flatfs;
use blockraft_log_file::FileLog;
use blockraft_log_redb::RedbLog;
use blockraft_raft::{ErrorKind, NodeId};
use blockraft_raft_blocks::{AttachedBlock, BlockNode, StateLogic, StateNode, Transaction};
use blockraft_table_redb::RedbTable;

use crate::durable::app::NoLogic;
use crate::durable::default_store::options_for_volume;
use crate::durable::member::DurableMember;
use crate::durable::tests::group::{LastText, PAIR, TEXT, TestGroup, assert_has, create_alone};

#[tokio::test]
async fn a_member_opens_only_with_the_parts_that_it_was_created_with() {
    let group = TestGroup::new();
    let flatfs = || group.member(1).with_store("flatfs", |path| Flatfs::open(path));
    let redb = || flatfs().with_table("redb", |path| RedbTable::open(path));
    let all = || -> DurableMember<NoLogic, Flatfs> { redb().with_log(RedbLog::opener()) };
    let node = create_alone(all(), 1).await.unwrap();
    let cid = node.put(TEXT).await.unwrap();
    node.shutdown().await;

    group.assert_refused(group.member(1).open(), ErrorKind::Invalid, "`flatfs`, not `segments`").await;
    group.assert_refused(flatfs().open(), ErrorKind::Invalid, "`redb`, not `lsm`").await;
    let error = redb().open().await.unwrap_err();
    assert!(error.to_string().contains("RedbLog"), "{error:?}");

    let migrating = redb().with_log(FileLog::migrating_from(RedbLog::opener()));
    for member in [all(), migrating, redb()] {
        let node = member.open().await.unwrap();
        assert_has(&node, &cid).await;
        node.shutdown().await;
    }
    fs::remove_dir_all(group.path(1).join("store")).unwrap();
    group.assert_refused(redb().open(), ErrorKind::Failed, "`store` is missing").await;
    fs::remove_file(group.path(1).join("table")).unwrap();
    group.assert_refused(redb().open(), ErrorKind::DataLost, "`table` is missing").await;
}

#[tokio::test]
async fn a_store_may_be_outside_the_directory() {
    let group = TestGroup::new();
    let member = || {
        let elsewhere = group.root.path().join("blocks");
        group.member(1).with_store("kubo", |_| Flatfs::open(elsewhere))
    };
    member().create(NodeId(1), PAIR).await.unwrap().shutdown().await;
    member().open().await.unwrap().shutdown().await;
}

#[tokio::test]
async fn a_kind_that_the_record_cannot_hold_is_refused() {
    let group = TestGroup::new();
    for kind in ["", "two words", "two\nlines", &"x".repeat(65)] {
        let member = group.member(1).with_store(kind, |path| Flatfs::open(path));
        group.assert_refused(member.create(NodeId(1), PAIR), ErrorKind::Invalid, "can't name a kind").await;
    }
}

#[tokio::test]
async fn a_state_can_be_added_but_not_dropped_or_swapped() {
    struct OtherLogic;

    impl StateLogic for OtherLogic {
        type Command = u64;
        type Reply = ();

        fn apply(_: &mut Transaction<'_>, _: u64, _: Vec<AttachedBlock>) {}
    }

    let group = TestGroup::new();
    let plain = create_alone(group.member(1), 1).await.unwrap();
    let cid = plain.put(TEXT).await.unwrap();
    plain.shutdown().await;
    let node = group.member(1).with_state::<LastText>().open().await.unwrap();
    node.execute("kept".to_owned()).await.unwrap();
    node.shutdown().await;

    assert_eq!(group.member(1).open().await.unwrap_err().kind(), ErrorKind::Unsupported);
    assert_eq!(group.member(1).with_state::<OtherLogic>().open().await.unwrap_err().kind(), ErrorKind::Unsupported);

    let node = group.member(1).with_state::<LastText>().open().await.unwrap();
    assert_eq!(node.read(|app| app.state().get("last")).await.unwrap().unwrap(), &b"kept"[..]);
    assert_eq!(node.get(&cid).await.unwrap().unwrap(), TEXT);
    node.shutdown().await;
}

#[test]
fn the_default_store_leaves_most_of_any_volume_for_blocks_and_can_compact_in_its_reserve() {
    for volume_bytes in (24..50).map(|bits| 1 << bits) {
        let options = options_for_volume(volume_bytes);
        assert!(options.reserve_bytes + options.extent_bytes < volume_bytes / 3);
        assert!(options.segment_bytes_max * 4 <= options.reserve_bytes);
    }
    assert_eq!(options_for_volume(0), options_for_volume(u64::MAX));
}

#[tokio::test]
async fn a_shutdown_closes_the_default_store_cleanly() {
    let group = TestGroup::new();
    group.stopped_pair().await;
    let store = SegmentStore::open_existing(group.path(1).join("store"), Options::default()).unwrap();
    assert_eq!((store.status().blocks, store.recovered().replayed_records), (1, 0));
}
