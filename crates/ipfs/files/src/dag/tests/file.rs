use std::ops::Range;

use blockraft_blocks::{Cid, Codec, HashCode, Multihash};
use proptest::prelude::*;

use crate::dag::dag_pb::PbNode;
use crate::dag::file::{BuiltFile, DEPTH_MAX, FileBuilder, FileReader, LINKS_MAX, ReadFileError};
use crate::dag::node::ReadNodeError;
use crate::dag::profile::{LeafFormat, UnixFsProfile};
use crate::dag::tests::store::{Store, file_node, link};
use crate::dag::unixfs::{UnixFs, UnixFsKind};

const SMALL: UnixFsProfile = UnixFsProfile { chunk_bytes: 4, links_per_node: 3, ..UnixFsProfile::KUBO_CID_V1 };

fn build(profile: UnixFsProfile, pieces: &[&[u8]], batch: usize) -> (Store, BuiltFile) {
    let mut builder = FileBuilder::new(profile).with_batches_of(batch);
    let mut store = Store::default();
    for piece in pieces {
        store.extend(builder.push(piece.to_vec()));
    }
    let file = builder.finish();
    store.extend(file.blocks.clone());
    (store, file)
}

fn read(store: &mut Store, cid: &Cid, range: Range<u64>, ahead: usize) -> Result<Vec<u8>, ReadFileError> {
    let mut reader = FileReader::new(cid.clone(), range).with_blocks_ahead(ahead);
    let mut bytes = Vec::new();
    while let Some(piece) = store.drive(&mut reader, FileReader::step, FileReader::give)? {
        assert!(!piece.is_empty());
        bytes.extend_from_slice(&piece);
    }
    Ok(bytes)
}

fn read_all(store: &mut Store, cid: &Cid) -> Result<Vec<u8>, ReadFileError> {
    read(store, cid, 0..u64::MAX, 2)
}

/// Output of `ipfs add` for well-known files.
#[test]
fn small_files_have_the_cids_that_kubo_prints() {
    let of = |profile, bytes: &[u8]| build(profile, &[bytes], 1).1.cid.to_string();
    assert_eq!(of(UnixFsProfile::KUBO_CID_V1, b""), "bafkreihdwdcefgh4dqkjv67uzcmw7ojee6xedzdetojuzjevtenxquvyku");
    assert_eq!(of(UnixFsProfile::UNIXFS_V0_2015, b""), "QmbFMke1KXqnYyBBWxB74N4c5SBnJMVAiMNRcGu6x1AwQH");
    assert_eq!(of(UnixFsProfile::UNIXFS_V0_2015, b"hello world\n"), "QmT78zSuBmuS4z925WZfrqQ1qHaJ56DQaTfyMUF7F8ff5o");
}

#[test]
fn every_leaf_is_equally_deep_and_blocks_come_after_their_children() {
    let mut builder = FileBuilder::new(SMALL);
    let mut blocks = builder.push(vec![7; 4 * 9 + 1]);
    assert_eq!(blocks.len(), 9 + 3 + 1, "full nodes are given out at once");
    let file = builder.finish();
    blocks.extend(file.blocks);
    let seen = |cid: &Cid, at: usize| blocks[..at].iter().any(|named| named.cid == *cid);
    for (at, named) in blocks.iter().enumerate().filter(|(_, named)| named.cid.codec() == Codec::DAG_PB) {
        let node = PbNode::decode(named.block.bytes()).unwrap();
        assert!(node.links.iter().all(|link| seen(&link.cid, at)));
    }
    let root = PbNode::decode(blocks.last().unwrap().block.bytes()).unwrap();
    assert_eq!(root.links.len(), 2);
    let mut next = root.links[1].cid.clone();
    for _ in 0..2 {
        assert_eq!(next.codec(), Codec::DAG_PB);
        let named = blocks.iter().find(|named| named.cid == next).unwrap();
        next = PbNode::decode(named.block.bytes()).unwrap().links[0].cid.clone();
    }
    assert_eq!(next.codec(), Codec::RAW);
}

#[test]
fn a_range_needs_only_its_own_blocks() {
    let content: Vec<u8> = (0..108).collect();
    let (mut store, file) = build(SMALL, &[&content], 1);
    assert_eq!(read(&mut store, &file.cid, 50..51, 9).unwrap(), [50]);
    assert_eq!(store.reads, 4, "a node of each level");
    store.reads = 0;
    assert_eq!(read(&mut store, &file.cid, 108..200, 9).unwrap(), Vec::<u8>::new());
    assert_eq!(store.reads, 1);
}

#[test]
fn nodes_that_lie_about_sizes_are_refused() {
    let mut store = Store::default();
    let leaf = store.put_raw(b"four");
    for (file_size, sizes) in [(5, vec![5]), (4, vec![3]), (3, vec![u64::MAX, 4])] {
        let links = vec![link("", &leaf); sizes.len()];
        let root = store.put(&file_node(file_size, sizes), links);
        assert!(matches!(read_all(&mut store, &root), Err(ReadFileError::Size { .. })), "{file_size}");
    }
    let root = store.put(&file_node(4, vec![4]), vec![link("", &leaf)]);
    assert_eq!(read_all(&mut store, &root).unwrap(), b"four");
    let without_size = UnixFs { file_size: None, ..file_node(4, vec![4]) };
    let root = store.put(&without_size, vec![link("", &leaf)]);
    assert_eq!(read_all(&mut store, &root), Err(ReadFileError::Size { cid: root }));
}

#[test]
fn links_without_block_sizes_are_named_as_the_cause() {
    let mut store = Store::default();
    let leaf = store.put_raw(b"four");
    let root = store.put(&file_node(8, vec![]), vec![link("", &leaf); 2]);
    assert_eq!(read_all(&mut store, &root), Err(ReadFileError::BlockSizes { cid: root, links: 2, sizes: 0 }));
}

#[test]
fn parts_of_a_file_have_no_names() {
    let mut store = Store::default();
    let leaf = store.put_raw(b"four");
    let root = store.put(&file_node(4, vec![4]), vec![link("part", &leaf)]);
    assert_eq!(read_all(&mut store, &root), Err(ReadFileError::Name { cid: root }));
}

#[test]
fn nodes_of_old_files_may_hold_bytes_in_front_of_their_children() {
    let mut store = Store::default();
    let leaf = store.put_raw(b"four");
    let message = UnixFs { data: Some("two ".into()), ..file_node(8, vec![4]) };
    let root = store.put(&message, vec![link("", &leaf)]);
    assert_eq!(read_all(&mut store, &root).unwrap(), b"two four");
    assert_eq!(read(&mut store, &root, 2..6, 1).unwrap(), b"o fo");
}

#[test]
fn directories_and_other_codecs_are_no_files() {
    let mut store = Store::default();
    let directory = store.put(&UnixFs::new(UnixFsKind::Directory), vec![]);
    let found = read_all(&mut store, &directory);
    assert!(matches!(found, Err(ReadFileError::Kind { kind: UnixFsKind::Directory, .. })));
    let other = Cid::v1(Codec::DAG_CBOR, *store.put_raw(b"x").multihash().unwrap());
    assert_eq!(read_all(&mut store, &other), Err(ReadNodeError::Codec { cid: other }.into()));
    let no_node = Cid::v1(Codec::DAG_PB, *store.put_raw(b"x").multihash().unwrap());
    assert!(matches!(read_all(&mut store, &no_node), Err(ReadFileError::Node(ReadNodeError::DagPb { .. }))));
}

#[test]
fn endless_depth_and_countless_empty_nodes_end() {
    let mut store = Store::default();
    let mut root = store.put_raw(b"four");
    for level in 1..=DEPTH_MAX + 1 {
        root = store.put(&file_node(4, vec![4]), vec![link("", &root)]);
        assert_eq!(read_all(&mut store, &root).is_ok(), level <= DEPTH_MAX, "{level} levels");
    }
    // Two links to the same node on every level: 2^60 paths that contain no bytes.
    let mut nothing = store.put(&file_node(0, vec![]), vec![]);
    for _ in 0..60 {
        nothing = store.put(&file_node(0, vec![0, 0]), vec![link("", &nothing); 2]);
    }
    assert_eq!(read_all(&mut store, &nothing).unwrap(), Vec::<u8>::new());
}

#[test]
fn a_node_with_too_many_links_is_refused() {
    let mut store = Store::default();
    let leaf = store.put_raw(b"f");
    for (links, is_read) in [(LINKS_MAX, true), (LINKS_MAX + 1, false)] {
        let root = store.put(&file_node(links as u64, vec![1; links]), vec![link("", &leaf); links]);
        assert_eq!(read(&mut store, &root, 0..u64::MAX, 1).is_ok(), is_read, "{links} links");
        assert_eq!(read(&mut store, &root, 7..8, 1).unwrap(), b"f");
    }
}

#[test]
fn bytes_inside_of_a_cid_need_no_block() {
    let inline = Cid::from_bytes(&[1, 0x55, 0, 3, b'a', b'b', b'c']).unwrap();
    assert_eq!(read_all(&mut Store::default(), &inline).unwrap(), b"abc");
}

#[test]
fn blocks_that_nobody_asked_for_are_ignored() {
    let (store, file) = build(SMALL, &[b"abc"], 1);
    let mut reader = FileReader::new(Cid::v1(Codec::RAW, Multihash::of(HashCode::Sha2_256, b"other")), 0..9);
    let before = reader.step();
    reader.give(store.get(&file.cid));
    assert_eq!(reader.step(), before);
}

proptest! {
    #[test]
    fn any_range_of_any_file_comes_back(
        content in prop::collection::vec(any::<u8>(), 0..400),
        cut in any::<prop::sample::Index>(),
        (chunk_bytes, links_per_node, batch, ahead) in (1..30_usize, 2..6_usize, 0..5_usize, 0..5_usize),
        raw in any::<bool>(),
        (start, length) in (0..450_u64, 0..450_u64),
    ) {
        let leaves = if raw { LeafFormat::Raw } else { LeafFormat::DagPb };
        let profile = UnixFsProfile { chunk_bytes, links_per_node, leaves, ..UnixFsProfile::default() };
        let (head, tail) = content.split_at(cut.index(content.len() + 1));
        let (mut store, file) = build(profile, &[head, tail], batch);
        prop_assert_eq!(&file.cid, &build(profile, &[&content], 1).1.cid);
        prop_assert_eq!(file.file_size, content.len() as u64);
        let end = content.len() as u64;
        let expected = &content[start.min(end) as usize..(start + length).min(end) as usize];
        prop_assert_eq!(&read(&mut store, &file.cid, start..start + length, ahead).unwrap(), expected);
        prop_assert_eq!(read_all(&mut store, &file.cid).unwrap(), content);
    }
}
