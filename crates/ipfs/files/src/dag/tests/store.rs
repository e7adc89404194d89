use std::collections::HashMap;

use blockraft_blocks::{Block, Cid, Codec, HashCode, Multihash};
use bytes::Bytes;

use crate::dag::dag_pb::{PbLink, PbNode};
use crate::dag::profile::BlockWithCid;
use crate::dag::step::Step;
use crate::dag::unixfs::{UnixFs, UnixFsKind};

/// Blocks in memory, and a count of reads.
#[derive(Default)]
pub(crate) struct Store {
    blocks: HashMap<Multihash, Block>,
    pub(crate) reads: usize,
}

impl Store {
    pub(crate) fn of(blocks: impl IntoIterator<Item = BlockWithCid>) -> Self {
        let mut store = Self::default();
        store.extend(blocks);
        store
    }

    pub(crate) fn extend(&mut self, blocks: impl IntoIterator<Item = BlockWithCid>) {
        self.blocks.extend(blocks.into_iter().map(|named| (*named.block.multihash(), named.block)));
    }

    pub(crate) fn get(&self, cid: &Cid) -> &Block {
        &self.blocks[cid.multihash().unwrap()]
    }

    pub(crate) fn len(&self) -> usize {
        self.blocks.len()
    }

    /// Stores a node, right or wrong.
    pub(crate) fn put(&mut self, message: &UnixFs, links: Vec<PbLink>) -> Cid {
        let node = PbNode { links, data: Some(message.encode().into()) };
        let block = Block::hash(HashCode::Sha2_256, node.encode());
        let cid = block.cid(Codec::DAG_PB);
        self.blocks.insert(*block.multihash(), block);
        cid
    }

    pub(crate) fn put_raw(&mut self, bytes: &'static [u8]) -> Cid {
        let block = Block::hash(HashCode::Sha2_256, bytes);
        let cid = block.cid(Codec::RAW);
        self.blocks.insert(*block.multihash(), block);
        cid
    }

    /// Gives blocks as requested by `step`, up to a result.
    pub(crate) fn drive<M, T, E>(
        &mut self,
        machine: &mut M,
        step: impl Fn(&mut M) -> Result<Step<T>, E>,
        give: impl Fn(&mut M, &Block),
    ) -> Result<T, E> {
        loop {
            match step(machine)? {
                Step::Need(cids) => {
                    assert!(!cids.is_empty());
                    for cid in cids {
                        self.reads += 1;
                        give(machine, self.get(&cid));
                    }
                }
                Step::Ready(result) => return Ok(result),
            }
        }
    }
}

pub(crate) fn link(name: impl Into<Bytes>, cid: &Cid) -> PbLink {
    PbLink { name: Some(name.into()), cid: cid.clone(), size: Some(1) }
}

pub(crate) fn file_node(file_size: u64, block_sizes: Vec<u64>) -> UnixFs {
    UnixFs { file_size: Some(file_size), block_sizes, ..UnixFs::new(UnixFsKind::File) }
}
