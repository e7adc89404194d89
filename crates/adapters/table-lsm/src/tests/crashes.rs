//! Crashes, power cuts and failed syncs, at every call to the disk.

use std::ops::{Range, RangeInclusive};

use blockraft_table::table::Pair;
use blockraft_table::{MemoryTable, Table, WriteBatch};
use blockraft_test_inputs::{replay_hint, rounds, seeds};

use crate::tests::disk::Disk;
use crate::tests::inputs::{Random, content, save, sets};

#[test]
fn a_crash_at_any_call_keeps_the_flushed_batches() {
    for seed in seeds(0..rounds(1, 20)) {
        assert_eq!(check_every_call(seed, &Disk::default(), |call| call..usize::MAX), Ok(()), "{}", replay_hint(seed));
    }
}

#[test]
fn a_failure_of_any_one_call_keeps_the_flushed_batches() {
    for seed in seeds(100..100 + rounds::<u64>(1, 20)) {
        assert_eq!(check_every_call(seed, &Disk::default(), |call| call..call + 1), Ok(()), "{}", replay_hint(seed));
    }
}

#[test]
fn the_check_notices_a_disk_that_ignores_syncs() {
    let disk = Disk::default();
    disk.state().ignores_syncs = true;
    check_every_call(0, &disk, |call| call..usize::MAX).unwrap_err();
}

#[test]
fn a_flush_that_the_disk_fails_is_final_and_reads_continue() {
    // A flush creates a file, syncs the directory, creates the manifest, renames it and syncs the directory again.
    for failing in 0..5 {
        let disk = Disk::default();
        let table = disk.table().unwrap();
        save(&table, sets(0..10, 10));
        table.write(sets(10..20, 10)).unwrap();
        let call = disk.state().calls + failing;
        disk.state().failing_calls = call..call + 1;
        table.flush().unwrap_err();
        table.flush().unwrap_err();
        let error = table.write(sets(20..30, 10)).unwrap_err().source.to_string();
        assert_eq!(error, "the table must be reopened after an earlier failure: injected failure");
        table.count_reusable_space();
        assert_eq!(content(&table).unwrap().len(), 20);
    }
}

/// Runs one workload once for each of its calls to the disk, with `failing` calls from that one on.
fn check_every_call(seed: u64, empty: &Disk, failing: fn(usize) -> Range<usize>) -> Result<(), String> {
    let mut random = Random::new(seed);
    let batches = Vec::from_iter((0..16).map(|_| random.batch()));
    let model = MemoryTable::new();
    let mut states = vec![Vec::new()];
    states.extend(batches.iter().map(|batch| model.write(batch.clone()).map(|()| content(&model).unwrap()).unwrap()));
    for call in 0.. {
        let disk = empty.copy();
        disk.state().failing_calls = failing(call);
        let allowed = &states[run_until_failure(&disk, &batches)];
        if disk.state().calls <= call {
            assert!(call > 60, "the workload is too small to compact");
            break;
        }
        disk.state().failing_calls = 0..0;
        check_recovery(&disk, allowed, &mut random).map_err(|what| format!("after call {call} failed: {what}"))?;
    }
    Ok(())
}

/// Returns how many batches may have survived.
fn run_until_failure(disk: &Disk, batches: &[WriteBatch]) -> RangeInclusive<usize> {
    let Ok(table) = disk.table() else { return 0..=0 };
    let mut flushed = 0;
    for (written, batch) in (1..).zip(batches) {
        if table.write(batch.clone()).is_err() {
            return flushed..=flushed;
        }
        // Compactions also run while a batch is buffered. They must not make a part of it durable.
        table.tree.compact();
        if written % 3 != 0 {
            if table.tree.flush().is_err() {
                return flushed..=written;
            }
            flushed = written;
        }
    }
    flushed..=flushed
}

fn check_recovery(disk: &Disk, allowed: &[Vec<Pair>], random: &mut Random) -> Result<(), String> {
    let recover = |disk: &Disk| disk.table().and_then(|table| content(&table)).map_err(|error| error.to_string());
    for _ in 0..3 {
        if !allowed.contains(&recover(&disk.after_power_cut(random))?) {
            return Err("a power cut leaves a wrong state".into());
        }
    }
    let restarted = recover(disk)?;
    if !allowed.contains(&restarted) {
        return Err("a restart finds a wrong state".into());
    }
    for _ in 0..3 {
        if recover(&disk.after_power_cut(random))? != restarted {
            return Err("a power cut changes what a restart has read".into());
        }
    }
    Ok(())
}
