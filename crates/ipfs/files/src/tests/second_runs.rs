//! Adding with a cache, and restoring into a partly written directory.

use std::fs::{self, File, Permissions};
use std::io::ErrorKind;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};

use blockraft_blocks::{Cid, HashCode, Multihash};
use futures::FutureExt;
use tempfile::TempDir;

use crate::dag::profile::{LeafFormat, UnixFsProfile};
use crate::disk::{Existing, FileCache, RestoreError, add_path, insert_changed, restore, resume, resume_with};
use crate::tests::store::{Counted, SMALL};
use crate::{BlockSink, DiscardingBlockAccess, TreeBuilder, TreeOptions, write};

fn original() -> (TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("original");
    fs::create_dir_all(path.join("below")).unwrap();
    for (name, text) in [("empty", ""), ("short", "123"), ("below/long", LONG)] {
        fs::write(path.join(name), text).unwrap();
    }
    symlink("short", path.join("link")).unwrap();
    (dir, path)
}

async fn cid_of(path: &Path, options: TreeOptions) -> Cid {
    add_path(&DiscardingBlockAccess, path, options, &|_| {}).await.unwrap().cid
}

/// Adds as if the clock showed `now`, checks the CID, and returns the number of files that weren't read.
async fn add_cached(store: &Counted, path: &Path, options: TreeOptions, now: i128) -> u64 {
    let mut cache = FileCache::open(&path.with_file_name("cache")).await.unwrap();
    cache.opened = now;
    cache.forget_missing(store).boxed().await.unwrap();
    let produce = async |sink: BlockSink| {
        let mut tree = TreeBuilder::new(&sink, options);
        insert_changed(&mut tree, path, &mut cache).await.unwrap();
        tree.finish().await.unwrap().roots
    };
    assert_eq!(write(store, &|_| {}, produce).await.unwrap().0, [cid_of(path, options).await]);
    let (files, _) = cache.reused();
    cache.save().await.unwrap();
    files
}

#[tokio::test]
async fn only_changed_files_and_files_with_absent_blocks_are_read_again() {
    let store = Counted::new();
    let (_directory, path) = original();
    let options = TreeOptions::new(SMALL);
    let add = async |options| add_cached(&store, &path, options, i128::MAX).await;
    assert_eq!([add(options).await, add(options).await, add(options).await], [0, 3, 3]);

    // Another file of the same length and modification time takes the name.
    let time = fs::metadata(path.join("short")).unwrap().modified().unwrap();
    fs::write(path.join("new"), "456").unwrap();
    File::open(path.join("new")).unwrap().set_modified(time).unwrap();
    fs::rename(path.join("new"), path.join("short")).unwrap();
    assert_eq!(add(options).await, 2);

    let blocks = store.count().await;
    store.remove(&Multihash::of(HashCode::Sha2_256, b"fghij")).await;
    assert_eq!((add(options).await, store.count().await), (2, blocks));
    assert_eq!([add(options.preserve_mode(true)).await, add(TreeOptions::default()).await], [0, 0]);
}

#[tokio::test]
async fn new_files_and_damaged_caches_are_not_trusted_and_other_files_stay() {
    let store = Counted::new();
    let (_directory, path) = original();
    let options = TreeOptions::new(SMALL);
    add_cached(&store, &path, options, 0).await;
    assert_eq!(add_cached(&store, &path, options, i128::MAX).await, 0);

    let cache = path.with_file_name("cache");
    let mut bytes = fs::read(&cache).unwrap();
    bytes[67] ^= 1;
    fs::write(&cache, bytes).unwrap();
    assert_eq!(add_cached(&store, &path, options, i128::MAX).await, 0);
    assert_eq!(FileCache::open(&path.join("short")).await.unwrap_err().kind(), ErrorKind::InvalidData);
    assert_eq!(fs::read(path.join("short")).unwrap(), b"123");
}

#[tokio::test]
async fn a_directory_is_completed_from_any_byte_without_the_leaves_on_the_disk() {
    for profile in [SMALL, UnixFsProfile { leaves: LeafFormat::DagPb, ..SMALL }] {
        let store = Counted::new();
        let (_directory, path) = original();
        let options = TreeOptions::new(profile);
        let root = add_path(&store, &path, options, &|_| {}).await.unwrap().cid;
        let copy = path.with_file_name("copy");
        let go_on = || resume(&store, root.clone(), &copy, Existing::Kept, &|_| {}).boxed();
        assert_eq!(go_on().await.unwrap().found_bytes, 0);
        for length in 0..=LONG.len() {
            if length > 0 && length % 5 == 0 {
                let leaf = store.add(&LONG.as_bytes()[length - 5..length], profile).await.cid;
                store.remove(leaf.multihash().unwrap()).await;
            }
            fs::write(copy.join("below/long"), &LONG[..length]).unwrap();
            fs::remove_file(copy.join("empty")).unwrap();
            let restored = go_on().await.unwrap();
            assert_eq!((restored.files, restored.bytes, restored.found_bytes), (4, 29, 3 + length as u64));
            assert_eq!(cid_of(&copy, options).await, root);
        }
    }
}

#[tokio::test]
async fn other_content_is_replaced_only_on_request_and_no_link_is_followed() {
    let store = Counted::new();
    let (_directory, path) = original();
    let options = TreeOptions::new(SMALL);
    let root = add_path(&store, &path, options, &|_| {}).await.unwrap().cid;
    let copy = path.with_file_name("copy");
    restore(&store, root.clone(), &copy, Existing::Kept, &|_| {}).await.unwrap();
    let go_on = |existing| resume(&store, root.clone(), &copy, existing, &|_| {});
    for other in [LONG.replace('m', "M"), format!("{LONG}+"), "abX".to_owned()] {
        fs::write(copy.join("below/long"), &other).unwrap();
        assert!(matches!(go_on(Existing::Kept).await, Err(RestoreError::OtherContent { .. })));
        assert_eq!(fs::read_to_string(copy.join("below/long")).unwrap(), other);
        go_on(Existing::Replaced).await.unwrap();
        assert_eq!(cid_of(&copy, options).await, root);
    }
    fs::write(path.join("below/long"), "").unwrap();
    for name in ["below/long", "below"] {
        fs::remove_file(copy.join(name)).or_else(|_| fs::remove_dir_all(copy.join(name))).unwrap();
        symlink(path.join(name), copy.join(name)).unwrap();
        assert!(matches!(go_on(Existing::Replaced).await, Err(RestoreError::OtherKind { .. })));
        assert_eq!(fs::read(path.join("below/long")).unwrap(), b"");
    }
}

#[tokio::test]
async fn a_cache_survives_a_new_top_name_and_empty_runs_but_forgets_in_the_end() {
    let store = Counted::new();
    let (_directory, path) = original();
    let options = TreeOptions::new(SMALL);
    let renamed = path.with_file_name("new");
    let add = async |path: &Path| add_cached(&store, path, options, i128::MAX).await;
    add(&path).await;
    fs::rename(&path, &renamed).unwrap();
    fs::create_dir(&path).unwrap();
    assert_eq!([add(&path).await, add(&path).await, add(&path).await, add(&renamed).await], [0, 0, 0, 3]);
    for (runs, reused) in [(0..2, 3), (2..4, 3), (4..7, 0)] {
        for run in runs {
            fs::write(path.join(format!("{run}")), "other").unwrap();
            add(&path).await;
        }
        assert_eq!(add(&renamed).await, reused);
    }
}

#[tokio::test]
async fn a_skipped_file_is_left_out_and_the_others_are_written() {
    let store = Counted::new();
    let (_directory, path) = original();
    let options = TreeOptions::new(SMALL);
    let root = add_path(&store, &path, options, &|_| {}).await.unwrap().cid;
    let copy = path.with_file_name("copy");
    store.remove(&Multihash::of(HashCode::Sha2_256, b"123")).await;
    let restored = resume_with(&store, root, &copy, Existing::Kept, &|_| {}, &mut |_| Ok(())).boxed().await.unwrap();
    fs::remove_file(path.join("short")).unwrap();
    assert_eq!((restored.files, cid_of(&copy, options).await), (3, cid_of(&path, options).await));
}

#[tokio::test]
async fn read_only_entries_are_updated_and_other_hard_links_keep_their_bytes_and_modes() {
    let store = Counted::new();
    let (dir, path) = original();
    let options = TreeOptions::new(SMALL).preserve_mode(true);
    let root = add_path(&store, &path, options, &|_| {}).await.unwrap().cid;
    let copy = path.with_file_name("copy");
    let old = dir.path().join("old");
    fs::create_dir_all(old.join("below")).unwrap();
    fs::create_dir_all(copy.join("below")).unwrap();
    for (name, text) in [("short", "123"), ("below/long", "abcdefg")] {
        fs::write(old.join(name), text).unwrap();
        fs::set_permissions(old.join(name), Permissions::from_mode(0o400)).unwrap();
        fs::hard_link(old.join(name), copy.join(name)).unwrap();
    }
    fs::set_permissions(&copy, Permissions::from_mode(0o500)).unwrap();
    let before = cid_of(&old, options).await;
    assert_eq!(resume(&store, root.clone(), &copy, Existing::Kept, &|_| {}).await.unwrap().found_bytes, 10);
    assert_eq!([cid_of(&old, options).await, cid_of(&copy, options).await], [before, root]);
}

const LONG: &str = "abcdefghijklmnopqrstuvwxyz";
