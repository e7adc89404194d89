//! Remembers which recently uploaded blocks are dag-pb leaves, so that pinning them doesn't have to read them back to
//! look for links.
//!
//! Leaves are recognized by their verified bytes, because a put doesn't state a codec. The bytes of a multihash never
//! change, so a remembered leaf can't become wrong. Being remembered doesn't mean that the block is still stored.

use std::collections::HashSet;
use std::{fmt, mem};

use blockraft_blocks::{Block, Codec, Multihash};
use blockraft_catalog::DagNodeId;
use blockraft_files::dag::dag_pb::PbNode;
use parking_lot::Mutex;

/// Holds at least the last [`GENERATION_MAX`] leaves, and at most twice as many.
#[derive(Default)]
pub(crate) struct RecentLeaves(Mutex<LeafGenerations>);

#[derive(Default)]
struct LeafGenerations {
    newer: HashSet<Multihash>,
    older: HashSet<Multihash>,
}

impl RecentLeaves {
    /// Remembers the leaves among `blocks`.
    pub(crate) fn note(&self, blocks: &[Block]) {
        for leaf in blocks.iter().filter(|block| is_leaf(block)) {
            let LeafGenerations { newer, older } = &mut *self.0.lock();
            if newer.len() >= GENERATION_MAX {
                mem::swap(newer, older);
                newer.clear();
            }
            newer.insert(*leaf.multihash());
        }
    }

    /// Whether `dag_node` is known to have no links.
    pub(crate) fn contains(&self, dag_node: &DagNodeId) -> bool {
        let LeafGenerations { newer, older } = &*self.0.lock();
        dag_node.codec == Codec::DAG_PB && (newer.contains(&dag_node.multihash) || older.contains(&dag_node.multihash))
    }
}

impl fmt::Debug for RecentLeaves {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RecentLeaves").finish_non_exhaustive()
    }
}

/// Whether the block is a dag-pb node without links. It is decoded only if it consists of a single data field, so no
/// link list is ever allocated.
fn is_leaf(block: &Block) -> bool {
    let Some((&DATA_TAG, field)) = block.bytes().split_first() else { return false };
    unsigned_varint::decode::usize(field).is_ok_and(|(length, data)| length == data.len())
        && PbNode::decode_shared(block.bytes()).is_ok_and(|node| node.links.is_empty())
}

/// The protobuf tag of a dag-pb node's data field.
const DATA_TAG: u8 = 0x0a;

/// The maximum number of leaves per generation. It is the capacity of a hash table with 2^17 slots, and covers 28 GiB
/// of content in chunks of 256 KiB.
pub(crate) const GENERATION_MAX: usize = 7 << 14;
