//! Counts the references to chunks and contents, and frees those without any.

use blockraft_raft_blocks::AttachedBlock;

use crate::chunks::{Digest, chunk_cid, chunk_digest, chunk_length, page_bytes};
use crate::editor::{BlobEditor, FREED_PAGES_MAX};
use crate::error::BlobRefusal;
use crate::info::UploadId;
use crate::records::{ContentRecord, GarbageRecord, PageRecord, Record, SharedChunkRecord, Timestamp, page_id};

impl BlobEditor<'_, '_> {
    pub(crate) fn add_page(&mut self, id: u64, index: u32, blocks: Vec<AttachedBlock>) -> Result<(), BlobRefusal> {
        let mut content = self.content(id)?;
        let page_id = page_id(id, index.into());
        if content.seal.is_some() || PageRecord::load(self.transaction, &page_id)?.is_some() {
            return Ok(());
        }
        let page = page_of(&blocks).filter(|page| page.size > 0).ok_or(BlobRefusal::Incomplete)?;
        self.put_chunks(&page, blocks);
        content.size = content.size.saturating_add(page.size);
        content.end = content.end.max(u64::from(index) * page_bytes() + page.size);
        self.save(page_id, &page);
        self.save(id.to_be_bytes(), &content);
        Ok(())
    }

    pub(crate) fn seal(&mut self, upload: UploadId, size: u64, time: Timestamp) -> Result<(), BlobRefusal> {
        let mut content = self.content(upload.content)?;
        // Pages don't overlap, so they have no gap if their total size is their end.
        if content.size != size || content.end != size {
            return Err(BlobRefusal::Incomplete);
        }
        content.seal.get_or_insert((upload.version, time));
        self.save(upload.content.to_be_bytes(), &content);
        Ok(())
    }

    pub(crate) fn sweep(&mut self) {
        let garbage = Vec::from_iter(GarbageRecord::numbered(self.transaction).take(FREED_PAGES_MAX as usize));
        garbage.into_iter().for_each(|(id, GarbageRecord(pages))| self.free_pages(id, pages));
    }

    pub(super) fn content(&self, id: u64) -> Result<ContentRecord, BlobRefusal> {
        ContentRecord::load(self.transaction, id.to_be_bytes())?.ok_or(BlobRefusal::Expired)
    }

    pub(super) fn retain_content(&mut self, id: u64) -> Result<(), BlobRefusal> {
        let mut content = self.content(id)?;
        content.references = content.references.saturating_add(1);
        self.save(id.to_be_bytes(), &content);
        Ok(())
    }

    pub(super) fn release_content(&mut self, id: u64) {
        let Ok(mut content) = self.content(id) else { return };
        if content.references > 1 {
            content.references -= 1;
            self.save(id.to_be_bytes(), &content);
        } else {
            self.remove::<ContentRecord>(id.to_be_bytes());
            self.free_pages(id, content.end.div_ceil(page_bytes()));
        }
    }

    /// Frees the last of a content's `pages`, and leaves the others to [`sweep`](Self::sweep).
    fn free_pages(&mut self, id: u64, pages: u64) {
        let kept = pages.saturating_sub(self.pages_left);
        self.pages_left -= pages - kept;
        for page_id in (kept..pages).map(|index| page_id(id, index)) {
            if let Ok(Some(page)) = PageRecord::load(self.transaction, &page_id) {
                self.release_chunks(&page.chunks, page.size);
                self.remove::<PageRecord>(page_id);
            }
        }
        if kept > 0 {
            self.save(id.to_be_bytes(), &GarbageRecord(kept));
        } else {
            self.remove::<GarbageRecord>(id.to_be_bytes());
        }
    }

    /// Adds a reference to each chunk of `page`, which is [`page_of`] `blocks`.
    pub(super) fn put_chunks(&mut self, page: &PageRecord, blocks: Vec<AttachedBlock>) {
        for (digest, block) in page.chunks.iter().zip(blocks) {
            let length = block.bytes().len() as i64;
            if self.transaction.put_block(block) {
                self.usage.chunks += 1;
                self.usage.chunk_bytes += length;
            } else {
                self.share_chunk(digest);
            }
        }
    }

    /// Adds a reference to a chunk that has one already.
    pub(super) fn share_chunk(&mut self, digest: &Digest) {
        if let Ok(shared) = SharedChunkRecord::load(self.transaction, digest) {
            self.save(digest, &SharedChunkRecord(shared.map_or(1, |shared| shared.0.saturating_add(1))));
        }
    }

    /// Removes a reference from each chunk of a page of `size` bytes.
    pub(super) fn release_chunks(&mut self, chunks: &[Digest], size: u64) {
        for (index, digest) in (0..).zip(chunks) {
            match SharedChunkRecord::load(self.transaction, digest) {
                Ok(Some(SharedChunkRecord(0 | 1))) => self.remove::<SharedChunkRecord>(digest),
                Ok(Some(SharedChunkRecord(others))) => self.save(digest, &SharedChunkRecord(others - 1)),
                Ok(None) => {
                    self.transaction.delete_block(&chunk_cid(digest));
                    self.usage.chunks -= 1;
                    self.usage.chunk_bytes -= chunk_length(size, index) as i64;
                }
                Err(_) => {}
            }
        }
    }
}

/// Describes `blocks`, if they are the chunks of one page.
pub(super) fn page_of(blocks: &[AttachedBlock]) -> Option<PageRecord> {
    let size = blocks.iter().map(|block| block.bytes().len() as u64).sum();
    let digest = |(index, block): (u64, &AttachedBlock)| {
        let length = block.bytes().len() as u64;
        chunk_digest(block.cid()).filter(|_| length > 0 && length == chunk_length(size, index))
    };
    let chunks = (0..).zip(blocks).map(digest).collect::<Option<_>>()?;
    (size <= page_bytes()).then_some(PageRecord { size, chunks })
}
