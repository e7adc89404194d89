//! Tests of the record of exported blocks.

use blockraft_blocks::{Block, Codec, HashCode};
use blockraft_files::BlockRecord;

use super::Record;

#[test]
fn every_name_is_new_once_in_memory_and_in_all_files() {
    let mut record = Record::new(8);
    for (codec, is_new) in [(Codec::RAW, true), (Codec::RAW, false), (Codec::CBOR, true), (Codec::CBOR, false)] {
        for number in 0..500_u32 {
            let cid = Block::hash(HashCode::Sha2_256, number.to_string()).cid(codec);
            assert_eq!(record.insert(&cid).unwrap(), is_new, "{number}");
        }
    }
    assert_eq!((record.first.len(), record.tables.len()), (8, 4));
}
