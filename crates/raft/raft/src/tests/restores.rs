//! What a restore writes, and backups that change while they are restored.

use core::fmt;
use core::sync::atomic::{AtomicUsize, Ordering};
use std::fs;
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;

use blockraft_types::Membership;
use parking_lot::Mutex;
use tempfile::TempDir;

use crate::applied::AppliedState;
use crate::backup::{self, VerifiedBackup};
use crate::error::{Error, ErrorKind};
use crate::schema::{MemberTypeSchema, TypeCheckMode};
use crate::snapshot::Snapshot;
use crate::storage::checked_file;
use crate::storage::files::{FileStore, RESTORING, temporary};
use crate::storage::memory::MemoryStorage;
use crate::tests::group::assert_error;
use crate::tests::list::List;

#[test]
fn a_restore_writes_the_backup_once() {
    let directory = TempDir::new().unwrap();
    let state = state(LARGE_BYTES);
    let path = directory.path().join("backup");
    fs::write(&path, backup_of(&state)).unwrap();
    let counted = Arc::new(Counted(MemoryStorage::new().open().0, AtomicUsize::new(0)));
    let files: Arc<dyn FileStore> = counted.clone();
    assert!(adopt(import(&path, &files), &files).unwrap() == state);
    let written = counted.1.load(Ordering::Relaxed);
    assert!((state.len()..state.len() + 4096).contains(&written), "{written} bytes for {}", state.len());
}

#[test]
fn a_backup_that_is_replaced_after_its_verification_is_restored_as_verified() {
    let directory = TempDir::new().unwrap();
    let state = state(LARGE_BYTES);
    let [path, newer] = ["backup", "newer"].map(|name| directory.path().join(name));
    fs::write(&path, backup_of(&state)).unwrap();
    fs::write(&newer, backup_of(b"newer")).unwrap();
    let files = MemoryStorage::new().open().0;
    let imported = import(&path, &files);
    fs::rename(&newer, &path).unwrap();
    assert!(adopt(imported, &files).unwrap() == state);
}

#[test]
fn a_backup_that_is_overwritten_after_its_verification_is_refused() {
    let directory = TempDir::new().unwrap();
    let mut state = state(LARGE_BYTES);
    let path = directory.path().join("backup");
    let verified = backup_of(&state);
    // A damaged file, another valid backup of the same length, and a truncated file.
    state[LARGE_BYTES / 2] ^= 1;
    let mut flipped = verified.clone();
    flipped[LARGE_BYTES / 2] ^= 1;
    for changed in [&flipped, &backup_of(&state), &verified[..LARGE_BYTES / 2]] {
        fs::write(&path, &verified).unwrap();
        let files = MemoryStorage::new().open().0;
        let imported = import(&path, &files);
        fs::write(&path, changed).unwrap();
        let refusal = adopt(imported, &files).map(drop).unwrap_err();
        assert_error(&refusal, ErrorKind::Invalid, "changed while it was read");
        assert!(files.length(RESTORING).is_err() && files.length(&temporary(RESTORING)).is_err());
    }
}

#[cfg(unix)]
#[test]
fn a_backup_is_restored_from_a_pipe() {
    use std::io::Write;
    use std::os::fd::AsRawFd;

    use crate::storage::files::RECEIVED;

    let (reader, mut writer) = io::pipe().unwrap();
    let state = state(100);
    writer.write_all(&backup_of(&state)).unwrap();
    drop(writer);
    let files = MemoryStorage::new().open().0;
    let imported = import(format!("/dev/fd/{}", reader.as_raw_fd()).as_ref(), &files);
    assert_eq!(adopt(imported, &files).unwrap(), state);
    assert!(files.length(RECEIVED).is_err());
}

fn state(length: usize) -> Vec<u8> {
    let mut state = Vec::from_iter(0..=250).repeat(length / 251 + 1);
    state.truncate(length);
    state
}

fn backup_of(state: &[u8]) -> Vec<u8> {
    let file = Mutex::new(Vec::new());
    let state = state.to_vec();
    let applied = AppliedState::new(Membership::default());
    let snapshot = Snapshot::of_bytes(move |out| out.write_all(&state));
    backup::encode(
        &|bytes| io::Write::write_all(&mut *file.lock(), bytes),
        backup::BackupScope::All,
        &applied,
        0,
        snapshot,
        &schema(),
    )
    .unwrap();
    file.into_inner()
}

fn schema() -> MemberTypeSchema {
    MemberTypeSchema::new(&List::default(), TypeCheckMode::On, Vec::new())
}

fn import(path: &Path, files: &Arc<dyn FileStore>) -> VerifiedBackup {
    backup::import(path, files, 0, &schema()).unwrap()
}

/// Returns the state in the new group's snapshot.
fn adopt(imported: VerifiedBackup, files: &Arc<dyn FileStore>) -> Result<Vec<u8>, Error> {
    backup::adopt(imported, files, Membership::default())?;
    checked_file::verify(files.as_ref(), RESTORING).unwrap();
    let mut state = Vec::new();
    checked_file::open::<AppliedState>(files.as_ref(), RESTORING).unwrap().1.read_to_end(&mut state).unwrap();
    Ok(state)
}

/// Counts the bytes that are written.
struct Counted(Arc<dyn FileStore>, AtomicUsize);

impl FileStore for Counted {
    fn blocks(&self) -> bool {
        self.0.blocks()
    }

    fn length(&self, name: &str) -> io::Result<u64> {
        self.0.length(name)
    }

    fn read_at(&self, name: &str, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.0.read_at(name, offset, buffer)
    }

    fn append(&self, name: &str, bytes: &[u8]) -> io::Result<()> {
        self.1.fetch_add(bytes.len(), Ordering::Relaxed);
        self.0.append(name, bytes)
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        self.0.rename(from, to)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.0.remove(name)
    }
}

impl fmt::Display for Counted {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// Three chunks of a `BackupFile`.
const LARGE_BYTES: usize = 9 << 20;
