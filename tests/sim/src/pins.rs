//! Gradual pins as every replica must have them.
//!
//! The model keeps sets of DAG nodes, where a catalog has records and counts them.

mod pin;
mod sharing;

use std::collections::{BTreeMap, BTreeSet};

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    BlockRecord, DagLinks, DagNodeId, DagOutcome, Label, Owner, PinId, PinMode, PinPhase, PinStepLimits,
};

use crate::pins::pin::Round;
pub(crate) use crate::pins::pin::{Pin, PinPicture, PinRequest, Terms};
use crate::pins::sharing::Shares;

/// The gradual pins after the last entry.
#[derive(Clone, Debug)]
pub(crate) struct Pins {
    limits: PinStepLimits,
    all: BTreeMap<PinId, Pin>,
    shares: Shares,
    /// The pin that ended last.
    released: Option<PinId>,
    /// The pin of the MFS root, which no command releases.
    pub(crate) of_mfs: Option<PinId>,
    pub(crate) knows_upkeep: bool,
    pub(crate) knows_hosting: bool,
    /// For each kept reference, the number to keep and the versions, newest first. No command releases a version.
    pub(crate) kept: BTreeMap<Label, (usize, Vec<PinId>)>,
    /// The references that are marked as sites. Nodes set that mark for a moment, and all use the same id for it.
    pub(crate) sites: BTreeSet<Label>,
}

impl Pins {
    pub(crate) fn new(limits: PinStepLimits) -> Self {
        Self {
            limits,
            all: BTreeMap::new(),
            shares: Shares::default(),
            released: None,
            of_mfs: None,
            knows_upkeep: false,
            knows_hosting: false,
            kept: BTreeMap::new(),
            sites: BTreeSet::new(),
        }
    }

    pub(crate) const fn all(&self) -> &BTreeMap<PinId, Pin> {
        &self.all
    }

    /// The pin that ended last.
    pub(crate) const fn released(&self) -> Option<PinId> {
        self.released
    }

    /// The pins of an owner, or all pins, without those that are being released.
    pub(crate) fn visible_to(&self, owner: Option<&Owner>) -> impl Iterator<Item = (PinId, &Pin)> {
        let pins = self.all.iter().map(|(id, pin)| (*id, pin));
        pins.filter(move |(id, pin)| pin.phase != PinPhase::Releasing && self.is_within(*id, owner))
    }

    /// Whether a command of `owner` may name this id.
    pub(crate) fn is_within(&self, id: PinId, owner: Option<&Owner>) -> bool {
        owner.is_none() || self.owner_of(id) == owner
    }

    pub(crate) fn owner_of(&self, id: PinId) -> Option<&Owner> {
        self.all.get(&id)?.request.owner.as_ref()
    }

    pub(crate) fn is_version(&self, id: PinId) -> bool {
        self.kept.values().any(|(_, versions)| versions.contains(&id))
    }

    /// The size of a pin whose blocks have one codec each.
    pub(crate) fn bytes(&self, id: PinId, rows: &BTreeMap<Multihash, BlockRecord>) -> u64 {
        self.all[&id].held.union(&self.shares.of(id)).map(|dag_node| u64::from(rows[&dag_node.multihash].length)).sum()
    }

    pub(crate) fn phase(&self, id: PinId) -> Option<PinPhase> {
        self.all.get(&id).map(|pin| pin.phase)
    }

    pub(crate) fn request(&mut self, id: PinId) -> Option<&mut PinRequest> {
        self.all.get_mut(&id).map(|pin| &mut pin.request)
    }

    pub(crate) fn terms(&mut self, id: PinId) -> Option<&mut Terms> {
        self.all.get_mut(&id).map(|pin| &mut pin.terms)
    }

    /// Whether `old` exists and is replaceable, and no request has cancelled its replacement by `new`.
    pub(crate) fn may_replace(&self, old: PinId, new: PinId) -> bool {
        let pin = self.all.get(&old).filter(|pin| pin.phase != PinPhase::Releasing && pin.is_replaceable());
        pin.is_some_and(|pin| pin.terms.yields_to(new)) && self.is_within(old, self.owner_of(new))
    }

    /// Whether a pin was ever opened.
    pub(crate) fn is_used(&self) -> bool {
        !self.all.is_empty() || self.released.is_some()
    }

    /// The held blocks: each block once for every pin with a private hold, and for every shared DAG node.
    pub(crate) fn held(&self) -> impl Iterator<Item = Multihash> {
        self.all.values().flat_map(Pin::blocks).chain(self.shares.held.keys().map(|dag_node| dag_node.multihash))
    }

    pub(crate) fn open(&mut self, id: PinId, request: PinRequest) -> DagOutcome {
        for (known, pin) in &self.all {
            let PinRequest { root, mode, name, owner, .. } = &pin.request;
            if pin.phase != PinPhase::Releasing
                && (root, mode, name, owner) == (&request.root, &request.mode, &request.name, &request.owner)
            {
                return DagOutcome::PinExists { pin: *known };
            }
        }
        let ahead = Round { dag_nodes: BTreeSet::from([request.root.dag_node()]), last: None };
        let held = BTreeSet::new();
        let terms = Terms::default();
        let lacking = Round::default();
        let phase = PinPhase::Filling;
        let is_shared = false;
        let is_converting = false;
        let visited = Round::default();
        self.all.insert(
            id,
            Pin { request, phase, held, terms, is_shared, is_converting, visited, ahead, lacking, missed: 0 },
        );
        DagOutcome::PinOpened { pin: id }
    }

    /// Gives a new recursive pin shared holds.
    pub(crate) fn share(&mut self, id: PinId) {
        if let Some(pin) = self.all.get_mut(&id).filter(|pin| pin.request.mode == PinMode::Recursive) {
            pin.is_shared = true;
            self.shares.roots.insert(id, pin.request.root.dag_node());
        }
    }

    /// Does a step of the conversion from private to shared holds.
    pub(crate) fn convert(&mut self, id: PinId, below: impl Fn(DagNodeId) -> Option<DagLinks>) -> DagOutcome {
        let Some(pin) = self.all.get_mut(&id) else { return DagOutcome::PinAbsent };
        if pin.phase != PinPhase::Complete {
            return DagOutcome::PinIncomplete;
        }
        if !pin.is_shared && pin.held.len() > 1 {
            pin.is_shared = true;
            pin.is_converting = true;
            pin.ahead.dag_nodes.insert(pin.request.root.dag_node());
            self.shares.roots.insert(id, pin.request.root.dag_node());
        }
        self.shares.step(id, pin, self.limits, &below);
        if pin.is_converting { DagOutcome::PinGoesOn { wanted: 0 } } else { DagOutcome::PinComplete }
    }

    pub(crate) fn release(&mut self, id: PinId) -> DagOutcome {
        let stays = self.of_mfs == Some(id) || self.is_version(id);
        let Some(pin) = self.all.get_mut(&id).filter(|_| !stays) else {
            return DagOutcome::PinAbsent;
        };
        pin.phase = PinPhase::Releasing;
        if pin.held.contains(&pin.request.root.dag_node()) {
            pin.ahead.dag_nodes.insert(pin.request.root.dag_node());
        }
        DagOutcome::PinReleasing
    }

    /// Does a step. `below` gives the links that a pin follows from a DAG node, or `None` if block or links are
    /// missing.
    pub(crate) fn advance(
        &mut self,
        id: PinId,
        below: impl Fn(DagNodeId, PinMode) -> Option<DagLinks>,
        pays: impl FnMut(DagNodeId) -> bool,
    ) -> DagOutcome {
        let Some(pin) = self.all.get_mut(&id) else { return DagOutcome::PinAbsent };
        match pin.phase {
            PinPhase::Complete => return DagOutcome::PinComplete,
            _ if pin.is_shared => {
                self.shares.step(id, pin, self.limits, &|dag_node| below(dag_node, PinMode::Recursive));
            }
            _ => {
                let has_stopped = pin.step(self.limits, below, pays);
                if has_stopped {
                    return DagOutcome::OverQuota;
                }
            }
        }
        let wanted = pin.wanted().count() as u64;
        match (pin.phase, wanted) {
            (_, 0) if pin.has_work() => DagOutcome::PinGoesOn { wanted },
            (PinPhase::Releasing, 0) => {
                self.all.remove(&id);
                self.released = Some(id);
                DagOutcome::PinReleased
            }
            (PinPhase::Complete, _) | (PinPhase::Filling, 0) => {
                pin.phase = PinPhase::Complete;
                DagOutcome::PinComplete
            }
            (PinPhase::Filling, _) if pin.ahead.dag_nodes.is_empty() && pin.has_missed_all() => {
                DagOutcome::PinStuck { lacking: wanted }
            }
            (PinPhase::Filling | PinPhase::Releasing, _) => DagOutcome::PinGoesOn { wanted },
        }
    }

    /// The pins that a catalog with these rows must show.
    pub(crate) fn pictures(&self, rows: &BTreeMap<Multihash, BlockRecord>) -> BTreeMap<PinId, PinPicture> {
        self.all.iter().map(|(id, pin)| (*id, pin.picture(rows, &pin.held | &self.shares.of(*id)))).collect()
    }
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Codec, HashCode, Multihash};
    use blockraft_catalog::{DagNodeId, Label, Notes, PinId, PinMode, PinRoot, PinStepLimits};
    use blockraft_types::LogIndex;

    use super::{PinRequest, Pins};

    #[test]
    fn only_a_pin_with_a_name_or_notes_is_replaced() {
        let id = |index| PinId { opened: LogIndex(index), number: 0 };
        let multihash = Multihash::of(HashCode::Sha2_256, b"a block");
        let root = PinRoot::any(DagNodeId { multihash, codec: Codec::DAG_CBOR });
        for name in ["", "site"] {
            let mut pins = Pins::new(PinStepLimits::FORMAT);
            let label = Label::new(name).unwrap();
            let notes = Notes::default();
            pins.open(id(1), PinRequest { root, mode: PinMode::Recursive, name: label, notes, owner: None });
            assert_eq!(pins.may_replace(id(1), id(2)), !name.is_empty());
        }
    }
}
