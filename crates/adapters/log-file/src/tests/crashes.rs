//! A failure at every file operation, followed by power cuts and restarts.

use blockraft_log::{CompactError, CreateGroupError, LoadError, LogStore, PersistError, ReadError, ResetError};
use blockraft_test_inputs::{replay_hint, rounds, seeds};
use blockraft_types::LogIndex;
use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::{Rng, SeedableRng};

use super::disk::{Defect, Disk};
use super::history::{BIRTH, BUSY, append, content, expected, step};
use crate::appender::AppenderOptions;
use crate::store::FileLog;

#[test]
fn a_power_cut_at_any_operation_keeps_all_acknowledged_calls_and_no_partial_one() {
    for seed in seeds(0..rounds(3, 60)) {
        assert_eq!(fail_everywhere(seed, Restart::AfterPowerCut, None), Ok(()), "{}", replay_hint(seed));
    }
}

#[test]
fn what_a_restart_finds_after_a_failed_write_or_sync_survives_a_power_cut() {
    for seed in seeds(100..100 + rounds::<u64>(3, 60)) {
        assert_eq!(fail_everywhere(seed, Restart::WithPageCache, None), Ok(()), "{}", replay_hint(seed));
    }
}

#[test]
fn a_long_series_of_failures_with_and_without_power_cuts_loses_nothing() {
    for seed in seeds(0..rounds(10, 300)) {
        let mut random = SplitMix64::seed_from_u64(seed);
        let tuning = AppenderOptions { segment_bytes: 200 << (seed % 5), copy_bytes: 1, ..AppenderOptions::default() };
        let expected = expected(seed, 4 * STEPS);
        let disk = Disk::new(seed);
        let mut done = 0;
        while done < 4 * STEPS {
            if random.next_u32().is_multiple_of(2) {
                disk.cut_power();
            }
            disk.state().fails_after = Some(random.next_u64() % 30);
            let mut log = match disk.open_tuned(tuning) {
                Ok(log) => log,
                Err(error) => {
                    assert!(disk.state().fails_after.is_none(), "{error:?}; {}", replay_hint(seed));
                    continue;
                }
            };
            done += usize::from(content(&log) != expected[done]);
            assert!(content(&log) == expected[done], "{}", replay_hint(seed));
            done += (done..4 * STEPS).take_while(|number| step(&mut log, seed, *number).is_ok()).count();
        }
    }
}

#[test]
fn the_checks_detect_an_omitted_sync_or_reconciliation() {
    assert!(fail_everywhere(0, Restart::AfterPowerCut, Some(Defect::FileSync)).is_err());
    assert!(fail_everywhere(0, Restart::AfterPowerCut, Some(Defect::DirectorySync)).is_err());
    assert!(fail_everywhere(100, Restart::WithPageCache, Some(Defect::Reconcile)).is_err());
}

#[test]
fn a_full_disk_fails_the_log_which_opens_again_without_free_space() {
    for bytes in [10, 700, 50_000] {
        let disk = Disk::new(0);
        let mut log = disk.open_log(SEGMENT_BYTES).unwrap();
        log.create_group(BUSY, BIRTH).unwrap();
        disk.state().is_full = true;
        let mut acknowledged = content(&log);
        while append(&mut log, BUSY, bytes).is_ok() {
            acknowledged = content(&log);
        }
        assert_poisoned(log);
        let mut log = disk.open_log(SEGMENT_BYTES).unwrap();
        assert_eq!(content(&log), acknowledged);
        disk.state().is_full = false;
        append(&mut log, BUSY, bytes).unwrap();
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Restart {
    AfterPowerCut,
    WithPageCache,
}

fn fail_everywhere(seed: u64, restart: Restart, defect: Option<Defect>) -> Result<(), String> {
    let expected = expected(seed, STEPS);
    for operation in 0.. {
        let disk = Disk::new(seed << 16 | operation);
        disk.state().fails_after = Some(operation);
        disk.state().defect = defect;
        let mut done = 0;
        if let Ok(mut log) = disk.open_log(SEGMENT_BYTES) {
            done = (0..STEPS).take_while(|number| step(&mut log, seed, *number).is_ok()).count();
            if done == STEPS {
                assert!(disk.state().fails_after.is_some(), "the log ignored a failure");
                break;
            }
            assert_poisoned(log);
        }
        // The first restart fails too, at a different operation each time.
        for fails_after in [Some(operation % 11), None] {
            if restart == Restart::AfterPowerCut {
                disk.cut_power();
            }
            disk.state().fails_after = fails_after;
            if fails_after.is_some() {
                drop(disk.open_log(SEGMENT_BYTES));
            }
        }
        let open = || disk.open_log(SEGMENT_BYTES).map_err(|error| format!("operation {operation}: {error:?}"));
        let check = |is_right: bool| is_right.then_some(()).ok_or(format!("operation {operation}: wrong content"));
        let mut log = open()?;
        let found = content(&log);
        done += usize::from(found != expected[done]);
        check(found == expected[done])?;
        let end = STEPS.min(done + operation as usize % 4);
        (done..end).for_each(|number| step(&mut log, seed, number).unwrap());
        drop(log);
        disk.cut_power();
        check(content(&open()?) == expected[end])?;
    }
    Ok(())
}

fn assert_poisoned(mut log: FileLog) {
    assert!(matches!(log.persist(Vec::new()), Err(PersistError::Poisoned)));
    assert!(matches!(log.create_group(BUSY, BIRTH), Err(CreateGroupError::Poisoned)));
    assert!(matches!(log.load(BUSY), Err(LoadError::Poisoned)));
    assert!(matches!(log.compact(BUSY, LogIndex(1)), Err(CompactError::Poisoned)));
    assert!(matches!(log.reset(BUSY, BIRTH), Err(ResetError::Poisoned)));
    assert!(matches!(log.reader().entries(BUSY, LogIndex(1), LogIndex(1), 1), Err(ReadError::Poisoned)));
}

const STEPS: usize = 24;
const SEGMENT_BYTES: u64 = 2000;
