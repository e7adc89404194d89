//! MFS through several nodes at once.

use async_trait::async_trait;
use blockraft_blocks::{Block, Codec, HashCode, Multihash, PutOutcome};
use blockraft_catalog::{Label, MFS_PIN, ReferenceChange, ReferenceTarget};
use blockraft_files::mfs::{Change, CopySource, MfsStat, WriteOptions};
use blockraft_files::{BlockAccess, BlockAccessError, cat};
use blockraft_node::{Consistency, Node, PinOptions};
use blockraft_tests::{Cluster, TEST_TIMEOUT, settle, virtual_time};
use futures::TryStreamExt;
use futures::future::join_all;

#[derive(Clone, Copy)]
struct Blocks<'a>(&'a Node);

#[async_trait]
impl BlockAccess for Blocks<'_> {
    async fn put_blocks(&self, blocks: Vec<Block>) -> Result<Vec<PutOutcome>, BlockAccessError> {
        let written = self.0.put_many_once(blocks).await;
        Ok(written.into_iter().map(|written| written.map(|_| PutOutcome::Created).expect("put")).collect())
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BlockAccessError> {
        let found = self.0.get_many(names.to_vec(), Consistency::Linearizable).await.expect("read").value;
        Ok(found.into_iter().map(|found| found.expect("read")).collect())
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, BlockAccessError> {
        Ok(self.0.has_many(names, Consistency::Linearizable).await.expect("read").value)
    }
}

async fn write_byte(node: &Node, offset: u8) {
    let mfs = node.open_mfs().await.expect("opened");
    let blocks = Blocks(node);
    let mut options = WriteOptions::default();
    (options.offset, options.create, options.parents) = (offset.into(), true, true);
    let mut draft = mfs.draft(&blocks).await.expect("read");
    let written = draft.write("/shared/f".parse().expect("a path"), options, &[offset + 1][..]).await.expect("written");
    mfs.change(&blocks, &Change::Write(written)).await.expect("changed");
    mfs.close().await;
}

async fn write_byte_quickly(node: &Node, offset: u8) {
    let (path, mut options) = ("/shared/f".parse().expect("a path"), WriteOptions::default());
    (options.offset, options.create, options.parents) = (offset.into(), true, true);
    let mfs = node.mfs().sharing_commits(true);
    mfs.write(&Blocks(node), path, options, vec![offset + 1].into()).await.expect("written");
}

/// The copy of an identity CID takes the path of a large change.
async fn copy_pinning_first(node: &Node, name: u8) {
    let from =
        CopySource::Content(MfsStat::read(&Blocks(node), &"bafkqaaa".parse().expect("a CID")).await.expect("read"));
    let copy = Change::Copy { from, to: format!("/{name}").parse().expect("a path"), parents: false, force: false };
    node.mfs().change(&Blocks(node), &copy).await.expect("copied");
}

async fn pins(node: &Node) -> usize {
    node.all_pins(None, 100, Consistency::Linearizable).await.expect("read").value.items.len()
}

async fn until_pins(node: &Node, count: usize) {
    settle("the other pins are released", 3 * TEST_TIMEOUT, async || (pins(node).await == count).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_on_all_nodes_change_one_file_beside_collections_and_lose_no_byte() {
    let cluster = Cluster::start(3).await;
    // The first garbage collection of a cluster waits for all open imports.
    cluster.node(cluster.leader().await).sweep(None, 1000).await.expect("collected");
    let writer = async |(first, node): (u8, &Node)| {
        for offset in (first..60).step_by(3) {
            if offset % 4 == 0 {
                write_byte(node, offset).await;
                copy_pinning_first(node, offset).await;
            } else {
                write_byte_quickly(node, offset).await;
            }
            node.sweep(None, 1000).await.expect("collected");
        }
    };
    join_all((0..).zip(cluster.running()).map(writer)).await;
    for node in cluster.running() {
        let mfs = node.open_mfs().await.expect("opened");
        let blocks = Blocks(node);
        let draft = mfs.draft(&blocks).await.expect("read");
        let file = draft.stat(&"/shared/f".parse().expect("a path")).await.expect("there");
        let pieces: Vec<_> = cat(blocks, file.cid, 0..u64::MAX).try_collect().await.expect("whole");
        assert_eq!(pieces.concat(), Vec::from_iter(1..=60));
        assert_eq!(draft.stat(&"/".parse().expect("a path")).await.expect("there").links, 16);
        until_pins(node, 1).await;
    }
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn a_long_write_keeps_what_another_node_wrote_meanwhile() {
    let cluster = Cluster::start(3).await;
    let node = cluster.node(cluster.follower().await);
    let other = cluster.node(cluster.leader().await);
    write_byte(node, 0).await;
    let (mfs, blocks, mut options) = (node.open_mfs().await.expect("opened"), Blocks(node), WriteOptions::default());
    options.offset = 2;
    let mut draft = mfs.draft(&blocks).await.expect("read");
    let written =
        draft.write("/shared/f".parse().expect("a path"), options, &vec![9; 2 << 20][..]).await.expect("written");
    write_byte_quickly(other, 1).await;
    mfs.change(&blocks, &Change::Write(written)).await.expect("changed");
    let draft = mfs.draft(&blocks).await.expect("read");
    let file = draft.stat(&"/shared/f".parse().expect("a path")).await.expect("there");
    let pieces: Vec<_> = cat(blocks, file.cid, 0..3).try_collect().await.expect("whole");
    assert_eq!((pieces.concat(), file.size), (vec![1, 2, 9], 2 + (2 << 20)));
    mfs.close().await;
    cluster.stop().await;
}

#[tokio::test(crate = "virtual_time")]
async fn the_pin_and_the_commit_permit_of_a_dead_node_expire_and_the_root_pin_stays() {
    let mut cluster = Cluster::start(3).await;
    let dead = cluster.follower().await;
    let leader = cluster.leader().await;
    let node = cluster.node(dead);
    write_byte(node, 0).await;
    let unpublished = Block::hash(HashCode::Sha2_256, "a root that no reference names");
    node.put(unpublished.clone()).await.expect("put");
    node.pin_set().add(&unpublished.cid(Codec::RAW), &PinOptions::default().named(MFS_PIN)).await.expect("pinned");
    let name = Label::new("blockraft/files-queue").expect("short");
    let target = ReferenceTarget::of_record(&vec![dead]).ok();
    node.change_reference(ReferenceChange { name: name.clone(), expected: None, target }).await.expect("queued");
    cluster.crash(dead).await;

    let node = cluster.node(leader);
    write_byte(node, 1).await;
    until_pins(node, 1).await;
    assert_eq!(node.reference(name, Consistency::Linearizable).await.expect("read").value, None);
    let (_, removed) = node.sweep(None, 1000).await.expect("collected").value;
    let root = node.mfs_root().await.expect("read").expect("there");
    assert!(removed.contains(unpublished.multihash()) && !removed.contains(root.multihash().expect("stored")));
    cluster.stop().await;
}
