//! Adopted blocks at and above the size that fits into a transfer.

use blockraft_raft::App;
use blockraft_transport::limits::BULK_BODY_BYTES_MAX;
use bytes::Bytes;
use cid::Cid;

use crate::calls::BlockNode;
use crate::cid_blocks::key;
use crate::cid_command::cid_of;
use crate::fetch_protocol::BLOCK_BYTES_MAX;
use crate::tests::cids::with;
use crate::tests::group::{Group, assert_says, soon};
use crate::tests::store::{Change, RAW, cid, data};

fn zeros(length: usize) -> (Cid, Bytes) {
    let bytes = Bytes::from(vec![0; length]);
    (cid_of(RAW, &bytes), bytes)
}

#[test]
fn the_largest_block_fills_a_transfer_of_its_own() {
    let (mut blocks, store) = with([1]);
    let (large, bytes) = zeros(BLOCK_BYTES_MAX);
    store.overwrite(&large, Some(bytes));
    blocks.apply(Change::adopt(large, None));
    let respond = |cids: [Cid; 2]| blocks.0.respond(&postcard::to_vec(&cids.map(|cid| key(&cid))[..]).unwrap());
    assert_eq!(respond([cid(1), large]), b"\x01\x01\x011"[..]);
    assert_eq!(respond([large, cid(1)]).len(), BULK_BODY_BYTES_MAX);
}

#[tokio::test(start_paused = true)]
async fn an_oversized_block_is_not_adopted_and_holds_up_no_repair_if_it_is_listed() {
    let mut group = Group::of(2, 0).await;
    let (large, bytes) = zeros(BLOCK_BYTES_MAX + 1);
    group.store(1).replace(with(0..6).1.blocks());
    group.store(1).overwrite(&large, Some(bytes));
    let error = soon(group[1].adopt([large, cid(0)].map(Ok))).await.unwrap_err();
    assert_says(&error, &format!("adopted 1 new blocks, but skipped 1: block {large} has 67108859 bytes"));
    group.store(2).assert_holds([0]);

    // Release 0.6.0 lists such a block.
    group[1].append_entries((1..6).map(cid).chain([large]).map(|cid| Change::adopt(cid, None))).await.unwrap();
    group.until_missing(2, 1).await;
    group.store(2).assert_holds(0..6);
    assert_eq!(group.get(2, 5).await.unwrap(), Some(data(5)));
    assert!(soon(group[2].get(&large)).await.is_err());
    assert_eq!(group[2].read(|blocks| blocks.0.view().report().health.lost).await.unwrap(), 0);
}
