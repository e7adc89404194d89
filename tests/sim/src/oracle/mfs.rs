//! The MFS root in the committed history.

use blockraft_catalog::{
    DagLinks, DagOutcome, Label, MfsCommit, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot, ReferenceChange,
    ReferenceTarget,
};
use blockraft_types::Position;

use crate::oracle::Oracle;

impl Oracle {
    pub(crate) fn mfs_root(&self) -> Option<&ReferenceTarget> {
        Some(&self.references.named().get(&Label::mfs_reference())?.first()?.0)
    }

    /// Changes a reference. The MFS reference needs a complete pin, and releases the former one.
    pub(super) fn change_reference(&mut self, position: Position, change: &ReferenceChange) -> DagOutcome {
        if change.name == Label::mfs_reference() && self.mfs_root() == change.expected.as_ref() {
            let pin = change.target.as_ref().and_then(|root| self.rules().joined(&pin_of(root)));
            let Some(pin) = pin.filter(|pin| self.pins().phase(*pin) == Some(PinPhase::Complete)) else {
                return DagOutcome::PinIncomplete;
            };
            let links = self.dag.links.get(&self.pins().all()[&pin].request.root.dag_node());
            self.mfs_entries.extend(links.map(|links| links.as_slice().to_vec()));
            if let Some(old) = self.dag.gradual.of_mfs.replace(pin) {
                self.dag.gradual.release(old);
            }
        }
        self.references.change(position, change)
    }

    pub(super) fn commit_mfs(&mut self, position: Position, new_id: PinId, commit: &MfsCommit) -> DagOutcome {
        if self.mfs_root() != commit.expected.as_ref() {
            return DagOutcome::ReferenceDiffers;
        }
        for (parent, links) in &commit.links {
            self.dag.link(&self.catalog, *parent, &DagLinks::new(links.clone()).unwrap_or_default());
        }
        let old = self.pins().of_mfs;
        let request = pin_of(&commit.root);
        self.rules().add(new_id, &request);
        let pin = self.rules().joined(&request).unwrap_or(new_id);
        self.take_steps(position, pin);
        let outcome = self.change_reference(position, &commit.change());
        if outcome != DagOutcome::ReferenceMoved {
            self.dag.gradual.release(new_id);
            self.take_steps(position, new_id);
        } else if old.is_some_and(|old| !self.take_steps(position, old)) {
            return DagOutcome::PinReleasing;
        }
        outcome
    }

    /// Whether the steps of one commit are enough for the pin.
    fn take_steps(&mut self, position: Position, pin: PinId) -> bool {
        let before = self.dag.held();
        let ends = (0..STEPS).any(|_| !matches!(self.rules().advance(pin), DagOutcome::PinGoesOn { .. }));
        self.renew_unheld(&before, position);
        ends
    }
}

fn pin_of(root: &ReferenceTarget) -> NewPin {
    NewPin::new(PinRoot::for_cid(&root.0), PinMode::Recursive, Label::mfs_pin(), Notes::default())
}

/// The number belongs to the format.
const STEPS: usize = 3;
