//! Finds the cached pages that the disk lacks, and writes them again.
//!
//! Both steps are needed on ext4. After eviction alone, reading a page whose write failed can return `EIO` until the next
//! mount. A rewrite alone can leave the page's extent marked as unwritten.

use std::io;
use std::num::NonZeroU64;
use std::ops::Range;

use crate::cached_file::CachedFile;

/// Makes the cached pages in `range` durable, and then evicts all of the file's pages from the cache. The file must
/// already be synced, and `range` must not extend beyond its end.
pub(crate) fn rewrite_and_evict(file: &impl CachedFile, range: Range<u64>) -> io::Result<()> {
    let mut offset = range.start;
    while let Some(data) = file.next_data(offset).filter(|data| *data < range.end) {
        offset = range.end.min((data + 1).next_multiple_of(CHUNK_BYTES));
        rewrite_chunk(file, data - data % PAGE_BYTES..offset)?;
    }
    file.evict(0, None)
}

/// Rewrites the pages in `range` whose cached contents differ from the disk. `range` must start at a page boundary, and
/// must not cross a multiple of `CHUNK_BYTES`.
fn rewrite_chunk(file: &impl CachedFile, range: Range<u64>) -> io::Result<()> {
    let cached = ConsecutivePages::read(file, &range);
    file.evict(range.start - range.start % CHUNK_BYTES, NonZeroU64::new(CHUNK_BYTES))?;
    let stored = ConsecutivePages::read(file, &range);
    let mut is_dirty = false;
    for ((offset, cached), stored) in range.step_by(PAGE_BYTES as usize).zip(cached.iter()).zip(stored.iter()) {
        if let Some(page) = cached
            && cached != stored
        {
            file.write(page, offset)?;
            is_dirty = true;
        }
    }
    if is_dirty { file.sync() } else { Ok(()) }
}

/// The contents of consecutive pages of a file, with a flag for each page that says whether it could be read.
struct ConsecutivePages {
    bytes: Vec<u8>,
    is_readable: Vec<bool>,
}

impl ConsecutivePages {
    fn read(file: &impl CachedFile, range: &Range<u64>) -> Self {
        let mut bytes = vec![0; (range.end - range.start) as usize];
        let has_read_all = file.read(&mut bytes, range.start).is_ok();
        let pages = bytes.chunks_mut(PAGE_BYTES as usize).zip(range.clone().step_by(PAGE_BYTES as usize));
        let is_readable = pages.map(|(page, offset)| has_read_all || file.read(page, offset).is_ok()).collect();
        Self { bytes, is_readable }
    }

    fn iter(&self) -> impl Iterator<Item = Option<&[u8]>> {
        self.bytes
            .chunks(PAGE_BYTES as usize)
            .zip(&self.is_readable)
            .map(|(page, is_readable)| is_readable.then_some(page))
    }
}

const PAGE_BYTES: u64 = 4096;
/// The number of bytes that are compared and evicted at a time. The kernel doesn't evict a large folio (a group of
/// pages) that the evicted range covers only in part, so chunks are aligned and are a multiple of the folio size.
const CHUNK_BYTES: u64 = 4 << 20;

#[cfg(test)]
mod tests;
