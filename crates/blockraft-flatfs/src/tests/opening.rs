//! Which directories open, and for whom.

use std::env;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, ErrorKind, Read};
use std::process::{Command, Stdio};

use blockraft_raft_blocks::{Bytes, CidStore, cid_of};
use futures::executor::block_on;
use rustix::fs::{FlockOperation, fcntl_lock};

use crate::store::Flatfs;
use crate::tests::sample::{new_store, write};

#[test]
fn a_foreign_directory_is_refused_and_left_unchanged() {
    let unknown = ["v1/hash/2", "v2/prefix/2", "v1/prefix/0", "v1/prefix/-1", "v1/prefix/2/2"];
    let unknown = unknown.map(|function| ("SHARDING", format!("/repo/flatfs/shard/{function}")));
    for (file, text) in unknown.into_iter().chain([("notes", String::new())]) {
        let directory = tempfile::tempdir().unwrap();
        write(&directory, file, text.as_bytes());
        write(&directory, ".temp/kept", b"");
        let error = Flatfs::open(&directory).unwrap_err();
        assert!(error.kind() == ErrorKind::InvalidData && error.to_string().contains("SHARDING"), "{error}");
        assert!(directory.path().join(".temp/kept").exists());
        assert_eq!(fs::read_dir(&directory).unwrap().count(), 2);
    }
}

#[test]
fn a_read_only_store_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    assert_eq!(Flatfs::open_read_only(&directory).unwrap_err().kind(), ErrorKind::InvalidData);
    assert_eq!(Flatfs::open_read_only(directory.path().join("absent")).unwrap_err().kind(), ErrorKind::NotFound);
    assert_eq!(fs::read_dir(&directory).unwrap().count(), 0);

    let [old, new] = [b"old", b"new"].map(|bytes| (cid_of(0x55, bytes), Bytes::from_static(bytes)));
    let old_cid = old.0;
    block_on(Flatfs::open(&directory).unwrap().put_many(&[old])).unwrap();
    write(&directory, ".temp/kept", b"");
    let store = Flatfs::open_read_only(&directory).unwrap();
    for refused in [block_on(store.put_many(&[new])), block_on(store.delete_many(&[old_cid]))] {
        assert_eq!(refused.unwrap_err().downcast::<io::Error>().unwrap().kind(), ErrorKind::PermissionDenied);
    }
    assert_eq!(store.cids().map(Result::unwrap).collect::<Vec<_>>(), [old_cid]);
    assert!(directory.path().join(".temp/kept").exists());
}

#[test]
fn a_new_volume_and_an_interrupted_creation_count_as_empty() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir(directory.path().join("lost+found")).unwrap();
    write(&directory, "SHARDING.new", b"/repo");
    assert_eq!(Flatfs::open(&directory).unwrap().cids().count(), 0);
}

#[test]
fn a_directory_is_locked_until_the_last_clone_is_dropped_and_then_loses_its_temporary_files() {
    let (directory, store) = new_store();
    write(&directory, ".temp/0", b"partial");
    let clone = store.clone();
    drop(store);
    assert_eq!(Flatfs::open(&directory).unwrap_err().kind(), ErrorKind::ResourceBusy);
    assert!(directory.path().join(".temp/0").exists());
    drop(clone);
    Flatfs::open(&directory).unwrap();
    assert!(!directory.path().join(".temp/0").exists());
}

/// A process never conflicts with its own POSIX locks, so this test starts itself again to take Kubo's lock.
#[test]
fn the_directory_of_a_running_kubo_is_refused() {
    if let Some(path) = env::var_os("BLOCKRAFT_TEST_REPO_LOCK") {
        let file = File::create(path).unwrap();
        fcntl_lock(&file, FlockOperation::LockExclusive).unwrap();
        eprintln!("locked");
        io::stdin().read_to_end(&mut Vec::new()).unwrap();
        return;
    }
    let repository = tempfile::tempdir().unwrap();
    let mut kubo = Command::new(env::current_exe().unwrap())
        .args(["the_directory_of_a_running_kubo_is_refused", "--nocapture"])
        .env("BLOCKRAFT_TEST_REPO_LOCK", repository.path().join("repo.lock"))
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let is_locked = BufReader::new(kubo.stderr.as_mut().unwrap()).lines().any(|line| line.unwrap() == "locked");
    let refused = Flatfs::open(repository.path().join("blocks"));
    assert!(kubo.wait().unwrap().success() && is_locked);
    assert!(refused.unwrap_err().to_string().contains("stop its daemon"));
    Flatfs::open(repository.path().join("blocks")).unwrap();
}
