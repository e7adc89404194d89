//! Decides whether a public pin covers a block.
//!
//! A walk up through the block's ancestors ends at the first public pin, the *witness*. The witness is cached for the
//! DAG nodes on the path and for the block's links, so a reader that descends a DAG causes no further walk. A pin keeps
//! all its DAG nodes until its release, and the witness is read again at each use, so a stale cache entry never makes a
//! block public.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_table::table::{Table, View};
use blockraft_types::Position;
use parking_lot::Mutex;

use crate::dag::node_id::DagNodeId;
use crate::owners::record::{OwnerRecord, SHARED_PREFIX};
use crate::pins::gradual_pin::PinPhase;
use crate::pins::pin_id::PinId;
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::sharing::share::DagNodeReferrer;
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::{ReadRowError, record_in, scan};
use crate::storage::keys::KeySpace;
use crate::storage::overlay::after_prefix;

/// Tests whether blocks are covered by a public pin of one catalog, with a size-limited cache of earlier searches.
#[derive(Debug)]
pub struct PublicBlocks {
    needs_mark: bool,
    memory: Mutex<PublicPinSearchCache>,
}

#[derive(Debug, Default)]
struct PublicPinSearchCache {
    witnesses: BTreeMap<DagNodeId, PinId>,
    /// The previous contents of `witnesses`, moved here when that cache was last full.
    older: BTreeMap<DagNodeId, PinId>,
    /// The DAG nodes that are known not to be covered by any public pin. Valid only at the log position `barren_at`.
    barren: BTreeSet<DagNodeId>,
    barren_at: Option<Position>,
}

struct PublicPinSearch<'a> {
    blocks: &'a PublicBlocks,
    view: &'a dyn View,
    keys: KeySpace,
    position: Position,
    shares: SharedHoldsView<'a>,
    reads_max: usize,
}

impl PublicBlocks {
    /// Creates a checker that treats only pins whose name begins with `public/` as public.
    #[must_use]
    pub fn marked() -> Self {
        Self { needs_mark: true, memory: Mutex::default() }
    }

    /// Creates a checker that treats all pins as public, except for MFS pins and the pins of owners that may not share.
    #[must_use]
    pub fn pinned() -> Self {
        Self { needs_mark: false, memory: Mutex::default() }
    }

    /// Whether a public pin covers the block now; `None` if that is still unknown after about `reads_max` reads.
    ///
    /// All calls must read the same catalog.
    ///
    /// # Errors
    /// As [`CatalogReader::visible`].
    pub fn contains<T: Table>(
        &self,
        catalog: &CatalogReader<T>,
        multihash: &Multihash,
        reads_max: usize,
    ) -> Result<ValueAtLogPosition<Option<bool>>, ReadRowError> {
        let view = catalog.view();
        let (position, keys) = catalog.moment(view.as_ref())?;
        let shares = SharedHoldsView::new(view.as_ref(), keys);
        let search = PublicPinSearch { blocks: self, view: view.as_ref(), keys, position, shares, reads_max };
        // Start with a narrow search and widen it as needed: a block may have millions of parents, but one of the first
        // few usually leads to a public pin.
        let mut width = 8_usize;
        loop {
            let found = search.block(multihash, width)?;
            width = width.saturating_mul(8);
            if found.is_some() || search.is_spent() || width > reads_max {
                return Ok(ValueAtLogPosition { position, value: found });
            }
        }
    }
}

impl PublicPinSearch<'_> {
    /// Whether a public pin covers the block, reading about `width` entries of each list of pins or parents. `None` if
    /// that isn't enough to decide.
    fn block(&self, multihash: &Multihash, width: usize) -> Result<Option<bool>, ReadRowError> {
        let block_refs = self.shares.block_refs(multihash)?;
        let held = self.shares.held(*multihash, &block_refs)?;
        let mut is_whole = true;
        for &dag_node in &held {
            match self.walk_up(dag_node, width)? {
                Some(true) => return Ok(Some(true)),
                found => is_whole &= found.is_some(),
            }
        }
        let first = self.keys.holds_of(multihash);
        let holds = scan(self.view, &first, &after_prefix(first.clone()), width)?;
        let mut holders = BTreeSet::new();
        for (key, _) in &holds {
            let (id, _) = self.keys.holder(multihash, key).map_err(|source| ReadRowError::Pin { source })?;
            if holders.insert(id) && self.is_public(id)? {
                return Ok(Some(true));
            }
        }
        // Immediate pins (those made by a single command) leave no per-block record, so one exists if the block's pin
        // count exceeds the records found. Such pins have no name or owner, so they are public only if all pins are.
        let has_immediate = ((holders.len() + held.len()) as u64) < block_refs.holders;
        Ok((is_whole && holds.len() < width).then_some(has_immediate && !self.blocks.needs_mark))
    }

    /// Searches the ancestors of `start` for a public pin, depth first, starting with the most recently added parents.
    /// `None` if the search is inconclusive.
    fn walk_up(&self, start: DagNodeId, width: usize) -> Result<Option<bool>, ReadRowError> {
        let mut ahead = vec![(DagNodeReferrer::Parent(start), 0)];
        let mut path = Vec::new();
        let mut met = BTreeSet::new();
        let mut is_whole = true;
        while let Some((referrer, depth)) = ahead.pop() {
            if self.is_spent() {
                return Ok(None);
            }
            path.truncate(depth);
            let witness = match referrer {
                DagNodeReferrer::Pin(id) => Some(id),
                DagNodeReferrer::Parent(dag_node) => {
                    let memory = self.blocks.memory.lock();
                    if memory.is_barren(&dag_node, self.position) || !met.insert(dag_node) {
                        continue;
                    }
                    path.push(dag_node);
                    memory.witness(&dag_node)
                }
            };
            if let Some(id) = witness
                && self.is_public(id)?
            {
                let links = if start.is_raw() { None } else { Some(self.shares.links(&start)?) };
                let links = links.iter().flat_map(|links| links.as_slice());
                self.blocks.memory.lock().note_witness(id, links.chain(&path));
                return Ok(Some(true));
            }
            if let DagNodeReferrer::Parent(dag_node) = referrer {
                let referrers = self.shares.referrers(&dag_node, width)?;
                is_whole &= referrers.len() < width;
                ahead.extend(referrers.into_iter().map(|referrer| (referrer, depth + 1)));
            }
        }
        if is_whole {
            self.blocks.memory.lock().note_barren(self.position, [start].into_iter().chain(met));
        }
        Ok(is_whole.then_some(false))
    }

    fn is_public(&self, id: PinId) -> Result<bool, ReadRowError> {
        let Some(pin) = self.shares.pin(&id)?.filter(|pin| pin.phase != PinPhase::Releasing) else { return Ok(false) };
        if self.blocks.needs_mark {
            return Ok(pin.name.as_str().starts_with(SHARED_PREFIX));
        }
        let Some(owner) = &pin.owner else { return Ok(!pin.is_internal()) };
        let record = record_in::<OwnerRecord>(self.view, &OwnerRecord::key(self.keys, owner))?;
        Ok(record.is_some_and(|record| record.may_share))
    }

    const fn is_spent(&self) -> bool {
        self.shares.reads() >= self.reads_max
    }
}

impl PublicPinSearchCache {
    fn witness(&self, dag_node: &DagNodeId) -> Option<PinId> {
        self.witnesses.get(dag_node).or_else(|| self.older.get(dag_node)).copied()
    }

    fn note_witness<'a>(&mut self, id: PinId, dag_nodes: impl Iterator<Item = &'a DagNodeId>) {
        for dag_node in dag_nodes.take(DAG_NODES_MAX) {
            if self.witnesses.len() >= DAG_NODES_MAX {
                self.older = core::mem::take(&mut self.witnesses);
            }
            self.witnesses.insert(*dag_node, id);
        }
    }

    fn is_barren(&self, dag_node: &DagNodeId, position: Position) -> bool {
        self.barren_at == Some(position) && self.barren.contains(dag_node)
    }

    fn note_barren(&mut self, position: Position, dag_nodes: impl Iterator<Item = DagNodeId>) {
        if self.barren_at.replace(position) != Some(position) || self.barren.len() >= DAG_NODES_MAX {
            self.barren.clear();
        }
        self.barren.extend(dag_nodes.take(DAG_NODES_MAX - self.barren.len()));
    }
}

/// The maximum number of DAG nodes in each collection of `PublicPinSearchCache`.
const DAG_NODES_MAX: usize = 1 << 15;
