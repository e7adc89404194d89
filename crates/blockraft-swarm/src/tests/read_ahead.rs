//! CAR files that are whole, broken, silent, endless or unwanted, on a paused clock.

use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use blockraft_files::dag::car::CarEncoder;
use blockraft_files::dag::dag_cbor;
use blockraft_files::dag::value::Value;
use bytes::Bytes;
use futures::future::join_all;
use futures::{StreamExt, stream};
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::bitswap::wants::ReceivedBlock;
use crate::read_ahead::CarReadAhead;

pub(super) type Named = (Cid, Block);

pub(super) fn leaf(bytes: impl Into<Bytes>) -> Named {
    let block = Block::hash(HashCode::Sha2_256, bytes.into());
    (block.cid(Codec::RAW), block)
}

/// A new root, and behind it the blocks of its children, depth first.
pub(super) fn tree(children: impl IntoIterator<Item = Vec<Named>>) -> Vec<Named> {
    let children: Vec<_> = children.into_iter().collect();
    let links = children.iter().map(|child| Value::Link(Box::new(child[0].0.clone()))).collect();
    let root = Block::hash(HashCode::Sha2_256, dag_cbor::encode(&Value::List(links)).unwrap());
    [vec![(root.cid(Codec::DAG_CBOR), root)], children.concat()].concat()
}

pub(super) fn flat(leaves: u8, length: usize) -> Vec<Named> {
    tree((0..leaves).map(|number| vec![leaf(vec![number; length])]))
}

pub(super) fn car(blocks: &[Named]) -> Vec<Bytes> {
    let (mut encoder, header) = CarEncoder::begin(&[blocks[0].0.clone()]);
    [header]
        .into_iter()
        .chain(blocks.iter().flat_map(|(cid, block)| encoder.section(cid, block.bytes().clone())))
        .collect()
}

/// A gateway that responds to each request for a file with `parts`, and then stays silent.
struct Fixture {
    ahead: Arc<CarReadAhead>,
    parts: Vec<Bytes>,
    files: AtomicUsize,
    singles: AtomicUsize,
    bytes: Arc<AtomicUsize>,
}

impl Fixture {
    fn new(parts: Vec<Bytes>) -> Self {
        let (files, singles, bytes) = Default::default();
        Self { ahead: Arc::new(CarReadAhead::new(Arc::new(Semaphore::new(1 << 20)))), parts, files, singles, bytes }
    }

    async fn get(&self, (cid, block): &Named) {
        let ahead = Arc::clone(&self.ahead);
        let bytes = Arc::clone(&self.bytes);
        let begin = |file| {
            self.files.fetch_add(1, Ordering::Relaxed);
            let parts = stream::iter(self.parts.clone()).chain(stream::pending()).map(move |part| {
                bytes.fetch_add(part.len(), Ordering::Relaxed);
                part
            });
            tokio::spawn(async move { ahead.read(&file, parts).await });
            true
        };
        let alone = async {
            self.singles.fetch_add(1, Ordering::Relaxed);
            Ok::<_, ()>(ReceivedBlock { block: block.clone(), permit: None })
        };
        assert_eq!(self.ahead.get(cid, begin, alone).await.unwrap().block, *block);
    }

    /// Gets the blocks one after another, and returns the number of requests for files and for single blocks so far.
    async fn requests(&self, blocks: &[Named]) -> (usize, usize) {
        for block in blocks {
            self.get(block).await;
        }
        (self.files.load(Ordering::Relaxed), self.singles.load(Ordering::Relaxed))
    }
}

#[tokio::test(start_paused = true)]
async fn one_file_brings_all_below_the_root_but_begins_only_for_a_child() {
    let blocks = tree([flat(100, 1), tree([flat(40, 64 << 10)])]);
    let fixture = Fixture::new(car(&blocks));
    assert_eq!(fixture.requests(&blocks[..1]).await, (0, 1));
    assert_eq!(fixture.requests(&blocks[1..]).await, (1, 1));
}

#[tokio::test(start_paused = true)]
async fn blocks_behind_silence_or_wrong_bytes_come_alone() {
    let blocks = flat(10, 1);
    let mut wrong = blocks.clone();
    wrong[5].1 = leaf("wrong").1;
    for file in [&blocks[..5], &wrong] {
        let fixture = Fixture::new(car(file));
        let begun = Instant::now();
        fixture.get(&blocks[0]).await;
        join_all(blocks[1..].iter().map(|block| fixture.get(block))).await;
        assert_eq!(fixture.requests(&[]).await, (1, 7));
        assert!(begun.elapsed() < Duration::from_secs(3));
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_of_unwanted_foreign_or_repeated_blocks_is_not_read_to_its_end() {
    let blocks = flat(60, 64 << 10);
    for file in [blocks.clone(), vec![leaf(vec![99; 64 << 10]); 60], vec![blocks[1].clone(); 60]] {
        let fixture = Fixture::new(car(&file));
        let begun = Instant::now();
        assert_eq!(fixture.requests(&[blocks[0].clone(), blocks[60].clone()]).await, (1, 2));
        assert!(fixture.bytes.load(Ordering::Relaxed) < 40 << 16);
        assert!(begun.elapsed() < Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_gateway_without_files_is_soon_asked_for_none() {
    let chain = (0..19).fold(vec![leaf("end")], |below, _| tree([below]));
    assert_eq!(Fixture::new(vec![Bytes::from_static(b"\x01?")]).requests(&chain).await, (4, 20));
}
