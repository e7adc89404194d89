//! Prevents redb from reading pages that were damaged while the database was open.
//!
//! redb verifies all pages when it opens a file, and trusts them afterwards. A damaged page can then make it panic
//! twice, which aborts the process.

use std::collections::HashMap;
use std::{fmt, io};

use blockraft_types::BodyDigest;
use parking_lot::Mutex;
use redb::{BackendError, StorageBackend};

/// A file wrapper that detects corruption: a read fails if a page differs from what was last written to it, or first
/// read from it.
pub(crate) struct PageVerifyingFile<F> {
    file: F,
    /// The expected digest of each page, by page number.
    digests: Mutex<HashMap<u64, BodyDigest>>,
}

impl<F> PageVerifyingFile<F> {
    pub(crate) fn new(file: F) -> Self {
        Self { file, digests: Mutex::default() }
    }
}

impl<F: StorageBackend> StorageBackend for PageVerifyingFile<F> {
    fn len(&self) -> Result<u64, BackendError> {
        self.file.len()
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        self.file.read(offset, out)?;
        for (page, digest) in pages(offset, out) {
            if *self.digests.lock().entry(page).or_insert(digest) != digest {
                let text = format!("page {page} of the log is damaged: check the disk, and replace this member");
                return Err(io::Error::new(io::ErrorKind::InvalidData, text).into());
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.digests.lock().retain(|page, _| *page < length / PAGE_BYTES);
        self.file.set_len(length)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.file.sync_data()
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        self.digests.lock().extend(pages(offset, data));
        self.file.write(offset, data)
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}

impl<F> fmt::Debug for PageVerifyingFile<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PageVerifyingFile").finish_non_exhaustive()
    }
}

/// Returns the number and digest of each page in `bytes`, which start at `offset`. Skips page 0, which holds redb's
/// header and is the only page that redb doesn't read and write whole.
fn pages(offset: u64, bytes: &[u8]) -> impl Iterator<Item = (u64, BodyDigest)> {
    (offset / PAGE_BYTES..).zip(bytes.chunks(PAGE_BYTES as usize).map(BodyDigest::of)).filter(|(page, _)| *page != 0)
}

const PAGE_BYTES: u64 = 4096;
