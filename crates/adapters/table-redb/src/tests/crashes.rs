//! Power cuts, failed writes and damage.

use std::io;
use std::sync::Arc;

use blockraft_table::suite::{self, Directory, PowerCutSupport};
use blockraft_table::table::{FlushError, WriteError};
use blockraft_table::{Table, View, WriteBatch};
use blockraft_test_inputs::sized;
use parking_lot::Mutex;
use redb::{Builder, RepairSession, StorageBackend};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::checksummed_file::ChecksummedFile;
use crate::table::RedbTable;
use crate::tests::disk::{Disk, batch, content, expected};

struct Rig(Arc<Mutex<Disk>>);

/// A table that can't flush when it is dropped, as in a crash.
#[derive(Debug)]
struct Crashing(RedbTable, Arc<Mutex<Disk>>);

impl Directory for Rig {
    fn open(&self) -> Box<dyn Table> {
        let disk = self.0.lock();
        disk.file().calls_left = usize::MAX;
        Box::new(Crashing(disk.table().unwrap(), self.0.clone()))
    }

    fn cut_power(&self) -> PowerCutSupport {
        let mut disk = self.0.lock();
        *disk = disk.torn(|sector| sector % 3 == 0);
        PowerCutSupport::Done
    }
}

impl Drop for Crashing {
    fn drop(&mut self) {
        self.1.lock().file().calls_left = 0;
    }
}

impl Table for Crashing {
    fn view(&self) -> Box<dyn View + '_> {
        self.0.view()
    }

    fn write(&self, batch: WriteBatch) -> Result<(), WriteError> {
        self.0.write(batch)
    }

    fn flush(&self) -> Result<(), FlushError> {
        self.0.flush()
    }
}

#[test]
fn the_table_passes_the_conformance_suite_with_power_cuts() {
    assert_eq!(suite::run(&|| Box::new(Rig(Arc::new(Mutex::new(Disk::new()))))), Ok(()));
}

#[test]
fn a_crash_at_any_write_keeps_all_flushed_batches_and_needs_no_full_repair() {
    let tears: [fn(usize) -> bool; 4] = [|_| false, |_| true, |sector| sector % 2 == 0, |sector| sector % 2 == 1];
    let empty = Disk::new().file().durable.clone();
    for calls in (0..).step_by(sized(23, 1)) {
        let disk = Disk::holding(&empty);
        disk.file().calls_left = calls;
        let mut flushed = 0;
        if let Ok(table) = disk.table() {
            for number in 0..4 {
                if table.write(batch(number)).is_ok() && number % 2 == 0 && table.flush().is_ok() {
                    flushed = number + 1;
                }
            }
        }
        for survives in tears.into_iter().skip(calls % 2).step_by(2) {
            let file = ChecksummedFile::open(disk.torn(survives)).unwrap();
            Builder::new().set_repair_callback(RepairSession::abort).create_with_backend(file).unwrap();
            let found = content(&disk.torn(survives).table().unwrap()).unwrap();
            assert!((flushed..=4).any(|batches| found == expected(batches)), "after {calls} calls");
        }
        if disk.file().calls_left > 0 {
            return assert_eq!(flushed, 3);
        }
    }
}

#[test]
fn a_failed_flush_is_final_and_keeps_its_cause() {
    let disk = Disk::new();
    let table = disk.table().unwrap();
    table.write(batch(0)).unwrap();
    disk.file().calls_left = 0;
    let cause = table.flush().unwrap_err().source;
    assert_eq!(cause.downcast_ref::<io::Error>().unwrap().kind(), io::ErrorKind::StorageFull);
    disk.file().calls_left = 100;
    assert!(table.flush().is_err() && table.write(batch(1)).is_err());
}

#[test]
fn a_flipped_bit_is_reported_or_harmless() {
    let disk = Disk::new();
    let table = disk.table().unwrap();
    for number in 0..2 {
        table.write(batch(number)).unwrap();
        table.flush().unwrap();
    }
    let crashed = disk.file().durable.clone();
    drop(table);
    let (closed, mut errors) = (disk.file().durable.clone(), 0);
    for file in [crashed, closed] {
        let pages = (4096..file.len()).step_by(4096).filter(|page| file[*page] != 0);
        // Offset 9 of the header selects the latest commit.
        for position in (0..160)
            .step_by(8)
            .chain(pages.flat_map(|page| [2, 9, 150].map(|offset| page + offset)))
            .step_by(sized(4, 1))
        {
            let disk = Disk::holding(&file);
            disk.file().cached[position] ^= 1;
            match disk.table().map(|table| (content(&table), table.write(batch(2)), table.flush())) {
                Ok((Ok(found), ..)) => assert!(found == expected(2), "at {position}"),
                Ok((Err(_), ..)) => errors += 1,
                Err(error) => {
                    assert!(
                        error.kind() == io::ErrorKind::InvalidData && !error.to_string().contains("panicked"),
                        "{error}"
                    );
                    errors += 1;
                }
            }
        }
    }
    assert_ne!(errors, 0);
}

#[test]
fn damage_under_an_open_table_is_an_error_and_not_an_absent_key() {
    let disk = Disk::new();
    let table = RedbTable::open_with(disk.clone(), 0).unwrap();
    table.write(batch(0)).unwrap();
    table.flush().unwrap();
    disk.file().cached[8192..].fill(0);
    let cause = table.get(&[3, 0]).unwrap_err().source;
    assert_eq!(cause.downcast_ref::<io::Error>().unwrap().kind(), io::ErrorKind::InvalidData);
}

#[test]
fn pages_and_checksums_have_golden_positions_across_groups() {
    let disk = Disk::holding(&[]);
    let file = ChecksummedFile::create(disk.clone()).unwrap();
    for (pages, stored) in [(1, 2), (512, 513), (513, 515), (1024, 1026), (1025, 1028)] {
        file.set_len(pages * 4096).unwrap();
        assert_eq!((file.len().unwrap(), disk.len().unwrap()), (pages * 4096, stored * 4096));
    }
    let data = [[1; 4096], [2; 4096]].concat();
    file.write(511 * 4096, &data).unwrap();
    let mut read = vec![0; data.len()];
    file.read(511 * 4096, &mut read).unwrap();
    assert!(read == data);
    let bytes = &disk.file().cached;
    assert_eq!((&bytes[..8], bytes[512 * 4096], bytes[514 * 4096]), (&b"brtable1"[..], 1, 2));
    assert_eq!(bytes[511 * 8..][..8], xxh3_64_with_seed(&[1; 4096], 511).to_le_bytes());
    assert_eq!(bytes[513 * 4096..][..8], xxh3_64_with_seed(&[2; 4096], 512).to_le_bytes());
}

#[test]
fn a_large_write_is_synced_in_parts() {
    let disk = Disk::holding(&[]);
    let file = ChecksummedFile::create(disk.clone()).unwrap();
    file.set_len(21 << 20).unwrap();
    file.write(4096, &vec![1; 20 << 20]).unwrap();
    let durable = &disk.file().durable;
    assert_eq!((durable[16 << 20], durable[20 << 20]), (1, 0));
}
