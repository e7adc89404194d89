//! Puts, reads, deletes and flushes.

use std::fs::{self, File};
use std::io::ErrorKind;
#[cfg(unix)]
use std::os::unix::fs::{MetadataExt, symlink};

use blockraft_blocks::kubo_layout::sharding::DEFAULT_SHARDING;
use blockraft_platform::VolumeSpace;
use blockraft_raft_blocks::CidStore;
use cid::Cid;
use cid::multihash::Multihash;
use futures::executor::block_on;

use crate::file_system::FileSystem;
use crate::listing::RAW;
use crate::space::SpaceBudget;
use crate::store::Flatfs;
use crate::tests::sample::{FILE, block_paths, kind, new_store, put, raw, sample, write};

#[test]
fn cids_with_one_multihash_share_a_block_until_it_is_deleted() {
    let (directory, store) = new_store();
    let (cid, bytes) = sample();
    let key = Flatfs::key(&sample().0);
    put(&store, sample()).unwrap();
    block_on(store.flush()).unwrap();
    drop(store);
    let store = Flatfs::open(&directory).unwrap();
    assert_eq!(block_on(store.get(&key)).unwrap(), Some(bytes));
    block_on(store.delete_many(&[key, cid, raw(b"absent").0])).unwrap();
    assert_eq!((block_on(store.has(&cid)).unwrap(), block_on(store.get(&cid)).unwrap()), (false, None));
}

#[test]
fn a_block_is_read_in_a_runtime_on_its_blocking_threads_and_after_its_shutdown() {
    let (_directory, store) = new_store();
    let (cid, bytes) = sample();
    put(&store, sample()).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    assert_eq!(runtime.block_on(store.get(&cid)).unwrap().unwrap(), bytes);
    let clone = store.clone();
    let read = runtime.block_on(runtime.spawn_blocking(move || block_on(clone.get(&cid))));
    assert_eq!(read.unwrap().unwrap().unwrap(), bytes);
    let handle = runtime.handle().clone();
    drop(runtime);
    let _context = handle.enter();
    assert_eq!(block_on(store.get(&cid)).unwrap().unwrap(), bytes);
}

#[test]
fn only_a_change_touches_a_block_file_or_deletes_the_size_that_kubo_cached() {
    for deletes in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        write(&directory, "SHARDING", DEFAULT_SHARDING.as_bytes());
        write(&directory, "diskUsage.cache", b"{}");
        write(&directory, FILE, &sample().1);
        let stamp = || {
            let file = fs::metadata(directory.path().join(FILE)).unwrap();
            #[cfg(unix)]
            return (file.ino(), file.ctime(), file.ctime_nsec(), file.modified().unwrap());
            #[cfg(windows)]
            file.modified().unwrap()
        };
        let before = stamp();
        let cid = sample().0;
        let store = Flatfs::open(&directory).unwrap().with_reserve(0);
        assert!(block_on(store.has(&cid)).unwrap() && block_on(store.get(&cid)).unwrap().is_some());
        // Other file systems need the put to rewrite a file from before the open.
        if store.directory().file_system == FileSystem::Local {
            put(&store, sample()).unwrap();
        }
        block_on(store.flush()).unwrap();
        assert_eq!(stamp(), before);
        assert!(directory.path().join("diskUsage.cache").exists());
        if deletes { block_on(store.delete_many(&[cid])) } else { put(&store, raw(b"new")) }.unwrap();
        assert!(!directory.path().join("diskUsage.cache").exists());
    }
}

#[test]
fn a_put_replaces_a_damaged_file_of_any_length() {
    let (directory, store) = new_store();
    for damaged in [&b""[..], b"\0\0\0\0", b"too long"] {
        write(&directory, FILE, damaged);
        put(&store, sample()).unwrap();
        assert_eq!(fs::read(directory.path().join(FILE)).unwrap(), sample().1);
    }
}

#[test]
fn a_huge_file_is_an_error_until_a_put_replaces_it() {
    let (directory, store) = new_store();
    write(&directory, FILE, b"");
    File::create(directory.path().join(FILE)).unwrap().set_len(1 << 30).unwrap();
    assert_eq!(kind(block_on(store.get(&sample().0))), ErrorKind::InvalidData);
    put(&store, sample()).unwrap();
    assert_eq!(block_on(store.get(&sample().0)).unwrap(), Some(sample().1));
}

#[test]
fn an_unreadable_block_is_an_error_and_not_absent() {
    // To Windows, a path through a file is not found. A writable store refuses such a file when it opens.
    for obstacle in [format!("{FILE}/file")].into_iter().chain(cfg!(unix).then(|| "X3".to_owned())) {
        let (directory, store) = new_store();
        write(&directory, &obstacle, b"");
        let cid = sample().0;
        assert!(block_on(store.has(&cid)).is_err() && block_on(store.delete_many(&[cid])).is_err());
        assert!(block_on(store.get(&cid)).unwrap_err().to_string().contains(FILE));
    }
}

#[cfg(unix)]
#[test]
fn a_failed_put_leaves_no_temporary_file() {
    let (directory, store) = new_store();
    symlink("nowhere", directory.path().join("X3")).unwrap();
    put(&store, sample()).unwrap_err();
    assert_eq!(fs::read_dir(directory.path().join(".temp")).unwrap().count(), 0);
}

#[test]
fn a_full_store_refuses_new_blocks_and_still_reads_repairs_and_deletes() {
    let (directory, store) = new_store();
    write(&directory, FILE, b"\0\0\0\0");
    let store = store.with_reserve(u64::MAX);
    assert_eq!(kind(put(&store, raw(b"new"))), ErrorKind::StorageFull);
    put(&store, sample()).unwrap();
    assert_eq!(block_on(store.get(&sample().0)).unwrap(), Some(sample().1));
    block_on(store.delete_many(&[sample().0])).unwrap();
    assert_eq!(store.cids().count(), 0);
}

#[test]
fn the_reserve_adapts_to_the_volume_and_covers_inodes() {
    let files = |volume, reserve| {
        let mut space = SpaceBudget::new(volume, reserve);
        (0..10_000).take_while(|_| space.take(100).is_ok()).count()
    };
    let large = VolumeSpace { bytes: 1 << 40, free_bytes: (2 << 30) + 3 * 4096, inodes: 0, free_inodes: 0, unit: 4096 };
    assert_eq!((files(large, None), files(large, Some(0)), files(large, Some(3 << 30))), (3, 10_000, 0));
    assert_eq!(files(VolumeSpace { bytes: 400 << 12, free_bytes: 400 << 12, ..large }, None), 300);
    let few_inodes = VolumeSpace { free_bytes: 1 << 40, inodes: 1 << 20, free_inodes: 1030, ..large };
    assert_eq!((files(few_inodes, None), files(few_inodes, Some(0))), (6, 1030));
    assert_eq!(files(VolumeSpace { bytes: 0, free_bytes: 0, ..large }, None), 10_000);
}

#[test]
fn a_truncated_file_is_listed_but_absent_and_an_empty_block_is_present() {
    let (directory, store) = new_store();
    let with_hash = |code, digest: &[u8]| Cid::new_v1(RAW, Multihash::wrap(code, digest).unwrap());
    for (cid, content, is_present) in [
        (raw(b"block").0, &b""[..], false),
        (with_hash(0x1e, &[7; 32]), b"", false),
        (with_hash(0, b"inline"), b"in", false),
        (with_hash(0, b"inline"), b"inline", true),
        (with_hash(0, b""), b"", true),
        (raw(b"").0, b"", true),
        // This may be the SHA-1 hash of no bytes.
        (with_hash(0x11, &[7; 20]), b"", true),
    ] {
        write(&directory, &block_paths(&cid).file, content);
        assert_eq!(block_on(store.has(&cid)).unwrap(), is_present, "{cid}");
        assert_eq!(block_on(store.get(&cid)).unwrap().is_some(), is_present, "{cid}");
        assert!(store.cids().any(|listed| listed.unwrap() == cid), "{cid}");
    }
}
