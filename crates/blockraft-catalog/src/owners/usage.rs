//! Counts the usage of owners while entries are applied.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_table::table::View;
use blockraft_types::LogIndex;

use crate::commands::names::Names;
use crate::graph::dag::DagRun;
use crate::graph::reach::Sight;
use crate::graph::vertex::Vertex;
use crate::outcomes::graph_outcome::GraphOutcome;
use crate::owners::change::Uploads;
use crate::owners::charges::{CHARGED_BLOCKS, Charges, PAYERS_MAX};
use crate::owners::owner::Owner;
use crate::owners::record::{OwnerRecord, OwnerUsage};
use crate::pins::gradual::GradualRun;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::pin_id::PinId;
use crate::storage::keys::Kind;
use crate::storage::moment::RowError;
use crate::storage::record::encode;

impl GradualRun {
    pub(crate) fn owner_record(&self, view: &dyn View, owner: &Owner) -> Result<Option<OwnerRecord>, RowError> {
        self.store.record(view, &OwnerRecord::key(self.store.keys, owner))
    }

    /// The record of the owner whose quota limits the next step of a pin.
    pub(crate) fn limiting_owner(&self, view: &dyn View, pin: &GradualPin) -> Result<Option<OwnerRecord>, RowError> {
        let Some(owner) = pin.owner.as_ref().filter(|_| pin.phase == PinPhase::Filling) else { return Ok(None) };
        Ok(self.owner_record(view, owner)?.filter(|record| record.quota.is_some()))
    }

    /// By how much the usage of the pin's owner grows if a private step examines `vertex` now.
    pub(crate) fn price(
        &self,
        dag: &DagRun<'_>,
        id: &PinId,
        pin: &GradualPin,
        vertex: &Vertex,
    ) -> Result<u64, RowError> {
        let (view, name) = (dag.view(), &vertex.multihash);
        let (Some(owner), Some(row), Sight::Known(_)) = (&pin.owner, dag.row(name)?, dag.sight(vertex, pin.mode)?)
        else {
            return Ok(0);
        };
        if dag.has_holder(name)? {
            return Ok(if self.store.holds_block(view, id, name)? { 0 } else { row.length.into() });
        }
        Ok(Charges::unpaid(self.charges(view, name)?, owner, row.length))
    }

    /// Follows the change of a pin's record.
    pub(crate) fn count_usage(
        &mut self,
        view: &dyn View,
        before: Option<&GradualPin>,
        after: Option<&GradualPin>,
    ) -> Result<(), RowError> {
        let (before, after) = (before.and_then(OwnerUsage::of_pin), after.and_then(OwnerUsage::of_pin));
        if before == after {
            return Ok(());
        }
        if let Some((owner, part)) = before {
            self.change_usage(view, owner, Sign::Minus, part)?;
        }
        after.map_or(Ok(()), |(owner, part)| self.change_usage(view, owner, Sign::Plus, part))
    }

    /// See [`OwnerChange::Charge`](crate::OwnerChange::Charge).
    pub(crate) fn charge(
        &mut self,
        dag: &mut DagRun<'_>,
        announced: LogIndex,
        owner: &Owner,
        uploads: &Uploads,
    ) -> Result<GraphOutcome, RowError> {
        let Some(record) = self.owner_record(dag.view(), owner)? else { return Ok(GraphOutcome::OwnerAbsent) };
        let (mut bill, mut changed) = (OwnerUsage::default(), BTreeMap::new());
        for &(name, length) in uploads.as_slice() {
            if changed.contains_key(&name) || dag.has_holder(&name)? {
                continue;
            }
            let mut payers = self.charges(dag.view(), &name)?.map(|charges| charges.payers).unwrap_or_default();
            let is_new = payers.is_empty();
            if payers.len() < PAYERS_MAX && !payers.contains_key(owner) {
                payers.insert(owner.clone(), length);
                bill.add(OwnerUsage::of_upload(length));
            }
            changed.insert(name, (is_new, Charges { announced, payers }));
        }
        if record.room().is_some_and(|room| room < bill.bytes()) {
            return Ok(GraphOutcome::OverQuota);
        }
        let mut count = self.charged_blocks(dag.view())?;
        for (name, (is_new, charges)) in changed {
            // A collection before the put would take the charge away with the old row.
            dag.renew(&name)?;
            let (key, record) = (Charges::key(self.store.keys, &name), encode(&charges));
            count += u64::from(is_new);
            if is_new { self.store.add(Kind::Ledger, key, record) } else { self.store.records.set(key, record) }
        }
        self.set_charged_blocks(dag.view(), count)?;
        self.change_usage(dag.view(), owner, Sign::Plus, bill)?;
        Ok(GraphOutcome::Done)
    }

    /// See [`Refund`](crate::RequestCommand::Refund).
    pub(crate) fn refund(
        &self,
        dag: &mut DagRun<'_>,
        names: &Names,
        through: LogIndex,
    ) -> Result<GraphOutcome, RowError> {
        for name in names.as_slice() {
            let is_old = self.charges(dag.view(), name)?.is_some_and(|charges| charges.announced <= through);
            if is_old && dag.row(name)?.is_none() {
                dag.discharged.push(*name);
            }
        }
        Ok(GraphOutcome::Done)
    }

    /// Drops the charges that the last command has ended.
    pub(crate) fn discharge(&mut self, dag: &mut DagRun<'_>) -> Result<(), RowError> {
        if dag.discharged.is_empty() || self.charged_blocks(dag.view())? == 0 {
            dag.discharged.clear();
            return Ok(());
        }
        self.begin(dag)?;
        let (mut count, mut refunds) = (self.charged_blocks(dag.view())?, BTreeMap::<Owner, OwnerUsage>::new());
        for name in core::mem::take(&mut dag.discharged) {
            let Some(charges) = self.charges(dag.view(), &name)? else { continue };
            self.store.take(Kind::Ledger, Charges::key(self.store.keys, &name));
            self.store.underflows.take(&mut count, 1);
            for (owner, length) in charges.payers {
                refunds.entry(owner).or_default().add(OwnerUsage::of_upload(length));
            }
        }
        self.set_charged_blocks(dag.view(), count)?;
        refunds.into_iter().try_for_each(|(owner, part)| self.change_usage(dag.view(), &owner, Sign::Minus, part))
    }

    fn charges(&self, view: &dyn View, name: &Multihash) -> Result<Option<Charges>, RowError> {
        self.store.record(view, &Charges::key(self.store.keys, name))
    }

    fn charged_blocks(&mut self, view: &dyn View) -> Result<u64, RowError> {
        let count = match self.charged_blocks {
            Some(count) => count,
            None => self.store.record(view, &self.store.keys.ledger(CHARGED_BLOCKS))?.unwrap_or(0),
        };
        Ok(*self.charged_blocks.insert(count))
    }

    fn set_charged_blocks(&mut self, view: &dyn View, count: u64) -> Result<(), RowError> {
        if self.charged_blocks.replace(count) == Some(count) {
            return Ok(());
        }
        self.store.set_ledger(view, self.store.keys.ledger(CHARGED_BLOCKS), (0 < count).then(|| encode(&count)))
    }

    fn change_usage(&mut self, view: &dyn View, owner: &Owner, sign: Sign, part: OwnerUsage) -> Result<(), RowError> {
        // An owner with any usage can't be removed. The recount reports a lost record.
        let Some(mut record) = self.owner_record(view, owner)? else { return Ok(()) };
        match sign {
            Sign::Plus => record.usage.add(part),
            Sign::Minus => record.usage.take(part, &mut self.store.underflows),
        }
        self.store.records.set(OwnerRecord::key(self.store.keys, owner), encode(&record));
        Ok(())
    }
}

#[derive(Clone, Copy, Debug)]
enum Sign {
    Plus,
    Minus,
}
