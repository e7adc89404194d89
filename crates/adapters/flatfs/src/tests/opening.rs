//! Which directories open, and for whom.

use std::fs;
use std::io::{self, ErrorKind};
#[cfg(unix)]
use std::os::unix::fs::{PermissionsExt, symlink};

use blockraft_raft_blocks::{Bytes, CidStore, cid_of};
use futures::executor::block_on;

use crate::store::Flatfs;
use crate::tests::sample::{new_store, write};
#[cfg(unix)]
use crate::tests::sample::{put, sample};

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

/// On NFS, another machine sees only the lock of the file. Release 0.7.0 takes only that of the directory.
#[cfg(unix)]
#[test]
fn the_lock_of_the_file_and_that_of_the_directory_each_keep_the_store_closed() {
    let directory = tempfile::tempdir().unwrap();
    for path in [directory.path().join(".lock"), directory.path().to_owned()] {
        let store = Flatfs::open(&directory).unwrap();
        assert_eq!(store.cids().count(), 0);
        let other = fs::File::open(path).unwrap();
        other.try_lock().unwrap_err();
        drop(store);
        other.try_lock().unwrap();
        write(&directory, ".temp/of-the-holder", b"");
        for refused in [Flatfs::open(&directory), Flatfs::open_read_only(&directory)] {
            assert_eq!(refused.unwrap_err().kind(), ErrorKind::ResourceBusy);
        }
        assert!(directory.path().join(".temp/of-the-holder").exists());
        other.unlock().unwrap();
    }
}

#[test]
fn an_open_store_is_no_place_for_a_backup() {
    let (directory, _store) = new_store();
    assert!(blockraft_platform::DataPathGuard::containing(&directory.path().join("SHARDING")).unwrap().is_some());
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

#[cfg(unix)]
#[test]
fn a_shard_directory_that_would_refuse_a_put_is_named_at_the_start() {
    for (target, kind) in [
        ("/dev", ErrorKind::CrossesDevices),
        ("unmounted", ErrorKind::NotFound),
        ("SHARDING", ErrorKind::NotADirectory),
    ] {
        let (directory, store) = new_store();
        drop(store);
        // No block belongs in this one.
        symlink(target, directory.path().join("x3.old")).unwrap();
        Flatfs::open(&directory).unwrap();
        let shard = directory.path().join("X3");
        symlink(target, &shard).unwrap();
        let error = Flatfs::open(&directory).unwrap_err();
        assert!(error.kind() == kind && error.to_string().contains(shard.to_str().unwrap()), "{error}");
        Flatfs::open_read_only(&directory).unwrap();
    }
}

#[cfg(unix)]
#[test]
fn a_shard_directory_may_be_a_link_within_the_volume() {
    let (directory, store) = new_store();
    drop(store);
    let target = tempfile::tempdir().unwrap();
    symlink(&target, directory.path().join("X3")).unwrap();
    let store = Flatfs::open(&directory).unwrap().with_reserve(0);
    put(&store, sample()).unwrap();
    assert_eq!(store.cids().map(Result::unwrap).count(), 1);
}

#[cfg(unix)]
#[test]
fn a_store_opens_exactly_if_its_directories_are_writable() {
    for name in [".", "X3"] {
        let (directory, store) = new_store();
        put(&store, sample()).unwrap();
        drop(store);
        fs::remove_dir(directory.path().join(".temp")).unwrap();
        let path = directory.path().join(name);
        fs::set_permissions(&path, fs::Permissions::from_mode(0o555)).unwrap();
        // Root may still write.
        let expected = fs::write(path.join("probe"), "").map_err(|error| error.kind());
        assert_eq!(Flatfs::open(&directory).map(drop).map_err(|error| error.kind()), expected);
        Flatfs::open_read_only(&directory).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    }
}
