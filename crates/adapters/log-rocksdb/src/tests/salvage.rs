//! The intact part of a damaged log is saved, and the new log records the loss.

use std::collections::BTreeMap;
use std::fs;

use blockraft_log::{Anchor, LogStore};
use blockraft_types::{LogIndex, LostLogTail, Position, Term};

use super::test_writer::{self, GROUP, SMALL, TestWriter};
use crate::config::OPEN_FILES_MAX;
use crate::store::RocksLog;
use crate::{SalvageError, engine, key, watermark};

#[test]
fn entries_before_a_damaged_one_are_saved() {
    let (dir, test_writer) = test_writer::written();
    let db = engine::open(&dir.path().join("db"), SMALL, OPEN_FILES_MAX).expect("closed well");
    db.put(key::entry(GROUP, LogIndex(31)), b"not an entry").expect("put");
    drop(db);
    let refused = RocksLog::open(dir.path()).expect_err("an entry is damaged");
    assert!(refused.is_damage(), "{refused}");
    let before = test_writer::files(dir.path());

    let to = tempfile::tempdir().expect("a temporary directory");
    RocksLog::salvage(dir.path(), to.path()).expect("its beginning is sound");
    assert!(before == test_writer::files(dir.path()), "the damaged log is evidence");
    for _ in 0..2 {
        let log = test_writer::open_although(to.path()).expect("only its end is gone");
        assert!(test_writer.is_cut_short_in(&log), "{:?}", log.load(GROUP));
        assert_eq!(log.load(GROUP).expect("readable").expect("made").last.position.index, LogIndex(30));
    }
}

#[test]
fn a_log_whose_watermark_is_gone_is_saved_whole_and_vouches_for_nothing() {
    let (dir, test_writer) = test_writer::written();
    fs::write(watermark::path(dir.path(), GROUP), [0; 8_192]).expect("writable");
    assert!(RocksLog::open(dir.path()).expect_err("nothing vouches for it").is_damage());
    let to = tempfile::tempdir().expect("a temporary directory");
    RocksLog::salvage(dir.path(), to.path()).expect("the entries are sound");
    let state = test_writer::open_although(to.path()).expect("openable").load(GROUP).expect("readable").expect("made");
    let last = test_writer.last();
    assert_eq!(state.last, last);
    assert_eq!(state.lost_tail, Some(LostLogTail { term: test_writer.hard_state.term, index: last.position.index }));
}

#[test]
fn a_log_in_use_is_not_salvaged_and_a_whole_one_is_not_damaged() {
    let (dir, log) = test_writer::born();
    let to = tempfile::tempdir().expect("a temporary directory");
    assert!(matches!(RocksLog::salvage(dir.path(), to.path()), Err(SalvageError::Locked { .. })));
    assert!(!RocksLog::open(dir.path()).expect_err("it is in use").is_damage());
    drop(log);
}

/// Flips the byte at `offset` in a table file with 60 entries, about four to a data block, and salvages the log for a
/// state machine at `applied`. Returns the indexes of the new log's anchor and last entry.
fn salvaged_after_flip(offset: impl Fn(&[u8]) -> usize, applied: usize) -> (u64, u64) {
    let (dir, mut log) = test_writer::born();
    let mut test_writer = TestWriter::new();
    log.persist(vec![test_writer.vote(2, 3), test_writer.entries(1, 60, 1_000)]).expect("persisted");
    drop(log);
    drop(RocksLog::open(dir.path()).expect("closed well"));
    let mut files = test_writer::files(dir.path()).into_iter();
    let table = files.rfind(|(path, _)| path.extension().is_some_and(|ending| ending == "sst"));
    let (path, mut bytes) = table.expect("opening has written a table file");
    let flipped = offset(&bytes);
    bytes[flipped] ^= 1;
    fs::write(path, bytes).expect("writable");
    let refused = RocksLog::open(dir.path()).expect_err("a byte is flipped");
    assert!(refused.is_damage(), "{refused:?}");

    let head = &test_writer.entries[applied - 1].head;
    let applied = BTreeMap::from([(GROUP, Anchor { position: head.position, chain: head.chain })]);
    let to = tempfile::tempdir().expect("a temporary directory");
    RocksLog::salvage_around(dir.path(), to.path(), &applied).expect("the state machine gives a beginning");
    let state = test_writer::open_although(to.path()).expect("openable").load(GROUP).expect("readable").expect("made");
    assert_eq!(state.hard_state, test_writer.hard_state);
    assert_eq!(state.lost_tail, Some(LostLogTail { term: test_writer.hard_state.term, index: LogIndex(60) }));
    (state.anchor.position.index.0, state.last.position.index.0)
}

fn find(table: &[u8], wanted: &[u8]) -> usize {
    table.windows(wanted.len()).position(|bytes| bytes == wanted).expect("tables aren't compressed")
}

#[test]
fn a_flipped_byte_in_an_early_data_block_costs_later_entries_only_if_the_block_was_not_applied() {
    let in_entry_10 = |table: &[u8]| find(table, &[10; 100]);
    let saved = salvaged_after_flip(in_entry_10, 40);
    assert!(matches!(saved, (11..=15, 60)), "{saved:?}");
    let saved = salvaged_after_flip(in_entry_10, 2);
    assert!(matches!(saved, (0, 5..=9)), "{saved:?}");
}

#[test]
fn a_flipped_byte_in_the_last_data_block_leaves_the_entries_of_the_other_blocks() {
    for applied in [40, 60] {
        let saved = salvaged_after_flip(|table| find(table, &key::group(GROUP)), applied);
        assert!(matches!(saved, (1, 55..=60)), "{saved:?}");
    }
}

#[test]
fn a_flipped_byte_in_the_footer_leaves_an_empty_log_at_the_applied_position() {
    assert_eq!(salvaged_after_flip(|table| table.len() - 1, 40), (40, 40));
}

#[test]
fn a_loss_outlasts_the_reset_to_an_applied_position_of_a_term_that_the_log_has_lost() {
    let (dir, mut log) = test_writer::born();
    let mut test_writer = TestWriter::new();
    log.persist(vec![test_writer.vote(2, 3), test_writer.entries(1, 3, 10)]).expect("persisted");
    drop(log);
    let position = Position { term: Term(5), index: LogIndex(9) };
    let applied = Anchor { position, chain: test_writer.entries[2].head.chain };
    let to = tempfile::tempdir().expect("a temporary directory");
    RocksLog::salvage_around(dir.path(), to.path(), &BTreeMap::from([(GROUP, applied)])).expect("salvaged");
    let mut salvaged = test_writer::open_although(to.path()).expect("openable");
    salvaged.reset(GROUP, applied).expect("writable");
    let state = salvaged.load(GROUP).expect("readable").expect("made");
    assert_eq!(state.lost_tail.map(|lost| lost.term), Some(Term(5)));
}
