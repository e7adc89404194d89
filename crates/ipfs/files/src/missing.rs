//! Finds the blocks that a DAG lacks.

use std::collections::BTreeSet;

use blockraft_blocks::{Cid, CidTarget, Codec, Multihash};
use futures::future::try_join;
use thiserror::Error;

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::links::{LinksLimits, ReadLinksError, links};

/// The result of a search for a DAG's missing blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockAvailability {
    /// The number of blocks that are present. In a large DAG, a leaf with several links to it may be counted several
    /// times.
    pub present: u64,
    /// Linked blocks that are absent, up to [`missing_max`](MissingBlockSearchLimits::missing_max). If there are none, the DAG is
    /// complete.
    pub missing: Vec<Cid>,
}

/// Budgets of a search for missing blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MissingBlockSearchLimits {
    /// The maximum number of blocks to read. The search uses about 100 bytes of memory for each. Leaves (raw, cbor,
    /// json) don't count.
    pub blocks_max: usize,
    /// The search stops once it has found this many missing blocks.
    pub missing_max: usize,
    /// Limits on the links of each block.
    pub links: LinksLimits,
}

/// Why a search for missing blocks failed.
#[derive(Clone, Debug, Error)]
#[non_exhaustive]
pub enum MissingBlockSearchError {
    /// The store can't be queried for blocks.
    #[error(transparent)]
    Access(#[from] BlockAccessError),
    /// A block's links can't be read.
    #[error("the links of {cid} can't be read")]
    Links {
        /// The block.
        cid: Box<Cid>,
        /// The cause.
        source: ReadLinksError,
    },
    /// The DAG has too many blocks.
    #[error("the DAG has more than {blocks_max} blocks besides raw leaves, the limit of this search")]
    TooLarge {
        /// The maximum number of blocks, other than raw leaves, that the search may read.
        blocks_max: usize,
    },
}

/// Checks which of the blocks reachable from `roots` are missing from the store.
///
/// Only blocks with links are read. Raw blocks, which hold nearly all file bytes, are only checked for presence.
///
/// # Errors
///
/// [`MissingBlockSearchError`].
pub async fn missing<A: BlockAccess + ?Sized>(
    access: &A,
    roots: &[Cid],
    limits: MissingBlockSearchLimits,
) -> Result<BlockAvailability, MissingBlockSearchError> {
    let mut search = MissingBlockSearch {
        limits,
        seen: BTreeSet::new(),
        recent_leaves: BTreeSet::new(),
        nodes: Vec::new(),
        leaves: Vec::new(),
    };
    for root in roots {
        search.add(root.clone())?;
    }
    let mut found = BlockAvailability::default();
    while found.missing.len() < limits.missing_max {
        // Stop reading inner nodes while many leaves await their presence check: inner nodes yield leaves faster than
        // those can be checked.
        let are_piled_up = search.leaves.len() >= 2 * LEAVES_AT_ONCE;
        let nodes = if are_piled_up { Vec::new() } else { last(&mut search.nodes, NODES_AT_ONCE) };
        // While unread inner nodes may still yield more leaves, postpone the presence check until a full batch of
        // leaves is queued.
        let are_due = nodes.is_empty() || search.leaves.len() >= LEAVES_AT_ONCE;
        let leaves = if are_due { last(&mut search.leaves, LEAVES_AT_ONCE) } else { Vec::new() };
        if nodes.is_empty() && leaves.is_empty() {
            break;
        }
        let node_names = names(&nodes);
        let leaf_names = names(&leaves);
        let (blocks, are_there) = try_join(
            async { if node_names.is_empty() { Ok(Vec::new()) } else { access.get_blocks(&node_names).await } },
            async { if leaf_names.is_empty() { Ok(Vec::new()) } else { access.has_blocks(&leaf_names).await } },
        )
        .await?;
        for (cid, block) in nodes.into_iter().zip(blocks) {
            match block {
                Some(block) => {
                    found.present += 1;
                    search.follow(&cid, block.bytes())?;
                }
                None => found.missing.push(cid),
            }
        }
        for (cid, is_there) in leaves.into_iter().zip(are_there) {
            if is_there {
                found.present += 1;
            } else if !found.missing.contains(&cid) {
                found.missing.push(cid);
            }
        }
    }
    found.missing.truncate(limits.missing_max);
    Ok(found)
}

struct MissingBlockSearch {
    limits: MissingBlockSearchLimits,
    /// Every non-leaf block found so far, so that each is read only once.
    seen: BTreeSet<(Multihash, Codec)>,
    /// Recently found leaves. Unlike `seen`, this set is cleared when full: forgetting a leaf costs only a repeated
    /// presence check, but forgetting a node would repeat its whole DAG.
    recent_leaves: BTreeSet<(Multihash, Codec)>,
    /// Blocks that may have links, and have yet to be read.
    nodes: Vec<Cid>,
    /// Blocks whose codec has no links, and whose presence has yet to be checked.
    leaves: Vec<Cid>,
}

impl MissingBlockSearch {
    fn add(&mut self, cid: Cid) -> Result<(), MissingBlockSearchError> {
        // An identity CID may link to further identity CIDs, so use a work list. Each is shorter than its parent, so
        // the loop ends.
        let mut pending = vec![cid];
        while let Some(cid) = pending.pop() {
            let multihash = match cid.target() {
                CidTarget::Inline(bytes) => {
                    pending.extend(self.links(&cid, bytes)?);
                    continue;
                }
                CidTarget::Stored(multihash) => *multihash,
            };
            if matches!(cid.codec(), Codec::RAW | Codec::CBOR | Codec::JSON) {
                if self.recent_leaves.len() >= RECENT_LEAVES_MAX {
                    self.recent_leaves.clear();
                }
                if self.recent_leaves.insert((multihash, cid.codec())) {
                    self.leaves.push(cid);
                }
                continue;
            }
            if !self.seen.insert((multihash, cid.codec())) {
                continue;
            }
            let blocks_max = self.limits.blocks_max;
            if self.seen.len() > blocks_max {
                return Err(MissingBlockSearchError::TooLarge { blocks_max });
            }
            self.nodes.push(cid);
        }
        Ok(())
    }

    fn follow(&mut self, cid: &Cid, bytes: &[u8]) -> Result<(), MissingBlockSearchError> {
        self.links(cid, bytes)?.into_iter().try_for_each(|link| self.add(link))
    }

    fn links(&self, cid: &Cid, bytes: &[u8]) -> Result<Vec<Cid>, MissingBlockSearchError> {
        let failed = |source| MissingBlockSearchError::Links { cid: Box::new(cid.clone()), source };
        links(cid.codec(), bytes, self.limits.links).map_err(failed)
    }
}

fn last(cids: &mut Vec<Cid>, count: usize) -> Vec<Cid> {
    cids.split_off(cids.len().saturating_sub(count))
}

fn names(cids: &[Cid]) -> Vec<Multihash> {
    cids.iter().filter_map(|cid| cid.multihash().copied()).collect()
}

impl Default for MissingBlockSearchLimits {
    /// Reads up to 4 million blocks, and stops after finding 1,000 missing ones.
    fn default() -> Self {
        Self { blocks_max: 4 << 20, missing_max: 1_000, links: LinksLimits::WIDE }
    }
}

/// The maximum number of blocks that are read at a time.
const NODES_AT_ONCE: usize = 32;

/// The maximum number of blocks whose presence is checked at a time.
const LEAVES_AT_ONCE: usize = 1_024;

/// The maximum number of recent leaves that the search remembers, to avoid checking them twice.
const RECENT_LEAVES_MAX: usize = 16_384;
