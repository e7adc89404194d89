//! Stores a checksum for each of redb's pages, and verifies it at each read.
//!
//! redb verifies its own checksums only by walking the whole file. Otherwise it trusts each page, and a damaged one can
//! hide a key or cause a panic.
//!
//! ```text
//! file      groups of 513 pages; the last group may be shorter
//! group     a page of 512 checksums, then 512 of redb's pages
//! checksum  XXH3 of the page, seeded with redb's page number; 8 bytes, little-endian
//! ```
//!
//! A page and its checksum are separate writes. That is safe, because redb never overwrites a page of the last durable
//! commit, and a two-phase commit syncs its pages before the header refers to them. Only the header, in page 0, is
//! overwritten. Its checksum therefore follows it in the same sector, and [`FORMAT`] takes that checksum's slot in the
//! first group.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::{io, iter};

use redb::{BackendError, StorageBackend};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The file as redb sees it, without the checksums.
#[derive(Debug)]
pub(crate) struct ChecksummedFile<F> {
    file: F,
    unsynced_bytes: AtomicUsize,
}

impl<F: StorageBackend> ChecksummedFile<F> {
    /// Initialises an empty file by writing the format marker.
    pub(crate) fn create(file: F) -> io::Result<Self> {
        file.set_len(PAGE_BYTES).and_then(|()| file.write(0, &FORMAT)).map_err(to_io)?;
        Ok(Self { file, unsynced_bytes: AtomicUsize::new(0) })
    }

    /// Opens an existing table file. Refuses a file without a header, which redb would mistake for a new database.
    pub(crate) fn open(file: F) -> io::Result<Self> {
        let mut format = [0; FORMAT.len()];
        if file.len().map_err(to_io)? >= 2 * PAGE_BYTES {
            file.read(0, &mut format).map_err(to_io)?;
        }
        if format != FORMAT {
            let text = "the file is damaged, or is not a table of this version of blockraft-table-redb";
            return Err(io::Error::new(io::ErrorKind::InvalidData, text));
        }
        Ok(Self { file, unsynced_bytes: AtomicUsize::new(0) })
    }

    fn read_header(&self, out: &mut [u8]) -> Result<(), BackendError> {
        let mut sector = [0; HEADER_BYTES + CHECKSUM_BYTES];
        self.file.read(page_offset(0), &mut sector)?;
        let (header, stored) = sector.split_at(HEADER_BYTES);
        if stored != checksum(0, header) {
            return Err(damaged(0));
        }
        out.copy_from_slice(header.get(..out.len()).ok_or_else(unaligned)?);
        Ok(())
    }
}

impl<F: StorageBackend> StorageBackend for ChecksummedFile<F> {
    fn len(&self) -> Result<u64, BackendError> {
        let length = self.file.len()?;
        Ok(length.saturating_sub(length.div_ceil(GROUP_BYTES) * PAGE_BYTES))
    }

    fn read(&self, offset: u64, mut out: &mut [u8]) -> Result<(), BackendError> {
        if offset == 0 {
            return self.read_header(out);
        }
        let mut stored = [0; PAGE_BYTES as usize];
        for (first, pages) in runs(offset, out.len())? {
            let run = out.split_off_mut(..pages * PAGE_BYTES as usize).ok_or_else(unaligned)?;
            let stored = stored.get_mut(..pages * CHECKSUM_BYTES).ok_or_else(unaligned)?;
            match self.file.read(page_offset(first), run).and_then(|()| self.file.read(checksum_offset(first), stored))
            {
                Err(BackendError::Io(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Err(damaged(first)),
                result => result,
            }?;
            for ((page, bytes), stored) in
                (first..).zip(run.chunks(PAGE_BYTES as usize)).zip(stored.chunks(CHECKSUM_BYTES))
            {
                if stored != checksum(page, bytes) {
                    return Err(damaged(page));
                }
            }
        }
        Ok(())
    }

    fn set_len(&self, length: u64) -> Result<(), BackendError> {
        self.file.set_len(length + length.div_ceil(GROUP_PAGES * PAGE_BYTES).max(1) * PAGE_BYTES)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        self.file.sync_data()
    }

    fn write(&self, offset: u64, mut data: &[u8]) -> Result<(), BackendError> {
        if offset == 0 && data.len() == HEADER_BYTES {
            return self.file.write(page_offset(0), &[data, &checksum(0, data)].concat());
        }
        for (first, pages) in runs(offset, data.len())? {
            let run = data.split_off(..pages * PAGE_BYTES as usize).ok_or_else(unaligned)?;
            let checksums =
                (first..).zip(run.chunks(PAGE_BYTES as usize)).flat_map(|(page, bytes)| checksum(page, bytes));
            self.file.write(page_offset(first), run)?;
            self.file.write(checksum_offset(first), &checksums.collect::<Vec<u8>>())?;
            if self.unsynced_bytes.fetch_add(run.len(), Ordering::Relaxed) + run.len() >= UNSYNCED_BYTES_MAX {
                self.sync_data()?;
            }
        }
        Ok(())
    }

    fn close(&self) -> Result<(), BackendError> {
        self.file.close()
    }
}

/// Splits a read or write into runs of pages that don't cross a checksum group's boundary. Yields each run's first page
/// and page count.
fn runs(offset: u64, length: usize) -> Result<impl Iterator<Item = (u64, usize)>, BackendError> {
    let length = length as u64;
    if offset == 0 || !offset.is_multiple_of(PAGE_BYTES) || !length.is_multiple_of(PAGE_BYTES) {
        return Err(unaligned());
    }
    let mut next = offset / PAGE_BYTES;
    let end = offset / PAGE_BYTES + length / PAGE_BYTES;
    Ok(iter::from_fn(move || {
        let first = next;
        next = end.min((first + 1).next_multiple_of(GROUP_PAGES));
        (first < next).then_some((first, (next - first) as usize))
    }))
}

const fn page_offset(page: u64) -> u64 {
    page / GROUP_PAGES * GROUP_BYTES + (1 + page % GROUP_PAGES) * PAGE_BYTES
}

const fn checksum_offset(page: u64) -> u64 {
    page / GROUP_PAGES * GROUP_BYTES + page % GROUP_PAGES * CHECKSUM_BYTES as u64
}

fn checksum(page: u64, bytes: &[u8]) -> [u8; CHECKSUM_BYTES] {
    xxh3_64_with_seed(bytes, page).to_le_bytes()
}

fn damaged(page: u64) -> BackendError {
    io::Error::new(io::ErrorKind::InvalidData, format!("page {page} of the table is damaged: check the disk")).into()
}

fn unaligned() -> BackendError {
    io::Error::other("redb accessed a part of a page, which this version of blockraft-table-redb doesn't support")
        .into()
}

fn to_io(error: BackendError) -> io::Error {
    match error {
        BackendError::Io(error) => error,
        _ => io::Error::other(error.to_string()),
    }
}

/// The file is synced whenever this many bytes have been written. A single sync for a large batch would delay the syncs
/// of other files on the disk, such as a Raft log.
const UNSYNCED_BYTES_MAX: usize = 16 << 20;
/// The magic bytes at the start of the file. The last byte is the format version.
const FORMAT: [u8; CHECKSUM_BYTES] = *b"brtable1";
const CHECKSUM_BYTES: usize = 8;
/// The size of redb's header. Like the page size, it is fixed by redb's file format.
const HEADER_BYTES: usize = 320;
const PAGE_BYTES: u64 = 4096;
/// The file offset at which the header's page ends.
pub(crate) const HEADER_END: u64 = page_offset(1);
const GROUP_PAGES: u64 = PAGE_BYTES / CHECKSUM_BYTES as u64;
const GROUP_BYTES: u64 = (1 + GROUP_PAGES) * PAGE_BYTES;
