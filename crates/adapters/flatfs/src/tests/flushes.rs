//! Flushes without `syncfs`, and files whose last flush may have failed.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::Path;
use std::time::SystemTime;

use blockraft_raft_blocks::CidStore;
use futures::executor::block_on;

use crate::access::AccessMode;
use crate::file_system::FileSystem;
use crate::tests::sample::{FILE, KEY, kind, new_store, open_without_syncfs, put, raw, sample, write};

#[test]
fn syncfs_is_used_only_on_known_file_systems() {
    for (name, magic, expected) in [
        ("ext4", 0xef53, FileSystem::Local),
        ("Btrfs", 0x9123_683e, FileSystem::Local),
        ("FUSE", 0x6573_5546, FileSystem::Other),
        ("OverlayFS", 0x794c_7630, FileSystem::Other),
        ("unknown", 1, FileSystem::Other),
    ] {
        assert_eq!(FileSystem::from_magic(magic), expected, "{name}");
    }
    #[cfg(target_os = "linux")]
    assert_eq!(FileSystem::of(&crate::root::RootDirectory(File::open("/proc").unwrap())).unwrap(), FileSystem::Other);
}

#[test]
fn a_flush_without_syncfs_visits_the_changed_files_and_its_failure_is_final() {
    let directory = tempfile::tempdir().unwrap();
    let store = open_without_syncfs(&directory, AccessMode::ReadWrite);
    put(&store, sample()).unwrap();
    block_on(store.flush()).unwrap();
    let file = directory.path().join(FILE);
    make_unopenable(&file);
    put(&store, raw(b"deleted")).unwrap();
    block_on(store.delete_many(&[raw(b"deleted").0])).unwrap();
    block_on(store.flush()).unwrap();

    fs::remove_file(&file).unwrap();
    (0..100).for_each(|number| put(&store, raw(&[number])).unwrap());
    put(&store, sample()).unwrap();
    make_unopenable(&file);
    assert!(block_on(store.flush()).unwrap_err().to_string().contains(FILE));
    fs::remove_file(&file).unwrap();
    assert!(block_on(store.flush()).unwrap_err().to_string().contains("an earlier flush failed"));
}

#[cfg(target_os = "linux")]
#[test]
fn puts_and_deletes_limit_the_files_that_wait_for_syncfs() {
    use crate::directory::FlatfsDirectory;
    use crate::flusher::UNSYNCED_FILES_MAX;
    use crate::store::Flatfs;

    let path = tempfile::tempdir().unwrap();
    let mut directory = FlatfsDirectory::open(path.path(), AccessMode::ReadWrite).unwrap();
    directory.file_system = FileSystem::Local;
    let store = Flatfs::new(directory).with_reserve(0);
    let absent = raw(b"absent").0;
    block_on(store.delete_many(&vec![absent; UNSYNCED_FILES_MAX - 2])).unwrap();
    assert_eq!(store.unsynced_files(), UNSYNCED_FILES_MAX - 2);
    block_on(store.put_many(&[raw(b"1"), raw(b"2"), raw(b"3")])).unwrap();
    assert_eq!(store.unsynced_files(), 1);
    block_on(store.flush()).unwrap();
    assert_eq!(store.unsynced_files(), 0);
}

#[test]
fn the_first_flush_without_syncfs_visits_all_blocks_and_no_foreign_file() {
    let (directory, store) = new_store();
    let linked_shard = tempfile::tempdir().unwrap();
    symlink(&linked_shard, directory.path().join("X3")).unwrap();
    put(&store, sample()).unwrap();
    drop(store);
    for foreign in ["notes", "backup/A.data", "X3/put-1", &format!("X3/._{KEY}.data")] {
        write(&directory, foreign, b"");
        make_unopenable(&directory.path().join(foreign));
    }
    block_on(open_without_syncfs(&directory, AccessMode::ReadWrite).flush()).unwrap();
    make_unopenable(&directory.path().join(FILE));
    block_on(open_without_syncfs(&directory, AccessMode::ReadWrite).flush()).unwrap_err();
}

#[cfg(target_os = "linux")]
#[test]
fn a_read_or_a_put_evicts_a_file_from_before_the_open_but_no_later_one() {
    use std::time::Duration;

    use crate::tests::sample::block_paths;

    let (directory, store) = new_store();
    let hour = Duration::from_secs(3600);
    let now = SystemTime::now();
    for (name, modified, is_evicted) in
        [("earlier", now - hour, true), ("clock set back", now + hour, true), ("later", now, false)]
    {
        for is_put in [false, true] {
            let (cid, bytes) = raw(format!("{name} {is_put}").as_bytes());
            write(&directory, &block_paths(&cid).file, &bytes);
            set_modified(&directory.path().join(block_paths(&cid).file), modified);
            if is_put {
                put(&store, (cid, bytes)).unwrap();
            } else {
                assert_eq!(block_on(store.get(&cid)).unwrap(), Some(bytes));
            }
            assert_eq!(store.directory().page_cache.was_evicted(&block_paths(&cid)), is_evicted, "{name}");
        }
    }
}

#[test]
fn without_a_reliable_eviction_a_put_rewrites_a_file_from_before_the_open() {
    let (directory, store) = new_store();
    put(&store, sample()).unwrap();
    drop(store);
    let file = directory.path().join(FILE);
    let inode = || fs::metadata(&file).unwrap().ino();
    let first = inode();

    let read_only = open_without_syncfs(&directory, AccessMode::ReadOnly);
    put(&read_only, sample()).unwrap();
    assert_eq!(kind(put(&read_only, raw(b"new"))), ErrorKind::PermissionDenied);
    drop(read_only);

    // A replay must also work on a full store, and a read before it must not make the file trusted.
    let store = open_without_syncfs(&directory, AccessMode::ReadWrite).with_reserve(u64::MAX);
    block_on(store.get(&sample().0)).unwrap();
    assert_eq!(inode(), first);
    put(&store, sample()).unwrap();
    let second = inode();
    assert_ne!(second, first);
    assert_eq!(fs::read(&file).unwrap(), sample().1);

    set_modified(&file, SystemTime::now());
    put(&store, sample()).unwrap();
    assert_eq!(inode(), second);
}

/// A link to itself can't be opened, which shows whether a flush visits it.
fn make_unopenable(file: &Path) {
    fs::remove_file(file).unwrap();
    symlink(file, file).unwrap();
}

/// The file system's own clock may lag by a tick, which would make a new file look older than the store.
fn set_modified(file: &Path, time: SystemTime) {
    File::options().write(true).open(file).unwrap().set_modified(time).unwrap();
}
