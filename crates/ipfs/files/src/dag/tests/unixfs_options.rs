use std::collections::HashSet;

use blockraft_blocks::Codec;
use proptest::prelude::*;

use crate::dag::directory::{DirectoryBuilder, DirectoryLookup};
use crate::dag::entry::Entry;
use crate::dag::file::{BuiltFile, FileBuilder, FileReader};
use crate::dag::metadata::Metadata;
use crate::dag::node::UnixFsNode;
use crate::dag::tests::store::Store;
use crate::dag::unixfs_options::{DagLayout, UnixFsOptions, UnixFsOptionsError};

fn with_chunker(text: &str) -> Result<UnixFsOptions, UnixFsOptionsError> {
    let mut unixfs_options = UnixFsOptions::default();
    unixfs_options.set_chunker(text, 2 << 20).map(|()| unixfs_options)
}

/// The file with all of its blocks.
fn build(mut builder: FileBuilder, content: &[u8], piece_bytes: usize) -> BuiltFile {
    let mut blocks: Vec<_> = content.chunks(piece_bytes).flat_map(|piece| builder.push(piece.to_vec())).collect();
    let file = builder.finish();
    blocks.extend(file.blocks);
    BuiltFile { blocks, ..file }
}

fn noise(bytes: usize) -> Vec<u8> {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    std::iter::successors(Some(1), next).map(|state| (state >> 56) as u8).take(bytes).collect()
}

#[test]
fn versions_of_a_file_share_their_blocks_only_if_cut_by_content() {
    let old = noise(6 << 20);
    let new = [&old[..300_000], b"an insertion", &old[300_000..]].concat();
    for (chunker, shares) in [("buzhash", true), ("rabin", true), ("size-262144", false)] {
        let builder = FileBuilder::with_unixfs_options(with_chunker(chunker).unwrap());
        let cids = |content| build(builder.clone(), content, 1 << 20).blocks.into_iter().map(|named| named.cid);
        let old: HashSet<_> = cids(&old).collect();
        let new: HashSet<_> = cids(&new).collect();
        let fresh = new.difference(&old).count();
        assert_eq!(fresh * 5 <= new.len(), shares, "{chunker}: {fresh} of {} blocks are new", new.len());
    }
}

#[test]
fn chunker_texts_are_checked() {
    assert_eq!(with_chunker("rabin-min:16-avg:32-max:64"), with_chunker("rabin-16-32-64"));
    assert_eq!(with_chunker("rabin"), with_chunker("rabin-87381-262144-393216"));
    for text in ["size", "size-x", "size--1", "buzhash-1", "rabin-1-2", "rabin-avg:16-32-64", "rabin-16-32-64-128"] {
        assert!(matches!(with_chunker(text), Err(UnixFsOptionsError::Chunker { .. })), "{text}");
    }
    for text in ["rabin-0", "rabin-47", "rabin-15-32-64", "rabin-32-32-64", "rabin-16-64-64"] {
        assert!(matches!(with_chunker(text), Err(UnixFsOptionsError::RabinBytes { .. })), "{text}");
    }
    for text in ["size-0", "size-2097152", "rabin-1500000", "rabin-16-32-3000000"] {
        assert!(matches!(with_chunker(text), Err(UnixFsOptionsError::ChunkBytes { .. })), "{text}");
    }
    assert!(UnixFsOptions::default().set_chunker("buzhash", 300_000).is_err());
}

#[test]
fn shards_of_every_fanout_are_readable() {
    let cid = FileBuilder::with_unixfs_options(UnixFsOptions::default()).finish().cid;
    for shard_fanout in [0, 8, 16, 100, 512, 1024, usize::MAX] {
        let unixfs_options = UnixFsOptions { shard_fanout, directory_links_max: Some(1), ..UnixFsOptions::default() };
        let mut builder = DirectoryBuilder::with_unixfs_options(unixfs_options);
        for name in 0..100 {
            builder.add(Entry { name: name.to_string().into(), cid: cid.clone(), total_size: 0 }).unwrap();
        }
        let built = builder.finish().unwrap();
        let mut store = Store::of(built.blocks);
        for name in 0..100 {
            let mut lookup = DirectoryLookup::new(built.cid.clone(), name.to_string());
            assert!(
                store.drive(&mut lookup, DirectoryLookup::step, DirectoryLookup::give).unwrap().is_some(),
                "{shard_fanout}"
            );
        }
    }
}

proptest! {
    #[test]
    fn a_file_of_any_unixfs_options_reads_back_and_ignores_how_its_bytes_arrive(
        length in prop_oneof![0..40_usize, 0..1_500_usize],
        chunker in prop::sample::select(&["size-4", "size-9", "rabin-16-17-40", "rabin-48"][..]),
        layout in prop::sample::select(&[DagLayout::Balanced, DagLayout::Trickle][..]),
        links in 2..5_u64,
        inline_bytes_max in prop::option::of(0..200_usize),
        mode in prop::option::of(1..0o777_u32),
        (piece_bytes, batch) in (1..100_usize, 1..10_usize),
    ) {
        let mut unixfs_options = UnixFsOptions { layout, inline_bytes_max, ..with_chunker(chunker).unwrap() };
        unixfs_options.set_file_links(links).unwrap();
        let content = noise(length);
        let builder = FileBuilder::with_unixfs_options(unixfs_options).with_metadata(Metadata::new(mode, None));
        let file = build(builder.clone().with_batches_of(batch), &content, piece_bytes);
        prop_assert_eq!(&file, &build(builder, &content, usize::MAX));
        prop_assert!(file.blocks.iter().all(|named| named.cid.multihash().is_some()));
        for named in &file.blocks {
            let node = (named.cid.codec() == Codec::DAG_PB).then(|| UnixFsNode::read(&named.cid, named.block.bytes()));
            let stored = node.and_then(|node| node.unwrap().message.mode);
            prop_assert_eq!(stored, mode.filter(|_| named.cid == file.cid), "the root alone has the mode");
        }
        let mut store = Store::of(file.blocks);
        let mut reader = FileReader::new(file.cid, 0..u64::MAX);
        let mut read = Vec::new();
        while let Some(piece) = store.drive(&mut reader, FileReader::step, FileReader::give).unwrap() {
            read.extend_from_slice(&piece);
        }
        prop_assert_eq!(read, content);
    }
}
