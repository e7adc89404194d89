//! A failed write or sync is final; a full disk is not.

use blockraft_blocks::{Lookup, WriteError};

use super::{block, open};
#[cfg(mutations)]
use crate::mutations;
use crate::{CompactionThreshold, MemoryDisk, MemoryTable, Write, Written};

#[test]
fn after_any_failed_step_no_write_succeeds_until_the_store_is_opened_anew() {
    for step in 0..60 {
        let disk = MemoryDisk::new(step);
        let table = MemoryTable::new();
        let mut segments = open(&disk, &table).unwrap();
        disk.fail_after(step);
        let mut acknowledged = Vec::new();
        let mut failures = 0;
        for n in 0..30 {
            match segments.write(&[Write::Put(block(n))]) {
                Ok(_) => {
                    assert_eq!(failures, 0, "a write succeeded after one that failed");
                    acknowledged.push(n);
                }
                Err(WriteError::Failed { .. }) => failures += 1,
                Err(WriteError::Poisoned { .. }) => assert_eq!(failures, 1),
                Err(other) => panic!("{other}"),
            }
        }
        assert!(failures <= 1, "a failure was told {failures} times");
        assert!(!segments.is_poisoned() || !segments.has_compaction_due(CompactionThreshold::Thorough));
        for n in &acknowledged {
            // Durable blocks can still be read.
            assert_eq!(segments.reader().get(block(*n).multihash()).unwrap(), Lookup::Present(block(*n)));
        }
        drop(segments);
        disk.power_cycle();
        let mut segments = open(&disk, &table).unwrap();
        for n in acknowledged {
            assert_eq!(segments.reader().get(block(n).multihash()).unwrap(), Lookup::Present(block(n)));
        }
        assert_eq!(segments.write(&[Write::Put(block(99))]).unwrap(), [Written::Created]);
    }
}

#[test]
fn a_file_system_that_cannot_reserve_space_is_no_failure() {
    let disk = MemoryDisk::new(1);
    let table = MemoryTable::new();
    let mut segments = open(&disk, &table).unwrap();
    // The first step of a put is to reserve an extent.
    disk.fail_after(0);
    assert_eq!(segments.write(&[Write::Put(block(1))]).unwrap(), [Written::Created]);
}

#[test]
fn what_a_failed_sync_lost_is_written_again_by_the_next_life() {
    for step in 0.. {
        let disk = MemoryDisk::new(step);
        let table = MemoryTable::new();
        disk.fail_after(step);
        // The step may be part of the opening.
        if let Ok(mut segments) = open(&disk, &table) {
            for n in 0..30 {
                if segments.write(&[Write::Put(block(n))]).is_err() {
                    break;
                }
            }
        }
        if disk.steps() <= step {
            assert!(step > 60, "only {step} steps were made to fail");
            return;
        }
        // Only the process ended: its writes can still be read, though no later sync would write them.
        table.power_cycle(0);
        let mut segments = open(&disk, &table).unwrap();
        for n in 0..30 {
            segments.write(&[Write::Put(block(n))]).unwrap();
        }
        drop(segments);
        disk.power_cycle();
        table.power_cycle(0);
        let segments = open(&disk, &table).unwrap();
        for n in 0..30 {
            let found = segments.reader().get(block(n).multihash()).unwrap();
            assert_eq!(found, Lookup::Present(block(n)), "step {step} failed");
        }
    }
}

/// A control: the test above must notice a store that continues after a failed sync.
#[cfg(mutations)]
#[test]
fn a_failed_sync_that_is_tried_again_is_noticed() {
    mutations::choose(Some("FailedSyncTriedAgain"));
    let noticed = std::panic::catch_unwind(after_any_failed_step_no_write_succeeds_until_the_store_is_opened_anew);
    mutations::choose(None);
    assert!(noticed.is_err());
}
