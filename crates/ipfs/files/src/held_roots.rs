//! The blocks of a CAR file's roots, held back until all other blocks are stored.

use std::collections::BTreeSet;

use blockraft_blocks::{Block, Cid, Codec, Multihash};

use crate::access::{BlockAccess, BlockAccessError};
use crate::dag::links::links;
use crate::missing::{MissingBlockSearchError, MissingBlockSearchLimits, missing};
use crate::writing::{Written, put};

/// Buffers the blocks of a CAR file's first [`ROOTS_MAX`] roots, so that they can be stored last.
#[derive(Debug, Default)]
pub(crate) struct BufferedRootBlocks {
    names: Vec<Multihash>,
    /// The root blocks found so far, in file order and without duplicates.
    held: Vec<BufferedRootBlock>,
}

#[derive(Debug)]
struct BufferedRootBlock {
    block: Block,
    /// The number of additional copies of this block in the CAR file.
    repeated: u64,
    /// The blocks of this root's DAG that aren't stored yet, which includes other buffered roots; `None` if unknown.
    lacks: Option<Vec<Multihash>>,
}

impl BufferedRootBlocks {
    pub(crate) fn new(roots: &[Cid]) -> Self {
        let mut names = Vec::new();
        for name in roots.iter().filter_map(Cid::multihash) {
            if names.len() < ROOTS_MAX && !names.contains(name) {
                names.push(*name);
            }
        }
        Self { names, held: Vec::new() }
    }

    /// Buffers `block` if it is one of the roots, and returns it to the caller otherwise.
    pub(crate) fn hold(&mut self, block: Block) -> Option<Block> {
        if !self.names.contains(block.multihash()) {
            return Some(block);
        }
        match self.held.iter_mut().find(|held| held.block.multihash() == block.multihash()) {
            Some(held) => held.repeated += 1,
            None => self.held.push(BufferedRootBlock { block, repeated: 0, lacks: None }),
        }
        None
    }

    /// Stores the buffered roots one at a time, each after any other roots that its DAG contains.
    ///
    /// A CAR file may list its blocks in any order, so the stored DAGs are read to find out which roots contain which.
    pub(crate) async fn put<A: BlockAccess + ?Sized>(
        mut self,
        access: &A,
        roots: &[Cid],
    ) -> Result<Written, BlockAccessError> {
        if self.held.len() > 1 {
            for held in &mut self.held {
                held.lacks = absent_below(access, &held.block, roots).await?;
            }
        }
        let mut written = Written::default();
        while let Some(BufferedRootBlock { block, repeated, .. }) = self.take_innermost() {
            let bytes = repeated * block.bytes().len() as u64;
            written += Written { created: 0, present: repeated, bytes };
            written += put(access, vec![block]).await?;
        }
        Ok(written)
    }

    /// Removes and returns a root whose DAG contains no other buffered root. Roots whose DAGs couldn't be read come
    /// after those, in reverse file order.
    fn take_innermost(&mut self) -> Option<BufferedRootBlock> {
        let is_held = |name: &Multihash| self.held.iter().any(|held| held.block.multihash() == name);
        let is_ready = |held: &BufferedRootBlock| held.lacks.as_ref().is_some_and(|lacks| !lacks.iter().any(is_held));
        let ready = self.held.iter().rposition(is_ready);
        match ready.or_else(|| self.held.iter().rposition(|held| held.lacks.is_none())) {
            Some(index) => Some(self.held.remove(index)),
            None => self.held.pop(),
        }
    }
}

/// Returns the blocks of a root's DAG that aren't stored; `None` if the DAG is unreadable or too large to search.
async fn absent_below<A: BlockAccess + ?Sized>(
    access: &A,
    block: &Block,
    roots: &[Cid],
) -> Result<Option<Vec<Multihash>>, BlockAccessError> {
    let limits = MissingBlockSearchLimits { blocks_max: SEARCHED_MAX, ..MissingBlockSearchLimits::default() };
    let codecs: BTreeSet<Codec> =
        roots.iter().filter(|root| root.multihash() == Some(block.multihash())).map(Cid::codec).collect();
    let mut below = Vec::new();
    for codec in codecs {
        let Ok(found) = links(codec, block.bytes(), limits.links) else { return Ok(None) };
        below.extend(found);
    }
    match missing(access, &below, limits).await {
        Ok(found) => Ok(Some(found.missing.iter().filter_map(Cid::multihash).copied().collect())),
        Err(MissingBlockSearchError::Access(error)) => Err(error),
        Err(MissingBlockSearchError::Links { .. } | MissingBlockSearchError::TooLarge { .. }) => Ok(None),
    }
}

/// The maximum number of blocks that are read when a root's DAG is searched for missing blocks. This limits memory use.
const SEARCHED_MAX: usize = 1 << 18;

/// The maximum number of a CAR file's root blocks that are buffered until its other blocks are stored. This limits
/// memory use.
const ROOTS_MAX: usize = 16;
