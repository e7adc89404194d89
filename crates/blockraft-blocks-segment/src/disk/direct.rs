//! Writes that bypass the page cache.
//!
//! The kernel needs no pages for a direct write, and none have to be evicted later. Only whole pages are written
//! directly. Partial pages at the ends go through the cache, so a direct write never touches bytes that the file
//! already has.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use super::seam::are_too_many_open;

/// The system's answer to direct writes to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Support {
    Available,
    /// Too many files are open to open the file for direct writes. A later call may succeed.
    TooManyFiles,
    Refused,
}

/// The handle and the buffer for direct writes to one file, kept from write to write.
#[derive(Debug, Default)]
pub(super) struct Direct {
    handle: Option<File>,
    buffer: Vec<u8>,
}

impl Direct {
    /// Writes `parts` one behind the other from `offset` on. Bytes that can't be written directly go through the cache.
    pub(super) fn write(&mut self, file: &File, parts: &[&[u8]], offset: u64) -> io::Result<Support> {
        let handle = self.handle.take().map_or_else(|| reopen(file), Ok);
        write_with(file, handle.map(|handle| &*self.handle.insert(handle)), &mut self.buffer, parts, offset)
    }
}

/// As [`Direct::write`], with any handle for direct writes.
fn write_with(
    file: &File,
    mut direct: io::Result<&impl FileExt>,
    buffer: &mut Vec<u8>,
    parts: &[&[u8]],
    offset: u64,
) -> io::Result<Support> {
    split(buffer, parts, offset, rustix::param::page_size(), |bytes, offset, pages| {
        if let (Pages::Whole, Ok(opened)) = (pages, &direct) {
            match opened.write_all_at(bytes, offset) {
                // The file system needs a coarser alignment.
                Err(error) if error.kind() == io::ErrorKind::InvalidInput => direct = Err(error),
                written => return written,
            }
        }
        file.write_all_at(bytes, offset)
    })?;
    Ok(match direct {
        Ok(_) => Support::Available,
        Err(error) if are_too_many_open(&error) => Support::TooManyFiles,
        Err(_) => Support::Refused,
    })
}

/// How a write lies in the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pages {
    /// Address, offset and length are multiples of the page size.
    Whole,
    /// Within one page.
    Partial,
}

/// Copies `parts` to aligned memory in `buffer`, and passes all bytes to `write`, in order and with their offsets.
fn split(
    buffer: &mut Vec<u8>,
    parts: &[&[u8]],
    mut offset: u64,
    page_bytes: usize,
    mut write: impl FnMut(&[u8], u64, Pages) -> io::Result<()>,
) -> io::Result<()> {
    let mut left: usize = parts.iter().map(|part| part.len()).sum();
    let capacity = left.min(PIECE_BYTES_MAX).next_multiple_of(GROWTH_BYTES) + page_bytes;
    if buffer.capacity() < capacity {
        *buffer = Vec::with_capacity(capacity);
    }
    let aligned_from = buffer.as_ptr().addr().wrapping_neg() % page_bytes;
    let (mut parts, mut part): (_, &[u8]) = (parts.iter(), &[]);
    while 0 < left {
        let in_page = (offset % page_bytes as u64) as usize;
        let (length, pages) = if 0 < in_page || left < page_bytes {
            (left.min(page_bytes - in_page), Pages::Partial)
        } else {
            (left.min(PIECE_BYTES_MAX) / page_bytes * page_bytes, Pages::Whole)
        };
        // The capacity suffices, so the buffer never moves.
        buffer.resize(aligned_from, 0);
        while buffer.len() < aligned_from + length {
            if part.is_empty() {
                part = parts.next().ok_or(io::ErrorKind::UnexpectedEof)?;
            }
            let (taken, rest) = part.split_at(part.len().min(aligned_from + length - buffer.len()));
            buffer.extend_from_slice(taken);
            part = rest;
        }
        write(buffer.split_at(aligned_from).1, offset, pages)?;
        (offset, left) = (offset + length as u64, left - length);
    }
    Ok(())
}

/// A second handle of `file`, for direct writes. The handle leads to the same file even after a rename.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn reopen(file: &File) -> io::Result<File> {
    use rustix::fs::{Mode, OFlags};
    use std::os::fd::AsRawFd;

    let flags = OFlags::WRONLY | OFlags::DIRECT | OFlags::CLOEXEC;
    Ok(rustix::fs::open(format!("/proc/self/fd/{}", file.as_raw_fd()), flags, Mode::empty())?.into())
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn reopen(_file: &File) -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}

/// The buffer grows in steps of this size.
const GROWTH_BYTES: usize = 1 << 20;

/// The most bytes of one direct write, and so of the buffer.
const PIECE_BYTES_MAX: usize = 8 << 20;

#[cfg(test)]
mod tests;
