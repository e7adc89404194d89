//! Reads a catalog concurrently with the application of log entries.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_types::{LogIndex, Position};

use crate::audit::underflows::UnderflowCount;
use crate::callers::imports::OpenImports;
use crate::dag::block_refs::BlockRefs;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::{DagWalk, MissingDagNode, WalkCompletion};
use crate::pins::pin_changes::ChangedPins;
use crate::storage::consistent_view::{
    ReadRowError, block_refs_in, block_refs_of, link_lookup_in, links_in, moment_of, row_in, rows_in, rows_of,
    scan_block_refs,
};
use crate::storage::keys::KeySpace;
use crate::storage::record::LoadError;
use crate::storage::row::{BlockRecord, CatalogState};
use crate::storage::row_names::CatalogMultihashView;
use crate::storage::shared::SharedCatalog;
use crate::transfer::snapshot::CatalogExport;
use blockraft_table::table::{Table, View};

/// Reads a catalog, from any thread.
///
/// Every result reflects the state between two log entries, and reports the last entry applied by then. A reader never
/// sees a partially applied entry.
#[derive(Debug)]
pub struct CatalogReader<T: Table> {
    shared: Arc<SharedCatalog<T>>,
    group: KeySpace,
}

/// A value read from the catalog, and the log position at which it is valid.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueAtLogPosition<V> {
    /// The last entry applied when the value was read.
    pub position: Position,
    /// The value.
    pub value: V,
}

/// One page of a listing of blocks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockRowPage {
    /// Visible blocks in the order of their multihashes.
    pub rows: Vec<(Multihash, BlockRecord)>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<Multihash>,
}

/// Whether the catalog has all the blocks and links that a recursive pin of a root would need.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DagCompleteness {
    /// No block and no links are missing.
    Complete {
        /// The number of blocks that the pin would cover.
        blocks: usize,
    },
    /// Blocks or links are missing.
    Incomplete {
        /// The missing blocks and links that are reachable through recorded links: nearest to the root first, and at
        /// most as many as requested. Blocks below a missing block appear only once its links are recorded.
        missing: Vec<MissingDagNode>,
    },
    /// The pin would cover more than the [limits](crate::PinLimits) allow.
    TooLarge,
}

impl<T: Table> CatalogReader<T> {
    pub(crate) const fn new(shared: Arc<SharedCatalog<T>>, group: KeySpace) -> Self {
        Self { shared, group }
    }

    /// Returns the last applied entry and the block totals, without reading the table.
    ///
    /// Later reads never show an older state.
    #[must_use]
    pub fn state(&self) -> CatalogState {
        self.shared.applied()
    }

    /// Returns the gradual pins that changed since the poll that returned `seen`, without reading the table. The first
    /// poll returns none.
    ///
    /// Pins read after this call reflect the reported changes.
    #[must_use]
    pub fn changed_pins(&self, seen: Option<u64>) -> ChangedPins {
        self.shared.changed_pins(seen)
    }

    /// Reads a block's record; `None` if the block isn't in the catalog.
    ///
    /// # Errors
    /// The table is damaged or can't be read; never because a block is absent.
    pub fn visible(&self, multihash: &Multihash) -> Result<ValueAtLogPosition<Option<BlockRecord>>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: row_in(view.as_ref(), keys, multihash)? })
    }

    /// A hint whether a block is visible, for a fraction of the cost of [`visible`](Self::visible).
    ///
    /// The result isn't tied to a log position. It may be wrong while a snapshot is being installed, or if the table
    /// can't be read.
    #[must_use]
    pub fn seems_visible(&self, multihash: &Multihash) -> bool {
        let key = self.group.in_slot(self.shared.slot()).row(multihash);
        self.shared.table().get(&key).is_ok_and(|row| row.is_some())
    }

    /// Reads the records of many blocks from one consistent view, in the order of `multihashes`; `None` for a block
    /// that isn't in the catalog.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn visible_many(
        &self,
        multihashes: &[Multihash],
    ) -> Result<ValueAtLogPosition<Vec<Option<BlockRecord>>>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: rows_of(view.as_ref(), keys, multihashes)? })
    }

    /// For each block, whether its payload is needed: whether the block is in the current catalog, or in a snapshot in
    /// the inactive storage slot.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn names_many(&self, multihashes: &[Multihash]) -> Result<Vec<bool>, ReadRowError> {
        self.row_names().include_many(multihashes)
    }

    /// Returns a point-in-time view of which blocks are in the catalog.
    ///
    /// The call itself reads no records, so it is fast enough to make under a lock that blocks the application of
    /// entries. The lookups can then happen outside the lock.
    #[must_use]
    pub fn row_names(&self) -> CatalogMultihashView<'_> {
        CatalogMultihashView::new(self.shared.table().view(), self.group)
    }

    /// Returns a point-in-time view of the catalog, from which a snapshot can be read.
    ///
    /// # Errors
    /// [`ReadRowError::NoState`] before the first entry; otherwise as [`visible`](Self::visible).
    pub fn export(&self) -> Result<CatalogExport<'_>, ReadRowError> {
        CatalogExport::new(self.shared.table().view(), self.group)
    }

    /// Lists visible blocks in the order of their multihashes, from the first block after `after`.
    ///
    /// `limit` is clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// Each page is a consistent view, but a listing of several pages is not. A block that existed throughout is listed
    /// exactly once, and one that was added or removed meanwhile may or may not be listed.
    ///
    /// # Errors
    /// As [`visible`](Self::visible). A page is never short unless [`BlockRowPage::next`] says so.
    pub fn list(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: page_in(view.as_ref(), keys, after, limit)? })
    }

    /// A block's record of links and pins, if it has one.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn block_refs(&self, multihash: &Multihash) -> Result<ValueAtLogPosition<Option<BlockRefs>>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: block_refs_in(view.as_ref(), keys, multihash)? })
    }

    /// Returns those of `dag_nodes` whose links aren't recorded, sorted by id.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn unlinked(&self, mut dag_nodes: Vec<DagNodeId>) -> Result<Vec<DagNodeId>, ReadRowError> {
        if dag_nodes.is_empty() {
            return Ok(dag_nodes);
        }
        dag_nodes.sort_unstable();
        let names: Vec<_> = dag_nodes.iter().map(|dag_node| dag_node.multihash).collect();
        let view = self.shared.table().view();
        let (_, keys) = self.moment(view.as_ref())?;
        let mut refs_records = block_refs_of(view.as_ref(), keys, &names)?.into_iter();
        dag_nodes.retain(|dag_node| {
            refs_records.next().flatten().is_none_or(|block_refs| !block_refs.linked.contains(&dag_node.codec))
        });
        Ok(dag_nodes)
    }

    /// The recorded links of a DAG node; `None` if no links are recorded.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn links(&self, dag_node: &DagNodeId) -> Result<ValueAtLogPosition<Option<DagLinks>>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        Ok(ValueAtLogPosition { position, value: links_in(view.as_ref(), keys, dag_node)? })
    }

    /// Whether a recursive pin of `root` would succeed, and if not, which blocks and links are missing: the details of
    /// an [`Outcome::Incomplete`](crate::Outcome::Incomplete).
    ///
    /// The result lists at most `limit` DAG nodes, clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// The call traverses the same DAG nodes as a pin command would, and takes as long.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn reach(&self, root: DagNodeId, limit: usize) -> Result<ValueAtLogPosition<DagCompleteness>, ReadRowError> {
        let ValueAtLogPosition { position, value: (completeness, _) } = self.reach_blocks(root, limit)?;
        Ok(ValueAtLogPosition { position, value: completeness })
    }

    /// Like [`reach`](Self::reach), but also returns the blocks that the traversal found.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn reach_blocks(
        &self,
        root: DagNodeId,
        limit: usize,
    ) -> Result<ValueAtLogPosition<(DagCompleteness, Vec<Multihash>)>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        let look = |dag_node: &DagNodeId| link_lookup_in(view.as_ref(), keys, dag_node);
        let DagWalk { found, mut missing, extent } = DagWalk::from(root, self.shared.pin_limits(), look)?;
        let value = match extent {
            WalkCompletion::TooLarge => DagCompleteness::TooLarge,
            WalkCompletion::Whole if missing.is_empty() => DagCompleteness::Complete { blocks: found.len() },
            WalkCompletion::Whole => {
                missing.truncate(limit.clamp(1, LIST_LIMIT_MAX));
                DagCompleteness::Incomplete { missing }
            }
        };
        Ok(ValueAtLogPosition { position, value: (value, found.into_iter().collect()) })
    }

    /// The open imports.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn imports(&self) -> Result<ValueAtLogPosition<OpenImports>, ReadRowError> {
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        let imports = OpenImports::load(view.as_ref(), keys).map_err(|error| match error {
            LoadError::Table(source) => ReadRowError::Table { source },
            LoadError::Record(source) => ReadRowError::State { source },
        })?;
        Ok(ValueAtLogPosition { position, value: imports })
    }

    /// Lists unpinned blocks, as candidates for garbage collection.
    ///
    /// The call reads `limit` block records after `after`, clamped to 1 to [`LIST_LIMIT_MAX`], and omits blocks that
    /// are pinned. A page may therefore be empty without being the last.
    ///
    /// The final decision is made when the command to [collect](crate::Command::Collect) a block is applied.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn collectable(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<BlockRowPage>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.shared.table().view();
        let (position, keys) = self.moment(view.as_ref())?;
        let BlockRowPage { mut rows, next } = page_in(view.as_ref(), keys, after, limit)?;
        if let Some((last, _)) = rows.last() {
            let refs_records = scan_block_refs(view.as_ref(), keys, after, last, limit)?;
            let held: BTreeSet<Multihash> = refs_records
                .into_iter()
                .filter(|(_, block_refs)| block_refs.is_held())
                .map(|(multihash, _)| multihash)
                .collect();
            rows.retain(|(multihash, _)| !held.contains(multihash));
        }
        Ok(ValueAtLogPosition { position, value: BlockRowPage { rows, next } })
    }

    /// Whether the block was last put or renewed before the newest open import began, so that the import doesn't
    /// protect it from garbage collection: see [`unprotected`](Self::unprotected). Doesn't read the table.
    #[must_use]
    pub fn predates_import(&self, row: &BlockRecord) -> bool {
        row.created.index < self.shared.newest_import()
    }

    /// Whether any open import protects existing blocks only if their age is reset with a `Renew` command. Doesn't read
    /// the table.
    #[must_use]
    pub fn protects_imports(&self) -> bool {
        self.shared.newest_import() != LogIndex::ZERO
    }

    /// Returns the blocks that garbage collection could remove even though an import is open. A node must
    /// [renew](crate::DagCommand::Renew) them before it reports them as present.
    ///
    /// `found` contains the candidate blocks with their records, as read before this call.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn unprotected(
        &self,
        found: impl IntoIterator<Item = (Multihash, BlockRecord)>,
    ) -> Result<Vec<Multihash>, ReadRowError> {
        let old = found.into_iter().filter(|(_, row)| self.predates_import(row));
        self.unpinned(old.map(|(multihash, _)| multihash).collect())
    }

    /// The given blocks that no pin covers. A covered block needs no renewal, because its age is reset when its last
    /// pin is removed.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn unpinned(&self, multihashes: Vec<Multihash>) -> Result<Vec<Multihash>, ReadRowError> {
        if multihashes.is_empty() {
            return Ok(multihashes);
        }
        let view = self.shared.table().view();
        let (_, keys) = self.moment(view.as_ref())?;
        let mut unpinned = Vec::new();
        for multihash in multihashes {
            if !block_refs_in(view.as_ref(), keys, &multihash)?.is_some_and(|block_refs| block_refs.is_held()) {
                unpinned.push(multihash);
            }
        }
        Ok(unpinned)
    }

    /// The index of the entry with the first [`CollectOlder`](crate::DagCommand::CollectOlder). From that entry on, a
    /// block's age is reset when it is put again or loses its last pin. Doesn't read the table.
    #[must_use]
    pub fn collects_since(&self) -> Option<LogIndex> {
        self.shared.collects_since()
    }

    /// The number of times that a stored counter would have dropped below its minimum since the catalog was opened.
    /// Always 0 unless the catalog is corrupt.
    #[must_use]
    pub fn underflows(&self) -> u64 {
        self.shared.underflows()
    }

    /// The number of snapshots installed since the catalog was opened. It is incremented before [`state`](Self::state)
    /// reflects the snapshot.
    #[must_use]
    pub fn installed_snapshots(&self) -> u64 {
        self.shared.installs()
    }

    /// Sets the function that is called right after an entry that begins an [audit](crate::audit), before
    /// [`state`](Self::state) shows the entry. An [export](Self::export) begun during the call shows the state at that
    /// entry.
    ///
    /// Applying waits for the function to return, so read the export on another thread.
    pub fn on_audit(&self, hook: Weak<dyn Fn() + Send + Sync>) {
        self.shared.on_audit(hook);
    }

    pub(crate) fn note(&self, underflows: UnderflowCount) {
        self.shared.note(underflows);
    }

    pub(crate) fn view(&self) -> Box<dyn View + '_> {
        self.shared.table().view()
    }

    /// Returns the last applied position in `view`, which may be ahead of [`state`](Self::state), and the key space of
    /// the view's active storage slot.
    pub(crate) fn moment(&self, view: &dyn View) -> Result<(Position, KeySpace), ReadRowError> {
        let (record, keys) = moment_of(view, self.group)?;
        Ok((record.map_or(Position::ZERO, |record| record.state.position), keys))
    }
}

fn page_in(
    view: &dyn View,
    keys: KeySpace,
    after: Option<Multihash>,
    limit: usize,
) -> Result<BlockRowPage, ReadRowError> {
    let mut rows = rows_in(view, keys, after, limit + 1)?;
    let more = rows.len() > limit;
    rows.truncate(limit);
    let next = rows.last().map(|(multihash, _)| *multihash).filter(|_| more);
    Ok(BlockRowPage { rows, next })
}

impl<T: Table> Clone for CatalogReader<T> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), group: self.group }
    }
}
