//! The conformance suite, the bytes read by look-ups, and the number of open files.

use core::ops::Range;
use std::fs;

use blockraft_table::{Table, suite};
use rocksdb::perf::{PerfContext, PerfMetric, PerfStatsLevel, set_perf_stats};
use rocksdb::{BlockBasedOptions, SstFileWriter};
use tempfile::TempDir;

use crate::{BufferedTable, MissingDatabasePolicy, Options, RocksTable};

struct TestDirectory(TempDir, Option<u8>);

impl suite::Directory for TestDirectory {
    fn open(&self) -> Box<dyn Table> {
        let table = RocksTable::open(self.0.path(), &Options::default(), MissingDatabasePolicy::Made).unwrap();
        Box::new(self.1.map_or_else(|| table.clone(), |prefix| table.clone().behind(prefix)))
    }
}

#[test]
fn it_keeps_every_claim_of_the_trait() {
    for prefix in [None, Some(0), Some(1), Some(u8::MAX - 1)] {
        suite::run(&|| Box::new(TestDirectory(tempfile::tempdir().unwrap(), prefix))).unwrap();
    }
}

#[test]
fn it_keeps_every_claim_behind_a_buffer() {
    struct Buffered(TempDir);

    impl suite::Directory for Buffered {
        fn open(&self) -> Box<dyn Table> {
            let table = RocksTable::open(self.0.path(), &Options::default(), MissingDatabasePolicy::Made).unwrap();
            Box::new(BufferedTable::new(table.behind(1), 500))
        }
    }

    suite::run(&|| Box::new(Buffered(tempfile::tempdir().unwrap()))).unwrap();
}

#[test]
fn looking_for_absent_keys_reads_no_filter_again_and_again() {
    let (_place, table) = table_of_one_file(&Options::default().rocksdb().unwrap());
    assert_filters_stay(&table);
}

/// Simulates files written before filters were divided into pieces.
#[test]
fn a_filter_in_one_piece_stays_in_the_cache_too() {
    let mut blocks = BlockBasedOptions::default();
    blocks.set_bloom_filter(10.0, false);
    let mut whole = rocksdb::Options::default();
    whole.set_block_based_table_factory(&blocks);
    let (_place, table) = table_of_one_file(&whole);
    assert_filters_stay(&table);
}

#[test]
fn no_more_files_are_open_than_asked_for() {
    let temp_dir = tempfile::tempdir().unwrap();
    let file = temp_dir.path().join("row");
    let path = temp_dir.path().join("table");
    let options = Options { open_files_max: 20, ..Options::default() };
    let table = RocksTable::open(&path, &options, MissingDatabasePolicy::Made).unwrap();
    for number in 0..30 {
        let written_with = rocksdb::Options::default();
        let mut writer = SstFileWriter::create(&written_with);
        writer.open(&file).unwrap();
        writer.put([number], [7; 20]).unwrap();
        writer.finish().unwrap();
        table.database().ingest_external_file(vec![&file]).unwrap();
    }
    assert_eq!(table.database().live_files().unwrap().len(), 30);
    for number in 0..30 {
        assert!(table.get(&[number]).unwrap().is_some());
    }
    let open = fs::read_dir("/proc/self/fd").unwrap().filter_map(|file| fs::read_link(file.unwrap().path()).ok());
    let open = open.filter(|file| file.starts_with(&path) && file.extension().is_some_and(|kind| kind == "sst"));
    assert!((1..=20).contains(&open.count()));
}

#[test]
fn text_logs_and_compactions_are_bounded() {
    let dir = tempfile::tempdir().unwrap();
    RocksTable::open(dir.path(), &Options::default(), MissingDatabasePolicy::Made).unwrap();
    let files = fs::read_dir(dir.path()).unwrap().map(Result::unwrap);
    let options = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS"));
    let options = fs::read_to_string(options.map(|file| file.path()).max().unwrap()).unwrap();
    assert!(options.contains("max_log_file_size=4194304\n"));
    assert!(options.contains("max_compaction_bytes=134217728\n"));
}

fn assert_filters_stay(table: &RocksTable) {
    bytes_read_for_absent(table, 0..10_000);
    let bytes = bytes_read_for_absent(table, 10_000..20_000);
    assert!(bytes <= 16 << 20, "10,000 look-ups of absent keys read {bytes} bytes");
}

fn table_of_one_file(written_with: &rocksdb::Options) -> (TempDir, RocksTable) {
    let temp_dir = tempfile::tempdir().unwrap();
    let file = temp_dir.path().join("rows");
    let mut writer = SstFileWriter::create(written_with);
    writer.open(&file).unwrap();
    for number in 0..ROWS {
        writer.put(key(2 * number), [7; 20]).unwrap();
    }
    writer.finish().unwrap();
    let table =
        RocksTable::open(&temp_dir.path().join("table"), &Options::default(), MissingDatabasePolicy::Made).unwrap();
    table.database().ingest_external_file(vec![file]).unwrap();
    (temp_dir, table)
}

fn bytes_read_for_absent(table: &RocksTable, looks: Range<u64>) -> u64 {
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut read = PerfContext::default();
    read.reset();
    for look in looks {
        // Spread over the whole table, between existing keys.
        let number = look * 7_919 % ROWS;
        assert_eq!(table.get(&key(2 * number + 1)).unwrap(), None);
    }
    read.metric(PerfMetric::BlockReadByte)
}

/// Similar in length to the key of a block.
fn key(number: u64) -> Vec<u8> {
    [&number.to_be_bytes()[..], &[0; 32]].concat()
}

/// Enough keys for a filter larger than 512 KiB, the shard size RocksDB would choose for a cache of 32 MiB.
const ROWS: u64 = 600_000;
