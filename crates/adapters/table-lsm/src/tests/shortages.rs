//! Flushes that lack disk space or file descriptors.

use std::io::ErrorKind;
use std::sync::Arc;
use std::thread;

use blockraft_platform::Errno;
use blockraft_table::{Change, MemoryTable, Table, WriteBatch};

use crate::storage::Storage;
use crate::tests::disk::{Disk, SMALL};
use crate::tests::inputs::{Random, content, removals, save, sets, wait_until};

#[test]
fn a_flush_that_lacked_a_resource_succeeds_later_and_loses_nothing() {
    let remove_range = |first, end| Change::RemoveRange { first: vec![first], end: vec![end] };
    let batches = [
        sets(0..50, 10),
        WriteBatch { changes: [vec![remove_range(0, 40)], sets(40..80, 20).changes].concat() },
        WriteBatch {
            changes: [vec![remove_range(200, 240)], removals(45..55).changes, sets(70..90, 1).changes].concat(),
        },
    ];
    // A flush creates a file, syncs the directory, and creates the manifest.
    for (failing, errno) in [(0, Errno::DQUOT), (2, Errno::DQUOT), (0, Errno::MFILE)] {
        let model = MemoryTable::new();
        batches.iter().for_each(|batch| model.write(batch.clone()).unwrap());
        let disk = Disk::default();
        let table = disk.table().unwrap();
        save(&table, batches[0].clone());
        let names = disk.list().unwrap();
        for batch in &batches[1..] {
            table.write(batch.clone()).unwrap();
            fail_call(&disk, failing, errno);
            table.flush().unwrap_err();
            assert_eq!(disk.list().unwrap(), names);
        }
        // A compaction replaces the stored runs, and must leave the unflushed batches alone.
        table.tree.request_full_compaction();
        table.tree.compact();
        assert_eq!(content(&table).unwrap(), content(&model).unwrap());
        table.tree.flush().unwrap();
        let recovered = disk.after_power_cut(&mut Random::new(0)).table().unwrap();
        assert_eq!(content(&recovered).unwrap(), content(&model).unwrap());
    }
}

#[test]
fn a_full_volume_during_a_directory_sync_or_a_rename_is_final() {
    for failing in [1, 3, 4] {
        let disk = Disk::default();
        let table = disk.table().unwrap();
        table.write(sets(0..10, 10)).unwrap();
        fail_call(&disk, failing, Errno::DQUOT);
        table.flush().unwrap_err();
        table.flush().unwrap_err();
    }
}

#[test]
fn a_volume_that_was_full_during_a_background_flush_fails_no_call() {
    let disk = Disk::default();
    let table = disk.table_with(SMALL).unwrap();
    let calls = disk.state().calls;
    fail_call(&disk, 0, Errno::DQUOT);
    table.write(sets(0..200, 100)).unwrap();
    wait_until(|| disk.state().calls > calls);
    table.flush().unwrap();
    assert_eq!(content(&disk.copy().table().unwrap()).unwrap().len(), 200);
}

#[test]
fn on_a_full_volume_the_write_buffer_stays_limited_and_writes_continue_later() {
    let disk = Disk::default();
    let table = disk.table_with(SMALL).unwrap();
    disk.state().volume_bytes = Some(0);
    table.tree.write(sets(0..400, 100)).unwrap();
    for _ in 0..2 {
        assert_eq!(table.tree.write(sets(400..410, 100)).unwrap_err().kind(), ErrorKind::StorageFull);
        assert!(!table.has_memory_capacity());
        assert!(!table.tree.is_background_flush_due());
    }
    disk.state().volume_bytes = None;
    save(&table, sets(410..420, 100));
    assert_eq!(content(&disk.copy().table().unwrap()).unwrap().len(), 410);
}

#[test]
fn the_write_buffer_stays_full_while_a_failed_flush_is_repeated() {
    let disk = Disk::default();
    let table = disk.table_with(SMALL).unwrap();
    disk.state().volume_bytes = Some(0);
    table.tree.write(sets(0..400, 100)).unwrap();
    table.tree.flush().unwrap_err();
    let unsealed = table.tree.latest();
    thread::scope(|scope| {
        let stalled_disk = disk.state();
        let flush = scope.spawn(|| table.tree.flush());
        wait_until(|| !Arc::ptr_eq(&unsealed, &table.tree.latest()));
        assert!(table.tree.is_buffer_overfull());
        drop(stalled_disk);
        flush.join().unwrap().unwrap_err();
    });
}

/// Makes one call fail, after `successes` others.
fn fail_call(disk: &Disk, successes: usize, errno: Errno) {
    let mut state = disk.state();
    let call = state.calls + successes;
    state.failing_calls = call..call + 1;
    state.errno = Some(errno);
}
