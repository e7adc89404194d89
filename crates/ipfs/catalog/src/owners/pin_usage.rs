//! How pins count towards an owner's usage since [`ClusterVersion::Hosting`](crate::ClusterVersion::Hosting): of
//! several pins with the same root only the largest counts, and a pin request counts only once it is complete.

use std::collections::BTreeMap;

use blockraft_table::table::{KeyRange, Pair, View};
use serde::{Deserialize, Serialize};

use crate::dag::node_id::DagNodeId;
use crate::owners::owner::Owner;
use crate::owners::record::{OWNERS, OwnerUsage};
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinPhase};
use crate::pins::pin_id::PinId;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode, encode};

/// For one owner and root, maps each [counted size](counted_bytes) to the number of pins with that size. Stored only if
/// the owner has at least two pins of the root.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RootPinSizeCounts(BTreeMap<u64, u64>);

impl RootPinSizeCounts {
    pub(crate) fn key(keys: KeySpace, owner: &Owner, root: &DagNodeId) -> Vec<u8> {
        let codec = root.codec.0.to_be_bytes();
        [&keys.ledger(ROOT_SIZES), root.multihash.as_bytes(), &codec, owner.as_str().as_bytes()].concat()
    }

    /// How many more bytes `pin` may add, given the sizes of the owner's pins with the same root and the owner's free
    /// quota. `None` if the bytes that a pin request has already pinned no longer fit in the quota.
    pub(crate) fn budget(stored: Option<Self>, pin: &GradualPin, free_bytes: u64) -> Option<u64> {
        free_bytes
            .saturating_add(stored.map_or_else(|| counted_bytes(pin), |sizes| sizes.largest()))
            .checked_sub(pin.bytes)
    }

    pub(crate) fn add(&mut self, pin: &GradualPin) {
        *self.0.entry(counted_bytes(pin)).or_default() += 1;
    }

    pub(crate) fn largest(&self) -> u64 {
        self.0.keys().next_back().copied().unwrap_or(0)
    }

    pub(crate) fn is_stored(&self) -> bool {
        self.0.len() > 1 || self.0.values().any(|pins| *pins > 1)
    }
}

/// The size with which a pin counts toward its owner's usage: 0 for an incomplete pin request in `HoldMode::Private`,
/// otherwise the pin's size. Only that mode allows the quota check to be deferred.
pub(crate) fn counted_bytes(pin: &GradualPin) -> u64 {
    if pin.phase == PinPhase::Filling && pin.terms.waits && pin.holding == HoldMode::Private { 0 } else { pin.bytes }
}

impl GradualPinOverlay {
    /// Updates the owner's usage after a pin's record has changed. The index by root must be up to date for all other
    /// pins.
    pub(crate) fn count_usage(
        &mut self,
        view: &dyn View,
        id: PinId,
        before: Option<&GradualPin>,
        after: Option<&GradualPin>,
    ) -> Result<(), ReadRowError> {
        let old = before.and_then(OwnerUsage::of_pin);
        let new = after.and_then(OwnerUsage::of_pin);
        if old == new && (!self.knows_hosting() || before.map(counted_bytes) == after.map(counted_bytes)) {
            return Ok(());
        }
        if let Some((pin, (owner, mut part))) = before.zip(old) {
            if self.knows_hosting() {
                part.pinned_bytes = self.leave_root(view, owner, pin)?;
            }
            self.take_usage(view, owner, part)?;
        }
        if let Some((pin, (owner, mut part))) = after.zip(new) {
            if self.knows_hosting() {
                part.pinned_bytes = self.join_root(view, owner, id, pin)?;
            }
            self.add_usage(view, owner, part)?;
        }
        Ok(())
    }

    /// Recomputes the usage of all owners when the cluster leaves the earlier accounting rule, under which every pin
    /// counted in full.
    pub(crate) fn convert_usage(&mut self, view: &dyn View) -> Result<(), ReadRowError> {
        let keys = self.store.keys;
        if self.page(view, &keys.ledger(OWNERS), None, 1)?.is_empty() {
            return Ok(());
        }
        self.each(view, &keys.first(RecordKind::Pins), |this, record| {
            let pin = GradualPin::decode(record).map_err(damaged)?;
            let Some((owner, _)) = OwnerUsage::of_pin(&pin) else { return Ok(()) };
            let key = RootPinSizeCounts::key(keys, owner, &pin.root);
            let mut sizes = RootPinSizeCounts::default();
            // Count each root once per owner: if its `RootPinSizeCounts` record exists, an earlier pin in this scan has
            // already added the root's size to the owner's usage.
            if !this.store.has(view, &key)? {
                this.each(view, &keys.roots_by(&pin.root, owner), |this, id| {
                    this.add_size(view, &decode(id).map_err(damaged)?, &mut sizes)
                })?;
                this.store.write(RecordKind::Ledger, key, false, sizes.is_stored().then(|| encode(&sizes)));
            }
            let bytes = |pinned_bytes| OwnerUsage { pinned_bytes, ..OwnerUsage::default() };
            this.take_usage(view, owner, bytes(pin.bytes))?;
            this.add_usage(view, owner, bytes(sizes.largest()))?;
            this.change_uncharged(
                view,
                owner,
                |uncharged| &mut uncharged.requested_bytes,
                [0, pin.bytes - counted_bytes(&pin)],
            )
        })
    }

    /// Removes a pin from the size accounting of its root. Returns the number of bytes by which the owner's usage
    /// falls.
    fn leave_root(&mut self, view: &dyn View, owner: &Owner, pin: &GradualPin) -> Result<u64, ReadRowError> {
        let key = RootPinSizeCounts::key(self.store.keys, owner, &pin.root);
        let bytes = counted_bytes(pin);
        self.change_uncharged(view, owner, |uncharged| &mut uncharged.requested_bytes, [pin.bytes - bytes, 0])?;
        let Some(mut sizes) = self.store.record::<RootPinSizeCounts>(view, &key)? else { return Ok(bytes) };
        self.store.underflows.take(sizes.0.entry(bytes).or_default(), 1);
        sizes.0.retain(|_, pins| *pins > 0);
        self.store.write(RecordKind::Ledger, key, true, sizes.is_stored().then(|| encode(&sizes)));
        Ok(bytes.saturating_sub(sizes.largest()))
    }

    /// Adds a pin to the size accounting of its root. Returns the number of bytes by which the owner's usage grows.
    fn join_root(&mut self, view: &dyn View, owner: &Owner, id: PinId, pin: &GradualPin) -> Result<u64, ReadRowError> {
        let mut sizes = self.other_sizes(view, owner, id, &pin.root)?;
        let bytes = counted_bytes(pin);
        self.change_uncharged(view, owner, |uncharged| &mut uncharged.requested_bytes, [0, pin.bytes - bytes])?;
        let growth = bytes.saturating_sub(sizes.largest());
        sizes.add(pin);
        if sizes.is_stored() {
            self.store.set_ledger(
                view,
                RootPinSizeCounts::key(self.store.keys, owner, &pin.root),
                Some(encode(&sizes)),
            )?;
        }
        Ok(growth)
    }

    /// The sizes of the owner's pins of `root`, excluding the pin `id`, which must not be part of that owner's usage
    /// yet.
    pub(crate) fn other_sizes(
        &self,
        view: &dyn View,
        owner: &Owner,
        id: PinId,
        root: &DagNodeId,
    ) -> Result<RootPinSizeCounts, ReadRowError> {
        if let Some(sizes) = self.store.record(view, &RootPinSizeCounts::key(self.store.keys, owner, root))? {
            return Ok(sizes);
        }
        let mut sizes = RootPinSizeCounts::default();
        // Without a stored record, the owner has at most one pin of this root besides `id`. The pin `id` may have two
        // keys in the index of roots while it is being renamed, so reading three keys is enough.
        for (_, other) in self.page(view, &self.store.keys.roots_by(root, owner), None, 3)? {
            let other: PinId = decode(&other).map_err(damaged)?;
            if other != id {
                self.add_size(view, &other, &mut sizes)?;
            }
        }
        Ok(sizes)
    }

    fn add_size(&self, view: &dyn View, id: &PinId, sizes: &mut RootPinSizeCounts) -> Result<(), ReadRowError> {
        let record = self.store.records.get(view, &self.store.keys.pin(id));
        if let Some(record) = record.map_err(|source| ReadRowError::Table { source })? {
            sizes.add(&GradualPin::decode(&record).map_err(damaged)?);
        }
        Ok(())
    }

    fn each(
        &mut self,
        view: &dyn View,
        prefix: &[u8],
        mut visit: impl FnMut(&mut Self, &[u8]) -> Result<(), ReadRowError>,
    ) -> Result<(), ReadRowError> {
        let mut after = None;
        loop {
            let pairs = self.page(view, prefix, after, PAGE)?;
            pairs.iter().try_for_each(|(_, record)| visit(self, record))?;
            let Some((last, _)) = pairs.into_iter().nth(PAGE - 1) else { return Ok(()) };
            after = Some(last);
        }
    }

    fn page(
        &self,
        view: &dyn View,
        prefix: &[u8],
        after: Option<Vec<u8>>,
        limit: usize,
    ) -> Result<Vec<Pair>, ReadRowError> {
        let first = after.map_or_else(|| prefix.to_vec(), behind);
        let end = after_prefix(prefix.to_vec());
        let pairs = self.store.records.scan(view, KeyRange { first: &first, end: &end }, limit);
        pairs.map_err(|source| ReadRowError::Table { source })
    }
}

const fn damaged(source: DecodeRecordError) -> ReadRowError {
    ReadRowError::Pin { source }
}

/// The key tag of [`RootPinSizeCounts`] records.
pub(crate) const ROOT_SIZES: u8 = b's';

const PAGE: usize = 256;
