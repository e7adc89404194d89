//! What an owner pays for an upload, however it ends.

use core::time::Duration;

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_catalog::{Owner, OwnerUpdate};
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_protocol::client::PinOptions;

use super::{Upload, UploadKind};
use crate::account::QuotaAccount;
use crate::node::Node;
use crate::node::gc::UnchargedBytesLevel;
use crate::pins::dag::tests::{block, single_node};
use crate::testing::settle::until;
use crate::testing::virtual_time;

fn alice() -> Owner {
    Owner::new("alice").unwrap()
}

async fn node() -> Node {
    let (node, mut update) = (single_node(Duration::from_secs(8)).await, OwnerUpdate::default());
    update.quota = Some(Some(10_000));
    node.set_owner(None, alice(), update).await.unwrap();
    node
}

async fn upload(node: &Node, kind: UploadKind, blocks: Vec<Block>) -> Upload {
    let upload = Upload::new(node.pin_set().of_owner(alice()), Some(QuotaAccount::of_owner(node, alice())), kind);
    upload.put_blocks(blocks).await.unwrap();
    upload
}

async fn finish(upload: Upload) -> Result<(), BlockAccessError> {
    upload.finish(Ok(())).await
}

async fn charged(node: &Node) -> u64 {
    node.owner(&alice(), Consistency::Linearizable).await.unwrap().value.unwrap().usage.uploaded_blocks
}

/// Leaves the charges and the import behind, as a crash does.
fn crash(mut upload: Upload) {
    upload.account = None;
    upload.keeping.get().unwrap().import().let_expire();
}

#[tokio::test(crate = "virtual_time")]
async fn a_crashed_upload_is_refunded_when_its_import_expires_and_other_uploads_are_not() {
    let node = node().await;
    let older = upload(&node, UploadKind::Unpinned, vec![block(1), block(2)]).await;
    finish(upload(&node, UploadKind::Unpinned, vec![block(3), block(4)]).await).await.unwrap();
    finish(upload(&node, UploadKind::Unpinned, vec![block(5)]).await).await.unwrap();
    let crashed = upload(&node, UploadKind::Unpinned, (2..8).map(block).collect()).await;
    assert_eq!(charged(&node).await, 7);
    crash(crashed);
    until(async || charged(&node).await == 5).await;
    drop(older);
    until(async || node.imports().await.unwrap().value.is_empty()).await;
    assert_eq!(charged(&node).await, 3);
}

#[tokio::test(crate = "virtual_time")]
async fn blocks_outside_the_pins_are_acknowledged() {
    let node = node().await;
    let partly = upload(&node, UploadKind::PartlyPinned, vec![block(1), block(2)]).await;
    partly.pin(vec![block(1).cid(Codec::RAW)], &PinOptions::default()).await.unwrap().unwrap();
    finish(partly).await.unwrap();
    crash(upload(&node, UploadKind::PartlyPinned, vec![block(3)]).await);
    until(async || charged(&node).await == 1).await;
    assert_eq!(node.owner_garbage_bytes(&alice()).await.unwrap(), 300);
}

#[tokio::test(crate = "virtual_time")]
async fn an_upload_of_many_blocks_fails_and_is_refunded_if_its_import_has_ended() {
    let node = node().await;
    let blocks = (0..1_100_u16).map(|number| Block::hash(HashCode::Blake3, number.to_be_bytes().to_vec()));
    let late = upload(&node, UploadKind::Unpinned, blocks.collect()).await;
    node.end_import(late.keeping.get().unwrap().import().id).await.unwrap();
    finish(late).await.unwrap_err();
    assert_eq!(charged(&node).await, 0);
}

#[tokio::test(crate = "virtual_time")]
async fn delayed_garbage_is_over_the_limit_only_beyond_sixteen_quotas_and_the_shared_allowance() {
    let (node, mut update) = (node().await, OwnerUpdate::default());
    update.quota = Some(Some(1_200));
    node.set_owner(None, alice(), update).await.unwrap();
    let _foreign = node.open_import().await.unwrap();
    let owner = alice();
    for quotas in 0..17 {
        assert_ne!(node.waste_level(&owner, 0).await.unwrap(), UnchargedBytesLevel::GarbageOverLimit);
        let failed = upload(&node, UploadKind::Unpinned, (4 * quotas..4 * quotas + 4).map(block).collect()).await;
        failed.finish::<(), _>(Err(BlockAccessError::new("reading", core::fmt::Error))).await.unwrap_err();
    }
    assert_eq!(charged(&node).await, 0);
    assert_eq!(node.waste_level(&owner, 17 * 1_200).await.unwrap(), UnchargedBytesLevel::High);
    assert_eq!(node.waste_level(&owner, 17 * 1_200 - 1).await.unwrap(), UnchargedBytesLevel::GarbageOverLimit);
    finish(upload(&node, UploadKind::Unpinned, vec![block(100)]).await).await.unwrap();
}
