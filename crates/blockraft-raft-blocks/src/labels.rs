//! Reads and writes the label of a store, and the member's record of it. Everything here blocks.

use std::io;

use blockraft_raft::Attachment;
use tracing::{info, warn};

use crate::backend::{Backend, is_refusal, parse_all};
use crate::copies::{Record, group_of};
use crate::key::Key;
use crate::replica::Replica;
use crate::rows::Set;

impl<B: Backend> Replica<B> {
    /// A new directory claims any store. Any other one refuses the store of another group.
    pub(crate) fn attach(&self, member: Attachment) -> io::Result<()> {
        let saved = Record::decode(member.saved_record.as_deref())?;
        let label = if self.is_durable { self.wait(self.store.owner())? } else { None };
        let is_foreign = label.as_deref().and_then(group_of).is_some_and(|group| group != member.group);
        if is_foreign && saved.as_ref().is_some_and(|record| record.label != label) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the store belongs to another group: check its path and its volume, or delete its label (the file `_OWNER` \
                 in a `Flatfs`) to refill it for this group",
            ));
        }
        let is_new = saved.is_none();
        if is_new && is_foreign {
            warn!(label, "block_store_of_another_group_claimed");
        }
        let is_joining = self.is_durable && !member.saves_blocks && !member.is_founder;
        let record = saved.unwrap_or_else(|| Record { is_joining, ..Record::default() });
        self.copies.write().attach(&member, record, label.as_deref());
        self.member.set(member).map_err(|_| io::Error::other("the block store has a member already"))?;
        if is_new {
            return self.claim();
        }
        if self.copies.read().is_unrecognised() {
            warn!("block_store_not_recognised");
            self.change_record(|record| record.has_run_unrecognised = true)?;
        }
        Ok(())
    }

    /// Recognises a store without a label if it has any of the first blocks that it should have. If it should have none, the
    /// missing blocks count instead: they may have been fetched or adopted since the state was saved.
    pub(crate) fn identify(&self) -> io::Result<()> {
        let is_expected = |key: &Key| self.copies.read().expects_file(key).unwrap_or(true);
        // An empty store may find inline blocks, since it can read them from their CIDs.
        let keys = |set| self.keys(set, None).filter(|key| !key.as_ref().is_ok_and(Key::is_inline));
        let expected = keys(Set::Listed).filter(|key| key.as_ref().map_or(true, is_expected));
        let mut sample = expected.take(SAMPLE_BLOCKS).collect::<io::Result<Vec<Key>>>()?;
        if sample.is_empty() && !self.copies.read().record().is_joining {
            sample = keys(Set::Missing).take(SAMPLE_BLOCKS).collect::<io::Result<_>>()?;
        }
        let found = self.wait(self.store.has_many(&parse_all::<B>(&sample)?));
        if sample.is_empty() || found.is_ok_and(|found| found.contains(&true)) {
            return self.claim();
        }
        self.disown()
    }

    /// Whether a recognised store still has its label. A volume can also vanish while its member runs.
    pub(crate) fn still_has_label(&self) -> bool {
        // A claim is under way otherwise.
        let Some(recording) = self.recording.try_read() else { return false };
        let Some(expected) = self.copies.read().expected_label() else { return true };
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
        self.change_record(|record| record.has_run_unrecognised = true)?;
        self.copies.write().found_replaced();
        self.wake.notify_one();
        Ok(())
    }

    /// Makes the store the member's own. If it takes no label, it keeps the one that it has, or is recognised by its blocks.
    pub(crate) fn claim(&self) -> io::Result<()> {
        let _writing = self.writes.lock();
        let _recording = self.recording.write();
        let Some(member) = self.member.get() else { return Ok(()) };
        let mut record = self.copies.read().record().clone();
        if self.is_durable {
            // Like any write, it may receive the error of a failed sync.
            match self.write(self.store.set_owner(&record.next_label(member)), true) {
                Err(error) if is_refusal(&error) => warn!(%error, "block_store_not_labelled"),
                labelled => labelled?,
            }
            record.label = self.wait(self.store.owner())?;
        }
        record.claims += u64::from(record.label.is_some());
        record.has_run_unrecognised = false;
        self.save_record(record)?;
        if self.copies.read().is_unrecognised() {
            info!("block_store_accepted");
        }
        self.copies.write().claimed();
        self.wake.notify_one();
        Ok(())
    }

    pub(crate) fn change_record(&self, change: impl FnOnce(&mut Record)) -> io::Result<()> {
        let _recording = self.recording.write();
        let mut record = self.copies.read().record().clone();
        change(&mut record);
        self.save_record(record)
    }

    fn save_record(&self, record: Record) -> io::Result<()> {
        let Some(member) = self.member.get() else { return Ok(()) };
        let is_first = member.saved_record.as_ref().is_some_and(Vec::is_empty);
        if is_first || *self.copies.read().record() != record {
            member.record.save(&record.encode()?)?;
        }
        self.copies.write().recorded(record);
        Ok(())
    }
}

const SAMPLE_BLOCKS: usize = 64;
