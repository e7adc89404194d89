//! Reads and writes a store's ownership label, and the copy of that label in the member's directory. All functions here
//! block the thread.

use core::sync::atomic::Ordering;
use std::io;

use blockraft_raft::{NewMemberInfo, StoreAttachment};
use tracing::{info, warn};

use crate::backend::{BlockStoreBackend, is_refusal, parse_all};
use crate::key::Key;
use crate::ownership_record::{OwnershipRecord, group_of, is_taken_over};
use crate::replica::BlockStoreReplica;
use crate::rows::KeySet;
use crate::tracker::event::Event;
use crate::tracker::facts::MemberFacts;
use crate::tracker::state::ownership::StoreOwnershipVerdict;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Returns the reason, if any, why a member with empty Raft storage must not use this store. Writes nothing.
    pub(crate) fn refusal_reason(&self, member: &NewMemberInfo) -> io::Result<Option<String>> {
        if let Some(label) = self.wait(self.store.owner())?.filter(|label| !label.is_empty()) {
            return Ok(label_refusal(&label, member.group.as_deref(), member.takes_over_store));
        }
        let is_unexpected =
            member.bootstraps_implicitly && self.is_durable && self.wait(self.store.has_any()) == Some(true);
        let advice = "its block store isn't empty: check the directory and its volume, or call `Builder::bootstrap`";
        Ok(is_unexpected.then(|| advice.to_owned()))
    }

    /// Attaches the store to a starting member, and checks the store's ownership label. Refuses the store of another
    /// group, unless a member with a new directory explicitly takes it over.
    pub(crate) fn attach(&self, member: StoreAttachment) -> io::Result<()> {
        let saved = OwnershipRecord::decode(member.saved_record.as_deref())?;
        let label = if self.is_durable { self.wait(self.store.owner())? } else { None };
        let foreign = label.as_deref().filter(|label| is_foreign(label, &member.group));
        let refuse = |text| Err(io::Error::new(io::ErrorKind::InvalidInput, text));
        match (foreign, &saved) {
            (Some(_), Some(record)) if record.label != label => {
                return refuse(format!(
                    "the store belongs to another group: check its path and its volume, or {DELETE_LABEL} to refill it for \
                     this group"
                ));
            }
            (Some(label), None) => match label_refusal(label, Some(&member.group), member.takes_over_store) {
                Some(refusal_reason) => return refuse(refusal_reason),
                None => warn!(label, "block_store_of_another_group_claimed"),
            },
            _ => {}
        }
        let is_new = saved.is_none();
        let record = saved.unwrap_or_else(|| OwnershipRecord {
            is_joining: self.is_durable && !member.saves_blocks && !member.is_initial_member,
            may_delete_untracked: self.wait(self.store.has_any()) == Some(false),
            ..OwnershipRecord::default()
        });
        let has_own_label = record.label == label && !record.has_run_unrecognised && foreign.is_none();
        let has_outdated_mark = label.as_deref().is_some_and(|label| is_taken_over(label) != member.takes_over_store);
        let has_other_label = record.label != label;
        let facts =
            MemberFacts { saves_blocks: member.saves_blocks, max_log_bytes: member.max_log_bytes, record, label };
        self.owner.handle(Event::Attached(facts))?;
        self.member.set(member).map_err(|_| io::Error::other("the block store is already attached to a member"))?;
        if is_new || has_own_label && has_outdated_mark {
            return self.claim();
        }
        if self.view().status().ownership == StoreOwnershipVerdict::Unrecognised {
            warn!("block_store_not_recognised");
            self.change_record(OwnershipRecord::note_unrecognised_store)?;
        } else if has_other_label {
            // The store's label isn't the recorded one. This member can still use the store, since its snapshots
            // contain the blocks. But the store's other files may belong to someone else, so protect them from
            // `delete_untracked`.
            self.change_record(|record| record.may_delete_untracked = false)?;
        }
        Ok(())
    }

    /// Lets `delete_untracked` delete files that this member has never listed, also those of an interrupted adoption.
    pub(crate) fn give_up_untracked(&self) -> io::Result<()> {
        self.identify_if_undecided()?;
        self.change_record(|record| {
            record.may_delete_untracked = true;
            record.is_adopting &= self.adoptions.load(Ordering::Relaxed) > 0;
        })
    }

    /// Decides whether the store is the member's own, for calls that need that verdict before the background task has
    /// reached it.
    pub(crate) fn identify_if_undecided(&self) -> io::Result<()> {
        let is_undecided = self.view().status().ownership == StoreOwnershipVerdict::Undecided;
        if is_undecided { self.identify() } else { Ok(()) }
    }

    /// Decides whether an unlabelled store is this member's own: it is if it has any of the first few blocks that it
    /// should have. If it isn't expected to have any, the blocks recorded as missing are sampled instead: they may have
    /// been fetched or adopted since the state was saved.
    pub(crate) fn identify(&self) -> io::Result<()> {
        let is_expected = |key: &Key| self.view().expects_file(key).unwrap_or(true);
        // Exclude inline CIDs from the sample: even an empty store may report them as present, since they contain their
        // own bytes.
        let keys = |set| self.keys(set, None).filter(|key| !key.as_ref().is_ok_and(Key::is_inline));
        let expected = keys(KeySet::Listed).filter(|key| key.as_ref().map_or(true, is_expected));
        let mut sample = expected.take(SAMPLE_BLOCKS).collect::<io::Result<Vec<Key>>>()?;
        if sample.is_empty() && !self.view().record().is_joining {
            sample = keys(KeySet::Missing).take(SAMPLE_BLOCKS).collect::<io::Result<_>>()?;
        }
        let found = self.wait(self.store.has_many(&parse_all::<B>(&sample)?));
        if sample.is_empty() && self.wait(self.store.has_any()) == Some(true) {
            // The store has files, but there is no listed block to identify it by. So it may not be the store in which
            // `delete_untracked` was allowed to delete files: withdraw that permission.
            self.change_record(|record| record.may_delete_untracked = false)?;
        }
        if sample.is_empty() || found.is_ok_and(|found| found.contains(&true)) {
            return self.claim();
        }
        self.disown()
    }

    /// Whether the store still has the ownership label that this member expects. It may not, since a volume can be
    /// unmounted while the member runs.
    pub(crate) fn still_has_label(&self) -> bool {
        // Return false if the `recording` lock is taken: another thread may be rewriting the label, so it can't be
        // confirmed now.
        let Some(recording) = self.recording.try_read() else { return false };
        let expected = self.view().record().label.filter(|_| self.view().status().relies_on_label);
        let Some(expected) = expected else { return true };
        let Some(Ok(label)) = self.wait_for_read(self.store.owner()) else { return false };
        drop(recording);
        if label == Some(expected) {
            return true;
        }
        self.disown().unwrap_or_else(|error| warn!(%error, "block_store_not_labelled"));
        false
    }

    fn disown(&self) -> io::Result<()> {
        warn!("block_store_not_recognised");
        self.change_record(OwnershipRecord::note_unrecognised_store)?;
        self.owner.handle(Event::StoreReplaced)?;
        self.wake.notify_one();
        Ok(())
    }

    /// Marks the store as this member's own by writing a new ownership label. A store that doesn't accept the label
    /// keeps its old one, or is later recognised by its blocks.
    pub(crate) fn claim(&self) -> io::Result<()> {
        let _writing = self.writes.lock();
        let _recording = self.recording.write();
        let Some(member) = self.member.get() else { return Ok(()) };
        let mut record = self.view().record();
        if self.is_durable {
            // Set the label through `write`, so that a failure also fails all later writes: the store may be reporting
            // an earlier failed sync, which means lost data.
            match self.write(self.store.set_owner(&record.next_label(member)), true) {
                Err(error) if is_refusal(&error) => warn!(%error, "block_store_not_labelled"),
                labelled => labelled?,
            }
            record.label = self.wait(self.store.owner())?;
        }
        record.claims += u64::from(record.label.is_some());
        record.has_run_unrecognised = false;
        self.save_record(record)?;
        if self.view().status().ownership == StoreOwnershipVerdict::Unrecognised {
            info!("block_store_accepted");
        }
        self.owner.handle(Event::StoreClaimed)?;
        self.wake.notify_one();
        Ok(())
    }

    pub(crate) fn change_record(&self, change: impl FnOnce(&mut OwnershipRecord)) -> io::Result<()> {
        let _recording = self.recording.write();
        let mut record = self.view().record();
        change(&mut record);
        self.save_record(record)
    }

    fn save_record(&self, record: OwnershipRecord) -> io::Result<()> {
        if let Some(member) = self.member.get() {
            let is_first = member.saved_record.as_ref().is_some_and(Vec::is_empty);
            if is_first || self.view().record() != record {
                member.record.save(&record.encode()?)?;
            }
        }
        self.owner.handle(Event::RecordSaved(record)).map(drop)
    }
}

/// Returns the reason, if any, why a new member of `group` must not use a store with the ownership label `label`. A
/// member about to bootstrap has no `group`, so any label, even a damaged one, is a reason.
fn label_refusal(label: &str, group: Option<&str>, takes_over: bool) -> Option<String> {
    if group.is_some_and(|group| !is_foreign(label, group)) {
        return None;
    }
    let remedy = match (takes_over, is_taken_over(label)) {
        (true, false) => return None,
        (false, false) => "start once with `take_over_store`".to_owned(),
        (_, true) => format!("{DELETE_LABEL}, since `take_over_store` has been used on it already"),
    };
    let owner = if group.is_some() { "another group" } else { "an existing group, but its Raft directory is empty" };
    Some(format!(
        "its block store belongs to {owner} (label `{label}`): check the paths of both, and that their volumes are mounted. \
         Only if that group is gone for good, give its store up: {remedy}"
    ))
}

fn is_foreign(label: &str, own_group: &str) -> bool {
    group_of(label).is_some_and(|group| group != own_group)
}

const DELETE_LABEL: &str = "delete its label (the file `_OWNER` in a `Flatfs`)";

const SAMPLE_BLOCKS: usize = 64;
