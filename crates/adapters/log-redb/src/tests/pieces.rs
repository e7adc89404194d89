//! Format 2: when it begins, its golden directory, and damaged pieces.

use std::fs;
use std::path::Path;

use blockraft_log::{LogStore, PersistError, ReadError};
use blockraft_types::LogIndex;
use redb::{Database, ReadableDatabase, ReadableTable, Table};

use super::disk::Disk;
use super::sample::{
    GROUP, LARGE_STEPS, STEPS, after, after_large, append, commands, content, copy, expected, expected_large,
    large_step,
};
use crate::directory::DATABASE;
use crate::error::OpenError;
use crate::pieces::{PIECES, PieceKey, fill_pages};
use crate::store::RedbLog;

type PieceTable<'a> = Table<'a, PieceKey, &'static [u8]>;

const GOLDEN_1: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/directory.v1");
const GOLDEN_2: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/directory.v2");

fn format(directory: &Path) -> String {
    fs::read_to_string(directory.join("FORMAT")).unwrap()
}

fn pieces(directory: &Path) -> Vec<(PieceKey, Vec<u8>)> {
    let database = Database::open(directory.join(DATABASE)).unwrap();
    let table = database.begin_read().unwrap().open_table(PIECES).unwrap();
    table.iter().unwrap().map(Result::unwrap).map(|(key, piece)| (key.value(), piece.value().to_vec())).collect()
}

#[test]
fn a_directory_of_format_2_opens() {
    let directory = copy(GOLDEN_2);
    assert!(content(&RedbLog::open(&directory).unwrap()).unwrap() == expected_large(LARGE_STEPS));
}

#[test]
fn a_directory_of_format_1_continues_as_the_golden_one_of_format_2() {
    let directory = copy(GOLDEN_1);
    let mut log = RedbLog::open(&directory).unwrap();
    (0..LARGE_STEPS).for_each(|number| large_step(&mut log, number).unwrap());
    drop(log);
    assert!(content(&RedbLog::open(&directory).unwrap()).unwrap() == expected_large(LARGE_STEPS));
    assert_eq!(format(directory.path()), format(Path::new(GOLDEN_2)));
    assert!(pieces(directory.path()) == pieces(copy(GOLDEN_2).path()));
}

#[test]
fn only_the_first_entry_with_pieces_raises_the_format() {
    let disk = Disk::new();
    let mut log = after(STEPS, disk.log().unwrap());
    append(&mut log, &[0, 4000, 8000, 250_000]);
    assert_eq!(format(disk.path()), "blockraft-log-redb 1\n");
    fs::write(disk.path().join("FORMAT.next"), "the remains of an interrupted attempt").unwrap();
    append(&mut log, &[21_000]);
    assert_eq!(format(disk.path()), "blockraft-log-redb 2\n");
}

#[test]
fn no_piece_is_stored_unless_the_format_was_raised() {
    let disk = Disk::new();
    let mut log = after(STEPS, disk.log().unwrap());
    fs::create_dir(disk.path().join("FORMAT.next")).unwrap();
    let batch = commands(log.load(GROUP).unwrap().unwrap().last, STEPS, &[21_000]);
    assert!(matches!(log.persist(vec![batch]), Err(PersistError::Failed { .. })));
    drop(log);
    assert_eq!(content(&disk.log().unwrap()).unwrap(), expected(STEPS));
    assert_eq!(format(disk.path()), "blockraft-log-redb 1\n");
}

#[test]
fn large_rows_of_format_1_stay_readable_beside_pieces() {
    let disk = Disk::new();
    let mut log = disk.log().unwrap();
    log.layout = |_, _, _| Vec::new();
    drop(after_large(LARGE_STEPS - 1, log));
    large_step(&mut disk.log().unwrap(), LARGE_STEPS - 1).unwrap();
    assert!(content(&disk.log().unwrap()).unwrap() == expected_large(LARGE_STEPS));
}

#[test]
fn truncation_compaction_and_reset_remove_all_pieces() {
    let removals: [fn(&mut RedbLog); 3] = [
        |log| drop(log.persist(vec![commands(log.load(GROUP).unwrap().unwrap().anchor, 99, &[1])]).unwrap()),
        |log| assert!(log.compact(GROUP, log.load(GROUP).unwrap().unwrap().last.position.index).is_ok()),
        |log| log.reset(GROUP, log.load(GROUP).unwrap().unwrap().last).unwrap(),
    ];
    for remove in removals {
        let directory = copy(GOLDEN_2);
        remove(&mut RedbLog::open(&directory).unwrap());
        assert_eq!(pieces(directory.path()), []);
    }
}

#[test]
fn a_missing_wrong_or_surplus_piece_is_damage() {
    let changes: [fn(&mut Vec<u8>); 4] =
        [Vec::clear, |piece| piece.truncate(piece.len() - 1), |piece| piece.push(0), |piece| piece[0] ^= 1];
    let open_after = |change: &dyn Fn(&mut PieceTable<'_>)| {
        let directory = copy(GOLDEN_2);
        let database = Database::open(directory.path().join(DATABASE)).unwrap();
        let transaction = database.begin_write().unwrap();
        change(&mut transaction.open_table(PIECES).unwrap());
        transaction.commit().unwrap();
        drop(database);
        assert!(matches!(RedbLog::open(&directory), Err(OpenError::Damaged(_))));
    };
    for (key, piece) in pieces(copy(GOLDEN_2).path()).into_iter().take(3) {
        open_after(&|table| drop(table.remove(key).unwrap()));
        open_after(&|table| drop(table.insert((key.0, key.1, key.2 + 1), &piece[..]).unwrap()));
        for change in changes {
            let mut piece = piece.clone();
            change(&mut piece);
            open_after(&|table| drop(table.insert(key, &piece[..]).unwrap()));
        }
    }
}

#[test]
fn a_reader_reports_an_entry_without_its_pieces_as_damaged() {
    let mut log = after(1, Disk::new().log().unwrap());
    append(&mut log, &[21_000]);
    let key = (GROUP.0, 1);
    let removed = log.engine.write(|writer| {
        let row = writer.rows.get(key)?.unwrap().value().to_vec();
        writer.remove(GROUP, 1..=1)?;
        writer.rows.insert(key, row.as_slice())?;
        Ok(())
    });
    removed.unwrap();
    let read = log.reader().entries(GROUP, LogIndex(1), LogIndex(1), u64::MAX);
    assert!(matches!(read, Err(ReadError::Damaged { index: LogIndex(1), .. })));
}

#[test]
fn pieces_are_never_empty_and_never_exceed_the_body() {
    for head in [55, 75, 5000] {
        for body in (0..20_000).chain((0..5 << 20).step_by(4093)) {
            let pieces = fill_pages(head, body, usize::MAX);
            assert!(!pieces.contains(&0) && pieces.iter().sum::<usize>() <= body, "{head} + {body}");
            assert!(pieces.is_empty() || head + body > 4076, "{head} + {body}");
        }
    }
}
