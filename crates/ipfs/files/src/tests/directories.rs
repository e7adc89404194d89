//! Directories from the disk, and back to the disk.

use std::fs;
use std::os::unix::fs::symlink;

use futures::{FutureExt, poll};
use tokio::task::yield_now;

use crate::dag::profile::UnixFsProfile;
use crate::disk::{Existing, RestoreError, add_path, measure, restore};
use crate::tests::store::{Counted, SMALL};
use crate::tree::TreeOptions;

#[tokio::test]
async fn a_directory_is_added_and_restored_with_one_call_each() {
    let store = Counted::new();
    let dir = tempfile::tempdir().unwrap();
    let original = dir.path().join("d");
    let copy = dir.path().join("copy");
    let options = TreeOptions::new(UnixFsProfile::UNIXFS_V0_2015);
    fs::create_dir_all(original.join("e")).unwrap();
    fs::write(original.join("a"), "x").unwrap();
    fs::write(original.join(".hidden"), vec![7; 300_000]).unwrap();
    // `boxed` shows that the futures can be spawned.
    let added = add_path(&store, &original, options, &|_| {}).boxed().await.unwrap();
    assert_eq!(added.cid.to_string(), "QmQzjZhhYEoJZXr9fW4KCCw64b9wiJAtuAKYHbuDPfD44K", "as from Kubo 0.40.1");

    symlink("../a", original.join("e/link")).unwrap();
    let options = options.include_hidden(true);
    assert_eq!(measure(&original, options).await.unwrap(), Some(300_001));
    let root = add_path(&store, &original, options, &|_| {}).await.unwrap().cid;
    let restored = restore(&store, root.clone(), &copy, Existing::Kept, &|_| {}).boxed().await.unwrap();
    assert_eq!((restored.files, restored.bytes, restored.has_skipped_metadata), (3, 300_001, false));
    assert_eq!(add_path(&store, &copy, options, &|_| {}).await.unwrap().cid, root);
    let again = restore(&store, root, &copy, Existing::Replaced, &|_| {}).await;
    assert!(matches!(again, Err(RestoreError::DirectoryExists)));
}

#[tokio::test]
async fn a_dropped_restore_leaves_nothing() {
    let store = Counted::new();
    let dir = tempfile::tempdir().unwrap();
    let root = store.add(&[7; 1_000], SMALL).await.cid;
    let copy = dir.path().join("copy");
    let entries = || fs::read_dir(dir.path()).unwrap().count();
    let mut restoring = Box::pin(restore(&store, root, &copy, Existing::Kept, &|_| {}));
    while entries() == 0 {
        assert!(poll!(&mut restoring).is_pending());
        yield_now().await;
    }
    drop(restoring);
    assert_eq!(entries(), 0);
}
