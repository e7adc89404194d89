//! The rules of requests about pins, as every replica must apply them.
//!
//! The model looks through all pins, where a catalog has an index by root.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::{
    BlockRecord, CommandAuthor, DagLinks, DagOutcome, Label, NewPin, Notes, Outcome, Owner, PinId, PinMode, PinPhase,
    PinRoot, PinSelection, UnpinModeFilter, UnpinNameFilter,
};

use crate::coverage::CoveragePoint;
use crate::dag::Dag;
use crate::pins::{Pin, PinRequest};
use crate::promises::AcknowledgedPins;

/// The state that a request reads and changes.
#[derive(Debug)]
pub(crate) struct PinRules<'a> {
    pub(crate) dag: &'a mut Dag,
    pub(crate) rows: &'a BTreeMap<Multihash, BlockRecord>,
    pub(crate) promises: &'a mut AcknowledgedPins,
    pub(crate) coverage: &'a mut Vec<CoveragePoint>,
    pub(crate) author: &'a CommandAuthor,
}

impl PinRules<'_> {
    pub(crate) fn add(&mut self, new_id: PinId, request: &NewPin) -> DagOutcome {
        let NewPin { root, mode, name, notes, is_exact, is_exclusive, waits, .. } = request.clone();
        let scope = if is_exact { root } else { PinRoot::any(root.dag_node()) };
        if is_exclusive && mode == PinMode::Direct && self.is_pinned_recursively(scope) {
            return DagOutcome::PinnedRecursively;
        }
        let alike = self.gradual(scope, mode, &UnpinNameFilter::Only(name.clone()));
        if !waits && !alike.is_empty() && alike.iter().all(|(_, pin)| !pin.request.notes.includes(&notes)) {
            return DagOutcome::OtherNotes;
        }
        let was_pinned = alike.iter().any(|(_, pin)| pin.phase == PinPhase::Complete)
            || (name == Label::default() && notes == Notes::default() && self.dag.has_pin(root.dag_node(), mode));
        let owner = self.author.owner.clone();
        let expires = self.author.expires;
        let (id, outcome) = match self.joined(request) {
            Some(pin) => (pin, DagOutcome::PinExists { pin }),
            None => (new_id, self.dag.gradual.open(new_id, PinRequest { root, mode, name, notes, owner })),
        };
        if self.dag.accounts.quota(self.owner()).is_none() {
            self.dag.gradual.share(new_id);
        }
        let replaced = request.notes.replaced_pin().filter(|old| self.dag.gradual.is_within(*old, self.owner()));
        self.note_request(id, new_id, replaced);
        if let Some(terms) = self.dag.gradual.terms(id) {
            terms.waits |= waits;
            if id == new_id || end(terms.expires) < end(expires) {
                terms.expires = expires;
            }
            if is_exclusive && mode == PinMode::Recursive {
                terms.replaces_direct = Some(scope);
            }
        }
        if was_pinned { DagOutcome::AlreadyPinned { pin: id } } else { outcome }
    }

    pub(crate) fn add_leaf(&mut self, new_id: PinId, request: &NewPin) -> DagOutcome {
        let linked = self.dag.link(self.rows, request.root.dag_node(), &DagLinks::default());
        if !matches!(linked, Outcome::Linked | Outcome::AlreadyPresent) {
            return DagOutcome::PinAbsent;
        }
        if let refusal @ (DagOutcome::PinnedRecursively | DagOutcome::OtherNotes) = self.add(new_id, request) {
            return refusal;
        }
        match self.joined(request).map(|pin| (pin, self.advance(pin))) {
            Some((_, DagOutcome::PinComplete)) => DagOutcome::PinComplete,
            Some((pin, DagOutcome::OverQuota)) => {
                self.abandon(pin, &request.notes);
                DagOutcome::OverQuota
            }
            _ => DagOutcome::PinIncomplete,
        }
    }

    /// The existing pin that serves a request.
    pub(crate) fn joined(&self, request: &NewPin) -> Option<PinId> {
        let alike = self.gradual(request.root, request.mode, &UnpinNameFilter::Only(request.name.clone()));
        let spelled = |root| alike.iter().find(|(_, pin)| pin.request.root == root).map(|(id, _)| *id);
        spelled(PinRoot::any(request.root.dag_node())).filter(|_| request.waits).or_else(|| spelled(request.root))
    }

    pub(crate) fn advance(&mut self, id: PinId) -> DagOutcome {
        let outcome = self.dag.advance(self.rows, id);
        if outcome == DagOutcome::PinComplete
            && let Some(root) = self.dag.gradual.terms(id).and_then(|terms| terms.replaces_direct.take())
        {
            self.remove_all(root, PinMode::Direct, &UnpinNameFilter::Only(Label::default()), Reach::Own);
        }
        outcome
    }

    pub(crate) fn abandon(&mut self, id: PinId, notes: &Notes) -> DagOutcome {
        let Some(pin) = self.dag.gradual.all().get(&id) else { return DagOutcome::PinAbsent };
        match pin.phase {
            PinPhase::Complete => {
                self.coverage
                    .extend(self.promises.is_acknowledged(id).then_some(CoveragePoint::FailedBesideAcknowledged));
                DagOutcome::PinComplete
            }
            PinPhase::Filling if pin.terms.waits || pin.request.notes != *notes => {
                if let Some(terms) = self.dag.gradual.terms(id) {
                    terms.replaces_direct = None;
                }
                DagOutcome::PinIncomplete
            }
            PinPhase::Filling => {
                self.coverage.push(CoveragePoint::FailedRequestReleased);
                self.dag.gradual.release(id)
            }
            PinPhase::Releasing => DagOutcome::PinReleasing,
        }
    }

    pub(crate) fn replace(&mut self, old: PinId, new: PinId) -> DagOutcome {
        let pins = self.dag.gradual.all();
        let is_ordered = pins.get(&new).is_some_and(|pin| pin.request.notes.replaced_pin().is_some());
        if is_ordered && pins.get(&old).is_some_and(|pin| !pin.terms.yields_to(new)) {
            return DagOutcome::PinAbsent;
        }
        if old == new || self.dag.gradual.phase(new) != Some(PinPhase::Complete) {
            return DagOutcome::PinIncomplete;
        }
        if is_ordered { self.retire(old) } else { self.remove_gradual(old) }
    }

    /// Releases `old`, and the pins that `old` was to replace.
    pub(crate) fn finish_replacement(&mut self, old: PinId, new: PinId) -> DagOutcome {
        if self.dag.gradual.phase(new) != Some(PinPhase::Complete) {
            return DagOutcome::PinIncomplete;
        }
        let mut outcome = DagOutcome::PinAbsent;
        let mut successor = new;
        let mut next = Some(old);
        while let Some(id) = next.filter(|id| *id != new && self.dag.gradual.may_replace(*id, successor)) {
            next = self.dag.gradual.all()[&id].request.notes.replaced_pin();
            successor = id;
            outcome = self.retire(id);
        }
        outcome
    }

    /// Releases a replaced pin. Its promise ends only if a client has asked for that.
    fn retire(&mut self, id: PinId) -> DagOutcome {
        let is_given_up = self.dag.gradual.terms(id).is_some_and(|terms| terms.is_given_up);
        if is_given_up { self.remove_gradual(id) } else { self.dag.gradual.release(id) }
    }

    /// The command of earlier releases. Like a request, it cancels the replacements of a pin that exists.
    pub(crate) fn open(&mut self, command_id: PinId, request: PinRequest) -> DagOutcome {
        let replaced = request.notes.replaced_pin();
        let outcome = self.dag.gradual.open(command_id, request);
        if let DagOutcome::PinExists { pin } = outcome {
            self.note_request(pin, command_id, replaced);
        }
        outcome
    }

    /// Notes that the request at `command_id` has opened or joined the pin `id`.
    fn note_request(&mut self, id: PinId, command_id: PinId, replaced: Option<PinId>) {
        let pins = &mut self.dag.gradual;
        if let Some(terms) = replaced.and_then(|old| pins.terms(old)) {
            terms.is_given_up = true;
            if Some(id) <= terms.requested {
                terms.heir = Some(id);
            }
        }
        let is_replaceable = pins.all().get(&id).is_some_and(Pin::is_replaceable);
        if pins.knows_upkeep
            && id != command_id
            && is_replaceable
            && let Some(terms) = pins.terms(id)
        {
            self.coverage.extend(terms.is_given_up.then_some(CoveragePoint::ReplacementCancelled));
            terms.requested = Some(command_id);
            terms.heir = None;
            terms.is_given_up = false;
        }
    }

    pub(crate) fn remove(&mut self, selection: &PinSelection, reach: Reach) -> DagOutcome {
        let PinSelection { root, modes, ref names, successor, .. } = *selection;
        if successor.is_some_and(|successor| !self.outlasts(successor, selection)) {
            return DagOutcome::PinIncomplete;
        }
        let takes_all = self.owner().is_none() && *names == UnpinNameFilter::All && successor.is_none();
        let reach = if takes_all { reach } else { Reach::Own };
        let is_version = |(id, _): &(PinId, &Pin)| self.dag.gradual.is_version(*id);
        let is_kept = modes != UnpinModeFilter::Only(PinMode::Direct)
            && self.within(root, PinMode::Recursive, names, reach).iter().any(is_version);
        let mut taken = vec![PinMode::Recursive, PinMode::Direct];
        taken.retain(|mode| {
            self.has_immediate(root, *mode, names) || !self.within(root, *mode, names, reach).iter().all(is_version)
        });
        match modes {
            UnpinModeFilter::DirectUnlessRecursive if taken.contains(&PinMode::Recursive) => {
                return DagOutcome::PinnedRecursively;
            }
            UnpinModeFilter::Only(only) => taken.retain(|mode| *mode == only),
            UnpinModeFilter::Widest => taken.truncate(1),
            _ => {}
        }
        if is_kept && taken.is_empty() {
            return DagOutcome::PinKept;
        }
        for mode in &taken {
            self.remove_all(root, *mode, names, reach);
            if !self.gradual(PinRoot::any(root.dag_node()), *mode, names).is_empty() {
                self.coverage.push(CoveragePoint::OtherCidVersionStayed);
            }
        }
        DagOutcome::PinsRemoved { widest: taken.first().copied() }
    }

    pub(crate) fn is_pinned_recursively(&self, root: PinRoot) -> bool {
        let pins = self.gradual(root, PinMode::Recursive, &UnpinNameFilter::All);
        pins.iter()
            .any(|(_, pin)| pin.phase == PinPhase::Complete && end(self.author.expires) <= end(pin.terms.expires))
            || self.dag.has_pin(root.dag_node(), PinMode::Recursive)
    }

    /// Whether a complete recursive pin of `root` lies outside a selection.
    fn outlasts(&self, root: PinRoot, selection: &PinSelection) -> bool {
        let stays = |pin: &Pin| !selection.may_take_recursive(pin.request.root, &pin.request.name);
        let pins = self.gradual(root, PinMode::Recursive, &UnpinNameFilter::All);
        pins.iter().any(|(_, pin)| pin.phase == PinPhase::Complete && stays(pin))
            || (self.dag.has_pin(root.dag_node(), PinMode::Recursive)
                && !selection.may_take_recursive(PinRoot::any(root.dag_node()), &Label::default()))
    }

    fn remove_all(&mut self, root: PinRoot, mode: PinMode, names: &UnpinNameFilter, reach: Reach) {
        let ids: Vec<PinId> = self.within(root, mode, names, reach).iter().map(|(id, _)| *id).collect();
        for id in ids {
            self.remove_gradual(id);
            if mode == PinMode::Direct {
                self.dag.advance(self.rows, id);
            }
        }
        if self.has_immediate(root, mode, names) {
            self.dag.unpin(root.dag_node(), mode);
        }
    }

    pub(crate) fn remove_gradual(&mut self, id: PinId) -> DagOutcome {
        if self.dag.gradual.phase(id) == Some(PinPhase::Complete) {
            self.coverage.extend(self.promises.is_acknowledged(id).then_some(CoveragePoint::AcknowledgedPinRemoved));
            self.promises.remove(id);
        }
        self.dag.gradual.release(id)
    }

    fn has_immediate(&self, root: PinRoot, mode: PinMode, names: &UnpinNameFilter) -> bool {
        names.contains(&Label::default()) && self.dag.has_pin(root.dag_node(), mode)
    }

    /// The selected gradual pins, without those that are being released.
    pub(crate) fn gradual(&self, root: PinRoot, mode: PinMode, names: &UnpinNameFilter) -> Vec<(PinId, &Pin)> {
        self.within(root, mode, names, Reach::Own)
    }

    fn within(&self, root: PinRoot, mode: PinMode, names: &UnpinNameFilter, reach: Reach) -> Vec<(PinId, &Pin)> {
        let fits = |pin: &PinRequest| pin.root.matches(&root) && pin.mode == mode && names.contains(&pin.name);
        let pins = self.dag.gradual.visible_to(None).filter(|(_, pin)| fits(&pin.request));
        pins.filter(|(_, pin)| reach == Reach::All || pin.request.owner == self.author.owner).collect()
    }

    const fn owner(&self) -> Option<&Owner> {
        self.author.owner.as_ref()
    }
}

/// Whose pins a removal without an owner may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    Own,
    All,
}

fn end(expires: Option<u64>) -> u64 {
    expires.unwrap_or(u64::MAX)
}
