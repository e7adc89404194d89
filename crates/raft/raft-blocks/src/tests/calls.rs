//! The calls of `BlockNode`.

use blockraft_raft::ErrorKind;
use bytes::Bytes;

use crate::calls::BlockNode;
use crate::cid_command::cid_of;
use crate::error::BlockError;
use crate::tests::group::{Group, assert_says, pass, soon};
use crate::tests::store::{RAW, cid, data};

#[tokio::test(start_paused = true)]
async fn one_call_puts_gets_or_deletes_more_than_fits_an_entry() {
    let group = Group::of(2, 0).await;
    let hello = group[1].put("hello world").await.unwrap();
    assert_eq!(hello.to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
    let large = [1, 2].map(|byte| Bytes::from(vec![byte; 3 << 20])).map(|bytes| (cid_of(RAW, &bytes), bytes));
    let blocks = Vec::from_iter((0..1_100).map(|number| (cid(number), data(number))).chain(large));
    assert_eq!(group[1].put_many(blocks.clone()).await.unwrap(), 1_102);
    let cids = Vec::from_iter(blocks.iter().map(|(cid, _)| *cid));
    assert!(group[2].get_many(&cids).await.unwrap().into_iter().eq(blocks.into_iter().map(|(_, bytes)| Some(bytes))));
    assert_eq!(group[2].delete_many(cids).await.unwrap(), 1_102);
    assert_eq!(
        [group[1].get(&cid(0)).await.unwrap(), group[1].get(&hello).await.unwrap()],
        [None, Some("hello world".into())]
    );
}

#[tokio::test(start_paused = true)]
async fn a_wrong_or_oversized_block_is_an_error() {
    let group = Group::of(1, 0).await;
    assert_says(
        &group[1].put_many([(cid(1), data(2))]).await.unwrap_err(),
        &format!("block {}: the bytes don't match", cid(1)),
    );
    let refused = group[1].put(vec![0; 4 << 20]).await;
    assert!(matches!(refused, Err(BlockError::Raft(error)) if error.kind() == ErrorKind::TooLarge));
}

#[tokio::test(start_paused = true)]
pub(super) async fn a_block_that_the_store_rejects_is_neither_put_nor_adopted() {
    let mut group = Group::of(3, 0).await;
    (1..=3).for_each(|id| group.store(id).0.lock().block_bytes_max = Some(100));
    let bytes = Bytes::from(vec![7; 101]);
    let large = cid_of(RAW, &bytes);
    let refusal = group[1].put(bytes.clone()).await.unwrap_err();
    assert!(matches!(&refusal, BlockError::Raft(error) if error.kind() == ErrorKind::Invalid));
    assert_says(&refusal, "the value is too large");
    assert_says(&group[2].put_many([(large, bytes.clone())]).await.unwrap_err(), "the value is too large");
    group.store(3).overwrite(&large, Some(bytes));
    assert!(group[3].adopt([Ok(large)]).await.unwrap_err().partial_adoption().is_some());

    let small = group[1].put(vec![7; 100]).await.unwrap();
    for id in 1..=3 {
        assert_eq!(group[id].get_many(&[large, small]).await.unwrap(), [None, Some(vec![7; 100].into())]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_import_outlasts_a_lost_quorum_but_not_for_ever() {
    let mut group = Group::of(2, 0).await;
    let node = group[1].clone();
    group.crash(2).await;
    let import = tokio::spawn(async move { node.put_many([(cid(1), data(1))]).await });
    pass(15_000).await;
    group.start(2).await;
    soon(import).await.unwrap().unwrap();
    group.until_holds(1, [1]).await;
    group.crash(2).await;
    assert!(soon(group[1].put_many([(cid(2), data(2))])).await.is_err());
}
