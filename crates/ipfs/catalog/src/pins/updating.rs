//! Updates pins in place. Also recognises the temporary pins with which earlier cluster versions emulate an update.

use crate::commands::pin_update::PinUpdate;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::owners::record::{OwnerRecord, SHARED_PREFIX};
use crate::pins::claims::PinReplacementClaims;
use crate::pins::gradual_pin::{GradualPin, PinPhase};
use crate::pins::notes::parse_id;
use crate::pins::pin_id::PinId;
use crate::pins::pin_rules::PinRules;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::RecordKind;
use crate::storage::record::encode;

impl PinRules<'_, '_> {
    /// Applies an [`UpdatePin`](crate::RequestCommand::UpdatePin) command. `command_id` is the command's position in
    /// the log.
    pub(crate) fn update(&mut self, command_id: PinId, update: &PinUpdate) -> Result<DagOutcome, ReadRowError> {
        let author = self.gradual.owner();
        let owner = update.owner.as_ref();
        if !self.gradual.knows_hosting() || (author.is_some() && (author != owner || update.new_owner.is_some())) {
            return Ok(DagOutcome::NotAllowed);
        }
        let mut pins = self.gradual.named(self.dag, owner, update.root, update.mode, &update.name)?;
        pins.retain(|(id, _)| update.id.is_none_or(|wanted| wanted == *id));
        if pins.is_empty() {
            let is_plain = owner.is_none() && update.id.is_none() && update.name.as_str().is_empty();
            let has_immediate = is_plain && self.dag.has_pin(update.root.vertex, update.mode)?;
            return Ok(if has_immediate { DagOutcome::PinIncomplete } else { DagOutcome::PinAbsent });
        }
        if pins.iter().any(|(_, pin)| pin.is_mfs_pin() || pin.name.kept_reference().is_some()) {
            return Ok(DagOutcome::PinKept);
        }
        let mut receiver = None;
        if let Some(new_owner) = update.new_owner.as_ref().filter(|new_owner| **new_owner != update.owner) {
            for (_, pin) in &pins {
                if !self
                    .gradual
                    .named(self.dag, new_owner.as_ref(), pin.root_with_cid_version(), pin.mode, &pin.name)?
                    .is_empty()
                {
                    return Ok(DagOutcome::OtherNotes);
                }
            }
            if let Some(new_owner) = new_owner {
                let Some(record) = self.gradual.owner_record(self.dag.view(), new_owner)? else {
                    return Ok(DagOutcome::OwnerAbsent);
                };
                if update.name.as_str().starts_with(SHARED_PREFIX) && !record.may_share {
                    return Ok(DagOutcome::NotAllowed);
                }
                receiver = Some((new_owner, record));
            }
        }
        for (id, pin) in &pins {
            self.rewrite(*id, pin, &pin.updated(command_id, update))?;
        }
        // Check the new owner's quota after the write, and roll back if it is exceeded: what a pin costs depends on
        // that owner's other pins.
        if let Some((new_owner, before)) = receiver
            && self.gradual.owner_record(self.dag.view(), new_owner)?.is_some_and(|after| outgrows(&before, &after))
        {
            for (id, pin) in pins.iter().rev() {
                self.rewrite(*id, &pin.updated(command_id, update), pin)?;
            }
            return Ok(DagOutcome::OverQuota);
        }
        Ok(DagOutcome::Done)
    }

    /// If `old` is a temporary pin that stood in for `new` during a metadata update, gives `new` the later of the two
    /// expiries.
    pub(crate) fn inherit_from_interim(&mut self, old: &PinId, new: &PinId) -> Result<(), ReadRowError> {
        if self.gradual.knows_hosting()
            && let Some(interim) = self.gradual.pin(self.dag, old)?.filter(|pin| pin.interim_for() == Some(*new))
            && let Some(pin) = self.gradual.pin(self.dag, new)?
            && pin.owner == interim.owner
            && !pin.lasts_until(interim.expires)
        {
            self.gradual.set_pin(self.dag, new, &GradualPin { expires: interim.expires, ..pin })?;
        }
        Ok(())
    }

    fn rewrite(&mut self, id: PinId, before: &GradualPin, after: &GradualPin) -> Result<(), ReadRowError> {
        if before.owner != after.owner {
            let store = &mut self.gradual.store;
            store.take(RecordKind::Roots, store.keys.root_of(before));
            store.add(RecordKind::Roots, store.keys.root_of(after), encode(&id));
            self.gradual.changed.push(id);
        }
        self.gradual.write_pin(self.dag.view(), id, Some(before), Some(after))
    }
}

impl GradualPin {
    /// If this is a temporary pin that protects another pin's blocks while that pin's metadata is replaced, returns the
    /// id of the other pin.
    #[must_use]
    pub fn interim_for(&self) -> Option<PinId> {
        let id = parse_id(self.name.as_str().strip_prefix("replacing ")?)?;
        (self.phase != PinPhase::Releasing && self.notes.requested_at().is_some()).then_some(id)
    }

    fn updated(&self, command_id: PinId, update: &PinUpdate) -> Self {
        let mut pin = self.clone();
        pin.expires = update.expires.unwrap_or(pin.expires);
        if let Some(meta) = &update.meta {
            pin.notes = pin.notes.with_meta(meta);
        }
        if let Some(owner) = update.new_owner.as_ref().filter(|owner| **owner != self.owner) {
            // The pin changes owner, so also reset the state that belongs to the former owner. In particular, the
            // former owner's request must not remove a direct pin of the new owner.
            pin.owner = owner.clone();
            pin.stopped_at = None;
            pin.terms.replaces_direct = None;
        }
        pin.claims = PinReplacementClaims { cancelled: Some(command_id), renewed: None };
        pin.terms.waits = true;
        pin
    }
}

fn outgrows(before: &OwnerRecord, after: &OwnerRecord) -> bool {
    (before.usage.bytes() < after.usage.bytes() && after.exceeds_quota())
        || after.pins_max().is_some_and(|pins_max| after.usage.pins > pins_max)
}
