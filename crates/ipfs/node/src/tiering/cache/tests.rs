use core::ops::Range;
use core::sync::atomic::{AtomicU64, Ordering::Relaxed};
use core::time::Duration;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_catalog::batch::{BatchBuilder, BatchLimits};
use blockraft_catalog::tiering::{BlockTotals, CommandPosition, PackRecord, TieringChange, TieringCommand};
use blockraft_catalog::{Catalog, DagCommand, Label, MemoryTable};
use blockraft_node_core::tiering::BucketPrefix;
use blockraft_objects::{ErrorKind, ObjectError, ObjectInfo, ObjectStore};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryKind, EntryMetadata, GroupId, LogIndex, Position, Term};
use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::{self, BoxStream};
use tokio::time::{Instant, sleep};

use super::BucketReadCache;

/// A bucket behind one line, which carries a KiB at a time. All times are virtual.
#[derive(Debug, Default)]
struct Line {
    /// Zero for a bucket that refuses.
    millis_per_kib: AtomicU64,
    line_lock: tokio::sync::Mutex<()>,
    requests: AtomicU64,
    bytes: AtomicU64,
}

#[async_trait]
impl ObjectStore for Line {
    async fn put(&self, _: &str, _: Bytes) -> Result<(), ObjectError> {
        Ok(())
    }

    async fn get(&self, key: &str, range: Range<u64>) -> Result<Bytes, ObjectError> {
        self.get_watched(key, range, &|_| ()).await
    }

    async fn get_watched(
        &self,
        _: &str,
        range: Range<u64>,
        progress: &(dyn Fn(usize) + Send + Sync),
    ) -> Result<Bytes, ObjectError> {
        self.requests.fetch_add(1, Relaxed);
        let bytes = content(range);
        for piece in bytes.chunks(1 << 10) {
            let _line_guard = self.line_lock.lock().await;
            match self.millis_per_kib.load(Relaxed) {
                0 => return Err(ObjectError::new(ErrorKind::Refused, "refused")),
                millis => sleep(Duration::from_millis(millis)).await,
            }
            self.bytes.fetch_add(piece.len() as u64, Relaxed);
            progress(piece.len());
        }
        Ok(bytes)
    }

    fn list(&self, _: &str) -> BoxStream<'static, Result<ObjectInfo, ObjectError>> {
        stream::empty().boxed()
    }

    async fn delete(&self, _: &str) -> Result<(), ObjectError> {
        Ok(())
    }
}

struct Bench {
    cache: Arc<BucketReadCache>,
    line: Arc<Line>,
    prefix: BucketPrefix,
    packs: Vec<PackRecord>,
}

impl Bench {
    async fn new(millis_per_kib: u64) -> Self {
        let line = Arc::new(Line { millis_per_kib: millis_per_kib.into(), ..Line::default() });
        let prefix = BucketPrefix::create(Arc::<Line>::clone(&line), "f".into()).await.unwrap();
        Self { cache: Arc::default(), line, prefix, packs: packs() }
    }

    /// Each pack has a thousand blocks.
    fn location(&self, number: u64) -> (PackRecord, Range<u64>) {
        let start = number % 1_000 * (BLOCK_BYTES + 40);
        (self.packs[number as usize / 1_000], start..start + BLOCK_BYTES)
    }

    /// Reads the blocks at once, and tells whether all came.
    async fn read(&self, numbers: impl IntoIterator<Item = u64>) -> bool {
        let reads = numbers.into_iter().map(|number| async move {
            let (pack, range) = self.location(number);
            let read = self.cache.read(&self.prefix, &pack, range.clone());
            let read = self.cache.while_moving(Instant::now() + TEST_TIMEOUT, TEST_TIMEOUT, read).await;
            matches!(read, Some(Ok((Some(bytes), _))) if bytes == content(range))
        });
        !join_all(reads).await.contains(&false)
    }

    fn read_ahead(&self, numbers: Range<u64>) -> Option<impl Sized> {
        self.cache.read_ahead(&self.prefix, numbers.map(|number| self.location(number)).collect())
    }

    /// The requests and the bytes, once all requests have had their time.
    async fn traffic(&self) -> (u64, u64) {
        sleep(100 * TEST_TIMEOUT).await;
        (self.line.requests.load(Relaxed), self.line.bytes.load(Relaxed))
    }
}

fn content(range: Range<u64>) -> Bytes {
    range.map(|offset| (offset % 251) as u8).collect()
}

fn packs() -> Vec<PackRecord> {
    let genesis = ChainDigest::from_bytes([0; 16]);
    let mut batch = BatchBuilder::new(BatchLimits::default());
    let length = PACK_BYTES as u32;
    let written = BlockTotals::default();
    let reserve = TieringChange::Reserve { nonce: 0, length, written, seen: CommandPosition::ZERO, time: 0 };
    let attach = [TieringChange::Propose(Label::default()), TieringChange::Attach(CommandPosition::of(LogIndex(1), 0))];
    for change in attach.into_iter().chain(vec![reserve; 4]) {
        batch.push(DagCommand::Cold(TieringCommand { tier: 0, change })).unwrap();
    }
    let body = batch.finish();
    let position = Position { term: Term(1), index: LogIndex(1) };
    let head = EntryMetadata::chained(genesis, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    let mut catalog = Catalog::open(MemoryTable::new(), GroupId(0), genesis).unwrap();
    catalog.apply(&[Entry { head, body }], |_| None).unwrap();
    catalog.reader().packs(CommandPosition::ZERO, 4).unwrap()
}

#[tokio::test(start_paused = true)]
async fn the_blocks_of_a_batch_take_one_request_per_run_and_nothing_else_is_fetched() {
    let bench = Bench::new(1).await;
    assert!(bench.read((992..1_008).rev().chain([5, 5])).await);
    assert_eq!(bench.traffic().await, (3, 17 * BLOCK_BYTES + 14 * 40));
}

#[tokio::test(start_paused = true)]
async fn the_neighbour_of_an_earlier_read_is_fetched_alone_and_once() {
    let bench = Bench::new(1).await;
    for number in (0..20).chain(0..20) {
        assert!(bench.read([number]).await);
    }
    assert_eq!(bench.traffic().await, (20, 20 * BLOCK_BYTES));
}

#[tokio::test(start_paused = true)]
async fn reads_outlast_a_slow_line_and_their_wait_for_a_permit_but_not_a_standstill() {
    let bench = Bench::new(1_000).await;
    let begun = Instant::now();
    assert!(bench.read((0..400).step_by(4)).await && begun.elapsed() > 10 * TEST_TIMEOUT);
    assert!(bench.read_ahead(500..516).is_none(), "awaited blocks get the whole of a slow line");

    let begun = Instant::now();
    let stall = async {
        sleep(2 * TEST_TIMEOUT).await;
        bench.line.millis_per_kib.store(1_000_000, Relaxed);
    };
    assert!(!tokio::join!(bench.read(500..516), stall).0);
    assert!((3 * TEST_TIMEOUT..4 * TEST_TIMEOUT).contains(&begun.elapsed()));
}

#[tokio::test(start_paused = true)]
async fn read_ahead_serves_its_reader_and_ends_with_it() {
    let bench = Bench::new(1).await;
    let _held = bench.read_ahead(0..16).unwrap();
    let fetched = bench.traffic().await;
    assert!(bench.read(0..16).await);
    assert_eq!([fetched, bench.traffic().await], [(1, 16 * BLOCK_BYTES + 15 * 40); 2]);

    let held = bench.read_ahead(16..32).unwrap();
    sleep(Duration::from_millis(3)).await;
    drop(held);
    let (requests, bytes) = bench.traffic().await;
    assert!(requests == 2 && bytes <= fetched.1 + BLOCK_BYTES, "{requests} requests, {bytes} bytes");
}

#[tokio::test(start_paused = true)]
async fn a_failure_fails_no_later_read() {
    let bench = Bench::new(0).await;
    let _held = bench.read_ahead(0..4).unwrap();
    assert!(!bench.read([9]).await);
    assert_eq!(bench.traffic().await, (2, 0));
    bench.line.millis_per_kib.store(1, Relaxed);
    assert!(bench.read(0..10).await);
}

#[tokio::test(start_paused = true)]
async fn one_request_to_a_silent_bucket_outlives_its_reader() {
    let bench = Bench::new(20_000).await;
    bench.cache.note_silence(0);
    assert!(!bench.read([0, 9]).await && bench.cache.is_silent(0));
    assert_eq!(bench.traffic().await, (2, BLOCK_BYTES));
    assert!(!bench.cache.is_silent(BLOCK_BYTES));
}

const PACK_BYTES: u64 = 32 << 20;

const BLOCK_BYTES: u64 = 4 << 10;

const TEST_TIMEOUT: Duration = Duration::from_secs(8);
