//! Writes, deletes, copies and renames blobs.

use std::collections::BTreeMap;

use blockraft_raft_blocks::AttachedBlock;

use crate::command::{NameChange, Outcome};
use crate::editor::BlobEditor;
use crate::editor::contents::page_of;
use crate::error::BlobRefusal;
use crate::info::UploadId;
use crate::options::{Condition, check_name};
use crate::records::{BlobData, BlobHeader, NameRecord, Record, Timestamp};

impl BlobEditor<'_, '_> {
    pub(crate) fn change(&mut self, change: NameChange, blocks: Vec<AttachedBlock>) -> Result<Outcome, BlobRefusal> {
        let named = |header| Outcome::Named(Box::new(header));
        match change {
            NameChange::Put { name, condition, header } => {
                let old = self.replaceable(&name, condition)?;
                let page = page_of(&blocks).filter(|page| page.size == header.size).ok_or(BlobRefusal::Incomplete)?;
                self.put_chunks(&page, blocks);
                self.replace(&name, old, NameRecord { header, data: BlobData::Chunks(page.chunks) });
                Ok(Outcome::Done)
            }
            NameChange::Commit { name, condition, header, content } => {
                self.upload_header(UploadId { content, version: header.version })?;
                self.write(&name, condition, NameRecord { header, data: BlobData::Content(content) })
                    .map(|_| Outcome::Done)
            }
            NameChange::Delete { name, condition } => self.delete(&name, condition).map(|()| Outcome::Done),
            NameChange::Copy { from, to, condition, time } => self.copy(&from, &to, condition, Some(time)).map(named),
            NameChange::Rename { from, to, condition } => self.rename(&from, &to, condition).map(named),
        }
    }

    pub(crate) fn link(
        &mut self,
        name: &str,
        upload: UploadId,
        condition: Condition,
    ) -> Result<BlobHeader, BlobRefusal> {
        let header = self.upload_header(upload)?;
        self.write(name, condition, NameRecord { header, data: BlobData::Content(upload.content) })
    }

    pub(crate) fn delete(&mut self, name: &str, condition: Condition) -> Result<(), BlobRefusal> {
        let old = self.blob(name)?.ok_or(BlobRefusal::NotFound)?;
        condition.check(Some(old.header.version))?;
        self.remove_name(name);
        self.release(&old);
        Ok(())
    }

    /// Without a `time`, the copy keeps that of the original.
    pub(crate) fn copy(
        &mut self,
        from: &str,
        to: &str,
        condition: Condition,
        time: Option<Timestamp>,
    ) -> Result<BlobHeader, BlobRefusal> {
        let mut record = self.blob(from)?.ok_or(BlobRefusal::NotFound)?;
        record.header.modified = time.unwrap_or(record.header.modified);
        self.write(to, condition, record)
    }

    pub(crate) fn rename(&mut self, from: &str, to: &str, condition: Condition) -> Result<BlobHeader, BlobRefusal> {
        let record = self.blob(from)?.ok_or(BlobRefusal::NotFound)?;
        let old = self.replaceable(to, condition)?;
        if from == to {
            return Ok(record.header);
        }
        self.remove_name(from);
        Ok(self.replace(to, old, record))
    }

    fn upload_header(&self, upload: UploadId) -> Result<BlobHeader, BlobRefusal> {
        let content = self.content(upload.content)?;
        let seal = content.seal.filter(|(version, _)| *version == upload.version);
        let (version, modified) = seal.ok_or(BlobRefusal::Expired)?;
        Ok(BlobHeader { size: content.size, version, modified, metadata: BTreeMap::new() })
    }

    fn blob(&self, name: &str) -> Result<Option<NameRecord>, BlobRefusal> {
        check_name(name).map_err(|_| BlobRefusal::InvalidName)?;
        NameRecord::load(self.transaction, name)
    }

    /// The blob that a write of `name` would replace, if `condition` allows that write.
    fn replaceable(&self, name: &str, condition: Condition) -> Result<Option<NameRecord>, BlobRefusal> {
        let old = self.blob(name)?;
        condition.check(old.as_ref().map(|old| old.header.version)).map(|()| old)
    }

    /// Gives another name to data that has a reference already.
    fn write(&mut self, name: &str, condition: Condition, record: NameRecord) -> Result<BlobHeader, BlobRefusal> {
        let old = self.replaceable(name, condition)?;
        match &record.data {
            BlobData::Chunks(chunks) => chunks.iter().for_each(|digest| self.share_chunk(digest)),
            BlobData::Content(id) => self.retain_content(*id).map_err(|_| BlobRefusal::Damaged)?,
        }
        Ok(self.replace(name, old, record))
    }

    /// The references of `new` must be counted before this call, since it may share data with `old`.
    fn replace(&mut self, name: &str, old: Option<NameRecord>, new: NameRecord) -> BlobHeader {
        self.save(name, &new);
        match old {
            Some(old) => self.release(&old),
            None => self.usage.blobs += 1,
        }
        new.header
    }

    fn remove_name(&mut self, name: &str) {
        self.remove::<NameRecord>(name);
        self.usage.blobs -= 1;
    }

    fn release(&mut self, record: &NameRecord) {
        match &record.data {
            BlobData::Chunks(chunks) => self.release_chunks(chunks, record.header.size),
            BlobData::Content(id) => self.release_content(*id),
        }
    }
}
