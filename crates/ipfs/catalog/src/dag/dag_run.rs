//! Pending changes to blocks, links and pins while entries are applied.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_types::{LogIndex, Position};

use crate::audit::underflows::UnderflowCount;
use crate::commands::cluster_version::ClusterVersion;
use crate::dag::block_refs::{BlockRefs, CODECS_MAX, is_plain};
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{DagWalk, LinkLookup, MissingDagNodePart, WalkCompletion};
use crate::outcomes::outcome::Outcome;
use crate::pins::pin::{PinLimits, PinMode};
use crate::pins::totals::version_in;
use crate::storage::cache::RecordCache;
use crate::storage::consistent_view::{
    ReadRowError, block_refs_in, block_refs_of, links_in, links_of, row_in, rows_of, scan_block_refs,
};
use crate::storage::keys::KeySpace;
use crate::storage::row::BlockRecord;
use blockraft_table::table::{Change, View};

/// Pending changes to blocks, links and immediate pins, layered over a read-only view of the catalog's table.
pub(crate) struct DagRecordOverlay<'a> {
    view: Box<dyn View + 'a>,
    keys: KeySpace,
    limits: PinLimits,
    /// The cluster version set by the entries being applied. The version already stored in `view` may be higher.
    pub(crate) raised: ClusterVersion,
    rows: RecordCache<Multihash, BlockRecord>,
    refs_records: RecordCache<Multihash, BlockRefs>,
    /// The link lists that have changed; `None` for a removed list. Unchanged lists aren't cached here, because they
    /// can be long.
    links: BTreeMap<DagNodeId, Option<DagLinks>>,
    /// Stored link lists that were prefetched for the current pin step. An entry in `links` takes precedence.
    links_ahead: RecordCache<DagNodeId, DagLinks>,
    /// The log position of the current command, which is written to a block's record to reset its age. `None` until the
    /// first `CollectOlder` command, before which ages aren't reset.
    renewal: Option<Position>,
    pub(crate) underflows: UnderflowCount,
    /// The roots of the immediate pins that were added or removed.
    pub(crate) repinned: Vec<Multihash>,
    /// The blocks whose upload quota charges are dropped after the current command, for example because they were
    /// pinned or removed.
    pub(crate) discharged: Vec<Multihash>,
    /// The blocks whose pin count dropped to 0 during the current command.
    pub(crate) unpinned: Vec<Multihash>,
}

/// The result of removing a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BlockRemovalOutcome {
    Removed(BlockRecord),
    Absent,
    /// The block wasn't removed, because a pin protects it.
    Held,
}

impl<'a> DagRecordOverlay<'a> {
    pub(crate) fn on(view: Box<dyn View + 'a>, keys: KeySpace, limits: PinLimits) -> Self {
        Self {
            view,
            keys,
            limits,
            raised: ClusterVersion::Initial,
            rows: RecordCache::new(),
            refs_records: RecordCache::new(),
            links: BTreeMap::new(),
            links_ahead: RecordCache::new(),
            renewal: None,
            underflows: UnderflowCount::default(),
            repinned: Vec::new(),
            discharged: Vec::new(),
            unpinned: Vec::new(),
        }
    }

    /// Prefetches the block records for upcoming put and link commands in one batch, which is cheaper than separate
    /// lookups.
    pub(crate) fn look_ahead(&mut self, names: Vec<Multihash>) {
        self.rows.look_ahead(names, |names| rows_of(self.view.as_ref(), self.keys, names));
    }

    /// Prefetches the blocks' `BlockRefs` records, like [`look_ahead`](Self::look_ahead).
    pub(crate) fn look_ahead_block_refs(&mut self, names: Vec<Multihash>) {
        self.refs_records.look_ahead(names, |names| block_refs_of(self.view.as_ref(), self.keys, names));
    }

    /// Prefetches the records needed to pin `dag_nodes`. Returns up to `limit` of their children, in the order in which
    /// a pin step would visit them.
    pub(crate) fn look_below(&mut self, mut dag_nodes: Vec<DagNodeId>, limit: usize) -> Vec<DagNodeId> {
        let names = |dag_nodes: &[DagNodeId]| dag_nodes.iter().map(|dag_node| dag_node.multihash).collect();
        self.look_ahead(names(&dag_nodes));
        dag_nodes.retain(|dag_node| self.row(&dag_node.multihash).is_ok_and(|row| row.is_some()));
        self.look_ahead_block_refs(names(&dag_nodes));
        let is_short =
            |dag_node: &DagNodeId| self.length(&dag_node.multihash).is_ok_and(|bytes| bytes <= SHORT_BYTES_MAX);
        dag_nodes.retain(|dag_node| !dag_node.is_raw() && is_short(dag_node));
        let stored = dag_nodes.iter().copied().filter(|dag_node| !self.links.contains_key(dag_node)).collect();
        self.links_ahead.look_ahead(stored, |stored| links_of(self.view.as_ref(), self.keys, stored));
        let mut below = Vec::new();
        for links in dag_nodes.iter().filter_map(|dag_node| self.links_in_memory(dag_node).flatten()) {
            below.extend(links.as_slice().iter().rev().take(limit - below.len()));
        }
        below
    }

    /// Resets the per-command state. `renewal` is the command's log position, or `None` before the first
    /// `CollectOlder`.
    pub(crate) fn begin(&mut self, renewal: Option<Position>) {
        self.renewal = renewal;
        self.links_ahead.clear();
    }

    /// Resets the age of a visible block, which also protects the block for all open imports.
    pub(crate) fn renew(&mut self, multihash: &Multihash) -> Result<(), ReadRowError> {
        if let Some(now) = self.renewal
            && let Some(row) = self.row(multihash)?
        {
            self.rows.set(*multihash, Some(BlockRecord { created: now, ..row }));
        }
        Ok(())
    }

    /// The index of the log entry that last put or renewed a block; `None` if the block isn't in the catalog.
    pub(crate) fn created(&self, multihash: &Multihash) -> Result<Option<LogIndex>, ReadRowError> {
        Ok(self.row(multihash)?.map(|row| row.created.index))
    }

    /// Adds a block to the catalog, or resets its age if it is already there.
    pub(crate) fn put(
        &mut self,
        multihash: Multihash,
        length: u32,
        created: Position,
    ) -> Result<Outcome, ReadRowError> {
        if self.row(&multihash)?.is_some() {
            self.renew(&multihash)?;
            return Ok(Outcome::AlreadyPresent);
        }
        self.rows.set(multihash, Some(BlockRecord { length, created }));
        Ok(Outcome::Created)
    }

    /// Removes a block and its links from the catalog, unless a pin protects the block.
    pub(crate) fn remove(&mut self, multihash: Multihash) -> Result<BlockRemovalOutcome, ReadRowError> {
        let Some(row) = self.row(&multihash)? else { return Ok(BlockRemovalOutcome::Absent) };
        let block_refs = self.block_refs(&multihash)?;
        if block_refs.is_held() {
            return Ok(BlockRemovalOutcome::Held);
        }
        self.rows.set(multihash, None);
        self.discharged.push(multihash);
        for &codec in &block_refs.linked {
            self.links.insert(DagNodeId { multihash, codec }, None);
        }
        if !block_refs.is_empty() {
            self.refs_records.set(multihash, None);
        }
        Ok(BlockRemovalOutcome::Removed(row))
    }

    /// Records the links of a visible block. An existing record is kept, since the bytes of the block don't change.
    pub(crate) fn link(&mut self, parent: DagNodeId, links: DagLinks) -> Result<Outcome, ReadRowError> {
        if self.row(&parent.multihash)?.is_none() {
            return Ok(Outcome::Absent);
        }
        let mut block_refs = self.block_refs(&parent.multihash)?;
        if parent.is_raw() || block_refs.linked.contains(&parent.codec) {
            return Ok(Outcome::AlreadyPresent);
        }
        if !self.has_capacity(&block_refs, parent, &links)? {
            return Ok(Outcome::TooManyCodecs);
        }
        block_refs.linked.insert(parent.codec);
        self.set_block_refs(parent.multihash, block_refs);
        self.links.insert(parent, Some(links));
        Ok(Outcome::Linked)
    }

    /// Adds an immediate pin and increments the pin count of every block that it covers, unless a block or its links
    /// are missing.
    pub(crate) fn pin(&mut self, root: DagNodeId, mode: PinMode) -> Result<Outcome, ReadRowError> {
        let block_refs = self.block_refs(&root.multihash)?;
        if block_refs.pins.contains(&(root.codec, mode)) {
            return Ok(Outcome::AlreadyPinned);
        }
        if !self.has_capacity(&block_refs, root, &DagLinks::default())? {
            return Ok(Outcome::TooManyCodecs);
        }
        let reach = self.reach(root, mode)?;
        if reach.extent == WalkCompletion::TooLarge {
            return Ok(Outcome::TooLarge);
        }
        if !reach.missing.is_empty() {
            return Ok(Outcome::Incomplete);
        }
        for multihash in reach.found {
            let mut block_refs = self.block_refs(&multihash)?;
            block_refs.holders += 1;
            self.set_block_refs(multihash, block_refs);
        }
        let mut block_refs = self.block_refs(&root.multihash)?;
        block_refs.pins.insert((root.codec, mode));
        self.set_block_refs(root.multihash, block_refs);
        self.repinned.push(root.multihash);
        Ok(Outcome::Pinned)
    }

    /// Removes an immediate pin. The traversal visits the same blocks as when the pin was added, because a pinned block
    /// and its links can't be removed or changed.
    pub(crate) fn unpin(&mut self, root: DagNodeId, mode: PinMode) -> Result<Outcome, ReadRowError> {
        let mut block_refs = self.block_refs(&root.multihash)?;
        if !block_refs.pins.remove(&(root.codec, mode)) {
            return Ok(Outcome::NotPinned);
        }
        self.set_block_refs(root.multihash, block_refs);
        for multihash in self.reach(root, mode)?.found {
            self.drop_holder(multihash)?;
        }
        self.repinned.push(root.multihash);
        Ok(Outcome::Unpinned)
    }

    /// Whether `root` has an immediate pin of this mode: one that a single `Pin` command set.
    pub(crate) fn has_pin(&self, root: DagNodeId, mode: PinMode) -> Result<bool, ReadRowError> {
        Ok(self.block_refs(&root.multihash)?.pins.contains(&(root.codec, mode)))
    }

    pub(crate) fn has_more_block_refs_than(&self, most: usize) -> Result<bool, ReadRowError> {
        let stored =
            scan_block_refs(self.view(), self.keys, None, None, most + 1 + self.refs_records.count_changed(|_| true))?;
        let unchanged = stored.iter().filter(|(name, _)| !self.refs_records.is_changed(name)).count();
        Ok(unchanged + self.refs_records.count_changed(Option::is_some) > most)
    }

    /// Whether any pin covers a block.
    pub(crate) fn has_holder(&self, multihash: &Multihash) -> Result<bool, ReadRowError> {
        Ok(self.block_refs(multihash)?.is_held())
    }

    /// Whether the block of a pinned DAG node may also be pinned under another codec.
    pub(crate) fn may_have_other_codecs(&self, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        Ok(self.block_refs(&dag_node.multihash)?.may_have_other_codecs())
    }

    /// Increments a block's pin count on behalf of a gradual pin. Returns the length of the block.
    pub(crate) fn hold(&mut self, multihash: Multihash) -> Result<u64, ReadRowError> {
        let mut block_refs = self.block_refs(&multihash)?;
        block_refs.holders += 1;
        self.set_block_refs(multihash, block_refs);
        self.length(&multihash)
    }

    /// Decrements a block's pin count on behalf of a gradual pin. Returns the length of the block.
    pub(crate) fn give_back(&mut self, multihash: Multihash) -> Result<u64, ReadRowError> {
        self.drop_holder(multihash)?;
        self.length(&multihash)
    }

    /// Decrements a block's pin count like [`give_back`](Self::give_back), but without reading the block's length.
    pub(crate) fn drop_holder(&mut self, multihash: Multihash) -> Result<(), ReadRowError> {
        let mut block_refs = self.block_refs(&multihash)?;
        self.count_down(&mut block_refs);
        self.release_held(multihash, block_refs)
    }

    /// Returns the links that a pin with `mode` follows from a DAG node, or reports whether the block or its links are
    /// missing.
    pub(crate) fn link_lookup(&self, dag_node: &DagNodeId, mode: PinMode) -> Result<LinkLookup, ReadRowError> {
        if self.row(&dag_node.multihash)?.is_none() {
            return Ok(LinkLookup::Lacks(MissingDagNodePart::Block));
        }
        if dag_node.is_raw() || mode == PinMode::Direct {
            return Ok(LinkLookup::Known(DagLinks::default()));
        }
        Ok(self.links(dag_node)?.map_or(LinkLookup::Lacks(MissingDagNodePart::Links), LinkLookup::Known))
    }

    pub(crate) fn view(&self) -> &dyn View {
        self.view.as_ref()
    }

    pub(crate) fn cached_records(&self) -> usize {
        self.rows.len() + self.refs_records.len()
    }

    /// Returns the changes to write to the table, in a vector with spare capacity for `further` more.
    pub(crate) fn finish(self, further: usize) -> Vec<Change> {
        let Self { keys, rows, refs_records, links, .. } = self;
        let changed = |key, value| match value {
            Some(value) => Change::Set { key, value },
            None => Change::Remove { key },
        };
        let mut changes = Vec::with_capacity(rows.len() + refs_records.len() + links.len() + further);
        let rows = rows.finish(|name| keys.row(name), BlockRecord::encode);
        let refs_records = refs_records.sorted_if_large().finish(|name| keys.block_refs(name), BlockRefs::encode);
        let links =
            links.iter().map(|(dag_node, links)| changed(keys.links(dag_node), links.as_ref().map(DagLinks::encode)));
        changes.extend(rows.chain(refs_records).chain(links));
        changes
    }

    /// Whether the block still has at most [`CODECS_MAX`] codecs after the codec of `new` is recorded with `links`.
    fn has_capacity(&self, block_refs: &BlockRefs, new: DagNodeId, links: &DagLinks) -> Result<bool, ReadRowError> {
        let mut codecs = block_refs.codecs();
        codecs.insert(new.codec);
        let mut used_slots = codecs.len();
        if used_slots > CODECS_MAX && self.raised.max(version_in(self.view(), self.keys)?) >= ClusterVersion::Upkeep {
            for codec in codecs.into_iter().filter(|codec| is_plain(*codec)) {
                let recorded = self.links(&DagNodeId { codec, ..new })?;
                let links = recorded.as_ref().or((codec == new.codec).then_some(links));
                used_slots -= usize::from(links.is_none_or(|links| links.as_slice().is_empty()));
            }
        }
        Ok(used_slots <= CODECS_MAX)
    }

    /// Traverses the DAG to find the blocks that a pin of `root` covers, and any missing blocks or links.
    fn reach(&self, root: DagNodeId, mode: PinMode) -> Result<DagWalk, ReadRowError> {
        DagWalk::from(root, self.limits, |dag_node| self.link_lookup(dag_node, mode))
    }

    fn length(&self, multihash: &Multihash) -> Result<u64, ReadRowError> {
        Ok(self.row(multihash)?.map_or(0, |row| u64::from(row.length)))
    }

    pub(crate) fn row(&self, multihash: &Multihash) -> Result<Option<BlockRecord>, ReadRowError> {
        self.rows.get(multihash, || row_in(self.view(), self.keys, multihash))
    }

    /// A block's `BlockRefs`; empty if none is stored.
    pub(crate) fn block_refs(&self, multihash: &Multihash) -> Result<BlockRefs, ReadRowError> {
        Ok(self.refs_records.get(multihash, || block_refs_in(self.view(), self.keys, multihash))?.unwrap_or_default())
    }

    /// Decrements `holders`, but not below the number of pins rooted at the block, because decoding would reject such a
    /// record.
    fn count_down(&mut self, block_refs: &mut BlockRefs) {
        self.underflows.take_above(block_refs.pins.len() as u64, &mut block_refs.holders, 1);
    }

    /// Stores `block_refs` after its pin count was decremented. If the count is now 0, resets the block's age to delay
    /// garbage collection: an import may have found the block while it was pinned, and a user may want to pin it again.
    fn release_held(&mut self, multihash: Multihash, block_refs: BlockRefs) -> Result<(), ReadRowError> {
        if block_refs.holders == 0 {
            self.renew(&multihash)?;
            self.unpinned.push(multihash);
        }
        self.set_block_refs(multihash, block_refs);
        Ok(())
    }

    fn set_block_refs(&mut self, multihash: Multihash, block_refs: BlockRefs) {
        if block_refs.holders == 1 {
            self.discharged.push(multihash);
        }
        self.refs_records.set(multihash, Some(block_refs).filter(|block_refs| !block_refs.is_empty()));
    }

    fn links(&self, dag_node: &DagNodeId) -> Result<Option<DagLinks>, ReadRowError> {
        self.links_in_memory(dag_node).map_or_else(|| links_in(self.view.as_ref(), self.keys, dag_node), Ok)
    }

    fn links_in_memory(&self, dag_node: &DagNodeId) -> Option<Option<DagLinks>> {
        self.links.get(dag_node).cloned().or_else(|| self.links_ahead.peek(dag_node))
    }
}

/// The maximum size in bytes of a block whose links are prefetched. A larger block may have a long link list, and the
/// pin step may end before it needs the list.
const SHORT_BYTES_MAX: u64 = 4 << 10;
