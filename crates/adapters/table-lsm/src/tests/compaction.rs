//! The costs of reads and writes, backpressure, and full volumes.

use std::io::ErrorKind;
use std::thread;

use blockraft_table::{Change, Table, WriteBatch};

use crate::run::count_entries;
use crate::storage::Storage;
use crate::table::LsmTable;
use crate::tests::disk::{Disk, SMALL};
use crate::tests::inputs::{ALL, content, finish_compactions, hashed_key, removals, save, sets, wait_until};
use crate::tree::{CompactionStatus, RUNS_WITHOUT_BACKPRESSURE, TreeSizes};

#[test]
fn random_keys_are_rewritten_a_few_times_and_absent_ones_read_almost_nothing() {
    let disk = Disk::default();
    let table = disk.table_with(LARGE).unwrap();
    for first in (0..50_000).step_by(500) {
        save(&table, sets(first..first + 500, 8));
        finish_compactions(&table);
        assert!(table.tree.latest().len() <= 10);
    }
    let state = disk.state().clone();
    assert!(state.written_bytes < 8 * state.used_bytes());
    assert!((50_000..60_000).all(|number| table.get(&hashed_key(number)).unwrap().is_none()));
    assert!(disk.state().reads - state.reads < 500);
}

#[test]
fn overwritten_and_removed_entries_give_their_space_back() {
    let disk = Disk::default();
    let table = disk.table().unwrap();
    save(&table, sets(0..1000, 100));
    let live_bytes = disk.state().used_bytes();
    for first in (0..8000).step_by(200) {
        save(&table, sets(first % 1000..first % 1000 + 200, 100));
        finish_compactions(&table);
        assert!(disk.state().used_bytes() < live_bytes * 21 / 10);
    }
    let view = table.view();
    save(&table, removals(0..1000));
    finish_compactions(&table);
    assert!(view.get(&hashed_key(0)).unwrap().is_some());
    drop(view);
    assert_eq!(disk.list().unwrap().len(), 1);
}

#[test]
fn removing_a_range_reads_nothing_and_deletes_the_files_inside_it() {
    let disk = Disk::default();
    let table = disk.table().unwrap();
    save(&table, sets(0..5000, 100));
    let before = disk.state().clone();
    save(&table, WriteBatch { changes: vec![Change::RemoveRange { first: vec![16], end: vec![240] }] });
    assert_eq!(disk.state().reads, before.reads);
    assert!(disk.state().used_bytes() < before.used_bytes() / 4);
}

#[test]
fn scans_over_removed_keys_cause_a_compaction_in_the_background() {
    let table = Disk::default().table().unwrap();
    save(&table, sets(0..5000, 8));
    let front = content(&table).unwrap().into_iter().take(500).map(|(key, _)| Change::Remove { key });
    save(&table, WriteBatch { changes: front.collect() });
    finish_compactions(&table);
    assert_eq!(count_entries(&table.tree.latest()), 5500);
    (0..20).for_each(|_| drop(table.view().scan(ALL, 1).unwrap()));
    wait_until(|| count_entries(&table.tree.latest()) == 4500);
}

#[test]
fn a_full_write_buffer_is_flushed_in_the_background() {
    let disk = Disk::default();
    let table = disk.table_with(SMALL).unwrap();
    for round in 1..4 {
        table.write(sets(round * 200..round * 200 + 200, 100)).unwrap();
        wait_until(|| disk.copy().table().and_then(|copy| content(&copy)).unwrap().len() == round as usize * 200);
    }
}

#[test]
fn without_the_background_thread_writers_flush_and_compact() {
    let table = Disk::default().table_with(SMALL).unwrap();
    let mut was_overfull = false;
    for first in (0..15_000).step_by(50) {
        table.tree.write(sets(first..first + 50, 100)).unwrap();
        was_overfull |= !table.has_memory_capacity();
        let runs = table.tree.latest();
        let (stored, buffered): (Vec<_>, Vec<_>) =
            runs.iter().partition(|run| run.files().all(|file| file.on_disk().is_some()));
        assert!(buffered.iter().map(|run| run.file_bytes()).sum::<usize>() < 3 * SMALL.buffer_bytes);
        assert!(stored.len() <= 3 * RUNS_WITHOUT_BACKPRESSURE);
    }
    assert!(was_overfull);
}

#[test]
fn removals_free_space_on_a_volume_that_the_table_almost_fills() {
    let (disk, table) = on_small_volume();
    let mut keys = 0;
    while table.space().unwrap().free_bytes > VOLUME_BYTES as u64 / 4 {
        save(&table, sets(keys..keys + 100, 1000));
        finish_compactions(&table);
        keys += 100;
    }
    let free_bytes = table.space().unwrap().free_bytes;
    save(&table, removals(0..keys / 10));
    table.count_reusable_space();
    wait_until(|| count_entries(&table.tree.latest()) == (keys - keys / 10) as usize);
    wait_until(|| table.space().unwrap().free_bytes > free_bytes + u64::from(keys / 10) * 900);
    assert!(disk.state().peak_bytes < VOLUME_BYTES - VOLUME_BYTES / 8);
}

#[test]
fn compaction_leaves_the_last_free_space_alone_and_continues_later() {
    let (disk, table) = on_small_volume();
    (0..3).for_each(|round| save(&table, sets(round * 100..round * 100 + 100, 1000)));
    disk.state().foreign_bytes = VOLUME_BYTES - VOLUME_BYTES / 8;
    let written_bytes = disk.state().written_bytes;
    finish_compactions(&table);
    assert_eq!(disk.state().written_bytes, written_bytes);
    save(&table, sets(300..301, 1000));
    disk.state().foreign_bytes = 0;
    finish_compactions(&table);
    assert_eq!(table.tree.latest().len(), 1);
    assert_eq!(content(&table).unwrap().len(), 301);
}

#[test]
fn a_compaction_that_fails_to_write_leaves_no_file_and_is_not_fatal() {
    // A step creates a file, syncs the directory, and creates the manifest.
    for failing in [0, 2] {
        let (disk, table) = on_small_volume();
        (0..3).for_each(|round| save(&table, sets(round * 100..round * 100 + 100, 1000)));
        let names = disk.list().unwrap();
        let call = disk.state().calls + failing;
        disk.state().failing_calls = call..call + 1;
        finish_compactions(&table);
        assert_eq!(disk.list().unwrap(), names);
        save(&table, sets(300..301, 1000));
        finish_compactions(&table);
        assert_eq!(table.tree.latest().len(), 1);
    }
}

#[test]
fn a_table_opens_on_a_full_volume() {
    let (disk, table) = on_small_volume();
    save(&table, sets(0..10, 1000));
    let names = disk.list().unwrap();
    let used_bytes = disk.state().used_bytes();
    disk.state().foreign_bytes = VOLUME_BYTES - used_bytes - 10;
    table.write(sets(10..20, 1000)).unwrap();
    assert_eq!(table.tree.flush().unwrap_err().kind(), ErrorKind::StorageFull);
    drop(table);
    let table = disk.table().unwrap();
    save(&table, WriteBatch { changes: vec![Change::RemoveRange { first: vec![255, 255], end: vec![255; 3] }] });
    assert_eq!(content(&table).unwrap().len(), 10);
    assert_eq!(disk.list().unwrap(), names);
}

#[test]
fn removing_small_entries_does_not_rewrite_large_ones() {
    let disk = Disk::default();
    let table = disk.table_with(LARGE).unwrap();
    save(&table, sets(0..40, 50_000));
    let written_bytes = disk.state().written_bytes;
    save(&table, sets(100..150, 1));
    save(&table, removals(100..150));
    finish_compactions(&table);
    assert!(disk.state().written_bytes < written_bytes + 50_000);
    save(&table, removals(0..20));
    finish_compactions(&table);
    assert!(disk.state().used_bytes() < 21 * 50_000);
}

#[test]
fn a_few_wasteful_scans_do_not_rewrite_large_entries() {
    let table = Disk::default().table_with(LARGE).unwrap();
    save(&table, sets(0..40, 50_000));
    let runs = table.tree.latest();
    let is_due_after = |scans| (0..scans).any(|_| table.tree.count_skipped(&runs, 1000) == CompactionStatus::Due);
    assert!(!is_due_after(10));
    assert!(is_due_after(100));
}

#[test]
fn a_small_flush_does_little_of_a_compaction_backlog() {
    let (disk, table) = on_small_volume();
    for round in 0..40 {
        let used_bytes = disk.state().used_bytes();
        disk.state().foreign_bytes = VOLUME_BYTES - used_bytes - VOLUME_BYTES / 16;
        save(&table, sets(round * 100..round * 100 + 100, 1000));
    }
    assert_eq!(table.tree.latest().len(), 40);
    disk.state().foreign_bytes = 0;
    let written_bytes = disk.state().written_bytes;
    save(&table, sets(4000..4001, 1));
    assert!(disk.state().written_bytes < written_bytes + 500_000);
}

#[test]
fn small_runs_are_merged_on_a_nearly_full_volume() {
    let (disk, table) = on_small_volume();
    disk.state().foreign_bytes = VOLUME_BYTES - VOLUME_BYTES / 16;
    for number in 0..20 {
        save(&table, sets(number..number + 1, 100));
        finish_compactions(&table);
    }
    assert!(table.tree.latest().len() <= 3);
}

#[test]
fn reclaiming_space_leaves_the_compaction_to_the_background_thread() {
    let (disk, table) = on_small_volume();
    save(&table, sets(0..300, 1000));
    save(&table, removals(0..10));
    table.count_reusable_space();
    wait_until(|| count_entries(&table.tree.latest()) == 290);
    assert_ne!(disk.state().last_writer, Some(thread::current().id()));
}

fn on_small_volume() -> (Disk, LsmTable) {
    let disk = Disk::default();
    disk.state().volume_bytes = Some(VOLUME_BYTES);
    let table = disk.table_with(LARGE).unwrap();
    (disk, table)
}

const LARGE: TreeSizes = TreeSizes { buffer_bytes: 1 << 20, file_bytes_max: 1 << 20, ..SMALL };
const VOLUME_BYTES: usize = 8 << 20;
