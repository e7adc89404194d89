//! The rules for adding and removing pins, evaluated while entries are applied.

use blockraft_types::Position;

use crate::commands::request_command::{NewPin, PinSelection, UnpinModeFilter, UnpinNameFilter};
use crate::dag::dag_run::DagRecordOverlay;
use crate::dag::links::DagLinks;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::outcomes::outcome::Outcome;
use crate::pins::gradual::GradualPinOverlay;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinPhase};
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::storage::consistent_view::ReadRowError;

/// Applies the pin rules to both gradual and immediate pins.
pub(crate) struct PinRules<'run, 'view> {
    pub(crate) dag: &'run mut DagRecordOverlay<'view>,
    pub(crate) gradual: &'run mut GradualPinOverlay,
}

impl PinRules<'_, '_> {
    /// Reuses the existing pin that matches `request`, or creates one with the id `new_id`. `holding` applies only to a
    /// new recursive pin.
    pub(crate) fn add(
        &mut self,
        position: Position,
        new_id: PinId,
        request: &NewPin,
        holding: HoldMode,
    ) -> Result<DagOutcome, ReadRowError> {
        let NewPin { root, mode, name, notes, is_exclusive, waits, .. } = request.clone();
        if is_exclusive && mode == PinMode::Direct && self.is_pinned_recursively(request.scope())? {
            return Ok(DagOutcome::PinnedRecursively);
        }
        let alike = self.gradual.named(self.dag, self.gradual.owner(), request.scope(), mode, &name)?;
        if !waits && !alike.is_empty() && !alike.iter().any(|(_, pin)| pin.notes.includes(&notes)) {
            return Ok(DagOutcome::OtherNotes);
        }
        let is_plain = name == Label::default() && notes == Notes::default();
        let was_pinned = alike.iter().any(|(_, pin)| pin.phase == PinPhase::Complete)
            || (is_plain && self.has_immediate(root, mode)?);
        let joined = self.joined(request)?;
        let (id, mut pin) = joined.unwrap_or_else(|| (new_id, GradualPin::new(root, mode, name, notes, position)));
        pin.terms.waits |= waits;
        if is_exclusive && mode == PinMode::Recursive {
            pin.terms.replaces_direct = Some(request.scope());
        }
        let outcome = if id == new_id {
            pin.holding = if mode == PinMode::Recursive { holding } else { HoldMode::Private };
            if let Some(author) = &self.gradual.author {
                pin.owner = author.owner.clone();
                pin.created = Some(author.time);
                pin.expires = author.expires;
            }
            self.gradual.open(self.dag, id, pin)?
        } else {
            self.gradual.set_pin(self.dag, &id, &pin)?;
            self.gradual.note_request(self.dag, id, new_id, &request.notes)?;
            DagOutcome::PinExists { pin: id }
        };
        Ok(if was_pinned { DagOutcome::AlreadyPinned { pin: id } } else { outcome })
    }

    /// Pins a block that is already in the catalog and has no links, in a single command.
    pub(crate) fn add_leaf(
        &mut self,
        position: Position,
        new_id: PinId,
        request: &NewPin,
    ) -> Result<DagOutcome, ReadRowError> {
        if matches!(self.dag.link(request.root.vertex, DagLinks::default())?, Outcome::Absent | Outcome::TooManyCodecs)
        {
            return Ok(DagOutcome::PinAbsent);
        }
        match self.add(position, new_id, request, HoldMode::Shared)? {
            DagOutcome::PinOpened { pin } | DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin } => {
                // Run the pin's first step. That normally completes it, unless links were recorded for the block
                // earlier: those are kept, and need further steps.
                match self.advance(&pin)? {
                    DagOutcome::PinComplete => Ok(DagOutcome::PinComplete),
                    DagOutcome::OverQuota => self.abandon(&pin, &request.notes).map(|_| DagOutcome::OverQuota),
                    _ => Ok(DagOutcome::PinIncomplete),
                }
            }
            refusal => Ok(refusal),
        }
    }

    /// Finds the existing pin that `request` can reuse, if any.
    pub(crate) fn joined(&self, request: &NewPin) -> Result<Option<(PinId, GradualPin)>, ReadRowError> {
        // A pin without a recorded CID version is removed by an unpin of either version, so only a request with
        // `waits`, which refers to its pin by id, may reuse it.
        let serves = |pin: &GradualPin| {
            pin.root_with_cid_version() == request.root || (request.waits && pin.terms.version.is_none())
        };
        let alike = self.gradual.named(self.dag, self.gradual.owner(), request.root, request.mode, &request.name)?;
        Ok(alike.into_iter().find(|(_, pin)| serves(pin)))
    }

    /// Runs the next step of a pin. Once the pin is complete, removes the root's unnamed direct pin if the request
    /// asked for that.
    pub(crate) fn advance(&mut self, id: &PinId) -> Result<DagOutcome, ReadRowError> {
        let outcome = self.gradual.advance(self.dag, id)?;
        if outcome == DagOutcome::PinComplete
            && let Some(mut pin) = self.gradual.pin(self.dag, id)?
            && let Some(root) = pin.terms.replaces_direct.take()
        {
            self.gradual.set_pin(self.dag, id, &pin)?;
            // Remove only unnamed direct pins that don't outlive this pin. Named direct pins belong to other clients,
            // so they stay.
            let outlives = |other: Option<u64>| pin.lasts_until(other);
            let nameless =
                self.gradual.named(self.dag, pin.owner.as_ref(), root, PinMode::Direct, &Label::default())?;
            for (direct, _) in nameless.into_iter().filter(|(_, direct)| outlives(direct.expires)) {
                self.remove_one(root, PinMode::Direct, SelectedPin::Gradual(direct))?;
            }
            if pin.owner.is_none() && outlives(None) {
                self.remove_one(root, PinMode::Direct, SelectedPin::Immediate)?;
            }
        }
        Ok(outcome)
    }

    /// Releases the pin of a failed pin request, unless the pin is complete or another request may rely on it.
    pub(crate) fn abandon(&mut self, id: &PinId, notes: &Notes) -> Result<DagOutcome, ReadRowError> {
        let Some(mut pin) = self.gradual.pin(self.dag, id)? else { return Ok(DagOutcome::PinAbsent) };
        match pin.phase {
            PinPhase::Complete => Ok(DagOutcome::PinComplete),
            PinPhase::Filling if pin.terms.waits || pin.notes != *notes => {
                // Keep the pin, because another request may rely on it. But cancel the failed request's instruction to
                // remove the root's direct pin once this pin is complete.
                pin.terms.replaces_direct = None;
                self.gradual.set_pin(self.dag, id, &pin)?;
                Ok(DagOutcome::PinIncomplete)
            }
            PinPhase::Filling | PinPhase::Releasing => self.gradual.release(self.dag, id),
        }
    }

    pub(crate) fn replace(&mut self, old: &PinId, new: &PinId) -> Result<DagOutcome, ReadRowError> {
        // Don't release `old` if its replacement by `new` was cancelled, as happens when a client requests `old` again.
        // Check that here, because a node may have proposed this command before the catalog began to track
        // cancellations.
        if self.gradual.pin(self.dag, old)?.is_some_and(|pin| !pin.claims.allow(*new))
            && self.gradual.pin(self.dag, new)?.is_some_and(|pin| pin.notes.replaced_pin().is_some())
        {
            return Ok(DagOutcome::PinAbsent);
        }
        let is_complete = self.gradual.pin(self.dag, new)?.is_some_and(|pin| pin.phase == PinPhase::Complete);
        if !is_complete || old == new {
            return Ok(DagOutcome::PinIncomplete);
        }
        self.inherit_from_interim(old, new)?;
        self.gradual.release(self.dag, old)
    }

    pub(crate) fn remove(
        &mut self,
        selection: &PinSelection,
        owner_filter: OwnerFilter,
    ) -> Result<DagOutcome, ReadRowError> {
        let PinSelection { root, modes, names, successor } = selection;
        let until = self.gradual.asked_expiry();
        if let Some(successor) = successor
            && !self.keeps_dag(*successor, until, |root, name| selection.may_take_recursive(root, name))?
        {
            return Ok(DagOutcome::PinIncomplete);
        }
        let takes_owned = owner_filter == OwnerFilter::Visible
            && self.gradual.owner().is_none()
            && *names == UnpinNameFilter::All
            && successor.is_none();
        let mut pins = Vec::new();
        for mode in [PinMode::Direct, PinMode::Recursive] {
            pins.extend(self.selected(*root, mode, names)?.into_iter().map(|pin| (mode, pin)));
            if takes_owned {
                let prefix = self.gradual.store.keys.owned_roots(&root.vertex);
                let owned = self.gradual.search_below(self.dag, prefix, *root, usize::MAX, |pin| pin.mode == mode)?;
                pins.extend(owned.into_iter().map(|id| (mode, SelectedPin::Gradual(id))));
            }
        }
        let mut is_kept = false;
        for (mode, pin) in core::mem::take(&mut pins) {
            if let SelectedPin::Gradual(id) = pin
                && let Some(record) = self.gradual.pin(self.dag, &id)?
                && self.gradual.store.is_version(self.dag.view(), &id, &record)?
            {
                is_kept = *modes != UnpinModeFilter::Only(PinMode::Direct);
            } else {
                pins.push((mode, pin));
            }
        }
        let Some(modes) = modes.resolve(pins.last().map(|(mode, _)| *mode)) else {
            return Ok(DagOutcome::PinnedRecursively);
        };
        let mut widest = None;
        for (mode, pin) in pins.into_iter().filter(|(mode, _)| modes.contains(mode)) {
            self.remove_one(*root, mode, pin)?;
            widest = Some(mode);
        }
        Ok(if is_kept && widest.is_none() { DagOutcome::PinKept } else { DagOutcome::PinsRemoved { widest } })
    }

    /// Whether the current command's owner has a complete recursive pin of `root` that doesn't expire before the expiry
    /// that the command requests.
    pub(crate) fn is_pinned_recursively(&self, root: PinRoot) -> Result<bool, ReadRowError> {
        self.keeps_dag(root, self.gradual.asked_expiry(), |_, _| false)
    }

    /// Whether `root`, the new target of `reference`, is pinned recursively. The pin's expiry doesn't matter if the
    /// reference retains its own versions.
    pub(crate) fn is_pinned_for(&self, reference: &Label, root: PinRoot) -> Result<bool, ReadRowError> {
        let is_kept = self.gradual.store.retention(self.dag.view(), reference.as_str())?.is_some();
        self.keeps_dag(root, if is_kept { Some(0) } else { self.gradual.asked_expiry() }, |_, _| false)
    }

    /// Whether `root` has a complete recursive pin that lasts at least until `until`, ignoring the pins that `goes`
    /// selects for removal.
    fn keeps_dag(
        &self,
        root: PinRoot,
        until: Option<u64>,
        goes: impl Fn(PinRoot, &Label) -> bool,
    ) -> Result<bool, ReadRowError> {
        if self.has_immediate(root, PinMode::Recursive)? && !goes(PinRoot::any(root.vertex), &Label::default()) {
            return Ok(true);
        }
        let stays = |pin: &GradualPin| {
            pin.phase == PinPhase::Complete && pin.lasts_until(until) && !goes(pin.root_with_cid_version(), &pin.name)
        };
        Ok(!self.gradual.search(self.dag, root, PinMode::Recursive, 1, stays)?.is_empty())
    }

    fn selected(
        &self,
        root: PinRoot,
        mode: PinMode,
        names: &UnpinNameFilter,
    ) -> Result<Vec<SelectedPin>, ReadRowError> {
        let gradual = match names {
            UnpinNameFilter::Only(name) => self
                .gradual
                .named(self.dag, self.gradual.owner(), root, mode, name)?
                .iter()
                .map(|(id, _)| *id)
                .collect(),
            UnpinNameFilter::All | UnpinNameFilter::Named => {
                self.gradual.search(self.dag, root, mode, usize::MAX, |pin| names.contains(&pin.name))?
            }
        };
        let has_immediate = names.contains(&Label::default()) && self.has_immediate(root, mode)?;
        Ok(gradual
            .into_iter()
            .map(SelectedPin::Gradual)
            .chain(has_immediate.then_some(SelectedPin::Immediate))
            .collect())
    }

    /// Whether `root` has an immediate pin with this mode. Always false for a command issued by an owner, because
    /// immediate pins have no owner.
    fn has_immediate(&self, root: PinRoot, mode: PinMode) -> Result<bool, ReadRowError> {
        Ok(self.gradual.owner().is_none() && self.dag.has_pin(root.vertex, mode)?)
    }

    fn remove_one(&mut self, root: PinRoot, mode: PinMode, pin: SelectedPin) -> Result<(), ReadRowError> {
        let SelectedPin::Gradual(id) = pin else { return self.dag.unpin(root.vertex, mode).map(drop) };
        self.gradual.release(self.dag, &id)?;
        if mode == PinMode::Direct {
            // A direct pin has only one block, so finish its release now with a single step.
            self.gradual.advance(self.dag, &id)?;
        }
        Ok(())
    }
}

/// Whether an unpin of all names also removes other owners' pins. The variants differ only for a command that isn't
/// issued by an owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnerFilter {
    Own,
    Visible,
}

#[derive(Clone, Copy, Debug)]
enum SelectedPin {
    Immediate,
    Gradual(PinId),
}
