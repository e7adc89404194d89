use std::collections::BTreeMap;

use blockraft_blocks::{Block, Cid, CidTarget, Codec, HashCode};
use bytes::Bytes;
use proptest::prelude::*;

use crate::dag::dag_pb::PbLink;
use crate::dag::directory::index::{DirectoryIndex, DirectoryNode, LinkTarget};
use crate::dag::directory::{
    BuildDirectoryError, BuiltUnixFsNode, DirectoryBuilder, DirectoryLookup, Listing, ReadDirectoryError, symlink,
};
use crate::dag::entry::{Entry, is_safe_name};
use crate::dag::hamt;
use crate::dag::profile::UnixFsProfile;
use crate::dag::tests::store::{Store, link};
use crate::dag::unixfs::{UnixFs, UnixFsKind};

fn entry(name: impl Into<Bytes>) -> Entry {
    let name = name.into();
    let cid = Block::hash(HashCode::Sha2_256, name.clone()).cid(Codec::RAW);
    Entry { name, cid, total_size: 3 }
}

fn build(profile: UnixFsProfile, entries: impl IntoIterator<Item = Entry>) -> BuiltUnixFsNode {
    let mut builder = DirectoryBuilder::new(profile);
    for entry in entries {
        builder.add(entry).unwrap();
    }
    builder.finish().unwrap()
}

fn list(store: &mut Store, cid: &Cid, ahead: usize) -> Result<Vec<Entry>, ReadDirectoryError> {
    let mut listing = Listing::new(cid.clone()).with_blocks_ahead(ahead);
    let mut entries = Vec::new();
    while let Some(entry) = store.drive(&mut listing, Listing::step, Listing::give)? {
        entries.push(entry);
    }
    Ok(entries)
}

/// Also checks that indexes give the same result.
fn find(store: &mut Store, cid: &Cid, name: impl Into<Bytes>) -> Result<Option<Entry>, ReadDirectoryError> {
    let name: Bytes = name.into();
    let found =
        store.drive(&mut DirectoryLookup::new(cid.clone(), name.clone()), DirectoryLookup::step, DirectoryLookup::give);
    let by_index = find_by_index(store, &DirectoryNode::root(cid.clone()), &name);
    assert_eq!(by_index, found.clone().map(|entry| entry.map(|entry| entry.cid)));
    found
}

fn find_by_index(store: &Store, node: &DirectoryNode, name: &[u8]) -> Result<Option<Cid>, ReadDirectoryError> {
    let bytes = match node.cid().target() {
        CidTarget::Inline(bytes) => bytes,
        CidTarget::Stored(_) => store.get(node.cid()).bytes(),
    };
    match DirectoryIndex::decode(node, bytes)?.find(name) {
        Some(LinkTarget::Shard(below)) => find_by_index(store, &below, name),
        Some(LinkTarget::Entry(cid)) => Ok(Some(cid)),
        None => Ok(None),
    }
}

fn shard(hash_type: u64, fanout: u64) -> UnixFs {
    UnixFs { hash_type: Some(hash_type), fanout: Some(fanout), ..UnixFs::new(UnixFsKind::HamtShard) }
}

#[test]
fn the_empty_directory_has_the_cid_that_kubo_prints() {
    let of = |profile| build(profile, []).cid.to_string();
    assert_eq!(of(UnixFsProfile::KUBO_CID_V1), "bafybeiczsscdsbs7ffqz55asqdf3smv6klcw3gofszvwlyarci47bgf354");
    assert_eq!(of(UnixFsProfile::UNIXFS_V0_2015), "QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn");
}

#[test]
fn a_directory_is_sharded_above_the_limit_and_not_at_it() {
    let entries = || (0..64).map(|number| entry(format!("{number:04}")));
    let limit = 64 * (4 + 36);
    let at = build(UnixFsProfile { directory_bytes_max: limit, ..UnixFsProfile::KUBO_CID_V1 }, entries());
    assert_eq!(at.blocks.len(), 1);
    let above = build(UnixFsProfile { directory_bytes_max: limit - 1, ..UnixFsProfile::KUBO_CID_V1 }, entries());
    assert!(above.blocks.len() > 1);

    let limit = at.blocks[0].block.bytes().len();
    let at = build(UnixFsProfile { directory_bytes_max: limit, ..UnixFsProfile::UNIXFS_V1_2025 }, entries());
    assert_eq!(at.blocks.len(), 1);
    let above = build(UnixFsProfile { directory_bytes_max: limit - 1, ..UnixFsProfile::UNIXFS_V1_2025 }, entries());
    assert!(above.blocks.len() > 1);
}

#[test]
fn names_that_no_file_can_have_are_refused() {
    for name in ["", ".", "..", "a/b", "/", "a\0"] {
        assert!(!is_safe_name(name.as_bytes()), "{name:?}");
        let refused = DirectoryBuilder::new(UnixFsProfile::default()).add(entry(name)).unwrap_err();
        assert_eq!(refused.name, name);
    }
    for name in ["...", ".a", "a b", "\\", "%2F", "~", "日"] {
        assert!(is_safe_name(name.as_bytes()), "{name:?}");
    }
    assert!(is_safe_name(&[0xff]));
}

#[test]
fn the_last_entry_of_a_name_stays() {
    let mut builder = DirectoryBuilder::new(UnixFsProfile::default());
    assert_eq!(builder.add(entry("a")), Ok(None));
    let second = Entry { total_size: 9, ..entry("a") };
    assert_eq!(builder.add(second.clone()), Ok(Some(entry("a"))));
    let built = builder.finish().unwrap();
    assert_eq!(list(&mut Store::of(built.blocks), &built.cid, 1), Ok(vec![second]));
}

#[test]
fn of_a_repeated_name_from_outside_the_first_counts() {
    let mut store = Store::default();
    let first = store.put_raw(b"1");
    let second = store.put_raw(b"2");
    let links = vec![link("a", &first), link("a", &second), link("b", &second)];
    let cid = store.put(&UnixFs::new(UnixFsKind::Directory), links);
    let names: Vec<(Bytes, Cid)> = list(&mut store, &cid, 1).unwrap().into_iter().map(|it| (it.name, it.cid)).collect();
    assert_eq!(names, [("a".into(), first.clone()), ("b".into(), second)]);
    assert_eq!(find(&mut store, &cid, "a").unwrap().unwrap().cid, first);
}

#[test]
fn the_empty_directory_may_stand_inside_of_its_cid() {
    let inline: Cid = "bafyaabakaieac".parse().unwrap();
    assert_eq!(list(&mut Store::default(), &inline, 1), Ok(vec![]));
    assert_eq!(find(&mut Store::default(), &inline, "a"), Ok(None));
}

#[test]
fn false_sizes_of_entries_do_no_harm() {
    for directory_bytes_max in [0, 1_000] {
        let profile = UnixFsProfile { directory_bytes_max, ..UnixFsProfile::default() };
        let entries = ["a", "b"].map(|name| Entry { total_size: u64::MAX, ..entry(name) });
        assert_eq!(build(profile, entries).total_size, u64::MAX);
    }
}

#[test]
fn a_symlink_is_no_directory() {
    let link = symlink(&UnixFsProfile::default(), "target");
    let found = find(&mut Store::of(link.blocks), &link.cid, "a");
    assert_eq!(found, Err(ReadDirectoryError::Kind { cid: link.cid, kind: UnixFsKind::Symlink }));
}

#[test]
fn a_search_in_shards_needs_one_block_per_level() {
    let profile = UnixFsProfile { directory_bytes_max: 0, ..UnixFsProfile::default() };
    let built = build(profile, (0..2_000).map(|number| entry(number.to_string())));
    let mut store = Store::of(built.blocks);
    assert!(store.len() > 100);
    assert_eq!(find(&mut store, &built.cid, "1234"), Ok(Some(entry("1234"))));
    assert!(store.reads <= 4);
    assert_eq!(find(&mut store, &built.cid, "2000"), Ok(None));
}

/// An entry in a wrong bucket could repeat a name, or be invisible to a search.
#[test]
fn shards_that_break_the_rules_are_refused() {
    let mut store = Store::default();
    let target = store.put_raw(b"x");
    let bucket = format!("{:02X}", hamt::hash(b"a") >> 56);
    let other = format!("{:02X}", (hamt::hash(b"a") >> 56) ^ 1);
    let right = vec![link(format!("{bucket}a"), &target)];
    let cid = store.put(&shard(0x22, 256), right.clone());
    assert_eq!(list(&mut store, &cid, 1).unwrap().len(), 1);

    let nameless = PbLink { name: None, ..link("", &target) };
    let cases = [
        (shard(0x22, 256), vec![link(format!("{other}a"), &target)]),
        (shard(0x22, 256), vec![link("A", &target)]),
        (shard(0x22, 256), vec![link("ZZa", &target)]),
        (shard(0x22, 256), vec![nameless]),
        (shard(0x22, 256), [right.clone(), right.clone()].concat()),
        (shard(0x12, 256), right.clone()),
        (shard(0x22, 0), right.clone()),
        (shard(0x22, 100), right.clone()),
        (shard(0x22, 1 << 40), right),
    ];
    for (message, links) in cases {
        let cid = store.put(&message, links);
        assert_eq!(list(&mut store, &cid, 1), Err(ReadDirectoryError::Shard { cid }), "{message:?}");
    }
}

#[test]
fn shards_within_shards_end_after_the_bits_of_a_hash() {
    let mut store = Store::default();
    let all = |below: &Cid| (0..256).map(|index| link(format!("{index:02X}"), below)).collect::<Vec<_>>();
    let mut cid = store.put(&shard(0x22, 256), vec![]);
    for _ in 0..20 {
        cid = store.put(&shard(0x22, 256), all(&cid));
    }
    assert!(matches!(list(&mut store, &cid, 8), Err(ReadDirectoryError::Shard { .. })));
    assert!(matches!(find(&mut store, &cid, "a"), Err(ReadDirectoryError::Shard { .. })));
    assert!(store.reads < 100);
}

/// Digests of the reference implementation of MurmurHash3.
#[test]
fn the_hash_of_names_is_murmur3() {
    assert_eq!(hamt::hash(b""), 0);
    assert_eq!(hamt::hash(b"hello"), 0xcbd8_a7b3_41bd_9b02);
    assert_eq!(hamt::hash(b"The quick brown fox jumps over the lazy dog"), 0xe34b_bc7b_bc07_1b6c);
}

#[test]
fn names_made_to_collide_are_an_error_in_shards_alone() {
    let names = colliding_names();
    assert_ne!(names[0], names[1]);
    assert_eq!(hamt::hash(&names[0]), hamt::hash(&names[1]));
    let finish = |directory_bytes_max| {
        let mut builder = DirectoryBuilder::new(UnixFsProfile { directory_bytes_max, ..UnixFsProfile::default() });
        names.iter().for_each(|name| assert_eq!(builder.add(entry(name.clone())), Ok(None)));
        builder.finish()
    };
    assert!(finish(1_000).is_ok());
    assert!(matches!(finish(0), Err(BuildDirectoryError::EqualHashes { name }) if names.contains(&name)));
}

/// Two names of 32 bytes with one hash. `MurmurHash3` mixes a block into its state reversibly: for any first half there is a
/// second half that leads to a given state.
fn colliding_names() -> [Bytes; 2] {
    const C1: u64 = 0x87c3_7b91_1142_53d5;
    const C2: u64 = 0x4cf5_ad43_2745_937f;
    let inverse = |odd: u64| (0..6).fold(odd, |x, _| x.wrapping_mul(2_u64.wrapping_sub(odd.wrapping_mul(x))));
    let mix = |(h1, h2): (u64, u64), (k1, k2): (u64, u64)| {
        let m1 = k1.wrapping_mul(C1).rotate_left(31).wrapping_mul(C2);
        let m2 = k2.wrapping_mul(C2).rotate_left(33).wrapping_mul(C1);
        let h1 = (h1 ^ m1).rotate_left(27).wrapping_add(h2).wrapping_mul(5).wrapping_add(0x52dc_e729);
        let h2 = (h2 ^ m2).rotate_left(31).wrapping_add(h1).wrapping_mul(5).wrapping_add(0x3849_5ab5);
        (h1, h2)
    };
    let unmix = |(h1, h2): (u64, u64), (t1, t2): (u64, u64)| {
        let m1 = t1.wrapping_sub(0x52dc_e729).wrapping_mul(inverse(5)).wrapping_sub(h2).rotate_right(27) ^ h1;
        let m2 = t2.wrapping_sub(0x3849_5ab5).wrapping_mul(inverse(5)).wrapping_sub(t1).rotate_right(31) ^ h2;
        let k1 = m1.wrapping_mul(inverse(C2)).rotate_right(31).wrapping_mul(inverse(C1));
        let k2 = m2.wrapping_mul(inverse(C1)).rotate_right(33).wrapping_mul(inverse(C2));
        (k1, k2)
    };
    let words = |text: &[u8; 16]| {
        let both = u128::from_le_bytes(*text);
        (both as u64, (both >> 64) as u64)
    };
    let first = b"the first half, ";
    let second = b"the second half.";
    let state = mix(mix((0, 0), words(first)), words(second));
    let others = (0..100).map(|number| {
        let half = format!("other half no {number:02}");
        let (k1, k2) = unmix(mix((0, 0), words(half.as_bytes().try_into().unwrap())), state);
        Bytes::from([half.as_bytes(), &k1.to_le_bytes(), &k2.to_le_bytes()].concat())
    });
    let other = others.into_iter().find(|name| is_safe_name(name)).unwrap();
    [Bytes::from([&first[..], second].concat()), other]
}

proptest! {
    #[test]
    fn every_directory_lists_and_finds_its_entries(
        names in prop::collection::btree_set("[a-f0-9 ]{1,6}", 0..120),
        directory_bytes_max in 0..6_000_usize,
        ahead in 0..9_usize,
    ) {
        let profile = UnixFsProfile { directory_bytes_max, ..UnixFsProfile::default() };
        let built = build(profile, names.iter().cloned().map(entry));
        let mut store = Store::of(built.blocks);
        let listed = list(&mut store, &built.cid, ahead).unwrap();
        prop_assert_eq!(listed.len(), names.len());
        let listed: BTreeMap<Bytes, Entry> = listed.into_iter().map(|entry| (entry.name.clone(), entry)).collect();
        for name in names {
            prop_assert_eq!(listed.get(name.as_bytes()), Some(&entry(name.clone())));
            prop_assert_eq!(find(&mut store, &built.cid, name.clone()), Ok(Some(entry(name))));
        }
        prop_assert_eq!(find(&mut store, &built.cid, "absent"), Ok(None));
    }
}
