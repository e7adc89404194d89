//! The counted records of gradual pins and references, on top of a view of the table.

use blockraft_blocks::{Codec, Multihash};
use blockraft_table::table::{KeyRange, View};
use serde::de::DeserializeOwned;

use crate::audit::underflows::UnderflowCount;
use crate::dag::dag_run::DagRecordOverlay;
use crate::dag::node_id::DagNodeId;
use crate::pins::gradual_pin::{PinFrontier, PinFrontierPart};
use crate::pins::pin_id::PinId;
use crate::pins::totals::TotalsRecord;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{RecordOverlay, after_prefix, behind};
use crate::storage::record::{decode, encode};

/// Pending changes to the records, with their totals.
pub(crate) struct PinStore {
    pub(crate) keys: KeySpace,
    pub(crate) records: RecordOverlay,
    /// `None` until the first command for a gradual pin.
    pub(crate) totals: Option<TotalsRecord>,
    pub(crate) underflows: UnderflowCount,
}

impl PinStore {
    pub(crate) fn on(keys: KeySpace) -> Self {
        Self { keys, records: RecordOverlay::default(), totals: None, underflows: UnderflowCount::default() }
    }

    pub(crate) fn has(&self, view: &dyn View, key: &[u8]) -> Result<bool, ReadRowError> {
        Ok(self.records.get(view, key).map_err(|source| ReadRowError::Table { source })?.is_some())
    }

    pub(crate) fn record<R: DeserializeOwned>(&self, view: &dyn View, key: &[u8]) -> Result<Option<R>, ReadRowError> {
        let record = self.records.get(view, key).map_err(|source| ReadRowError::Table { source })?;
        record.map(|record| decode(&record)).transpose().map_err(|source| ReadRowError::Pin { source })
    }

    /// Adds a record that doesn't exist yet.
    pub(crate) fn add(&mut self, kind: RecordKind, key: Vec<u8>, record: Vec<u8>) {
        self.count_added(kind);
        self.records.set(key, record);
    }

    /// Removes an existing record.
    pub(crate) fn take(&mut self, kind: RecordKind, key: Vec<u8>) {
        self.count_removed(kind);
        self.records.remove(key);
    }

    pub(crate) fn count_added(&mut self, kind: RecordKind) {
        if let Some(total) = self.totals.as_mut().and_then(|record| record.totals.of(kind)) {
            *total += 1;
        }
    }

    pub(crate) fn count_removed(&mut self, kind: RecordKind) {
        if let Some(total) = self.totals.as_mut().and_then(|record| record.totals.of(kind)) {
            self.underflows.take(total, 1);
        }
    }

    /// Adds, replaces or removes a record.
    pub(crate) fn write(&mut self, kind: RecordKind, key: Vec<u8>, exists: bool, record: Option<Vec<u8>>) {
        match (exists, record) {
            (false, None) => {}
            (false, Some(record)) => self.add(kind, key, record),
            (true, Some(record)) => self.records.set(key, record),
            (true, None) => self.take(kind, key),
        }
    }

    /// As [`write`](Self::write), for a record of the ledger that may exist.
    pub(crate) fn set_ledger(
        &mut self,
        view: &dyn View,
        key: Vec<u8>,
        record: Option<Vec<u8>>,
    ) -> Result<(), ReadRowError> {
        let exists = self.has(view, &key)?;
        self.write(RecordKind::Ledger, key, exists, record);
        Ok(())
    }

    /// Adds a DAG node to the frontier. It must not be there yet.
    pub(crate) fn want(&mut self, id: &PinId, frontier: &mut PinFrontier, part: PinFrontierPart, dag_node: &DagNodeId) {
        *frontier.count_mut(part) += 1;
        self.add(RecordKind::Frontiers, self.keys.frontier(id, part, dag_node), encode(&()));
    }

    /// Removes a DAG node from the frontier.
    pub(crate) fn remove_from_frontier(
        &mut self,
        id: &PinId,
        frontier: &mut PinFrontier,
        part: PinFrontierPart,
        dag_node: &DagNodeId,
    ) {
        self.underflows.take(frontier.count_mut(part), 1);
        self.take(RecordKind::Frontiers, self.keys.frontier(id, part, dag_node));
    }

    pub(crate) fn is_wanted(
        &self,
        view: &dyn View,
        id: &PinId,
        part: PinFrontierPart,
        dag_node: &DagNodeId,
    ) -> Result<bool, ReadRowError> {
        self.has(view, &self.keys.frontier(id, part, dag_node))
    }

    /// The next DAG nodes of a part of the frontier: starting after the last examined one, and wrapping around at the
    /// end.
    pub(crate) fn next(
        &self,
        view: &dyn View,
        id: &PinId,
        frontier: &PinFrontier,
        part: PinFrontierPart,
        limit: usize,
    ) -> Result<Vec<DagNodeId>, ReadRowError> {
        let count = usize::try_from(frontier.count(part)).unwrap_or(usize::MAX);
        let limit = limit.min(count);
        let scan = |first, end, limit| {
            self.records.scan(view, KeyRange { first, end }, limit).map_err(|source| ReadRowError::Table { source })
        };
        let first = self.keys.frontier_of(id, part);
        let end = after_prefix(first.clone());
        let after = frontier.after(part);
        let next = after.map_or_else(|| first.clone(), |after| behind(self.keys.frontier(id, part, &after)));
        let whole = KeyRange { first: &first, end: &end };
        let mut pairs = if count == limit { self.records.scan_changed(whole, count) } else { Vec::new() };
        if pairs.len() == count {
            // This run has written the whole part, as is usual for a small pin, so the table needs no scan.
            let passed = pairs.partition_point(|(key, _)| *key < next);
            pairs.rotate_left(passed);
        } else {
            pairs = scan(&next, &end, limit)?;
            pairs.extend(scan(&first, &next, limit - pairs.len())?);
        }
        let dag_node = |(key, _): &(Vec<u8>, _)| self.keys.frontier_dag_node(id, part, key);
        pairs.iter().map(dag_node).collect::<Result<_, _>>().map_err(|source| ReadRowError::Pin { source })
    }

    /// Whether the pin has a private hold on a DAG node.
    pub(crate) fn holds(&self, view: &dyn View, id: &PinId, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        self.has(view, &self.keys.hold(dag_node, id))
    }

    /// Whether the pin has a private hold on a block under any codec.
    pub(crate) fn holds_block(&self, view: &dyn View, id: &PinId, multihash: &Multihash) -> Result<bool, ReadRowError> {
        let first = self.keys.holds_by(multihash, id);
        let range = KeyRange { first: &first, end: &after_prefix(first.clone()) };
        let found = self.records.scan(view, range, 1).map_err(|source| ReadRowError::Table { source })?;
        Ok(!found.is_empty())
    }

    /// Removes an existing private hold. Returns the length of the block if the hold was the pin's last on that block.
    pub(crate) fn drop_hold(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: &PinId,
        dag_node: &DagNodeId,
    ) -> Result<Option<u64>, ReadRowError> {
        self.take(RecordKind::Holds, self.keys.hold(dag_node, id));
        // Lookups are cheaper than a scan. A direct pin has one hold, and a recursive pin holds only DAG nodes with
        // known links.
        for codec in dag.block_refs(&dag_node.multihash)?.linked.into_iter().chain([Codec::RAW]) {
            if self.holds(dag.view(), id, &DagNodeId { codec, ..*dag_node })? {
                return Ok(None);
            }
        }
        dag.give_back(dag_node.multihash).map(Some)
    }
}
