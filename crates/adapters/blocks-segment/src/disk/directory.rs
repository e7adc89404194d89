//! The `Disk` implementation for a real file system directory.

use core::ops::Range;
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use blockraft_platform::{DataPathGuard, FileExt, VolumeSpace, open_lock_file, sync_parent};
use parking_lot::Mutex;
#[cfg(unix)]
use rustix::buffer::spare_capacity;
#[cfg(unix)]
use rustix::io::{pread, pwritev, retry_on_intr};

use super::streaming::WritebackWindow;
use super::traits::{Disk, DiskFile};

/// A directory of a file system, locked against other processes until dropped.
#[derive(Debug)]
pub struct DirectoryDisk {
    path: PathBuf,
    #[cfg(unix)]
    directory: File,
    lock: File,
    _data: DataPathGuard,
}

impl Drop for DirectoryDisk {
    fn drop(&mut self) {
        // Unlock explicitly. Closing the file isn't enough: a newly forked child process holds a copy of the
        // descriptor, and therefore the lock, until it calls `exec`. If unlocking fails, closing still releases the
        // lock eventually.
        let _ = self.lock.unlock();
    }
}

impl DirectoryDisk {
    /// Creates the directory if necessary, and takes its lock (the file `LOCK`).
    ///
    /// # Errors
    ///
    /// [`io::ErrorKind::WouldBlock`] if another process, or another store in the same process, has the directory open;
    /// else the system's error.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        let path = path.as_ref().to_path_buf();
        fs::create_dir_all(&path)?;
        let lock = open_lock_file(&path.join(LOCK))?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => io::ErrorKind::WouldBlock.into(),
            TryLockError::Error(error) => error,
        })?;
        #[cfg(unix)]
        let directory = File::open(&path)?;
        // Sync the parent: if a power cut lost the newly created directory, all its segments would be lost too.
        sync_parent(&path)?;
        Ok(Self {
            _data: DataPathGuard::mark(&path)?,
            path,
            #[cfg(unix)]
            directory,
            lock,
        })
    }
}

impl Disk for DirectoryDisk {
    fn create(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        let file = OpenOptions::new().create_new(true).read(true).write(true).open(self.path.join(name))?;
        Ok(Arc::new(DirectoryDiskFile::new(file)))
    }

    fn open(&self, name: &str) -> io::Result<Arc<dyn DiskFile>> {
        Ok(Arc::new(DirectoryDiskFile::new(OpenOptions::new().read(true).write(true).open(self.path.join(name))?)))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn list(&self) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path)? {
            let entry = entry?;
            if entry.file_type()?.is_file()
                && let Ok(name) = entry.file_name().into_string()
            {
                names.push(name);
            }
        }
        Ok(names)
    }

    fn sync_directory(&self) -> io::Result<()> {
        // Sync through the descriptor that is kept open, so that this works even at the process's open file limit.
        #[cfg(unix)]
        return self.directory.sync_all();
        #[cfg(windows)]
        blockraft_platform::sync_directory(&self.path)
    }

    fn free_bytes(&self) -> io::Result<u64> {
        #[cfg(unix)]
        let volume = VolumeSpace::of(&self.directory)?;
        #[cfg(windows)]
        let volume = VolumeSpace::at(&self.path)?;
        Ok(volume.free_bytes)
    }

    fn random(&self) -> [u8; 8] {
        rand::random()
    }
}

#[derive(Debug)]
struct DirectoryDiskFile {
    file: File,
    streaming: Mutex<WritebackWindow>,
}

impl DirectoryDiskFile {
    fn new(file: File) -> Self {
        Self { file, streaming: Mutex::default() }
    }
}

impl DiskFile for DirectoryDiskFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut done = 0;
        while let Some(rest) = buffer.get_mut(done..).filter(|rest| !rest.is_empty()) {
            match self.file.read_at(rest, offset + done as u64) {
                Ok(0) => break,
                Ok(read) => done += read,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(done)
    }

    #[cfg(unix)]
    fn read_to_vec_at(&self, length: usize, offset: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::with_capacity(length);
        while bytes.len() < length {
            let from = offset + bytes.len() as u64;
            if retry_on_intr(|| pread(&self.file, spare_capacity(&mut bytes), from))? == 0 {
                break;
            }
        }
        bytes.truncate(length);
        Ok(bytes)
    }

    fn write_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.write_parts_at(&[bytes], offset)
    }

    fn write_parts_at(&self, parts: &[&[u8]], offset: u64) -> io::Result<()> {
        let end = write_all(parts, offset, |slices, from| write_some(&self.file, slices, from))?;
        if offset < end {
            self.streaming.lock().written(offset..end, Instant::now());
        }
        Ok(())
    }

    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()?;
        let streamed = self.streaming.lock().synced();
        if let Some(streamed) = streamed {
            write_out_or_evict(&self.file, streamed);
        }
        Ok(())
    }

    fn reconcile(&self, synced: u64) -> io::Result<()> {
        blockraft_page_cache::reconcile(&self.file, synced..)
    }

    fn start_writeback(&self, offset: u64, length: u64) {
        write_out_or_evict(&self.file, offset..offset + length);
    }

    fn allocate(&self, offset: u64, length: u64) -> io::Result<()> {
        reserve(&self.file, offset, length)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }
}

/// Calls `write` until all `parts` are written, continuing after short writes. Returns the end offset.
fn write_all(
    parts: &[&[u8]],
    mut offset: u64,
    mut write: impl FnMut(&[IoSlice<'_>], u64) -> io::Result<usize>,
) -> io::Result<u64> {
    let mut slices: Vec<_> = parts.iter().filter(|part| !part.is_empty()).map(|part| IoSlice::new(part)).collect();
    let mut rest = slices.as_mut_slice();
    while !rest.is_empty() {
        let written = write(rest, offset)?;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(&mut rest, written);
        offset += written as u64;
    }
    Ok(offset)
}

/// Performs one vectored write, and returns the number of bytes written. The write may be short, since `pwritev`
/// submits only as many slices as the system accepts in one call.
#[cfg(unix)]
fn write_some(file: &File, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    Ok(retry_on_intr(|| pwritev(file, slices, offset))?)
}

#[cfg(windows)]
fn write_some(file: &File, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
    slices.first().map_or(Ok(0), |first| file.write_all_at(first, offset).map(|()| first.len()))
}

#[cfg(any(target_os = "linux", target_os = "android"))]
fn reserve(file: &File, offset: u64, length: u64) -> io::Result<()> {
    Ok(rustix::fs::fallocate(file, rustix::fs::FallocateFlags::KEEP_SIZE, offset, length)?)
}

/// Always fails: only Linux and Android can preallocate space without changing the file's length.
#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn reserve(_file: &File, _offset: u64, _length: u64) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}

/// Starts the writeback of dirty pages in the range `bytes`, and drops clean pages from the page cache. If the
/// writeback fails, the next sync reports it.
#[cfg(any(target_os = "linux", target_os = "android"))]
fn write_out_or_evict(file: &File, bytes: Range<u64>) {
    // Skip an empty range: `fadvise` would take a length of zero to mean the rest of the file.
    if let Some(length) = core::num::NonZero::new(bytes.end - bytes.start) {
        let _only_advice = rustix::fs::fadvise(file, bytes.start, Some(length), rustix::fs::Advice::DontNeed);
    }
}

#[cfg(not(any(target_os = "linux", target_os = "android")))]
fn write_out_or_evict(_file: &File, _bytes: Range<u64>) {}

/// The name of the directory's lock file.
const LOCK: &str = "LOCK";

#[cfg(test)]
mod tests;
