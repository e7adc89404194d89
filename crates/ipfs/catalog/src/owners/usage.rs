//! Updates the owners' storage usage while log entries are applied.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_table::table::View;
use blockraft_types::{LogIndex, SessionId};

use crate::commands::names::Names;
use crate::dag::dag_run::DagRecordOverlay;
use crate::dag::node_id::DagNodeId;
use crate::dag::walk::LinkLookup;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::owners::change::Uploads;
use crate::owners::charges::{BlockQuotaCharges, CHARGED_BLOCKS};
use crate::owners::owner::Owner;
use crate::owners::pin_usage::RootPinSizeCounts;
use crate::owners::record::{OwnerRecord, OwnerUsage};
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::pin_id::PinId;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;
use crate::storage::record::encode;

impl GradualPinOverlay {
    pub(crate) fn owner_record(&self, view: &dyn View, owner: &Owner) -> Result<Option<OwnerRecord>, ReadRowError> {
        self.store.record(view, &OwnerRecord::key(self.store.keys, owner))
    }

    /// The record of the pin's owner, if that owner has a quota and the pin is still adding blocks.
    pub(crate) fn limiting_owner(
        &self,
        view: &dyn View,
        pin: &GradualPin,
    ) -> Result<Option<OwnerRecord>, ReadRowError> {
        let Some(owner) = pin.owner.as_ref().filter(|_| pin.phase == PinPhase::Filling) else { return Ok(None) };
        Ok(self.owner_record(view, owner)?.filter(|record| record.quota.is_some()))
    }

    /// The number of bytes by which the owner's usage grows if a pin in `HoldMode::Private` processes `dag_node` now.
    pub(crate) fn price(
        &self,
        dag: &DagRecordOverlay<'_>,
        id: &PinId,
        pin: &GradualPin,
        dag_node: &DagNodeId,
    ) -> Result<u64, ReadRowError> {
        let view = dag.view();
        let name = &dag_node.multihash;
        let (Some(owner), Some(row), LinkLookup::Known(_)) =
            (&pin.owner, dag.row(name)?, dag.link_lookup(dag_node, pin.mode)?)
        else {
            return Ok(0);
        };
        if dag.has_holder(name)? {
            return Ok(if self.store.holds_block(view, id, name)? { 0 } else { row.length.into() });
        }
        Ok(BlockQuotaCharges::unpaid(self.charges(view, name)?, owner, row.length))
    }

    /// The maximum number of bytes that the next step of a pin in `HoldMode::Private` may add, given `free_bytes` of
    /// remaining quota. `None` if the pin must stop.
    pub(crate) fn budget(
        &self,
        view: &dyn View,
        pin: &GradualPin,
        free_bytes: u64,
    ) -> Result<Option<u64>, ReadRowError> {
        let Some(owner) = pin.owner.as_ref().filter(|_| self.knows_hosting()) else { return Ok(Some(free_bytes)) };
        Ok(RootPinSizeCounts::budget(
            self.store.record(view, &RootPinSizeCounts::key(self.store.keys, owner, &pin.root))?,
            pin,
            free_bytes,
        ))
    }

    /// Applies an [`OwnerChange::Charge`](crate::OwnerChange::Charge) or [`Upload`](crate::OwnerChange::Upload)
    /// command.
    pub(crate) fn charge(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        announced: LogIndex,
        owner: &Owner,
        uploads: &Uploads,
        upload: Option<(u64, SessionId)>,
    ) -> Result<DagOutcome, ReadRowError> {
        let Some(record) = self.owner_record(dag.view(), owner)? else { return Ok(DagOutcome::OwnerAbsent) };
        let mut bill = OwnerUsage::default();
        let mut changed = BTreeMap::new();
        for &(name, length) in uploads.as_slice() {
            if changed.contains_key(&name) || dag.has_holder(&name)? {
                continue;
            }
            let unpaid = BlockQuotaCharges { announced, payers: BTreeMap::new(), uploads: BTreeMap::new() };
            let mut charges = BlockQuotaCharges { announced, ..self.charges(dag.view(), &name)?.unwrap_or(unpaid) };
            let is_new = charges.payers.is_empty();
            if charges.add(owner, length, upload.map(|(upload, _)| upload)) {
                bill.add(OwnerUsage::of_upload(length));
            }
            changed.insert(name, (is_new, charges));
        }
        if record.free_bytes().is_some_and(|free_bytes| free_bytes < bill.bytes()) {
            return Ok(DagOutcome::OverQuota);
        }
        let mut count = self.charged_blocks(dag.view())?;
        for (name, (is_new, charges)) in changed {
            // If the block already exists, reset its age. Otherwise garbage collection could remove it, and the new
            // charge with it, before the put arrives.
            dag.renew(&name)?;
            let key = BlockQuotaCharges::key(self.store.keys, &name);
            let value = charges.encode();
            count += u64::from(is_new);
            if is_new {
                self.store.add(RecordKind::Ledger, key, value);
            } else {
                self.store.records.set(key, value);
            }
            if is_new && upload.is_some() && record.quota.is_some() && dag.row(&name)?.is_none() {
                self.add_origin(dag.view(), &name, owner)?;
            } else {
                self.review_garbage(dag, &name)?;
            }
        }
        if let Some((_, session)) = upload {
            uploads.as_slice().iter().try_for_each(|(name, _)| self.expect_put(dag, name, owner, session))?;
        }
        self.set_charged_blocks(dag.view(), count)?;
        self.add_usage(dag.view(), owner, bill)?;
        Ok(DagOutcome::Done)
    }

    /// Applies an [`OwnerChange::Discard`](crate::OwnerChange::Discard) command.
    pub(crate) fn discard(
        &mut self,
        dag: &mut DagRecordOverlay<'_>,
        owner: &Owner,
        upload: u64,
        names: &Names,
    ) -> Result<DagOutcome, ReadRowError> {
        let mut refund = OwnerUsage::default();
        for name in names.as_slice() {
            let Some(mut charges) = self.charges(dag.view(), name)? else { continue };
            refund.add(charges.discard(owner, upload).map(OwnerUsage::of_upload).unwrap_or_default());
            self.store.records.set(BlockQuotaCharges::key(self.store.keys, name), charges.encode());
            if charges.payers.is_empty() {
                dag.discharged.push(*name);
            }
        }
        self.take_usage(dag.view(), owner, refund)?;
        Ok(DagOutcome::Done)
    }

    /// Applies a [`Refund`](crate::RequestCommand::Refund) command.
    pub(crate) fn refund(
        &self,
        dag: &mut DagRecordOverlay<'_>,
        names: &Names,
        through: LogIndex,
    ) -> Result<DagOutcome, ReadRowError> {
        for name in names.as_slice() {
            let is_old = self.charges(dag.view(), name)?.is_some_and(|charges| charges.announced <= through);
            if is_old && dag.row(name)?.is_none() {
                dag.discharged.push(*name);
            }
        }
        Ok(DagOutcome::Done)
    }

    /// Refunds the quota charges for the blocks that the last command pinned or removed, and updates which blocks count
    /// as their owners' garbage.
    pub(crate) fn discharge(&mut self, dag: &mut DagRecordOverlay<'_>) -> Result<(), ReadRowError> {
        self.drop_charges(dag)?;
        dag.discharged.iter().chain(&dag.unpinned).try_for_each(|name| self.review_garbage(dag, name))?;
        dag.discharged.clear();
        dag.unpinned.clear();
        Ok(())
    }

    fn drop_charges(&mut self, dag: &DagRecordOverlay<'_>) -> Result<(), ReadRowError> {
        if dag.discharged.is_empty() || self.charged_blocks(dag.view())? == 0 {
            return Ok(());
        }
        self.begin(dag)?;
        let mut count = self.charged_blocks(dag.view())?;
        let mut refunds = BTreeMap::<Owner, OwnerUsage>::new();
        for &name in &dag.discharged {
            let Some(charges) = self.charges(dag.view(), &name)? else { continue };
            self.store.take(RecordKind::Ledger, BlockQuotaCharges::key(self.store.keys, &name));
            self.store.underflows.take(&mut count, 1);
            for (owner, length) in charges.payers {
                refunds.entry(owner).or_default().add(OwnerUsage::of_upload(length));
            }
        }
        self.set_charged_blocks(dag.view(), count)?;
        refunds.into_iter().try_for_each(|(owner, part)| self.take_usage(dag.view(), &owner, part))
    }

    fn charges(&self, view: &dyn View, name: &Multihash) -> Result<Option<BlockQuotaCharges>, ReadRowError> {
        let record = self.store.records.get(view, &BlockQuotaCharges::key(self.store.keys, name));
        let record = record.map_err(|source| ReadRowError::Table { source })?;
        record.as_deref().map(BlockQuotaCharges::from_record).transpose().map_err(|source| ReadRowError::Pin { source })
    }

    fn charged_blocks(&mut self, view: &dyn View) -> Result<u64, ReadRowError> {
        let count = match self.charged_blocks {
            Some(count) => count,
            None => self.store.record(view, &self.store.keys.ledger(CHARGED_BLOCKS))?.unwrap_or(0),
        };
        Ok(*self.charged_blocks.insert(count))
    }

    fn set_charged_blocks(&mut self, view: &dyn View, count: u64) -> Result<(), ReadRowError> {
        if self.charged_blocks.replace(count) == Some(count) {
            return Ok(());
        }
        self.store.set_ledger(view, self.store.keys.ledger(CHARGED_BLOCKS), (count > 0).then(|| encode(&count)))
    }

    pub(super) fn add_usage(&mut self, view: &dyn View, owner: &Owner, part: OwnerUsage) -> Result<(), ReadRowError> {
        self.change_usage(view, owner, UsageChangeDirection::Plus, part)
    }

    pub(super) fn take_usage(&mut self, view: &dyn View, owner: &Owner, part: OwnerUsage) -> Result<(), ReadRowError> {
        self.change_usage(view, owner, UsageChangeDirection::Minus, part)
    }

    fn change_usage(
        &mut self,
        view: &dyn View,
        owner: &Owner,
        sign: UsageChangeDirection,
        part: OwnerUsage,
    ) -> Result<(), ReadRowError> {
        // An owner with any usage can't be removed, so a missing record means corruption. Ignore it here: the recount
        // check reports it.
        let Some(mut record) = self.owner_record(view, owner)? else { return Ok(()) };
        match sign {
            UsageChangeDirection::Plus => record.usage.add(part),
            UsageChangeDirection::Minus => record.usage.take(part, &mut self.store.underflows),
        }
        self.store.records.set(OwnerRecord::key(self.store.keys, owner), encode(&record));
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum UsageChangeDirection {
    Plus,
    Minus,
}
