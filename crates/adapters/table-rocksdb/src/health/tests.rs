//! Which read errors condemn a database.

use std::cell::Cell;
use std::io;
use std::path::Path;

use blockraft_platform::Errno;
use blockraft_table::table::Cause;

use super::health_of;

/// Reads through so many failures. Returns whether the read succeeded, and whether the index is condemned.
fn read(dir: &Path, errno: Errno, failures: u32) -> (bool, bool) {
    let health = health_of(&dir.join("index"));
    let reads = Cell::new(0);
    let failure = || Cause::from(format!("IO error: While pread: {}", io::Error::from(errno)));
    let read = health.read(|| if reads.replace(reads.get() + 1) < failures { Err(failure()) } else { Ok(()) });
    assert_eq!(health_of(health.path()).is_damaged(), health.is_damaged(), "the next process disagrees");
    (read.is_ok(), health.is_damaged())
}

#[test]
fn a_bad_sector_condemns_the_index_and_a_passing_error_does_not() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(read(dir.path(), Errno::IO, 2), (true, false));
    for errno in [Errno::MFILE, Errno::NFILE, Errno::NOMEM, Errno::ACCESS] {
        assert_eq!(read(dir.path(), errno, u32::MAX), (false, false), "{errno}");
    }
    assert_eq!(read(&dir.path().join("a disk that is gone"), Errno::IO, u32::MAX), (false, false));
    assert_eq!(read(dir.path(), Errno::IO, u32::MAX), (false, true));
}
