//! Long work leaves the runtime's thread. No clock is read: such work can't end while the only blocking thread is busy.

use std::future::{pending, ready};
use std::pin::pin;
use std::sync::mpsc;

use blockraft_blocks::{Block, Codec, HashCode};
use futures::poll;
use tokio::runtime::Builder;
use tokio::sync::Semaphore;
use tokio::task::{spawn_blocking, yield_now};

use crate::access::DiscardingBlockAccess;
use crate::add::add;
use crate::dag::car::{CarEncoder, CarOptions};
use crate::dag::file::FileBuilder;
use crate::dag::profile::UnixFsProfile;
use crate::decoding::{decode_offloaded, decoding_cost};
use crate::hashing::{HashJobSize, HashQueue, PendingInputRead, UploadEvent};
use crate::import::{ImportError, import};
use crate::tests::store::{SMALL, run};
use crate::tree::{TreeBuilder, TreeOptions};
use crate::writing::{BlockSink, write};

#[test]
fn long_files_and_tiny_chunks_are_hashed_on_another_thread() {
    let file =
        async |bytes, profile| drop(add(&DiscardingBlockAccess, &vec![7; bytes][..], profile, &|_| {}).await.unwrap());
    assert!(needs_blocking_thread(file(1 << 20, UnixFsProfile::default())));
    assert!(needs_blocking_thread(file(1_000, SMALL)));
    assert!(!needs_blocking_thread(file(1_000, UnixFsProfile::default())), "the control runs in place");
}

#[test]
fn large_directories_are_built_on_another_thread() {
    let dir = async |entries| {
        let produce = async |sink: BlockSink| drop(filled(&sink, entries).await.finish().await.unwrap());
        write(&DiscardingBlockAccess, &|_| {}, produce).await.unwrap();
    };
    assert!(needs_blocking_thread(dir(500)));
    assert!(!needs_blocking_thread(dir(2)), "the control runs in place");
}

#[test]
fn large_blocks_are_decoded_on_another_thread_unless_they_are_leaves() {
    let is_aside = |codec, block: &[u8]| needs_blocking_thread(decode_offloaded(decoding_cost(codec, block), || ()));
    // A data field of 65,536 bytes.
    let leaf = [&[0x0a_u8, 0x80, 0x80, 0x04][..], &vec![7; 1 << 16][..]].concat();
    assert!(is_aside(Codec::DAG_CBOR, &leaf));
    assert!(is_aside(Codec::DAG_PB, &leaf.repeat(2)));
    assert!(!is_aside(Codec::DAG_PB, &leaf) && !is_aside(Codec::RAW, &leaf) && !is_aside(Codec::DAG_CBOR, &[0]));
}

#[test]
fn other_tasks_run_between_insertions() {
    let yields = |entries| {
        let produce = async |sink: BlockSink| poll!(Box::pin(filled(&sink, entries))).is_pending();
        run(write(&DiscardingBlockAccess, &|_| {}, produce)).unwrap().0
    };
    assert_eq!((yields(2), yields(100)), (false, true));
}

#[tokio::test]
async fn pieces_are_hashed_at_once_within_the_budget_and_keep_their_order() {
    static BUDGET: Semaphore = Semaphore::const_new(1 << 20);
    let mut hashing = HashQueue::within(&BUDGET);
    let size = HashJobSize { bytes: 1 << 20, blocks: 1 };
    let (release, released) = mpsc::channel::<()>();
    let (end, ended) = tokio::sync::oneshot::channel();
    hashing.push(size, move || released.recv().map_or(0, |()| 1));
    assert_eq!(hashing.next_or(&mut PendingInputRead::new(ready(()))).await, UploadEvent::Read(()));
    hashing.push(size, move || end.send(()).map_or(0, |()| 2));
    let mut reading = PendingInputRead::new(ready(()));
    assert!(poll!(Box::pin(hashing.next_or(&mut reading))).is_pending(), "the budget is used up");
    ended.await.unwrap();
    release.send(()).unwrap();
    for job in [1, 2] {
        assert_eq!(hashing.next_or(&mut PendingInputRead::new(pending::<()>())).await, UploadEvent::Hashed(job));
    }
    assert_eq!(BUDGET.available_permits(), 1 << 20);
}

#[tokio::test]
async fn a_file_that_is_hashed_on_several_threads_keeps_its_cid() {
    let bytes: Vec<u8> = (0..4_100 * SMALL.chunk_bytes + 1).map(|n| (n % 251) as u8).collect();
    let mut builder = FileBuilder::new(SMALL);
    builder.push(bytes.clone());
    assert_eq!(add(&DiscardingBlockAccess, &bytes[..], SMALL, &|_| {}).await.unwrap().cid, builder.finish().cid);
}

#[test]
fn an_import_hashes_on_other_threads_and_reports_the_first_error_in_the_file() {
    let blocks: Vec<_> = (0..5).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 1 << 20])).collect();
    let (mut encoder, header) = CarEncoder::begin(&[]);
    let mut car = header.to_vec();
    for block in &blocks {
        encoder
            .section(&block.cid(Codec::RAW), blocks[0].bytes().clone())
            .iter()
            .for_each(|it| car.extend_from_slice(it));
    }
    car.pop();
    assert!(needs_blocking_thread(async {
        let error = import(&DiscardingBlockAccess, &car[..], CarOptions::default(), &|_| {}).await.unwrap_err();
        assert!(matches!(&error, ImportError::Verify(wrong) if *wrong.cid == blocks[1].cid(Codec::RAW)), "{error}");
    }));
}

#[tokio::test]
async fn a_read_that_has_begun_continues_while_the_store_is_busy() {
    static BUDGET: Semaphore = Semaphore::const_new(0);
    let (sender, receiver) = tokio::sync::mpsc::unbounded_channel();
    let mut reading = PendingInputRead::new(Box::pin(async {
        yield_now().await;
        sender.send(()).unwrap();
    }));
    let mut hashing = HashQueue::<()>::within(&BUDGET);
    assert!(poll!(Box::pin(hashing.next_or(&mut reading))).is_pending());
    assert!(poll!(Box::pin(reading.during(pending::<()>()))).is_pending());
    assert_eq!(receiver.len(), 1);
    assert_eq!(hashing.next_or(&mut reading).await, UploadEvent::Read(()));
}

async fn filled(sink: &BlockSink, entries: usize) -> TreeBuilder<'_> {
    let mut tree = TreeBuilder::new(sink, TreeOptions::default());
    for number in 0..entries {
        tree.insert_directory(format!("top/{number}").into()).await.unwrap();
    }
    tree
}

fn needs_blocking_thread(work: impl Future<Output = ()>) -> bool {
    Builder::new_current_thread().max_blocking_threads(1).build().unwrap().block_on(async {
        let (release, released) = mpsc::channel::<()>();
        spawn_blocking(move || released.recv());
        let mut work = pin!(work);
        for _ in 0..2_000 {
            if poll!(&mut work).is_ready() {
                return false;
            }
            yield_now().await;
        }
        drop(release);
        work.await;
        true
    })
}
