use blockraft_blocks::{Block, HashCode, MemoryStore};
use blockraft_catalog::{Catalog, MemoryTable};
use blockraft_log::{LogStore, MemoryDisk};
use blockraft_types::ChainDigest;
use futures::FutureExt;

use super::*;

/// Otherwise blocks that the store can't report on would count as repaired.
#[test]
fn of_a_store_that_cannot_tell_nothing_is_taken_for_there() {
    let table: Arc<dyn Table> = Arc::new(MemoryTable::new());
    let rows = Catalog::open(table, GroupId(0), ChainDigest::from_bytes([7; 16])).expect("a new one").reader();
    let name = *Block::hash(HashCode::Blake3, "a block").multihash();
    let referenced = vec![ReferencedBlock { named: BlockDescriptor { name, length: 7 }, index: LogIndex(1) }];
    let blocks = MemoryStore::new();
    let lost = |applied| lost(&blocks, &rows, LogIndex(applied), referenced.clone()).now_or_never().expect("in memory");
    assert_eq!(lost(0).expect("readable"), referenced);
    assert_eq!(lost(1).expect("readable"), [], "it was deleted since");
    blocks.close().now_or_never().expect("in memory").expect("closed");
    assert!(lost(0).is_err());
}

/// The rotten copy may date from before a delete, and the log then has the only good bytes.
#[test]
fn an_inlined_block_with_a_rotten_copy_is_stored_again() {
    let [rotten, intact] = ["rotten", "intact"].map(|text| Block::hash(HashCode::Blake3, text));
    let blocks = MemoryStore::new();
    blocks.put_many(&[rotten.clone(), intact.clone()]).now_or_never().expect("in memory").expect("stored");
    assert!(blocks.damage(rotten.multihash()));
    let log = InlinedBlockSource { reader: MemoryDisk::new().open().reader(), group: GroupId(0), blocks: &blocks };
    let unstored = log.without_copy(vec![(LogIndex(1), rotten.clone().into()), (LogIndex(2), intact.into())]);
    let unstored = unstored.now_or_never().expect("in memory").into_iter();
    assert_eq!(Vec::from_iter(unstored.map(|(index, block)| (index, block.verify()))), [(LogIndex(1), Ok(rotten))]);
}
