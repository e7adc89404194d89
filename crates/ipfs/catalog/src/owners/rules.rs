//! Checks an owner's permissions, and applies changes to owner records.

use blockraft_types::LogIndex;

use crate::commands::request_command::RequestCommand;
use crate::outcomes::dag_outcome::DagOutcome;
use crate::owners::change::{OwnerChange, OwnerUpdate};
use crate::owners::owner::Owner;
use crate::owners::record::{GRANTS_MAX, OwnerRecord, OwnerUsage, SHARED_PREFIX};
use crate::pins::pin_root::PinRoot;
use crate::pins::pin_rules::PinRules;
use crate::references::mfs::MFS_PIN;
use crate::references::reserved::ReservedReferenceKind;
use crate::storage::consistent_view::ReadRowError;
use crate::storage::record::encode;

impl PinRules<'_, '_> {
    /// Checks whether the issuing owner may run `command`, and returns the rejection if not. The pin rules separately
    /// ensure that a lookup by root never selects another owner's pin.
    pub(crate) fn refusal(&self, command: &RequestCommand) -> Result<Option<DagOutcome>, ReadRowError> {
        let Some(owner) = self.gradual.owner() else { return Ok(None) };
        let Some(record) = self.gradual.owner_record(self.dag.view(), owner)? else {
            return Ok(Some(DagOutcome::OwnerAbsent));
        };
        let unless_own = |id, outcome| Ok(self.gradual.visible_pin(self.dag, id)?.is_none().then_some(outcome));
        Ok(match command {
            RequestCommand::AddPin(request) | RequestCommand::PinLeaf(request) => {
                let name = request.name.as_str();
                if name == MFS_PIN || (name.starts_with(SHARED_PREFIX) && !record.may_share) {
                    return Ok(Some(DagOutcome::NotAllowed));
                }
                let is_full = record.pins_max().is_some_and(|pins_max| record.usage.pins >= pins_max);
                (is_full && self.joined(request)?.is_none()).then_some(DagOutcome::OverQuota)
            }
            RequestCommand::AbandonPin { pin, .. } | RequestCommand::ReleasePin(pin) => {
                return unless_own(pin, DagOutcome::PinAbsent);
            }
            RequestCommand::ReplacePin { old, new } | RequestCommand::FinishReplacement { old, new } => {
                unless_own(new, DagOutcome::PinIncomplete)?.or(unless_own(old, DagOutcome::PinAbsent)?)
            }
            RequestCommand::ChangeReference(change) | RequestCommand::Publish { change, .. }
                if !record.references.contains(&change.name) =>
            {
                Some(DagOutcome::NotAllowed)
            }
            // Require the owner to have pinned the new target, so that a website can't serve content that doesn't count
            // toward its owner's quota.
            RequestCommand::ChangeReference(change) => {
                let Some(target) = &change.target else { return Ok(None) };
                let root = PinRoot::any(PinRoot::for_cid(&target.0).vertex);
                (!self.is_pinned_recursively(root)?).then_some(DagOutcome::PinIncomplete)
            }
            _ => None,
        })
    }

    /// Applies an `OwnerChange` from the log entry at `index`.
    pub(crate) fn change_owner(
        &mut self,
        index: LogIndex,
        owner: &Owner,
        change: OwnerChange,
    ) -> Result<DagOutcome, ReadRowError> {
        let after = match (change, self.gradual.owner_record(self.dag.view(), owner)?) {
            (OwnerChange::Charge(uploads), _) => return self.gradual.charge(self.dag, index, owner, &uploads, None),
            (OwnerChange::Upload { .. } | OwnerChange::Discard { .. }, _) if !self.gradual.knows_hosting() => {
                return Ok(DagOutcome::NotAllowed);
            }
            (OwnerChange::Upload { upload, session, blocks }, _) => {
                return self.gradual.charge(self.dag, index, owner, &blocks, Some((upload, session)));
            }
            (OwnerChange::Discard { upload, names }, _) => {
                return self.gradual.discard(self.dag, owner, upload, &names);
            }
            (OwnerChange::Set(update), before) => match updated(before.unwrap_or_default(), update) {
                Some(record) => Some(encode(&record)),
                None => return Ok(DagOutcome::NotAllowed),
            },
            (OwnerChange::Remove, None) => return Ok(DagOutcome::OwnerAbsent),
            (OwnerChange::Remove, Some(record)) if record.usage == OwnerUsage::default() => None,
            (OwnerChange::Remove, Some(_)) => return Ok(DagOutcome::NotAllowed),
        };
        let store = &mut self.gradual.store;
        store.set_ledger(self.dag.view(), OwnerRecord::key(store.keys, owner), after)?;
        Ok(DagOutcome::Done)
    }
}

/// The record with the update applied; `None` if the update is rejected.
fn updated(
    mut record: OwnerRecord,
    OwnerUpdate { quota, may_share, grant, revoke }: OwnerUpdate,
) -> Option<OwnerRecord> {
    record.quota = quota.unwrap_or(record.quota);
    record.may_share = may_share.unwrap_or(record.may_share);
    record.references.retain(|name| !revoke.contains(name));
    record.references.extend(grant);
    let is_allowed = record.references.len() <= GRANTS_MAX
        && !record.references.iter().any(|name| ReservedReferenceKind::covers(name.as_str()))
        && (record.may_share || record.usage.shared_pins == 0);
    is_allowed.then_some(record)
}
