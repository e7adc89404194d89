//! Owners and their charges as every replica must have them.
//!
//! The model keeps no usage: it adds up pins and charges each time.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{BlockRecord, DagNodeId, Label, Owner, PinId, PinPhase};
use blockraft_types::LogIndex;

use crate::pins::Pins;

#[derive(Clone, Debug, Default)]
pub(crate) struct Accounts {
    pub(crate) rights: BTreeMap<Owner, Rights>,
    /// For each charged block, the entry with the last charge, and the payments.
    pub(crate) charges: BTreeMap<Multihash, (LogIndex, BTreeMap<Owner, Payment>)>,
    /// All blocks whose upload a quota has ever allowed.
    pub(crate) accepted: BTreeSet<Multihash>,
}

#[derive(Clone, Debug)]
pub(crate) struct Payment {
    pub(crate) bytes: u64,
    /// `None` stands for a charge that can't be discarded.
    pub(crate) uploads: BTreeSet<Option<u64>>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Rights {
    pub(crate) quota: Option<u64>,
    pub(crate) references: BTreeSet<Label>,
}

impl Accounts {
    pub(crate) fn quota(&self, owner: Option<&Owner>) -> Option<u64> {
        self.rights.get(owner?)?.quota
    }

    pub(crate) fn paid(&self, owner: &Owner, name: &Multihash) -> u64 {
        self.charges.get(name).and_then(|(_, payments)| payments.get(owner)).map_or(0, |payment| payment.bytes)
    }

    pub(crate) fn uploaded(&self, owner: &Owner) -> u64 {
        self.charges.keys().map(|name| self.paid(owner, name)).sum()
    }

    pub(crate) fn usage(&self, owner: &Owner, pins: &Pins, rows: &BTreeMap<Multihash, BlockRecord>) -> u64 {
        pinned(owner, pins, None, |id| pins.bytes(id, rows)) + self.uploaded(owner)
    }

    /// `None` without a quota.
    pub(crate) fn quota_left(
        &self,
        owner: &Owner,
        pins: &Pins,
        rows: &BTreeMap<Multihash, BlockRecord>,
    ) -> Option<u64> {
        Some(self.quota(Some(owner))?.saturating_sub(self.usage(owner, pins, rows)))
    }
}

/// The usage by an owner's pins, or by those of one root.
pub(crate) fn pinned(owner: &Owner, pins: &Pins, root: Option<DagNodeId>, size: impl Fn(PinId) -> u64) -> u64 {
    let mut sizes = BTreeMap::<DagNodeId, u64>::new();
    for (id, pin) in pins.visible_to(Some(owner)) {
        let bytes = sizes.entry(pin.request.root.dag_node()).or_default();
        if !pins.knows_hosting {
            *bytes += size(id);
        } else if pin.phase == PinPhase::Complete || !pin.terms.waits || pin.is_shared {
            *bytes = size(id).max(*bytes);
        }
    }
    sizes.into_iter().filter(|(dag_node, _)| root.is_none_or(|root| root == *dag_node)).map(|(_, bytes)| bytes).sum()
}
