use std::fs;

use blockraft_test_inputs::sized;

use super::disk::Disk;
use super::sample::{STEPS, after, content, copy, expected, step};
use crate::directory::DATABASE;
use crate::error::OpenError;
use crate::store::RedbLog;

/// Offsets in the file's header, and in the header and the content of each page that was ever used.
fn offsets(file: &[u8]) -> Vec<usize> {
    let pages = (4096..file.len()).step_by(4096).filter(|page| file[*page] != 0);
    (0..320).step_by(9).chain(pages.flat_map(|page| [0, 3, 6, 40, 150, 1000].map(|offset| page + offset))).collect()
}

#[test]
fn a_flipped_bit_after_a_crash_or_a_shutdown_is_reported_or_harmless() {
    let disk = Disk::new();
    let log = after(STEPS, disk.log().unwrap());
    let crashed = disk.file().durable.clone();
    drop(log);
    let (closed, mut rollbacks) = (disk.file().durable.clone(), 0);
    for file in [crashed, closed] {
        for offset in offsets(&file) {
            disk.file().cached.clone_from(&file);
            disk.file().cached[offset] ^= 1;
            match disk.log() {
                Err(OpenError::Damaged(cause)) => {
                    rollbacks += usize::from(cause.to_string().contains("were acknowledged"));
                    assert!(disk.log().is_err(), "a restart hides the damage at {offset}");
                }
                log => assert!(content(&log.unwrap()).unwrap() == expected(STEPS), "at {offset}"),
            }
        }
    }
    assert_ne!(rollbacks, 0, "some damage is found by the watermark alone");
}

#[test]
fn damage_under_an_open_log_gives_errors_but_no_panic_or_wrong_entry() {
    let fresh = || {
        let disk = Disk::new();
        (after(STEPS, disk.uncached_log()), disk)
    };
    let (file, mut errors) = (fresh().1.file().cached.clone(), 0);
    for offset in offsets(&file).into_iter().filter(|offset| *offset >= 4096).step_by(sized(5, 1)) {
        let (mut log, disk) = fresh();
        disk.file().cached[offset] ^= 0x40;
        match content(&log) {
            Ok(found) => assert!(found == expected(STEPS), "at {offset}"),
            Err(_) => errors += 1,
        }
        let _may_fail = step(&mut log, STEPS);
    }
    assert_ne!(errors, 0);
}

#[test]
fn a_missing_short_or_old_file_is_damage() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = after(1, RedbLog::open(&directory).unwrap());
    let old = fs::read(directory.path().join(DATABASE)).unwrap();
    step(&mut log, 1).unwrap();
    for name in [DATABASE, "watermark"] {
        for bytes in [None, Some(&[][..]), Some(&old[..100]), Some(&old[..8192]), Some(&old)] {
            let copy = copy(&directory);
            let path = copy.path().join(name);
            bytes.map_or_else(|| fs::remove_file(&path), |bytes| fs::write(&path, bytes)).unwrap();
            let error = RedbLog::open(&copy).unwrap_err();
            assert!(matches!(error, OpenError::Damaged(_)), "{name}: {error:?}");
        }
    }
}
