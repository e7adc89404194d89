//! Walks through a DAG with limits on depth, blocks, bytes and links.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::{Block, Cid, CidTarget, Multihash};
use thiserror::Error;

use crate::dag::links::{LinksLimits, ReadLinksError, links};

/// A depth-first walk from some roots that does no I/O itself. The walk requests blocks, the caller fetches them in any
/// order and in parallel, and the visits are returned in link order.
///
/// The order depends on roots and blocks alone, so an export gives the same CAR file every time. Identity CIDs have no block
/// to visit; links inside of the CID's bytes are followed.
///
/// ```
/// use std::collections::HashMap;
///
/// use blockraft_blocks::{Block, Codec, HashCode};
/// use blockraft_files::dag::walk::{VisitedBlock, DagWalk, WalkOptions};
///
/// let leaf = Block::hash(HashCode::Sha2_256, "leaf");
/// let node = format!(r#"{{"leaf":{{"/":"{}"}}}}"#, leaf.cid(Codec::RAW));
/// let node = Block::hash(HashCode::Sha2_256, node);
/// let store = HashMap::from([(*leaf.multihash(), leaf.clone()), (*node.multihash(), node.clone())]);
///
/// let mut walk = DagWalk::new([node.cid(Codec::DAG_JSON)], WalkOptions::default());
/// let mut visited = Vec::new();
/// while !walk.is_done() {
///     for multihash in walk.wanted() {
///         match store.get(&multihash) {
///             Some(block) => walk.supply(block.clone()),
///             None => walk.mark_missing(multihash),
///         }
///     }
///     while let Some(visit) = walk.next_visit()? {
///         match visit {
///             VisitedBlock::Block { block, .. } => visited.push(block),
///             VisitedBlock::Missing { cid, .. } => panic!("no block {cid}"),
///         }
///     }
/// }
/// assert_eq!(visited, [node, leaf]);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct DagWalk {
    options: WalkOptions,
    /// A stack of the links still to visit in depth-first order; the next is last.
    pending: Vec<PendingVisit>,
    /// The visited CIDs, normalised to CIDv1 unless `is_by_cid` is set.
    seen: BTreeSet<Cid>,
    is_by_cid: bool,
    asked: BTreeMap<Multihash, BlockRequestState>,
    /// The number of blocks in `asked` that have no response yet.
    in_flight: usize,
    /// The memory used by blocks that arrived before the walk reached them.
    held_bytes: usize,
    blocks: u64,
    bytes: u64,
    links: u64,
    failed: Option<WalkError>,
}

/// The scope and limits of a [`DagWalk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalkOptions {
    /// Whether the walk visits only the roots, or all blocks reachable from them.
    pub scope: DagScope,
    /// Whether a block that is linked several times is visited again.
    pub repeats: DuplicatePolicy,
    /// The treatment of blocks with an unknown codec.
    pub unknown_codecs: UnknownCodecPolicy,
    /// Limits on the walk's depth, blocks, bytes and links. The walk fails if it exceeds any of them.
    pub budgets: WalkLimits,
    /// Limits on the links of each block.
    pub links: LinksLimits,
    /// The maximum number of block requests in flight at once.
    pub parallel: usize,
    /// The memory limit for blocks that arrive before the walk reaches them. Blocks in flight don't count.
    pub ahead_bytes: usize,
    /// The maximum number of links that the walk remembers, visited and pending ones together: about 100 bytes each.
    pub remembered_max: usize,
}

/// Which blocks a [`DagWalk`] visits, like a trustless gateway's `dag-scope` parameter. The scope `entity` isn't
/// offered here, because it depends on UnixFS.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DagScope {
    /// Only the roots are visited.
    Block,
    /// All blocks that the roots lead to are visited.
    #[default]
    All,
}

/// Whether a block that is linked several times is visited again, like a trustless gateway's `dups` parameter.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DuplicatePolicy {
    /// Each combination of multihash and codec is visited only once, however many links lead to it.
    #[default]
    Skipped,
    /// A block is visited once for every link to it. Even a small DAG can have a huge number of paths, so set
    /// `WalkLimits`.
    Visited,
}

/// The treatment of blocks with a codec unknown to [`links`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum UnknownCodecPolicy {
    /// The walk fails. Use this for pins, which must not miss any link.
    #[default]
    Refused,
    /// The block counts as a block without links.
    Leaves,
}

/// Optional budgets of a [`DagWalk`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WalkLimits {
    /// The maximum number of links between a root and a block.
    pub depth: Option<u32>,
    /// The maximum number of blocks to visit.
    pub blocks: Option<u64>,
    /// The maximum number of bytes of visited blocks.
    pub bytes: Option<u64>,
    /// The maximum number of links of visited blocks.
    pub links: Option<u64>,
}

/// One visit of a [`DagWalk`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum VisitedBlock {
    /// A block.
    Block {
        /// The CID by which the walk reached the block, from a link or from the list of roots.
        cid: Cid,
        /// The block.
        block: Block,
        /// The number of links from the root.
        depth: u32,
        /// The links of the block, in order and with repeats. Empty in [`DagScope::Block`].
        links: Vec<Cid>,
    },
    /// A block that the caller doesn't have. The walk continues without it.
    Missing {
        /// The CID by which the walk reached the block, from a link or from the list of roots.
        cid: Cid,
        /// The number of links from the root.
        depth: u32,
    },
}

/// Why a walk can't continue.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[non_exhaustive]
pub enum WalkError {
    /// A block's links can't be read.
    #[error("the links of {cid} can't be read")]
    Links {
        /// The block.
        cid: Box<Cid>,
        /// The cause.
        source: ReadLinksError,
    },
    /// The walk exceeded one of its `WalkLimits`.
    #[error("the DAG traversal at {cid} exceeds the limit of {budget} {of}")]
    Budget {
        /// The block at which the walk exceeded the limit.
        cid: Box<Cid>,
        /// What the limit counts, such as `blocks` or `bytes`.
        of: &'static str,
        /// The value of the exceeded limit.
        budget: u64,
    },
    /// The walk would have to track more than `remembered_max` visited and pending links.
    #[error(
        "the DAG traversal must track more than {remembered_max} links; traverse smaller parts, or raise the limit"
    )]
    Memory {
        /// The maximum number of visited and pending links that the walk may remember.
        remembered_max: usize,
    },
}

#[derive(Debug)]
struct PendingVisit {
    cid: Cid,
    depth: u32,
}

#[derive(Debug)]
enum BlockRequestState {
    Awaited,
    Here(Block),
    Lacking,
}

impl DagWalk {
    /// A walk from `roots`, in order.
    #[must_use]
    pub fn new(roots: impl IntoIterator<Item = Cid, IntoIter: DoubleEndedIterator>, options: WalkOptions) -> Self {
        Self {
            options,
            pending: roots.into_iter().rev().map(|cid| PendingVisit { cid, depth: 0 }).collect(),
            seen: BTreeSet::new(),
            is_by_cid: false,
            asked: BTreeMap::new(),
            in_flight: 0,
            held_bytes: 0,
            blocks: 0,
            bytes: 0,
            links: 0,
            failed: None,
        }
    }

    /// Makes a block's CIDv0 and CIDv1 count as different blocks.
    #[must_use]
    pub(crate) fn by_cid(self) -> Self {
        Self { is_by_cid: true, ..self }
    }

    /// The blocks to fetch now, the most urgent first. No block is requested again until [`supply`](Self::supply) or
    /// [`mark_missing`](Self::mark_missing) has been called for it.
    pub fn wanted(&mut self) -> Vec<Multihash> {
        self.wanted_up_to(usize::MAX)
    }

    /// As [`wanted`](Self::wanted), but returns at most `blocks` blocks. The block for the next visit is requested even
    /// if `blocks` is 0.
    pub(crate) fn wanted_up_to(&mut self, blocks: usize) -> Vec<Multihash> {
        let mut wanted = Vec::new();
        let mut is_next = true;
        for PendingVisit { cid, .. } in self.pending.iter().rev().take(LOOK_AHEAD * self.options.parallel) {
            let Some(multihash) = cid.multihash().filter(|_| !self.is_seen(cid)) else { continue };
            let is_full = self.options.parallel <= self.in_flight || self.options.ahead_bytes <= self.held_bytes;
            // Stop at the limits on requests and memory, except for the block that is visited next: the walk can't
            // advance without it.
            if (is_full || blocks <= wanted.len()) && !is_next {
                break;
            }
            is_next = false;
            if !self.asked.contains_key(multihash) {
                self.asked.insert(*multihash, BlockRequestState::Awaited);
                self.in_flight += 1;
                wanted.push(*multihash);
            }
        }
        wanted
    }

    /// Supplies a block that the walk requested. Any other block is dropped.
    pub fn supply(&mut self, block: Block) {
        if let Some(request_state @ BlockRequestState::Awaited) = self.asked.get_mut(block.multihash()) {
            self.in_flight -= 1;
            self.held_bytes += held_bytes(&block);
            *request_state = BlockRequestState::Here(block);
        }
    }

    /// Reports that a wanted block is unavailable.
    pub fn mark_missing(&mut self, multihash: Multihash) {
        if let Some(request_state @ BlockRequestState::Awaited) = self.asked.get_mut(&multihash) {
            self.in_flight -= 1;
            *request_state = BlockRequestState::Lacking;
        }
    }

    /// Marks `cid` as visited, so that the walk skips it and doesn't follow its links, unless the policy is to visit
    /// duplicates. Use it for blocks that were already sent, or DAGs known to be complete. Call it before the walk
    /// begins.
    pub fn skip(&mut self, cid: &Cid) {
        self.seen.extend(self.key(cid));
    }

    /// Forgets the visits so far, which frees their memory. For callers that keep a record of their own, and
    /// [`prune`](Self::prune) repeated visits.
    pub fn forget(&mut self) {
        self.seen.clear();
    }

    /// Drops the buffered blocks and forgets the outstanding requests. The walk will request all of these blocks again.
    pub(crate) fn drop_blocks(&mut self) {
        self.asked.clear();
        self.in_flight = 0;
        self.held_bytes = 0;
    }

    /// Skips the children of the block just visited. Pass that block's `links`, directly after the visit.
    pub fn prune(&mut self, links: &[Cid]) {
        self.pending.truncate(self.pending.len().saturating_sub(links.len()));
    }

    /// The number of links that are yet to be visited.
    #[must_use]
    pub(crate) const fn pending_links(&self) -> usize {
        self.pending.len()
    }

    /// Removes all pending links except the next `keep`, and returns them with their depths, in reverse visiting order.
    pub(crate) fn take_last(&mut self, keep: usize) -> impl Iterator<Item = (Cid, u32)> + use<> {
        let kept = self.pending.drain(self.pending.len().saturating_sub(keep)..).collect();
        let taken: Vec<PendingVisit> = std::mem::replace(&mut self.pending, kept);
        taken.into_iter().map(|PendingVisit { cid, depth }| (cid, depth))
    }

    /// Adds links with their depths after all pending links, in order.
    pub(crate) fn append(&mut self, links: Vec<(Cid, u32)>) {
        self.pending.splice(..0, links.into_iter().rev().map(|(cid, depth)| PendingVisit { cid, depth }));
    }

    /// The block of the next visit, if it has been supplied.
    #[must_use]
    pub(crate) fn next_block(&self) -> Option<(&Cid, &Block)> {
        let mut cids = self.pending.iter().rev().map(|pending| &pending.cid);
        let cid = cids.find(|cid| cid.multihash().is_some() && !self.is_seen(cid))?;
        match self.asked.get(cid.multihash()?)? {
            BlockRequestState::Here(block) => Some((cid, block)),
            BlockRequestState::Awaited | BlockRequestState::Lacking => None,
        }
    }

    /// The approximate memory of the supplied blocks and the remembered links.
    #[must_use]
    pub(crate) fn memory_bytes(&self) -> usize {
        self.held_bytes + (self.seen.len() + self.pending.len()) * size_of::<PendingVisit>()
    }

    /// The next visit, or `None` while the walk waits for a block or is done.
    ///
    /// # Errors
    ///
    /// [`WalkError`]. Every later call gives the same error.
    pub fn next_visit(&mut self) -> Result<Option<VisitedBlock>, WalkError> {
        if let Some(error) = &self.failed {
            return Err(error.clone());
        }
        let visit = self.advance();
        if let Err(error) = &visit {
            self.failed = Some(error.clone());
        }
        visit
    }

    /// Whether the walk has finished. False after an error.
    #[must_use]
    pub fn is_done(&self) -> bool {
        self.pending.is_empty() && self.failed.is_none()
    }

    fn advance(&mut self) -> Result<Option<VisitedBlock>, WalkError> {
        loop {
            let Some(PendingVisit { cid, depth }) = self.pending.pop() else { return Ok(None) };
            if self.is_seen(&cid) {
                continue;
            }
            check(&cid, "links in depth", self.options.budgets.depth.map(u64::from), u64::from(depth))?;
            let multihash = match cid.target() {
                CidTarget::Inline(bytes) => {
                    self.follow(&cid, &bytes.clone(), depth)?;
                    continue;
                }
                CidTarget::Stored(multihash) => *multihash,
            };
            match self.asked.remove(&multihash) {
                Some(BlockRequestState::Here(block)) => {
                    self.held_bytes -= held_bytes(&block);
                    self.remember(&cid)?;
                    self.count(&cid, &block)?;
                    let links = self.follow(&cid, block.bytes(), depth)?;
                    return Ok(Some(VisitedBlock::Block { cid, block, depth, links }));
                }
                Some(BlockRequestState::Lacking) => {
                    self.remember(&cid)?;
                    return Ok(Some(VisitedBlock::Missing { cid, depth }));
                }
                awaited => {
                    self.asked.extend(awaited.map(|awaited| (multihash, awaited)));
                    self.pending.push(PendingVisit { cid, depth });
                    return Ok(None);
                }
            }
        }
    }

    fn is_seen(&self, cid: &Cid) -> bool {
        self.options.repeats == DuplicatePolicy::Skipped && self.key(cid).is_some_and(|key| self.seen.contains(&key))
    }

    /// The key of `cid` in `seen`; `None` for an identity CID.
    fn key(&self, cid: &Cid) -> Option<Cid> {
        cid.multihash().map(|multihash| if self.is_by_cid { cid.clone() } else { Cid::v1(cid.codec(), *multihash) })
    }

    fn remember(&mut self, cid: &Cid) -> Result<(), WalkError> {
        if self.options.repeats == DuplicatePolicy::Skipped {
            self.skip(cid);
        }
        self.check_memory()
    }

    fn check_memory(&self) -> Result<(), WalkError> {
        let remembered_max = self.options.remembered_max;
        let is_over = self.seen.len() + self.pending.len() > remembered_max;
        if is_over { Err(WalkError::Memory { remembered_max }) } else { Ok(()) }
    }

    fn count(&mut self, cid: &Cid, block: &Block) -> Result<(), WalkError> {
        self.blocks += 1;
        self.bytes += block.bytes().len() as u64;
        check(cid, "blocks", self.options.budgets.blocks, self.blocks)?;
        check(cid, "bytes", self.options.budgets.bytes, self.bytes)
    }

    /// Puts the links of a block in front of all pending links.
    fn follow(&mut self, cid: &Cid, bytes: &[u8], depth: u32) -> Result<Vec<Cid>, WalkError> {
        if self.options.scope == DagScope::Block {
            return Ok(Vec::new());
        }
        let found = match (links(cid.codec(), bytes, self.options.links), self.options.unknown_codecs) {
            (Ok(found), _) => found,
            // Under this policy a block of an unknown codec has no links. Treat an invalid dag-jose block the same way,
            // because earlier releases export such blocks whatever their bytes are.
            (Err(ReadLinksError::UnknownCodec { .. } | ReadLinksError::DagJose(_)), UnknownCodecPolicy::Leaves) => {
                Vec::new()
            }
            (Err(source), _) => return Err(WalkError::Links { cid: Box::new(cid.clone()), source }),
        };
        self.links += found.len() as u64;
        check(cid, "links", self.options.budgets.links, self.links)?;
        let depth = depth.saturating_add(1);
        self.pending.extend(found.iter().rev().map(|cid| PendingVisit { cid: cid.clone(), depth }));
        self.check_memory()?;
        Ok(found)
    }
}

fn check(cid: &Cid, of: &'static str, budget: Option<u64>, spent: u64) -> Result<(), WalkError> {
    match budget {
        Some(budget) if spent > budget => Err(WalkError::Budget { cid: Box::new(cid.clone()), of, budget }),
        _ => Ok(()),
    }
}

/// Estimates the memory that a buffered block uses, including its map entry.
fn held_bytes(block: &Block) -> usize {
    block.bytes().len() + 256
}

impl Default for WalkOptions {
    /// Visits each block below the roots once, without `WalkLimits`. Allows 32 blocks in flight, 32 MiB of blocks that
    /// arrived early, and 4 million remembered links.
    fn default() -> Self {
        Self {
            scope: DagScope::default(),
            repeats: DuplicatePolicy::default(),
            unknown_codecs: UnknownCodecPolicy::default(),
            budgets: WalkLimits::default(),
            links: LinksLimits::WIDE,
            parallel: 32,
            ahead_bytes: 32 << 20,
            remembered_max: 4 << 20,
        }
    }
}

/// The number of pending links that are examined for prefetching, per block that may be in flight.
const LOOK_AHEAD: usize = 4;
