//! Modes and times from the disk, and back to the disk.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;

use rustix::fs::{AtFlags, CWD, Timespec, Timestamps, utimensat};

use crate::dag::metadata::Metadata;
use crate::dag::profile::UnixFsProfile;
use crate::dag::unixfs::UnixFsTime;
use crate::disk::{Existing, RestoreError, add_path, restore};
use crate::tests::store::Counted;
use crate::tree::TreeOptions;

/// Paths below the root, with mode and seconds. The link has no mode.
const ENTRIES: [(&str, Option<u32>, i64); 5] = [
    ("e/link", None, 1_000),
    ("e/b", Some(0o400), 2_000),
    ("e", Some(0o1750), 3_000),
    ("a", Some(0o775), 4_000),
    ("", Some(0o700), 5_000),
];

fn make(root: &Path) {
    fs::create_dir_all(root.join("e")).unwrap();
    fs::write(root.join("a"), "x").unwrap();
    fs::write(root.join("e/b"), vec![7; 300_000]).unwrap();
    symlink("../a", root.join("e/link")).unwrap();
    for (path, mode, tv_sec) in ENTRIES {
        let time = Timespec { tv_sec, tv_nsec: 5_000 };
        let times = Timestamps { last_access: time, last_modification: time };
        utimensat(CWD, root.join(path), &times, AtFlags::SYMLINK_NOFOLLOW).unwrap();
        if let Some(mode) = mode {
            fs::set_permissions(root.join(path), Permissions::from_mode(mode)).unwrap();
        }
    }
}

fn options() -> TreeOptions {
    TreeOptions::new(UnixFsProfile::UNIXFS_V0_2015)
}

#[tokio::test]
async fn modes_and_times_come_back() {
    let store = Counted::new();
    let dir = tempfile::tempdir().unwrap();
    let original = dir.path().join("d");
    let copy = dir.path().join("copy");
    make(&original);
    let root =
        add_path(&store, &original, options().preserve_mode(true).preserve_time(true), &|_| {}).await.unwrap().cid;
    assert_eq!(root.to_string(), "Qmd6tpC36YznFqeiXQwKBtpgPPVuHFrJsP32qsFZXjCspF", "as from Kubo 0.40.1");
    assert!(!restore(&store, root, &copy, Existing::Kept, &|_| {}).await.unwrap().has_skipped_metadata);
    for (path, mode, seconds) in ENTRIES {
        let found = fs::symlink_metadata(copy.join(path)).unwrap();
        assert_eq!((found.mtime(), found.mtime_nsec()), (seconds, 5_000), "{path}");
        assert!(mode.is_none_or(|mode| found.mode() & 0o7777 == mode), "{path}");
    }
}

#[tokio::test]
async fn setuid_and_setgid_are_not_restored() {
    let store = Counted::new();
    let dir = tempfile::tempdir().unwrap();
    let original = dir.path().join("d");
    let copy = dir.path().join("copy");
    make(&original);
    let metadata = Metadata::new(Some(0o6755), Some(UnixFsTime { seconds: 9, nanoseconds: 0 }));
    let root = add_path(&store, &original, options().metadata(metadata), &|_| {}).await.unwrap().cid;
    assert!(restore(&store, root, &copy, Existing::Kept, &|_| {}).await.unwrap().has_skipped_metadata);
    for path in ["", "a", "e", "e/b"] {
        let found = fs::metadata(copy.join(path)).unwrap();
        assert_eq!((found.mode() & 0o7777, found.mtime()), (0o755, 9), "{path}");
    }
}

#[tokio::test]
async fn a_failed_restore_leaves_no_write_protected_directories() {
    let store = Counted::new();
    let dir = tempfile::tempdir().unwrap();
    let original = dir.path().join("d");
    let copy = dir.path().join("copy");
    make(&original);
    let options = options().metadata(Metadata::new(Some(0o500), None));
    let root = add_path(&store, &original, options, &|_| {}).await.unwrap().cid;
    let take_the_name = |_| fs::write(&copy, "").unwrap();
    let restored = restore(&store, root, &copy, Existing::Kept, &take_the_name).await;
    assert!(matches!(restored, Err(RestoreError::FileExists)));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2);
}
