//! Reads the records that recursive pins share, and DAG links, from one view of the table. Counts the reads so that
//! searches can limit their cost.

use core::cell::Cell;

use blockraft_blocks::{Codec, Multihash};
use blockraft_table::table::View;

use crate::dag::block_refs::BlockRefs;
use crate::dag::links::DagLinks;
use crate::dag::node_id::DagNodeId;
use crate::pins::gradual_pin::GradualPin;
use crate::pins::pin_id::PinId;
use crate::sharing::share::{DagNodeHoldRecord, DagNodeReferrer};
use crate::storage::consistent_view::{ReadRowError, block_refs_in, links_in, pin_in, record_in, scan};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::after_prefix;
use crate::storage::record::decode;

/// A point-in-time view of the records that recursive pins share, with a count of the reads made through it.
pub(crate) struct SharedHoldsView<'a> {
    view: &'a dyn View,
    keys: KeySpace,
    reads: Cell<usize>,
}

impl<'a> SharedHoldsView<'a> {
    pub(crate) const fn new(view: &'a dyn View, keys: KeySpace) -> Self {
        Self { view, keys, reads: Cell::new(0) }
    }

    /// The number of records read so far. A long list of links counts as several records.
    pub(crate) const fn reads(&self) -> usize {
        self.reads.get()
    }

    /// A DAG node's `DagNodeHoldRecord`; an empty one if none is stored.
    pub(crate) fn share(&self, dag_node: &DagNodeId) -> Result<DagNodeHoldRecord, ReadRowError> {
        self.charge(1);
        Ok(record_in(self.view, &self.keys.share(dag_node))?.unwrap_or_default())
    }

    pub(crate) fn block_refs(&self, multihash: &Multihash) -> Result<BlockRefs, ReadRowError> {
        self.charge(1);
        Ok(block_refs_in(self.view, self.keys, multihash)?.unwrap_or_default())
    }

    pub(crate) fn pin(&self, id: &PinId) -> Result<Option<GradualPin>, ReadRowError> {
        self.charge(1);
        pin_in(self.view, self.keys, id)
    }

    /// Reads up to `limit` gradual pins, starting at the id `first`.
    pub(crate) fn pins(&self, first: &PinId, limit: usize) -> Result<Vec<(PinId, GradualPin)>, ReadRowError> {
        let pairs = scan(self.view, &self.keys.pin(first), &self.keys.end(RecordKind::Pins), limit)?;
        self.charge(1 + pairs.len());
        let pins = pairs.iter().map(|(key, record)| Ok((self.keys.pin_id(key)?, GradualPin::decode(record)?)));
        pins.collect::<Result<_, _>>().map_err(|source| ReadRowError::Pin { source })
    }

    pub(crate) fn links(&self, dag_node: &DagNodeId) -> Result<DagLinks, ReadRowError> {
        let links = links_in(self.view, self.keys, dag_node)?.unwrap_or_default();
        self.charge(1 + links.as_slice().len() / LINKS_PER_READ);
        Ok(links)
    }

    /// Returns the DAG nodes of a block, one per codec, that a `DagNodeHoldRecord` protects.
    pub(crate) fn held(&self, multihash: Multihash, block_refs: &BlockRefs) -> Result<Vec<DagNodeId>, ReadRowError> {
        let mut held = Vec::new();
        for &codec in [Codec::RAW].iter().chain(&block_refs.linked) {
            let dag_node = DagNodeId { multihash, codec };
            held.extend(self.share(&dag_node)?.is_held().then_some(dag_node));
        }
        Ok(held)
    }

    /// Returns parents and pins that refer to a DAG node: up to `far_max` of the separately stored ones, followed by
    /// those inline in its `DagNodeHoldRecord`, newest last.
    pub(crate) fn referrers(&self, dag_node: &DagNodeId, far_max: usize) -> Result<Vec<DagNodeReferrer>, ReadRowError> {
        let DagNodeHoldRecord { near, far, .. } = self.share(dag_node)?;
        let limit = far_max.min(far.try_into().unwrap_or(usize::MAX));
        if limit == 0 {
            return Ok(near);
        }
        let first = self.keys.referrers_of(dag_node);
        let pairs = scan(self.view, &first, &after_prefix(first.clone()), limit)?;
        self.charge(pairs.len());
        let far = pairs.iter().map(|(key, _)| decode(key.get(first.len()..).unwrap_or_default()));
        far.chain(near.into_iter().map(Ok)).collect::<Result<_, _>>().map_err(|source| ReadRowError::Pin { source })
    }

    /// Returns all parents and pins that refer to a DAG node; `None` if the [reads](Self::reads) reach `reads_max`.
    pub(crate) fn all_referrers(
        &self,
        dag_node: &DagNodeId,
        reads_max: usize,
    ) -> Result<Option<Vec<DagNodeReferrer>>, ReadRowError> {
        let referrers = self.referrers(dag_node, reads_max.saturating_sub(self.reads()))?;
        Ok((self.reads() < reads_max).then_some(referrers))
    }

    pub(crate) fn has_referrer(&self, dag_node: &DagNodeId, referrer: DagNodeReferrer) -> Result<bool, ReadRowError> {
        let DagNodeHoldRecord { near, far, .. } = self.share(dag_node)?;
        Ok(near.contains(&referrer)
            || (far > 0 && record_in::<()>(self.view, &referrer.key(self.keys, dag_node))?.is_some()))
    }

    fn charge(&self, reads: usize) {
        self.reads.set(self.reads().saturating_add(reads));
    }
}

/// The number of links that count as one record read, because decoding them costs about as much as one lookup.
const LINKS_PER_READ: usize = 32;
