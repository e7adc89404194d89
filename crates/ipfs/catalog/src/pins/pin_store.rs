//! Buffers changes to the records of gradual pins and references, and keeps a count of each kind of record.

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

/// Pending changes to the records of gradual pins and references, with the record counts.
pub(crate) struct PinStore {
    pub(crate) keys: KeySpace,
    pub(crate) records: RecordOverlay,
    /// The record counts and the cluster version; `None` until the first command for a gradual pin loads them.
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

    /// Like [`write`](Self::write) for a `RecordKind::Ledger` record, but looks up whether the record exists.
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

    /// Adds a DAG node to one of a pin's work queues. It must not be in that queue yet.
    pub(crate) fn want(&mut self, id: &PinId, frontier: &mut PinFrontier, part: PinFrontierPart, dag_node: &DagNodeId) {
        *frontier.count_mut(part) += 1;
        self.add(RecordKind::Frontiers, self.keys.frontier(id, part, dag_node), encode(&()));
    }

    /// Removes a DAG node from one of a pin's work queues.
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

    /// Returns up to `limit` DAG nodes from one of a pin's work queues, starting after the last examined one and
    /// wrapping around at the end.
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
            // Fast path, common for small pins: the entire queue is among the pending changes, so the table needn't be
            // scanned.
            let passed = pairs.partition_point(|(key, _)| *key < next);
            pairs.rotate_left(passed);
        } else {
            pairs = scan(&next, &end, limit)?;
            pairs.extend(scan(&first, &next, limit - pairs.len())?);
        }
        let dag_node = |(key, _): &(Vec<u8>, _)| self.keys.frontier_dag_node(id, part, key);
        pairs.iter().map(dag_node).collect::<Result<_, _>>().map_err(|source| ReadRowError::Pin { source })
    }

    /// Whether the pin has its own (not shared) record that protects a DAG node.
    pub(crate) fn holds(&self, view: &dyn View, id: &PinId, dag_node: &DagNodeId) -> Result<bool, ReadRowError> {
        self.has(view, &self.keys.hold(dag_node, id))
    }

    /// Whether the pin has its own (not shared) record that protects a block, under any codec.
    pub(crate) fn holds_block(&self, view: &dyn View, id: &PinId, multihash: &Multihash) -> Result<bool, ReadRowError> {
        let first = self.keys.holds_by(multihash, id);
        let range = KeyRange { first: &first, end: &after_prefix(first.clone()) };
        let found = self.records.scan(view, range, 1).map_err(|source| ReadRowError::Table { source })?;
        Ok(!found.is_empty())
    }

    /// Removes the pin's own record that protects a DAG node; the record must exist. Returns the block's length if the
    /// pin no longer protects the block under any codec.
    pub(crate) fn drop_hold(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        id: &PinId,
        dag_node: &DagNodeId,
    ) -> Result<Option<u64>, ReadRowError> {
        self.take(RecordKind::Holds, self.keys.hold(dag_node, id));
        // Check whether the pin still protects the block under another codec. Point lookups are cheaper than a scan,
        // and are enough: a direct pin has only one record, and a recursive pin protects only raw DAG nodes and those
        // with recorded links.
        for codec in dag.block_refs(&dag_node.multihash)?.linked.into_iter().chain([Codec::RAW]) {
            if self.holds(dag.view(), id, &DagNodeId { codec, ..*dag_node })? {
                return Ok(None);
            }
        }
        dag.give_back(dag_node.multihash).map(Some)
    }
}
