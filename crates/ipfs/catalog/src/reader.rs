//! Reading a catalog while entries are applied to it.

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
/// Every result shows the state between two entries and names the last entry applied by then. No reader ever sees half
/// an entry.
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

/// Part of a listing.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct BlockRowPage {
    /// Visible blocks in the order of their multihashes.
    pub rows: Vec<(Multihash, BlockRecord)>,
    /// The `after` for the next page; `None` at the end of the listing.
    pub next: Option<Multihash>,
}

/// Whether a recursive pin would find all blocks and links.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DagCompleteness {
    /// No block and no links are missing.
    Complete {
        /// The number of blocks that the pin would cover.
        blocks: usize,
    },
    /// Blocks or links are missing.
    Incomplete {
        /// The missing parts, as far as recorded links lead: nearest to the root first, and at most as many as
        /// requested. Blocks below a missing block appear only once its links are recorded.
        missing: Vec<MissingDagNode>,
    },
    /// The pin would cover more than the [limits](crate::PinLimits) allow.
    TooLarge,
}

impl<T: Table> CatalogReader<T> {
    pub(crate) const fn new(shared: Arc<SharedCatalog<T>>, group: KeySpace) -> Self {
        Self { shared, group }
    }

    /// The last applied entry and the totals, without access to the table.
    ///
    /// Later reads never show an older state.
    #[must_use]
    pub fn state(&self) -> CatalogState {
        self.shared.applied()
    }

    /// The gradual pins that changed since an earlier poll, without reading the table. The first poll finds none.
    ///
    /// Later reads show the changes.
    #[must_use]
    pub fn changed_pins(&self, seen: Option<u64>) -> ChangedPins {
        self.shared.changed_pins(seen)
    }

    /// The row of a block; `None` if the block is not visible.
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
    /// The hint has no position. It may be wrong while a snapshot is installed, or if the table can't be read.
    #[must_use]
    pub fn seems_visible(&self, multihash: &Multihash) -> bool {
        let key = self.group.in_slot(self.shared.slot()).row(multihash);
        self.shared.table().get(&key).is_ok_and(|row| row.is_some())
    }

    /// The rows of many blocks at one moment, in the order of `multihashes`; `None` for invisible blocks.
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

    /// For each block, whether a row for it exists in the current state or in a snapshot in the other storage slot, so
    /// that its payload is needed.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn names_many(&self, multihashes: &[Multihash]) -> Result<Vec<bool>, ReadRowError> {
        self.row_names().include_many(multihashes)
    }

    /// A view of which multihashes have rows at this moment.
    ///
    /// The call itself reads no rows: it is short enough for a lock that also blocks the application of entries, and
    /// the look-ups can follow outside of the lock.
    #[must_use]
    pub fn row_names(&self) -> CatalogMultihashView<'_> {
        CatalogMultihashView::new(self.shared.table().view(), self.group)
    }

    /// The catalog at this moment, for reading as a snapshot.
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
    /// Each page shows one moment, but a listing of many pages does not: it contains each block once that was visible
    /// throughout, and possibly blocks that appeared or vanished in between.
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

    /// The given DAG nodes whose links aren't recorded, in key order.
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

    /// Whether a recursive pin of `root` would succeed, and the missing parts otherwise: the details of an
    /// [`Outcome::Incomplete`](crate::Outcome::Incomplete).
    ///
    /// The result lists at most `limit` DAG nodes, clamped to 1 to [`LIST_LIMIT_MAX`].
    ///
    /// The call walks as far as a pin command does, and takes as long.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn reach(&self, root: DagNodeId, limit: usize) -> Result<ValueAtLogPosition<DagCompleteness>, ReadRowError> {
        let ValueAtLogPosition { position, value: (completeness, _) } = self.reach_blocks(root, limit)?;
        Ok(ValueAtLogPosition { position, value: completeness })
    }

    /// As [`reach`](Self::reach), with the visible blocks that the walk met.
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

    /// Visible blocks without a pin, for a collector.
    ///
    /// The call reads `limit` rows after `after`, clamped to 1 to [`LIST_LIMIT_MAX`], and omits blocks that are held. A
    /// page may therefore be empty without being the last.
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

    /// Whether the row is older than an open import, so that the import may lose the block: see
    /// [`unprotected`](Self::unprotected). The call reads no table.
    #[must_use]
    pub fn predates_import(&self, row: &BlockRecord) -> bool {
        row.created.index < self.shared.newest_import()
    }

    /// Whether an import is open for which blocks have to be renewed. The call reads no table.
    #[must_use]
    pub fn protects_imports(&self) -> bool {
        self.shared.newest_import() != LogIndex::ZERO
    }

    /// The blocks that an open import may lose after a node reported their presence, unless the node
    /// [renews](crate::DagCommand::Renew) the blocks before.
    ///
    /// `found` has visible blocks with their rows, as read before this call.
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

    /// The entry with the first [`CollectOlder`](crate::DagCommand::CollectOlder). From there on, a put of a present
    /// block and the loss of the last pin renew the row. The call reads no table.
    #[must_use]
    pub fn collects_since(&self) -> Option<LogIndex> {
        self.shared.collects_since()
    }

    /// How often a stored count was too low for a subtraction since the catalog was opened; 0 in an intact catalog.
    #[must_use]
    pub fn underflows(&self) -> u64 {
        self.shared.underflows()
    }

    /// How many snapshots were installed since the catalog was opened. It rises before [`state`](Self::state) shows one.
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

    /// The position of the view, possibly ahead of [`state`](Self::state), and the keys of its rows.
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
