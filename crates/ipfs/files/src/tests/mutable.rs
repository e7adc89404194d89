//! Writes into MFS files. `cargo xtask clients` compares the other rules with Kubo.

use futures::TryStreamExt;
use proptest::prelude::*;

use crate::dag::metadata::Metadata;
use crate::dag::profile::UnixFsProfile;
use crate::dag::unixfs_options::{DagLayout, UnixFsOptions};
use crate::mfs::{Change, CidFormat, CopySource, MfsDraft, MfsError, MfsPath, MfsStat, WriteOptions};
use crate::tests::store::{Counted, SMALL, run};
use crate::{DiscardingBlockAccess, add_file_with, cat};

fn path(text: &str) -> MfsPath {
    text.parse().unwrap()
}

fn at(offset: u64) -> WriteOptions {
    WriteOptions { offset, create: true, ..WriteOptions::default() }
}

async fn write(draft: &mut MfsDraft<'_>, options: WriteOptions, bytes: &[u8]) -> MfsStat {
    let written = draft.write(path("/f"), options, bytes).await.unwrap();
    draft.apply(&Change::Write(written)).await.unwrap();
    draft.stat(&path("/f")).await.unwrap()
}

async fn content(store: &Counted, file: &MfsStat) -> Vec<u8> {
    cat(store, file.cid.clone(), 0..u64::MAX).try_collect::<Vec<_>>().await.unwrap().concat()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn writes_at_any_offset_into_any_layout_give_the_bytes_of_a_plain_file(
        mut model in prop::collection::vec(any::<u8>(), 0..200),
        profile in prop::sample::select(vec![SMALL, UnixFsProfile { chunk_bytes: 1, ..UnixFsProfile::UNIXFS_V0_2015 }, UnixFsProfile::default()]),
        writes in prop::collection::vec((0_usize..300, prop::collection::vec(any::<u8>(), 0..60), 0..6), 1..12),
    ) {
        run(async {
            let store = Counted::new();
            let from = CopySource::Content(MfsStat::read(&store, &store.add(&model, profile).await.cid).await.unwrap());
            let mut draft = MfsDraft::new(&store, None);
            draft.apply(&Change::Copy { from, to: path("/f"), parents: false, force: false }).await.unwrap();
            for (offset, bytes, die) in writes {
                let file = write(&mut draft, WriteOptions { truncate: die == 0, ..at(offset as u64) }, &bytes).await;
                model.truncate(if die == 0 { 0 } else { usize::MAX });
                model.resize(model.len().max(offset + bytes.len()), 0);
                model[offset..][..bytes.len()].copy_from_slice(&bytes);
                assert_eq!((content(&store, &file).await, file.size), (model.clone(), model.len() as u64));
            }
        });
    }
}

#[test]
fn a_write_across_the_end_of_a_file_with_subtrees_reads_no_block_before_it_is_stored() {
    run(async {
        // The last leaf is one, two and three levels below the root.
        for leaves in [174, 175, 1_100] {
            let store = Counted::new();
            let mut draft = MfsDraft::new(&store, None);
            let end = leaves * 4096;
            for step in 1..=4 {
                write(&mut draft, at(leaves * step / 4 * 4096), b"").await;
            }
            let file = write(&mut draft, at(end - 3), b"across").await;
            assert!(content(&store, &file).await == [&vec![0; end as usize - 3][..], b"across"].concat());
        }
    });
}

#[test]
fn appended_leaves_form_the_trickle_layout_of_add() {
    run(async {
        let store = Counted::new();
        let mut draft = MfsDraft::new(&store, None);
        let mut size = 0;
        // A gap has leaves of 4 KiB, so 1,100 leaves reach the second level of subtrees.
        for leaves in [100, 74, 1, 500, 300, 125] {
            size += leaves * 4096;
            write(&mut draft, at(size), b"").await;
        }
        let mut unixfs_options =
            UnixFsOptions::from(UnixFsProfile { chunk_bytes: 4096, ..UnixFsProfile::UNIXFS_V0_2015 });
        unixfs_options.layout = DagLayout::Trickle;
        let zeros = vec![0; size as usize];
        let add = async |sink| add_file_with(&sink, zeros.as_slice(), unixfs_options, Metadata::NONE).await;
        let added = crate::write(&DiscardingBlockAccess, &|_| {}, add).await.unwrap().0.unwrap();
        assert_eq!(draft.stat(&path("/f")).await.unwrap().cid, added.cid);
    });
}

#[test]
fn a_write_into_a_long_file_stores_only_its_leaf_and_the_nodes_above() {
    run(async {
        let store = Counted::new();
        let mut draft = MfsDraft::new(&store, None);
        write(&mut draft, at(1 << 30), b"end").await;
        let before = store.count().await;
        let file = write(&mut draft, at(1 << 29), b"middle").await;
        assert!(store.count().await - before <= 5);
        let read: Vec<_> = cat(&store, file.cid, (1 << 29) - 1..(1 << 29) + 7).try_collect().await.unwrap();
        assert_eq!(read.concat(), b"\0middle\0");
        let too_far = draft.write(path("/f"), at(u64::MAX), &b"x"[..]).await;
        assert!(matches!(too_far, Err(MfsError::Hole { .. })), "{too_far:?}");
    });
}

#[test]
fn a_write_that_another_overtook_is_done_again_on_the_newer_file() {
    run(async {
        let store = Counted::new();
        let mut draft = MfsDraft::new(&store, None);
        write(&mut draft, at(0), b"........").await;
        let slow = draft.write(path("/f"), at(1), &b"slow"[..]).await.unwrap();
        write(&mut draft, at(4), b"fast!").await;
        draft.apply(&Change::Write(slow)).await.unwrap();
        assert_eq!(content(&store, &draft.stat(&path("/f")).await.unwrap()).await, b".slowast!");
    });
}

#[test]
fn an_overtaken_long_write_is_left_to_the_caller_unless_the_write_empties_the_file() {
    run(async {
        let store = Counted::new();
        let long = vec![7; 2 << 20];
        let mut draft = MfsDraft::new(&store, None);
        let partial = draft.write(path("/f"), at(4), long.as_slice()).await.unwrap();
        let whole = draft.write(path("/f"), WriteOptions { truncate: true, ..at(0) }, long.as_slice()).await.unwrap();
        write(&mut draft, at(0), b"fast!").await;
        let refused = draft.apply(&Change::Write(partial.clone())).await;
        assert!(matches!(refused, Err(MfsError::Overtaken)), "{refused:?}");
        let again = draft.rewrite(&partial).await.unwrap();
        draft.apply(&Change::Write(again)).await.unwrap();
        assert!(content(&store, &draft.stat(&path("/f")).await.unwrap()).await == [b"fast", &long[..]].concat());
        draft.apply(&Change::Write(whole)).await.unwrap();
        assert!(content(&store, &draft.stat(&path("/f")).await.unwrap()).await == long);
    });
}

#[test]
fn a_file_that_is_rewritten_often_keeps_a_small_root() {
    run(async {
        let store = Counted::new();
        let mut draft = MfsDraft::new(&store, None);
        for round in 0..200 {
            let file = write(&mut draft, WriteOptions { truncate: true, ..at(0) }, &[round]).await;
            assert!(file.links <= 66 && content(&store, &file).await == [round]);
        }
    });
}

#[test]
fn a_failed_change_leaves_nothing_and_a_mode_keeps_the_bytes() {
    run(async {
        let store = Counted::new();
        let mut draft = MfsDraft::new(&store, None);
        write(&mut draft, WriteOptions { cid_format: Some(CidFormat::V0), ..at(0) }, b"kept").await;
        draft.apply(&Change::MakeDirectory { path: path("/a/b"), parents: true, cid_format: None }).await.unwrap();
        let before = draft.stat(&MfsPath::ROOT).await.unwrap();
        let into_itself = draft.apply(&Change::Move { from: path("/a"), to: path("/a/b") }).await;
        assert!(matches!(into_itself, Err(MfsError::IntoItself(_))));
        let no_create = WriteOptions { parents: true, ..WriteOptions::default() };
        assert!(matches!(draft.write(path("/x/y"), no_create, &b""[..]).await, Err(MfsError::Absent)));
        assert_eq!(draft.stat(&MfsPath::ROOT).await.unwrap(), before);

        draft.apply(&Change::SetMode(path("/f"), 0o600)).await.unwrap();
        let root = draft.store().await.unwrap().root;
        let file = MfsDraft::new(&store, Some(root)).stat(&path("/f")).await.unwrap();
        assert_eq!((file.metadata.mode, content(&store, &file).await), (Some(0o600), b"kept".to_vec()));
    });
}
