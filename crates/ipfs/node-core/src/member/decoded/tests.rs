use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::batch::BatchLimits;
use blockraft_types::{ChainDigest, EntryMetadata, LogIndex, Position, Term};

use super::*;

/// A body with one put, whose block contains `number` and is nearly as long as an inlined block may be.
fn body(number: u32) -> Bytes {
    let block = Block::hash(HashCode::Sha2_256, [number.to_le_bytes().to_vec(), vec![0; 60_000]].concat());
    let multihash = *block.multihash();
    let put = Command::Put { multihash, length: 60_004, inline: Some(block.into_bytes()) };
    batch::encode([put], BatchLimits { inline_bytes_max: 64 << 10, ..BatchLimits::default() }).unwrap()
}

fn entry(index: u64, body: Bytes) -> Entry {
    let position = Position { term: Term(1), index: LogIndex(index) };
    let digest = BodyDigest::of(&body);
    let genesis = ChainDigest::from_bytes([0; 16]);
    Entry { head: EntryMetadata::chained(genesis, position, EntryKind::Command, body.len() as u32, digest), body }
}

#[test]
fn a_body_is_decoded_once_until_its_entry_is_applied() {
    let bodies = DecodedEntryCache::default();
    let body = body(1);
    let first = bodies.decode(&body);
    let entry = entry(1, body);
    assert!(Arc::ptr_eq(&first, &bodies.of(&entry)));
    assert_eq!(first.inlined().len(), 1);
    assert!(Arc::ptr_eq(&first, &bodies.take(&entry)));
    assert!(!Arc::ptr_eq(&first, &bodies.take(&entry)), "nobody asks about it after that");
}

#[test]
fn bodies_that_nobody_applies_take_no_more_than_their_space() {
    let bodies = DecodedEntryCache::default();
    for number in 0..1_000 {
        bodies.decode(&body(number));
    }
    let kept = bodies.kept();
    assert!(kept.bytes <= KEPT_BYTES_MAX && kept.bytes > KEPT_BYTES_MAX - 70_000, "{} bytes", kept.bytes);
    assert_eq!(kept.bodies.len(), kept.order.len());
}

#[test]
fn what_is_applied_makes_space() {
    let bodies = DecodedEntryCache::default();
    for number in 0..1_000 {
        let body = body(number);
        bodies.decode(&body);
        let _ = bodies.take(&entry(number.into(), body));
    }
    let kept = bodies.kept();
    assert_eq!((kept.bytes, kept.order.len()), (0, 0));
}

#[test]
fn a_block_that_is_not_what_it_is_called_is_left_out_and_makes_the_body_false() {
    let decoded = DecodedEntryBody::new(&false_body());
    assert!(decoded.has_inlined() && !decoded.is_true() && decoded.inlined().is_empty());
}

/// A put of five bytes under the name of other bytes.
fn false_body() -> Bytes {
    let multihash = Multihash::of(HashCode::Sha2_256, b"a block");
    let put = Command::Put { multihash, length: 5, inline: Some(Bytes::from_static(b"other")) };
    batch::encode([put], BatchLimits::default()).unwrap()
}

#[test]
fn a_follower_takes_the_checksums_of_inlined_blocks_and_trusts_the_leaders_hash() {
    let bodies = DecodedEntryCache::default();
    let entry = entry(1, false_body());
    bodies.receive(&entry.head, &entry.body);
    let decoded = bodies.of(&entry);
    assert!(decoded.is_true());
    assert_eq!(decoded.inlined()[0].checksum(), crc32c::crc32c(b"other"));
}

#[test]
fn a_received_body_with_another_digest_is_trusted_under_neither_digest() {
    let bodies = DecodedEntryCache::default();
    let sent = entry(1, body(1));
    bodies.receive(&sent.head, &false_body());
    assert!(!bodies.kept().bodies.contains_key(&sent.head.body_digest));
    assert!(!bodies.decode(&false_body()).is_true());
}

fn inlining(puts: &[(&Block, &'static str)]) -> Bytes {
    let put = |(block, bytes): &(&Block, &'static str)| Command::Put {
        multihash: *block.multihash(),
        length: bytes.len() as u32,
        inline: Some(Bytes::from(*bytes)),
    };
    batch::encode(puts.iter().map(put), BatchLimits::default()).unwrap()
}

#[test]
fn a_body_needs_no_hash_only_if_it_inlines_exactly_the_hashed_blocks() {
    let [one, two] = ["one", "two"].map(|bytes| Block::hash(HashCode::Sha2_256, bytes));
    let body = inlining(&[(&one, "one"), (&two, "two")]);
    let decoded = DecodedEntryBody::of_hashed(&body, &[one.clone(), two.clone()]).unwrap();
    let inlined: Vec<Block> = decoded.inlined().iter().map(|block| block.clone().verify().unwrap()).collect();
    assert_eq!(inlined, [one.clone(), two.clone()]);
    for hashed in [vec![], vec![&one], vec![&two, &one], vec![&one, &two, &two]] {
        let hashed: Vec<Block> = hashed.into_iter().cloned().collect();
        assert!(DecodedEntryBody::of_hashed(&body, &hashed).is_none(), "{hashed:?}");
        assert!(DecodedEntryCache::default().decode_own(&body, &hashed).is_true(), "{hashed:?}");
    }
}

#[test]
fn a_name_or_bytes_that_changed_after_the_hash_make_an_own_body_false() {
    let [one, two] = ["one", "two"].map(|bytes| Block::hash(HashCode::Sha2_256, bytes));
    for body in [inlining(&[(&one, "onf")]), inlining(&[(&two, "one")])] {
        let decoded = DecodedEntryCache::default().decode_own(&body, core::slice::from_ref(&one));
        assert!(!decoded.is_true() && decoded.inlined().is_empty());
    }
}
