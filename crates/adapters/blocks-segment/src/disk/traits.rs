//! The `Disk` and `DiskFile` traits, through which the store does all I/O on its segment files.

use std::fmt;
use std::io;
use std::num::NonZeroU32;
use std::sync::Arc;

/// A directory.
///
/// Creating, renaming or removing a file is durable only after [`sync_directory`](Self::sync_directory). Until then, a
/// power cut may keep or lose the change.
pub trait Disk: Send + Sync + fmt::Debug + 'static {
    /// Creates a file that doesn't exist yet.
    ///
    /// # Errors
    ///
    /// The system's error. `EMFILE` and `ENFILE` (too many open files) aren't treated as disk failures: no file was
    /// created, and the store tries again.
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Opens a file for reading and writing.
    ///
    /// A store opens and closes the same files again and again, from any thread.
    ///
    /// # Errors
    ///
    /// The system's error; `EMFILE` and `ENFILE` as with [`create`](Self::create).
    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>>;

    /// Removes a file.
    ///
    /// Open handles can still read it.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn remove(&self, name: &str) -> io::Result<()>;

    /// The names of all files, in any order.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn list(&self) -> io::Result<Vec<String>>;

    /// Makes all changes to the directory's entries durable.
    ///
    /// # Errors
    ///
    /// The system's error. A failed sync must never be tried again.
    fn sync_directory(&self) -> io::Result<()>;

    /// The free space on the disk, in bytes.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn free_bytes(&self) -> io::Result<u64>;

    /// Returns random bytes. A simulator derives them from its seed.
    fn random(&self) -> [u8; 8];
}

/// An open file of a [`Disk`].
///
/// Written bytes are durable after [`sync_data`](Self::sync_data). Until then a power cut leaves each sector of 512
/// bytes old or new, and the file's length too.
pub trait DiskFile: Send + Sync + fmt::Debug {
    /// Reads bytes from `offset` on until `buffer` is full or the file ends, and returns the number of bytes read.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// As [`read_at`](Self::read_at), into a new buffer of up to `length` bytes. The default zeroes the buffer first.
    ///
    /// # Errors
    ///
    /// The system's error.
    #[doc(hidden)]
    fn read_to_vec_at(&self, length: usize, offset: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length];
        let read = self.read_at(&mut bytes, offset)?;
        bytes.truncate(read);
        Ok(bytes)
    }

    /// Writes all of `bytes`, and makes the file longer if need be.
    ///
    /// # Errors
    ///
    /// The system's error; any part may have been written.
    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;

    /// Writes `parts` consecutively, as [`write_at`](Self::write_at) would. The default calls `write_at` for each part.
    ///
    /// # Errors
    ///
    /// As [`write_at`](Self::write_at).
    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        write_each(self, parts, offset)
    }

    /// Returns the page size (a power of two) if writing whole pages is currently cheaper than writing partial ones.
    ///
    /// The store then pads large group commits to a page boundary. The default is `None`.
    fn preferred_page_bytes(&self) -> Option<NonZeroU32> {
        None
    }

    /// Makes written bytes durable, with the file length needed to read them back.
    ///
    /// # Errors
    ///
    /// The system's error. A failed sync must never be tried again.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes later reads return only durable bytes, even after a failed sync in an earlier process. The store calls it for
    /// its last segment before recovery. The bytes before `synced` are known to be durable. The default does
    /// nothing.
    ///
    /// # Errors
    ///
    /// The system's error.
    #[doc(hidden)]
    fn reconcile(&self, synced: u64) -> io::Result<()> {
        let _ = synced;
        Ok(())
    }

    /// Starts the writeback of the bytes `offset..offset + length`, so that the next sync is shorter.
    ///
    /// Doesn't wait, and makes nothing durable. The default does nothing.
    fn start_writeback(&self, offset: u64, length: u64) {
        let _ = (offset, length);
    }

    /// Reserves space for `offset..offset + length` without changing the file's length.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn allocate(&self, offset: u64, length: u64) -> io::Result<()>;

    /// Truncates the file to `length`, and frees the space reserved after the new end.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn truncate(&self, length: u64) -> io::Result<()>;

    /// The length of the file.
    ///
    /// # Errors
    ///
    /// The system's error.
    fn length(&self) -> io::Result<u64>;
}

/// Writes `parts` consecutively, with a call for each part.
fn write_each(file: &(impl DiskFile + ?Sized), parts: &[&[u8]], mut offset: u64) -> io::Result<()> {
    for part in parts {
        file.write_at(part, offset)?;
        offset += part.len() as u64;
    }
    Ok(())
}

/// Whether the file system has no space, or the user's quota is used up.
pub(crate) fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
