//! Applies the commands for pin expiry and version retention, and updates a reference's retained versions when its
//! target changes.

use std::collections::BTreeMap;

use blockraft_types::Position;

use crate::commands::author::CommandAuthor;
use crate::commands::request_command::NewPin;
use crate::lifetimes::clocks::ClockReports;
use crate::lifetimes::command::LifetimeCommand;
use crate::lifetimes::retention::{ReferenceRetention, VERSIONS_MAX};
use crate::outcomes::dag_outcome::DagOutcome;
use crate::pins::gradual_pin::{GradualPin, HoldMode, PinPhase};
use crate::pins::label::Label;
use crate::pins::notes::Notes;
use crate::pins::pin::PinMode;
use crate::pins::pin_id::PinId;
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_rules::PinRules;
use crate::references::reference::Reference;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;
use crate::storage::record::encode;

impl PinRules<'_, '_> {
    pub(crate) fn obey_lifetime(
        &mut self,
        position: Position,
        command: LifetimeCommand,
    ) -> Result<DagOutcome, ReadRowError> {
        if self.gradual.owner().is_some() {
            return Ok(DagOutcome::NotAllowed);
        }
        match command {
            LifetimeCommand::ReportClock { node, time } => {
                let mut clocks =
                    self.clocks(position)?.unwrap_or(ClockReports { round: position, times: BTreeMap::new() });
                clocks.times.insert(node, time);
                let store = &mut self.gradual.store;
                store.set_ledger(self.dag.view(), store.keys.clocks(), Some(encode(&clocks)))?;
            }
            LifetimeCommand::ForgetClocks => self.forget_clocks()?,
            LifetimeCommand::Expire { pin, round, voters } => {
                let clocks = self.clocks(position)?.filter(|clocks| clocks.round == round);
                let due = self.gradual.pin(self.dag, &pin)?.and_then(|pin| pin.due());
                let is_due = due.is_some() && due <= clocks.and_then(|clocks| clocks.agreed(&voters));
                return if is_due { self.gradual.release(self.dag, &pin) } else { Ok(DagOutcome::PinAbsent) };
            }
            LifetimeCommand::Keep { versions, .. } if versions > VERSIONS_MAX => return Ok(DagOutcome::NotAllowed),
            LifetimeCommand::Keep { name, .. } | LifetimeCommand::Serve { name, .. }
                if name.version_pin().is_none() =>
            {
                return Ok(DagOutcome::NotAllowed);
            }
            LifetimeCommand::Keep { name, versions } => {
                let retention = ReferenceRetention { versions, ..self.retention(&name)?.unwrap_or_default() };
                let stays = versions > 0 || !retention.servers.is_empty();
                self.retain(&name, stays.then_some(&retention), if stays { &[] } else { &retention.pins })?;
                self.gradual.review(name);
            }
            LifetimeCommand::Serve { name, node } => {
                let mut retention = self.retention(&name)?.unwrap_or_default();
                retention.servers.insert(node);
                self.retain(&name, Some(&retention), &[])?;
                self.gradual.review(name);
            }
            LifetimeCommand::StopServing { name, node } => {
                if let Some(mut retention) = self.retention(&name)? {
                    retention.servers.remove(&node);
                    self.retain(&name, Some(&retention).filter(|left| **left != ReferenceRetention::default()), &[])?;
                }
            }
        }
        Ok(DagOutcome::Done)
    }

    /// Discards the voters' clock reports. Writes nothing if there are none, because the catalog may still be in an
    /// earlier format.
    pub(crate) fn forget_clocks(&mut self) -> Result<(), ReadRowError> {
        let key = self.gradual.store.keys.clocks();
        if self.gradual.store.has(self.dag.view(), &key)? {
            self.gradual.begin(self.dag)?;
            self.gradual.store.take(RecordKind::Ledger, key);
        }
        Ok(())
    }

    /// Applies a [`SetExpiry`](crate::RequestCommand::SetExpiry) command.
    pub(crate) fn set_expiry(&mut self, request: &NewPin) -> Result<DagOutcome, ReadRowError> {
        let root = request.scope();
        let mode = request.mode;
        let expires = self.gradual.asked_expiry();
        let pins = self.gradual.named(self.dag, self.gradual.owner(), root, mode, &request.name)?;
        for (id, pin) in &pins {
            if pin.is_mfs_pin() || self.gradual.store.is_version(self.dag.view(), id, pin)? {
                return Ok(DagOutcome::PinKept);
            }
        }
        let is_plain = self.gradual.owner().is_none() && request.name.as_str().is_empty();
        let has_immediate = is_plain && self.dag.has_pin(root.vertex, mode)?;
        if has_immediate && expires.is_some() {
            // An immediate pin has no record in which to store an expiry. So remove it, and set the expiry on an
            // equivalent complete gradual pin; refuse if there is none.
            if !pins.iter().any(|(_, pin)| pin.phase == PinPhase::Complete) {
                return Ok(DagOutcome::PinIncomplete);
            }
            self.dag.unpin(root.vertex, mode)?;
        }
        let outcome = if pins.is_empty() && !has_immediate { DagOutcome::PinAbsent } else { DagOutcome::Done };
        for (id, pin) in pins {
            self.gradual.set_pin(self.dag, &id, &GradualPin { expires, ..pin })?;
        }
        Ok(outcome)
    }

    /// Updates a reference's retained versions; called after each command. If the command has moved the reference,
    /// changed its retention or completed one of its version pins, this ensures that the target has a version pin (a
    /// new pin gets `new_id`) and releases surplus versions.
    pub(crate) fn keep_versions(&mut self, position: Position, new_id: PinId) -> Result<(), ReadRowError> {
        let Some((name, author)) = self.gradual.reviewed.take() else { return Ok(()) };
        let Some(pin_name) = name.version_pin() else { return Ok(()) };
        let Some(mut retention) = self.retention(&name)? else { return Ok(()) };
        let mut versions = Vec::new();
        let before = core::mem::take(&mut retention.pins);
        for id in &before {
            versions.extend(self.gradual.pin(self.dag, id)?.map(|pin| (*id, pin)));
        }
        let store = &self.gradual.store;
        let Some(reference) = store.record::<Reference>(self.dag.view(), &store.keys.reference(name.as_str()))? else {
            // The reference doesn't exist, so release its versions. Keep the retention record only if the reference is
            // served as a website, or hasn't been set yet.
            let stays = before.is_empty() || !retention.servers.is_empty();
            return self.retain(&name, stays.then_some(&retention), &before);
        };
        let root = PinRoot::for_cid(&reference.target.0);
        if versions.first().is_none_or(|(_, newest)| !newest.root_with_cid_version().matches(&root)) {
            let pin = GradualPin::new(root, PinMode::Recursive, pin_name, Notes::default(), position);
            let id = self.take_version(new_id, pin, author.as_ref())?;
            versions.retain(|(earlier, _)| *earlier != id);
            versions.splice(..0, self.gradual.pin(self.dag, &id)?.map(|pin| (id, pin)));
        }
        let most = usize::from(retention.in_force());
        let mut whole = Vec::new();
        let mut surplus = Vec::new();
        for (id, pin) in versions {
            let is_complete = pin.phase == PinPhase::Complete;
            let newer = if is_complete { whole.len() } else { retention.pins.len() };
            if newer >= most || whole.contains(&pin.root) {
                surplus.push(id);
            } else {
                retention.pins.push(id);
                whole.extend(is_complete.then_some(pin.root));
            }
        }
        // Completing the new version's pin above may have marked this reference for another `keep_versions` call. Clear
        // the mark, since its versions are now up to date.
        self.gradual.reviewed = None;
        self.retain(&name, Some(&retention), &surplus)
    }

    /// Returns the pin to use as a reference's new version. Reuses a complete pin of the command's author that matches
    /// `wanted`. Otherwise it reuses or creates an ownerless pin, so that no quota can block the version.
    fn take_version(
        &mut self,
        new_id: PinId,
        mut wanted: GradualPin,
        author: Option<&CommandAuthor>,
    ) -> Result<PinId, ReadRowError> {
        let root = wanted.root_with_cid_version();
        let alike = |owner| self.gradual.named(self.dag, owner, root, wanted.mode, &wanted.name);
        let mut found = alike(author.and_then(|author| author.owner.as_ref()))?;
        found.retain(|(_, pin)| pin.phase == PinPhase::Complete);
        if let Some((id, mut pin)) = found.into_iter().chain(alike(None)?).next() {
            (pin.expires, pin.terms.waits) = (None, true);
            return self.gradual.set_pin(self.dag, &id, &pin).map(|()| id);
        }
        wanted.created = author.map(|author| author.time);
        wanted.holding = HoldMode::Shared;
        wanted.terms.waits = true;
        self.gradual.open(self.dag, new_id, wanted)?;
        // Run the first step now: it completes the new pin if another pin already shares the entire DAG.
        self.gradual.advance(self.dag, &new_id).map(|_| new_id)
    }

    /// Stores or removes a reference's retention record, and releases the version pins in `former`.
    fn retain(
        &mut self,
        name: &Label,
        retention: Option<&ReferenceRetention>,
        former: &[PinId],
    ) -> Result<(), ReadRowError> {
        let store = &mut self.gradual.store;
        store.set_ledger(self.dag.view(), store.keys.retention(name.as_str()), retention.map(encode))?;
        former.iter().try_for_each(|pin| self.gradual.release(self.dag, pin).map(drop))
    }

    fn retention(&self, name: &Label) -> Result<Option<ReferenceRetention>, ReadRowError> {
        self.gradual.store.retention(self.dag.view(), name.as_str())
    }

    fn clocks(&self, position: Position) -> Result<Option<ClockReports>, ReadRowError> {
        let clocks = self.gradual.store.record::<ClockReports>(self.dag.view(), &self.gradual.store.keys.clocks())?;
        Ok(clocks.filter(|clocks| clocks.round.term == position.term))
    }
}
