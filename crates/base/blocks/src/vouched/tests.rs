use super::*;
use crate::hash::HashCode;

#[test]
fn the_checksum_is_crc32c_at_any_length_and_alignment() {
    let bytes: Bytes = (0..300_000_u32).map(|number| (number % 251) as u8).collect();
    for length in (0..2_100).chain([65_535, 262_144]) {
        let part = bytes.slice(length % 67..).split_to(length);
        let block = Block::hash(HashCode::Sha2_256, part.clone());
        assert_eq!(block.checksum(), crc32c::crc32c(&part), "{length}");
        VouchedBlock::receive(*block.multihash(), part, block.checksum()).unwrap();
    }
}

#[test]
fn a_block_that_was_received_is_the_one_that_was_sent() {
    let sent = VouchedBlock::from(Block::hash(HashCode::Sha2_256, "hello"));
    let received = VouchedBlock::receive(*sent.multihash(), sent.bytes().clone(), sent.checksum()).unwrap();
    assert_eq!(received.checksum(), sent.checksum());
    assert_eq!(received.verify().unwrap(), sent.verify().unwrap());
}

#[test]
fn bytes_that_changed_on_their_way_are_refused() {
    let sent = Block::hash(HashCode::Sha2_256, "hello");
    let refused = VouchedBlock::receive(*sent.multihash(), "jello", sent.checksum()).unwrap_err();
    assert_eq!(refused, ChecksumMismatch { expected: sent.checksum(), found: crc32c::crc32c(b"jello") });
}

/// A control: the test above must notice an ignored checksum.
#[cfg(mutations)]
#[test]
fn bytes_that_changed_are_noticed() {
    crate::mutations::choose(Some("ChecksumUnchecked"));
    let noticed = std::panic::catch_unwind(bytes_that_changed_on_their_way_are_refused);
    crate::mutations::choose(None);
    assert!(noticed.is_err());
}

#[test]
fn who_vouches_wrongly_makes_no_block() {
    let name = *Block::hash(HashCode::Sha2_256, "hello").multihash();
    let vouched = VouchedBlock::receive(name, "jello", crc32c::crc32c(b"jello")).unwrap();
    assert!(matches!(vouched.verify(), Err(BlockVerifyError::Mismatch { .. })));
}

#[test]
fn every_way_to_a_block_takes_the_checksum_of_its_bytes() {
    let bodies = ["", "hello", "jello"];
    let names = Block::hash_many(HashCode::Sha2_256, bodies);
    let said = names.iter().zip(bodies).map(|(block, body)| (*block.multihash(), Bytes::from(body))).collect();
    let verified = Block::verify_many(said);
    for ((hashed, verified), body) in names.iter().zip(verified).zip(bodies) {
        let checksum = crc32c::crc32c(body.as_bytes());
        assert_eq!(hashed.checksum(), checksum);
        assert_eq!(verified.unwrap().checksum(), checksum);
        assert_eq!(Block::hash(HashCode::Blake3, body).checksum(), checksum);
        assert_eq!(Block::verify(*hashed.multihash(), body).unwrap().checksum(), checksum);
    }
}
