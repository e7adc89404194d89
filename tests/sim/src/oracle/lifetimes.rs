//! Expiry and kept references in the committed history.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_catalog::{
    DagOutcome, Label, LifetimeCommand, NewPin, Notes, PinId, PinMode, PinPhase, PinRoot, PinUpdate, UnpinNameFilter,
};
use blockraft_types::Position;

use crate::coverage::CoveragePoint;
use crate::oracle::Oracle;
use crate::shadow::is_quorum;
use crate::tenancy::NO_AUTHOR;

impl Oracle {
    pub(super) fn obey_lifetime(&mut self, position: Position, command: &LifetimeCommand) -> DagOutcome {
        self.tenancy.round.take_if(|(first, _)| first.term != position.term);
        match command {
            LifetimeCommand::ReportClock { node, time } => {
                self.tenancy.round.get_or_insert((position, BTreeMap::new())).1.insert(*node, *time);
            }
            LifetimeCommand::ForgetClocks => self.tenancy.round = None,
            LifetimeCommand::Expire { pin, round, .. } => {
                return self.expire(*pin, *round).unwrap_or(DagOutcome::PinAbsent);
            }
            LifetimeCommand::Keep { name, versions: 0 } if !self.pins().sites.contains(name) => {
                self.drop_versions(name);
            }
            LifetimeCommand::Keep { name, versions } => {
                self.dag.gradual.kept.entry(name.clone()).or_default().0 = usize::from(*versions);
            }
            LifetimeCommand::Serve { name, .. } => {
                self.dag.gradual.sites.insert(name.clone());
                self.dag.gradual.kept.entry(name.clone()).or_default();
            }
            LifetimeCommand::StopServing { name, .. } => {
                self.dag.gradual.sites.remove(name);
                if self.pins().kept.get(name).is_some_and(|(asked, versions)| *asked == 0 && versions.is_empty()) {
                    self.drop_versions(name);
                }
            }
            _ => return DagOutcome::NotAllowed,
        }
        DagOutcome::Done
    }

    /// Counts by the committed configuration, and not by the voters that the command names.
    fn expire(&mut self, id: PinId, round: Position) -> Option<DagOutcome> {
        let expiry = self.pins().all().get(&id).filter(|pin| pin.phase != PinPhase::Releasing)?.terms.expires?;
        let (_, times) = self.tenancy.round.as_ref().filter(|(first, _)| *first == round)?;
        if !is_quorum(&self.membership, |node| Some(&expiry) <= times.get(&node)) {
            return None;
        }
        self.coverage.push(CoveragePoint::PinExpired);
        self.tenancy.expired = self.tenancy.expired.max(Some(expiry));
        Some(self.rules().remove_gradual(id))
    }

    pub(super) fn set_expiry(&mut self, request: &NewPin) -> DagOutcome {
        let pins = self.alike(request);
        if pins.iter().any(|id| self.pins().is_version(*id)) {
            return DagOutcome::PinKept;
        }
        for id in &pins {
            if let Some(terms) = self.dag.gradual.terms(*id) {
                terms.expires = self.tenancy.author.expires;
            }
        }
        if pins.is_empty() { DagOutcome::PinAbsent } else { DagOutcome::Done }
    }

    /// Simulated updates name an id and keep the metadata, and a new owner has no quota.
    pub(super) fn update_pin(&mut self, command_id: PinId, update: &PinUpdate) -> DagOutcome {
        let author = &self.tenancy.author.owner;
        if author.is_some() && (*author != update.owner || update.new_owner.is_some()) {
            return DagOutcome::NotAllowed;
        }
        let mut alike = Vec::from_iter(self.pins().visible_to(None).map(|(id, pin)| (id, pin.request.clone())));
        alike.retain(|(_, pin)| pin.root.matches(&update.root) && pin.mode == update.mode && pin.name == update.name);
        let Some(&(id, _)) = alike.iter().find(|(id, pin)| Some(*id) == update.id && pin.owner == update.owner) else {
            return DagOutcome::PinAbsent;
        };
        if update.name == Label::mfs_pin() || update.name.kept_reference().is_some() {
            return DagOutcome::PinKept;
        }
        if let Some(owner) = update.new_owner.clone().filter(|owner| *owner != update.owner) {
            if alike.iter().any(|(_, pin)| pin.owner == owner) {
                return DagOutcome::OtherNotes;
            }
            if owner.as_ref().is_some_and(|owner| !self.accounts().rights.contains_key(owner)) {
                return DagOutcome::OwnerAbsent;
            }
            if let Some(request) = self.dag.gradual.request(id) {
                request.owner = owner;
            }
        }
        if let Some(terms) = self.dag.gradual.terms(id) {
            terms.expires = update.expires.unwrap_or(terms.expires);
            terms.requested = Some(command_id);
            terms.heir = None;
            terms.is_given_up = false;
            terms.waits = true;
        }
        DagOutcome::Done
    }

    /// Looks at every kept reference after every command, where a catalog notes which one is due.
    pub(super) fn keep_versions(&mut self, new_id: PinId) {
        for (name, (asked, mut versions)) in self.pins().kept.clone() {
            let most = asked.max(1);
            let Some(targets) = self.references.named().get(&name) else {
                if !versions.is_empty() {
                    self.drop_versions(&name);
                    if self.pins().sites.contains(&name) {
                        self.dag.gradual.kept.insert(name, (asked, Vec::new()));
                    }
                }
                continue;
            };
            let root = PinRoot::for_cid(&targets[0].0.0);
            if versions.first().is_none_or(|id| self.pins().all()[id].request.root != root) {
                let id = self.take_version(new_id, &name, root);
                versions.retain(|other| *other != id);
                versions.insert(0, id);
            }
            let mut kept = Vec::new();
            let mut whole = BTreeSet::new();
            for id in &versions {
                let pin = &self.pins().all()[id];
                let stays = match pin.phase {
                    PinPhase::Complete => whole.len() < most && whole.insert(pin.request.root.dag_node()),
                    PinPhase::Filling | PinPhase::Releasing => {
                        kept.len() < most && !whole.contains(&pin.request.root.dag_node())
                    }
                };
                kept.extend(stays.then_some(*id));
            }
            versions.retain(|id| !kept.contains(id));
            self.dag.gradual.kept.insert(name, (asked, kept));
            for id in versions {
                self.coverage.push(CoveragePoint::VersionDisplaced);
                self.rules().remove_gradual(id);
            }
        }
    }

    /// The mover's complete pin, or else a pin without an owner.
    fn take_version(&mut self, new_id: PinId, name: &Label, root: PinRoot) -> PinId {
        let request = NewPin::new(root, PinMode::Recursive, name.version_pin().unwrap_or_default(), Notes::default());
        let own = self.alike(&request).into_iter().find(|id| self.pins().phase(*id) == Some(PinPhase::Complete));
        self.tenancy.author = NO_AUTHOR;
        let id = own.or_else(|| self.alike(&request).pop()).unwrap_or_else(|| {
            self.rules().add(new_id, &request);
            self.rules().advance(new_id);
            new_id
        });
        if let Some(terms) = self.dag.gradual.terms(id) {
            terms.expires = None;
            terms.waits = true;
        }
        id
    }

    fn drop_versions(&mut self, name: &Label) {
        for id in self.dag.gradual.kept.remove(name).unwrap_or_default().1 {
            self.rules().remove_gradual(id);
        }
    }

    fn alike(&mut self, request: &NewPin) -> Vec<PinId> {
        let names = UnpinNameFilter::Only(request.name.clone());
        self.rules().gradual(request.root, request.mode, &names).iter().map(|(id, _)| *id).collect()
    }
}
