//! A changed directory is the directory that is built from the changed entries.

use std::collections::BTreeMap;

use blockraft_blocks::{Block, Cid, Codec, HashCode};
use bytes::Bytes;
use proptest::prelude::*;

use crate::dag::directory::{BuiltUnixFsNode, DirectoryBuilder, DirectoryEdit, EditDirectoryError};
use crate::dag::entry::Entry;
use crate::dag::metadata::Metadata;
use crate::dag::tests::store::Store;
use crate::dag::unixfs_options::UnixFsOptions;

fn entry(name: usize, content: u8) -> Entry {
    let cid = Block::hash(HashCode::Sha2_256, vec![content]).cid(Codec::RAW);
    Entry { name: format!("file-{name}").into(), cid, total_size: content.into() }
}

fn build(unixfs_options: UnixFsOptions, entries: impl IntoIterator<Item = Entry>) -> BuiltUnixFsNode {
    let mut builder =
        DirectoryBuilder::with_unixfs_options(unixfs_options).with_metadata(Metadata::new(Some(0o700), None));
    entries.into_iter().for_each(|entry| drop(builder.add(entry).unwrap()));
    builder.finish().unwrap()
}

fn run(store: &mut Store, mut edit: DirectoryEdit) -> Result<BuiltUnixFsNode, EditDirectoryError> {
    let built = store.drive(&mut edit, DirectoryEdit::step, DirectoryEdit::give)?;
    store.extend(built.blocks.clone());
    Ok(built)
}

fn remove(directory: &Cid, unixfs_options: UnixFsOptions, name: usize) -> DirectoryEdit {
    DirectoryEdit::remove(directory.clone(), unixfs_options, entry(name, 0).name)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    /// Shards of 8 buckets and a limit of about 20 entries give deep tries, and cross the limit in both directions.
    #[test]
    fn every_change_gives_the_directory_of_the_new_entries(
        changes in prop::collection::vec((0_usize..44, prop::option::of(any::<u8>())), 1..200),
    ) {
        let mut unixfs_options = UnixFsOptions { shard_fanout: 8, ..UnixFsOptions::default() };
        unixfs_options.profile.directory_bytes_max = 850;
        let mut entries = BTreeMap::new();
        let mut directory = build(unixfs_options, []);
        let mut store = Store::of(directory.blocks.clone());
        for (name, content) in changes {
            let edit = match content {
                Some(content) => DirectoryEdit::set(directory.cid.clone(), unixfs_options, entry(name, content)),
                None => remove(&directory.cid, unixfs_options, name),
            };
            entries.insert(name, content.map(|content| entry(name, content)));
            directory = run(&mut store, edit).unwrap();
            let expected = build(unixfs_options, entries.values().flatten().cloned());
            prop_assert_eq!((&directory.cid, directory.total_size), (&expected.cid, expected.total_size));
        }
    }
}

#[test]
fn a_change_of_a_large_directory_reads_and_makes_only_the_shards_on_its_way() {
    let unixfs_options = UnixFsOptions::default();
    let all = || (0..60_000).map(|name| entry(name, 1));
    let large = build(unixfs_options, all());
    assert!(large.blocks.len() > 10_000);
    let mut store = Store::of(large.blocks);
    let added = run(&mut store, DirectoryEdit::set(large.cid.clone(), unixfs_options, entry(60_000, 1))).unwrap();
    let removed = run(&mut store, remove(&added.cid, unixfs_options, 60_000)).unwrap();
    assert_eq!(removed.cid, large.cid);
    assert!(store.reads <= 8 && added.blocks.len() + removed.blocks.len() <= 8, "{} reads", store.reads);
}

#[test]
fn a_name_that_no_file_can_have_is_refused() {
    let empty = build(UnixFsOptions::default(), []);
    let edit = DirectoryEdit::set(empty.cid, UnixFsOptions::default(), Entry { name: Bytes::new(), ..entry(0, 0) });
    assert!(matches!(run(&mut Store::of(empty.blocks), edit), Err(EditDirectoryError::Name(_))));
}
