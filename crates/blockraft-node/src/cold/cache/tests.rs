use std::sync::Arc;

use blockraft_catalog::batch::{BatchBuilder, BatchLimits};
use blockraft_catalog::cold::{Amount, ColdChange, ColdCommand, Pack, Stamp};
use blockraft_catalog::{Catalog, GraphCommand, Label, MemoryTable};
use blockraft_cold::{Folder, pack_key};
use blockraft_objects::{FaultyObjects, MemoryObjects, ObjectStore};
use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryHead, EntryKind, GroupId, LogIndex, Position, Term};
use bytes::Bytes;

use super::{BYTES_MAX, Cache, Packs, SPANS_MAX};

/// Four packs with the same bytes.
struct Bench {
    cache: Cache,
    store: FaultyObjects,
    folder: Folder,
    packs: Vec<Pack>,
    bytes: Bytes,
}

impl Bench {
    async fn new() -> Self {
        let (objects, packs) = (MemoryObjects::new(), packs());
        let bytes = Bytes::from((0..=250).collect::<Vec<u8>>().repeat(PACK_BYTES as usize / 251 + 1));
        for pack in &packs {
            objects.put(&format!("f/{}", pack_key(pack)), bytes.slice(..PACK_BYTES as usize)).await.unwrap();
        }
        let store = FaultyObjects::new(Arc::new(objects));
        let folder = Folder::create(Arc::new(store.clone()), "f".into()).await.unwrap();
        Self { cache: Cache::default(), store, folder, packs, bytes }
    }

    /// Whether the read needed no request of its own.
    async fn read(&self, pack: usize, offset: u64, length: u64) -> bool {
        let next = &|after| self.packs.iter().find(|pack| after < pack.id).copied();
        let packs = Packs { folder: &self.folder, next };
        let (bytes, is_hit) = self.cache.read(&packs, &self.packs[pack], offset..offset + length).await.unwrap();
        assert!(bytes == Some(self.bytes.slice(offset as usize..(offset + length) as usize)));
        let spans = self.cache.spans.lock();
        assert!(spans.bytes <= BYTES_MAX && spans.all.len() <= SPANS_MAX);
        is_hit
    }
}

fn packs() -> Vec<Pack> {
    let (genesis, mut batch) = (ChainDigest::from_bytes([0; 16]), BatchBuilder::new(BatchLimits::default()));
    let (length, written) = (PACK_BYTES as u32, Amount::default());
    let reserve = ColdChange::Reserve { nonce: 0, length, written, seen: Stamp::ZERO, time: 0 };
    let attach = [ColdChange::Propose(Label::default()), ColdChange::Attach(Stamp::of(LogIndex(1), 0))];
    for change in attach.into_iter().chain(vec![reserve; 4]) {
        batch.push_any(GraphCommand::Cold(ColdCommand { tier: 0, change })).unwrap();
    }
    let (body, position) = (batch.finish(), Position { term: Term(1), index: LogIndex(1) });
    let head = EntryHead::chained(genesis, position, EntryKind::Command, body.len() as u32, BodyDigest::of(&body));
    let mut catalog = Catalog::open(MemoryTable::new(), GroupId(0), genesis).unwrap();
    catalog.apply(&Entry { head, body }).unwrap();
    catalog.reader().packs(Stamp::ZERO, 4).unwrap()
}

#[tokio::test]
async fn a_run_of_blocks_is_read_ahead_in_few_requests_also_across_packs() {
    for length in [4 << 10, 256 << 10, 1 << 20] {
        let (bench, mut misses) = (Bench::new().await, 0);
        for pack in 0..4 {
            let mut offsets: Vec<u64> = (100..PACK_BYTES - length).step_by(length as usize + 40).collect();
            // Concurrent puts leave the blocks of a file slightly out of order.
            offsets.chunks_exact_mut(8).for_each(|group| group.swap(2, 6));
            for offset in offsets {
                misses += u32::from(!bench.read(pack, offset, length).await);
            }
        }
        assert!(misses <= 12 && bench.store.requests() <= 30, "{length}: {misses} of {}", bench.store.requests());
    }
}

#[tokio::test]
async fn scattered_reads_fetch_only_their_blocks() {
    let bench = Bench::new().await;
    for number in 0..200 {
        assert!(!bench.read(number as usize % 4, (number * 7_654_321) % (PACK_BYTES - 4_096), 4_096).await);
    }
    assert_eq!(bench.cache.spans.lock().bytes, 200 * 4_096);
}

#[tokio::test]
async fn a_failure_is_not_kept() {
    let bench = Bench::new().await;
    let packs = Packs { folder: &bench.folder, next: &|_| None };
    bench.store.cut_at(0, false);
    assert!(bench.cache.read(&packs, &bench.packs[0], 0..9).await.is_err());
    bench.store.cut_at(u64::MAX, false);
    assert!(!bench.read(0, 0, 9).await && bench.read(0, 0, 9).await);
}

#[tokio::test]
async fn a_failure_of_reading_ahead_fails_no_later_read() {
    let (bench, block) = (Bench::new().await, 1 << 20);
    for number in 0..4 {
        bench.read(0, number * block, block).await;
    }
    bench.store.cut_at(0, false);
    // The first use of a span begins the next ones.
    drop(
        bench
            .cache
            .read(&Packs { folder: &bench.folder, next: &|_| None }, &bench.packs[0], 4 * block..5 * block)
            .await,
    );
    let spans: Vec<_> = bench.cache.spans.lock().all.values().map(|span| span.bytes.clone()).collect();
    assert!(futures::future::join_all(spans).await.iter().any(Result::is_err), "a failed span is in the cache");
    bench.store.cut_at(u64::MAX, false);
    for number in 0..31 {
        bench.read(0, number * block, block).await;
    }
}

const PACK_BYTES: u64 = 32 << 20;
