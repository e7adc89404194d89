//! How long compaction keeps writes waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use blockraft_blocks::{Block, HashCode, Lookup};
use blockraft_table::table::{FlushError, Pair, ReadError, WriteError};
use blockraft_table::{KeyRange, Table, View, WriteBatch};

use crate::{CompactionThreshold, MemoryDisk, MemoryTable, Options, Segments, Write, Written};

/// Counts look-ups.
#[derive(Debug, Default)]
struct Counting {
    table: MemoryTable,
    looked_up: AtomicUsize,
}

impl Table for Counting {
    fn view(&self) -> Box<dyn View + '_> {
        Box::new(CountingView { view: self.table.view(), looked_up: &self.looked_up })
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.table.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.table.flush()
    }
}

/// `Table::get` and `View::get_many` default to this view's `get`, so every look-up is counted.
struct CountingView<'a> {
    view: Box<dyn View + 'a>,
    looked_up: &'a AtomicUsize,
}

impl View for CountingView<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, ReadError> {
        self.looked_up.fetch_add(1, Ordering::Relaxed);
        self.view.get(key)
    }

    fn scan(&self, range: KeyRange<'_>, limit: usize) -> Result<Vec<Pair>, ReadError> {
        self.view.scan(range, limit)
    }
}

#[test]
fn a_put_waits_for_a_thousand_records_at_most_while_a_dead_segment_is_compacted() {
    let table = Arc::new(Counting::default());
    let options = Options { reserve_bytes: 0, ..Options::default() };
    let mut segments = Segments::open(Arc::new(MemoryDisk::new(1)), table.clone(), options).unwrap();
    let block = |n: u32| Block::hash(HashCode::Blake3, n.to_le_bytes().to_vec());
    let blocks: Vec<Block> = (0..65_536).map(block).collect();
    let puts: Vec<Write> = blocks.iter().cloned().map(Write::Put).collect();
    segments.write(&puts).unwrap();
    let deletes: Vec<Write> = blocks.iter().map(|block| Write::Delete(*block.multihash())).collect();
    segments.write(&deletes).unwrap();
    assert_eq!(segments.status().blocks, 0);

    let mut rounds = 0;
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        let before = table.looked_up.load(Ordering::Relaxed);
        segments.compact(CompactionThreshold::Lazy).unwrap();
        let looked_up = table.looked_up.load(Ordering::Relaxed) - before;
        assert!(looked_up <= 1_024, "a put would have waited for {looked_up} look-ups");
        // The waiting put.
        assert_eq!(segments.write(&[Write::Put(block(1_000_000 + rounds))]).unwrap(), [Written::Created]);
        rounds += 1;
    }
    assert!(rounds >= 64, "{rounds}");
    assert!(segments.status().segments_removed >= 1);
    for n in 0..rounds {
        let kept = block(1_000_000 + n);
        assert_eq!(segments.reader().get(kept.multihash()).unwrap(), Lookup::Present(kept));
    }
}

#[test]
fn the_work_of_batches_and_steps_does_not_grow_with_the_number_of_segments() {
    let ranks_computed = |sealed: u32| {
        let mut segments = super::open(&MemoryDisk::new(1), &MemoryTable::new()).unwrap();
        let block = |n: u32| Block::hash(HashCode::Blake3, n.to_le_bytes().to_vec());
        segments.write(&(0..16 * sealed).map(|n| Write::Put(block(n))).collect::<Vec<_>>()).unwrap();
        *segments.space.ranks_computed.lock() = 0;
        for n in 0..48 {
            segments.write(&[Write::Delete(*block(n).multihash())]).unwrap();
            segments.compact(CompactionThreshold::Lazy).unwrap();
        }
        assert!(segments.status().segments_removed >= 3);
        assert_eq!(
            segments.status().live_bytes,
            segments.space.usages().values().map(|usage| usage.live_bytes).sum::<u64>()
        );
        assert_eq!(segments.space.sealed_bytes(), segments.space.sealed().values().sum::<u64>());
        *segments.space.ranks_computed.lock()
    };
    assert_eq!(ranks_computed(200), ranks_computed(10));
}

#[test]
fn the_space_of_many_deleted_blocks_comes_back_before_their_segment_is_full() {
    let options = Options { reserve_bytes: 0, ..Options::default() };
    let mut segments = Segments::open(Arc::new(MemoryDisk::new(1)), Arc::new(MemoryTable::new()), options).unwrap();
    let blocks = Vec::from_iter((0..34).map(|byte| Block::hash(HashCode::Sha2_256, vec![byte; 1 << 20])));
    segments.write(&Vec::from_iter(blocks.iter().cloned().map(Write::Put))).unwrap();
    let deletes = Vec::from_iter(blocks.iter().map(|block| Write::Delete(*block.multihash())));
    segments.write(&deletes[..31]).unwrap();
    assert!(!segments.has_compaction_due(CompactionThreshold::Lazy));

    segments.write(&deletes[31..33]).unwrap();
    while segments.has_compaction_due(CompactionThreshold::Lazy) {
        segments.compact(CompactionThreshold::Lazy).unwrap();
    }
    assert_eq!(segments.status().segments_removed, 1);
    assert_eq!(segments.reader().get(blocks[33].multihash()).unwrap(), Lookup::Present(blocks[33].clone()));
}
