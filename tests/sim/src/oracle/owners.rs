//! The rights and charges of owners in the committed history.

use std::collections::BTreeSet;

use blockraft_catalog::{DagOutcome, Names, Owner, OwnerChange, PinId, PinRoot, RequestCommand};
use blockraft_types::{LogIndex, Position};

use crate::accounts::{Accounts, Payment};
use crate::coverage::CoveragePoint;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::Oracle;
use crate::tenancy::NO_AUTHOR;

impl Oracle {
    pub(crate) const fn accounts(&self) -> &Accounts {
        &self.dag.accounts
    }

    /// Brings versions up to date, and demands that the command at `command_id` has raised no usage beyond its quota.
    pub(super) fn end_command(&mut self, command_id: PinId) -> Verdict {
        self.keep_versions(command_id);
        self.tenancy.author = NO_AUTHOR;
        for (owner, rights) in &self.dag.accounts.rights {
            let Some(quota) = rights.quota else { continue };
            let after = self.accounts().usage(owner, self.pins(), &self.catalog);
            let before = self.tenancy.usage.insert(owner.clone(), after).unwrap_or(0);
            demand(after <= before.max(quota), Invariant::UsageIsTrue, || {
                format!("at {command_id}, {owner} grows from {before} to {after} bytes, with a quota of {quota}")
            })?;
        }
        Ok(())
    }

    pub(super) fn refusal(&mut self, command: &RequestCommand) -> Option<DagOutcome> {
        let owner = self.tenancy.author.owner.as_ref()?;
        let Some(rights) = self.accounts().rights.get(owner) else { return Some(DagOutcome::OwnerAbsent) };
        let if_foreign = |id: &PinId, outcome| (self.pins().owner_of(*id) != Some(owner)).then_some(outcome);
        match command {
            RequestCommand::AbandonPin { pin, .. } | RequestCommand::ReleasePin(pin) => {
                if_foreign(pin, DagOutcome::PinAbsent)
            }
            RequestCommand::ReplacePin { old, new } | RequestCommand::FinishReplacement { old, new } => {
                if_foreign(new, DagOutcome::PinIncomplete).or_else(|| if_foreign(old, DagOutcome::PinAbsent))
            }
            RequestCommand::ChangeReference(change) if rights.references.contains(&change.name) => {
                let root = PinRoot::for_cid(&change.target.as_ref()?.0);
                (!self.rules().is_pinned_recursively(root)).then_some(DagOutcome::PinIncomplete)
            }
            RequestCommand::ChangeReference(_) | RequestCommand::Lifetime(_) => Some(DagOutcome::NotAllowed),
            _ => None,
        }
    }

    pub(super) fn change_owner(&mut self, position: Position, owner: &Owner, change: &OwnerChange) -> DagOutcome {
        match change {
            OwnerChange::Set(update) => {
                let rights = self.dag.accounts.rights.entry(owner.clone()).or_default();
                rights.quota = update.quota.unwrap_or(rights.quota);
                rights.references.retain(|name| !update.revoke.contains(name));
                rights.references.extend(update.grant.iter().cloned());
            }
            OwnerChange::Discard { upload, names } => self.dag.accounts.charges.retain(|name, (_, payments)| {
                if let Some(payment) = payments.get_mut(owner).filter(|_| names.as_slice().contains(name)) {
                    payment.uploads.remove(&Some(*upload));
                }
                payments.retain(|_, payment| !payment.uploads.is_empty());
                !payments.is_empty()
            }),
            _ if !self.accounts().rights.contains_key(owner) => return DagOutcome::OwnerAbsent,
            OwnerChange::Charge(uploads) | OwnerChange::Upload { blocks: uploads, .. } => {
                let upload = if let OwnerChange::Upload { upload, .. } = change { Some(*upload) } else { None };
                let due = Vec::from_iter(uploads.as_slice().iter().filter(|(name, _)| !self.dag.holds(name)));
                let bill: u64 =
                    due.iter().map(|(name, length)| u64::from(*length) - self.accounts().paid(owner, name)).sum();
                if self
                    .accounts()
                    .quota_left(owner, self.pins(), &self.catalog)
                    .is_some_and(|quota_left| quota_left < bill)
                {
                    self.coverage.push(CoveragePoint::UploadOverQuota);
                    return DagOutcome::OverQuota;
                }
                self.dag.accounts.accepted.extend(uploads.as_slice().iter().map(|(name, _)| name));
                for (name, length) in due {
                    self.renew(name, position);
                    let mut payments = self.dag.accounts.charges.remove(name).map(|it| it.1).unwrap_or_default();
                    let new = Payment { bytes: u64::from(*length), uploads: BTreeSet::new() };
                    payments.entry(owner.clone()).or_insert(new).uploads.insert(upload);
                    self.dag.accounts.charges.insert(*name, (position.index, payments));
                }
            }
            OwnerChange::Remove
                if self.pins().visible_to(Some(owner)).count() == 0 && self.accounts().uploaded(owner) == 0 =>
            {
                self.dag.accounts.rights.remove(owner);
            }
            _ => return DagOutcome::NotAllowed,
        }
        DagOutcome::Done
    }

    pub(super) fn refund(&mut self, names: &Names, through: LogIndex) -> DagOutcome {
        self.coverage.push(CoveragePoint::Refunded);
        self.dag.accounts.charges.retain(|name, (announced, _)| {
            !names.as_slice().contains(name) || through < *announced || self.catalog.contains_key(name)
        });
        DagOutcome::Done
    }
}
