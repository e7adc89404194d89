//! Kubo's `repo.lock`.

use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::os::unix::fs::symlink;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::fs::{FlockOperation, fcntl_lock};
use tempfile::TempDir;

use crate::store::Flatfs;
use crate::tests::sample::write;

/// A process never conflicts with its own POSIX locks, so [`with_kubo`] starts this test again to take Kubo's lock.
#[test]
fn the_directory_of_a_running_kubo_is_refused() {
    if let Some(path) = env::var_os(REPO_LOCK) {
        let file = File::create(&path).unwrap();
        if fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive).is_ok() {
            eprintln!("locked");
            io::stdin().read_to_end(&mut Vec::new()).unwrap();
            fs::remove_file(path).unwrap();
        }
        return;
    }
    let repository = new_repository();
    let blocks = repository.path().join("blocks");
    let refused = with_kubo(repository.path(), || [Flatfs::open(&blocks), Flatfs::open_read_only(&blocks)]).unwrap();
    assert!(refused.into_iter().all(|store| store.unwrap_err().to_string().contains("stop its daemon")));
    Flatfs::open(&blocks).unwrap();
}

#[test]
fn a_lock_file_that_is_a_dangling_link_creates_no_file_elsewhere() {
    let repository = new_repository();
    let target = repository.path().join("target");
    let lock = repository.path().join("repo.lock");
    let _absent_or_removed = fs::remove_file(&lock);
    symlink(&target, lock).unwrap();
    Flatfs::open(repository.path().join("blocks")).unwrap();
    assert!(!target.exists());
}

#[test]
fn kubo_is_kept_out_until_the_last_store_in_its_repository_is_closed() {
    let repository = new_repository();
    let blocks = repository.path().join("blocks");
    let store = Flatfs::open(&blocks).unwrap();
    assert!(!kubo_starts(repository.path()));
    // Neither a refused open nor a closed store may release the lock of the process.
    assert_eq!(Flatfs::open_read_only(&blocks).unwrap_err().kind(), ErrorKind::ResourceBusy);
    let second = Flatfs::open(repository.path().join("second")).unwrap();
    drop(store);
    assert!(!kubo_starts(repository.path()));
    drop(second);
    assert!(kubo_starts(repository.path()));
}

#[test]
fn kubo_is_kept_out_on_both_sides_of_a_link() {
    let target = new_repository();
    let source = new_repository();
    fs::create_dir(target.path().join("blocks")).unwrap();
    symlink(target.path().join("blocks"), source.path().join("blocks")).unwrap();
    let _store = Flatfs::open(source.path().join("blocks")).unwrap();
    assert!(!kubo_starts(source.path()) && !kubo_starts(target.path()));
}

#[test]
fn only_a_writable_store_in_a_kubo_repository_creates_the_lock_file() {
    let parent = tempfile::tempdir().unwrap();
    let blocks = parent.path().join("blocks");
    Flatfs::open(&blocks).unwrap();
    write(&parent, "datastore_spec", b"{}");
    Flatfs::open_read_only(&blocks).unwrap();
    assert!(!parent.path().join("repo.lock").exists());

    write(&parent, "repo.lock", b"");
    let _store = Flatfs::open_read_only(&blocks).unwrap();
    assert!(!kubo_starts(parent.path()));
}

fn new_repository() -> TempDir {
    let repository = tempfile::tempdir().unwrap();
    write(&repository, "datastore_spec", b"{}");
    repository
}

fn kubo_starts(repository: &Path) -> bool {
    with_kubo(repository, || ()).is_some()
}

/// Runs `work` while another process holds the lock as Kubo does. `None` if that process can't take it.
fn with_kubo<T>(repository: &Path, work: impl FnOnce() -> T) -> Option<T> {
    let mut kubo = Command::new(env::current_exe().unwrap())
        .args(["the_directory_of_a_running_kubo_is_refused", "--nocapture"])
        .env(REPO_LOCK, repository.join("repo.lock"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let is_locked = BufReader::new(kubo.stderr.as_mut().unwrap()).lines().any(|line| line.unwrap() == "locked");
    let result = is_locked.then(work);
    assert!(kubo.wait().unwrap().success());
    result
}

const REPO_LOCK: &str = "BLOCKRAFT_TEST_REPO_LOCK";
