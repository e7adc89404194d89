//! An index of version 1 keeps all that it knows, even if its upgrade is interrupted.

use blockraft_blocks::Lookup;
use blockraft_table::{Change, Table, WriteBatch};

use super::tombstones::{blocks_after_rebuild, churn, cold, damage, delete, put, rows};
use super::unread::{fail, heal, present};
use super::{block, open};
use crate::active::file_name;
use crate::format::segment::RECORDS_FROM;
use crate::{Disk, MemoryDisk, MemoryTable, Segments};

/// Turns the index into version 1, and opens it twice. A crash keeps `kept` batches of the first opening.
fn upgrade(disk: &MemoryDisk, table: &MemoryTable, kept: usize) -> Segments {
    let older = rows(table).into_iter().map(|(key, value)| match key[0] {
        b'c' => Change::Set { key, value: [&[1, 0], &value[2..]].concat() },
        b'u' => Change::Set { key, value: value[..16].to_vec() },
        b'm' => Change::Set { key, value },
        _ => Change::Remove { key },
    });
    table.write(WriteBatch { changes: older.collect() }).unwrap();
    table.flush().unwrap();
    open(disk, table).unwrap();
    table.power_cycle(kept.min(table.unflushed_batches()));
    open(disk, table).unwrap()
}

#[test]
fn an_upgraded_index_equals_one_that_began_in_version_2() {
    for kept in 0..10 {
        let (disk, table, mut segments) = cold();
        delete(&mut segments, 0..4);
        put(&mut segments, 2..30);
        delete(&mut segments, 3..5);
        let expected = rows(&table);
        upgrade(&disk, &table, kept);
        assert_eq!(rows(&table), expected);
    }
}

#[test]
fn an_upgrade_keeps_the_blocks_and_deletes_of_a_lost_segment() {
    for kept in 0..6 {
        let (disk, table, mut segments) = cold();
        delete(&mut segments, 0..1);
        put(&mut segments, 16..40);
        disk.remove(&file_name(2)).unwrap();
        let segments = upgrade(&disk, &table, kept);
        assert_eq!(segments.recovered().lost_segments, [2]);
        let found = [0, 16].map(|n| segments.reader().get(block(n).multihash()).unwrap());
        assert_eq!(found, [Lookup::Absent, Lookup::Damaged]);
    }
}

#[test]
fn an_upgrade_takes_no_damage_in_the_last_batch_for_a_torn_tail() {
    for kept in 0..3 {
        let (disk, table, _) = cold();
        damage(&disk, 15);
        assert_eq!(upgrade(&disk, &table, kept).reader().get(block(15).multihash()).unwrap(), Lookup::Damaged);
    }
}

#[test]
fn read_errors_during_an_upgrade_cost_no_block_and_no_delete() {
    for (segment, offset) in [(1, 0), (1, RECORDS_FROM), (2, 0), (2, RECORDS_FROM)] {
        let (disk, table, mut segments) = cold();
        delete(&mut segments, 0..1);
        put(&mut segments, 16..40);
        fail(&disk, segment, offset, u64::MAX);
        churn(&mut upgrade(&disk, &table, 1), 0);
        heal(&disk, segment);
        let mut segments = open(&disk, &table).unwrap();
        churn(&mut segments, 1);
        assert_eq!(present(&segments), (1..40).collect::<Vec<_>>());
        assert_eq!(blocks_after_rebuild(&disk), 39);
    }
}
