use blockraft_log::suite::{self, Directory, PowerCutOutcome};
use blockraft_log::{CompactError, LogStore, PersistError, ReadError};
use blockraft_test_inputs::sized;
use blockraft_types::LogIndex;

use super::disk::Disk;
use super::sample::{
    GROUP, LARGE_STEPS, STEPS, after, after_large, content, expected, expected_large, large_step, step,
};
use crate::error::OpenError;

impl Directory for Disk {
    fn open(&self) -> Box<dyn LogStore> {
        Box::new(self.log().unwrap())
    }

    fn cut_power(&self) -> PowerCutOutcome {
        self.tear(|_| false);
        PowerCutOutcome::Done
    }
}

#[test]
fn the_log_passes_the_conformance_suite() {
    assert_eq!(suite::run(&|| Box::new(Disk::new())), Ok(()));
}

/// The suite's bodies are short, so this log cuts every body into up to three pieces.
struct CuttingDisk(Disk);

impl Directory for CuttingDisk {
    fn open(&self) -> Box<dyn LogStore> {
        let mut log = self.0.log().unwrap();
        log.layout = |_, body, _| vec![body.div_ceil(4); body.min(3)];
        Box::new(log)
    }

    fn cut_power(&self) -> PowerCutOutcome {
        self.0.cut_power()
    }
}

#[test]
fn the_log_passes_the_conformance_suite_with_pieces() {
    assert_eq!(suite::run(&|| Box::new(CuttingDisk(Disk::new()))), Ok(()));
}

#[test]
fn a_power_cut_at_any_write_keeps_all_or_none_of_an_entrys_pieces() {
    let tears: [fn(usize) -> bool; 4] = [|_| false, |_| true, |sector| sector % 2 == 0, |sector| sector != 0];
    for survives in tears.into_iter().skip(sized(3, 0)) {
        for calls in 0.. {
            let disk = Disk::new();
            let mut log = after_large(0, disk.log().unwrap());
            disk.file().calls_left = calls;
            let done = (0..LARGE_STEPS).find(|number| large_step(&mut log, *number).is_err()).unwrap_or(LARGE_STEPS);
            disk.file().calls_left = 0;
            drop(log);
            disk.tear(survives);
            let found = content(&disk.log().unwrap()).unwrap();
            assert!(found == expected_large(done) || found == expected_large(done + 1), "after {calls} calls");
            if done == LARGE_STEPS {
                break;
            }
        }
    }
}

#[test]
fn a_power_cut_at_any_write_keeps_all_acknowledged_transactions_and_no_partial_one() {
    let tears: [fn(usize) -> bool; 4] = [|_| false, |_| true, |sector| sector % 2 == 0, |sector| sector != 0];
    for survives in tears.into_iter().skip(sized(3, 0)) {
        for calls in 0.. {
            let disk = Disk::new();
            disk.file().calls_left = calls;
            let done = match disk.log() {
                Err(OpenError::Io(_)) => 0,
                log => {
                    let mut log = log.unwrap();
                    (0..STEPS).find(|number| step(&mut log, *number).is_err()).unwrap_or(STEPS)
                }
            };
            let was_closed = disk.file().calls_left > 0;
            disk.tear(survives);
            let found = content(&disk.log().unwrap()).unwrap();
            assert!(found == expected(done) || found == expected(done + 1), "after {calls} calls");
            if was_closed {
                assert_eq!(done, STEPS);
                break;
            }
        }
    }
}

#[test]
fn a_failed_write_or_sync_is_never_repeated() {
    for calls in 0.. {
        let disk = Disk::new();
        let mut log = after(1, disk.log().unwrap());
        disk.file().calls_left = calls;
        if step(&mut log, 1).is_ok() {
            return assert_ne!(calls, 0);
        }
        disk.file().calls_left = 100;
        assert!(matches!(log.persist(Vec::new()), Err(PersistError::Poisoned)));
        assert!(matches!(log.compact(GROUP, LogIndex(0)), Err(CompactError::Poisoned)));
        assert!(matches!(log.reader().entries(GROUP, LogIndex(1), LogIndex(1), 0), Err(ReadError::Poisoned)));
        drop(log);
        assert_eq!(disk.file().calls_left, 100);
    }
}
