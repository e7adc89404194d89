//! A locked directory in the real file system, and its files.

use std::fs::{self, File, TryLockError};
use std::io::{self, IoSlice, Read, Write};
use std::path::{self, Path, PathBuf};

use blockraft_platform::{DataPathGuard, FileExt, LockFile, open_lock_file, sync_directory};

use crate::directory::format::{LOCK, OpenDirectoryError};
use crate::directory::volume::{LogFileHandle, LogFileSystem};

/// A log's directory. Dropping it releases the lock.
#[derive(Debug)]
pub struct Directory {
    /// An additional lock on the file `log.lock`. Only used on Unix, where `lock` is a handle to the directory itself.
    lock_file: Option<LockFile>,
    lock: File,
    _data: DataPathGuard,
    path: PathBuf,
    reconcile: ReconcileFn,
}

/// A function that makes a whole file's cached contents match the disk: `reconcile` of `blockraft-page-cache`. The
/// engines pass it in, so that this crate needn't depend on that one.
pub type ReconcileFn = fn(&File) -> io::Result<()>;

impl Directory {
    /// Creates the directory if it is missing, and locks it without waiting.
    pub fn lock(path: &Path, reconcile: ReconcileFn) -> Result<Self, OpenDirectoryError> {
        fs::create_dir_all(path)?;
        let lock = if cfg!(windows) { open_lock_file(&path.join(LOCK))? } else { File::open(path)? };
        let refusal = |error| match error {
            TryLockError::WouldBlock => OpenDirectoryError::Locked,
            TryLockError::Error(error) => error.into(),
        };
        lock.try_lock().map_err(refusal)?;
        let mut directory =
            Self { lock_file: None, lock, _data: DataPathGuard::mark(path)?, path: path::absolute(path)?, reconcile };
        if cfg!(unix) {
            directory.lock_file = LockFile::exclusive(&path.join(LOCK)).map_err(refusal)?;
        }
        // Sync the parent on every open, since the process that created the directory may have been killed before
        // syncing it.
        sync_directory(&path.join(".."))?;
        Ok(directory)
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        self.lock_file = None;
        // Unlock explicitly: a child process that is just starting holds a copy of the file descriptor, and would keep
        // the lock.
        let _ = self.lock.unlock();
    }
}

impl LogFileSystem for Directory {
    fn names(&self) -> io::Result<Vec<String>> {
        names(&self.path)
    }

    fn open(&self, name: &str) -> io::Result<Box<dyn LogFileHandle>> {
        let file = File::options().read(true).write(true).open(self.path.join(name))?;
        Ok(Box::new(OpenFile { file, reconcile: self.reconcile }))
    }

    fn read(&self, name: &str, bytes_max: u64) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        File::open(self.path.join(name))?.take(bytes_max).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn create(&self, name: &str, content: &[u8]) -> io::Result<()> {
        let mut file = File::create(self.path.join(name))?;
        file.write_all(content)?;
        file.sync_all()
    }

    fn rename(&self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.path.join(from), self.path.join(to))
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        fs::remove_file(self.path.join(name))
    }

    fn sync(&self) -> io::Result<()> {
        sync_directory(&self.path)
    }
}

pub(crate) fn names(path: &Path) -> io::Result<Vec<String>> {
    fs::read_dir(path)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned())).collect()
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    reconcile: ReconcileFn,
}

impl LogFileHandle for OpenFile {
    fn length(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        self.file.read_exact_at(buffer, offset)
    }

    #[cfg(unix)]
    fn write_at(&self, mut parts: &mut [IoSlice<'_>], offset: u64) -> io::Result<()> {
        if let [part] = parts {
            return self.file.write_all_at(part, offset);
        }
        // A vectored write uses the file cursor, so seek first. That can't disturb concurrent readers, which use
        // positional reads.
        let mut file = &self.file;
        io::Seek::seek(&mut file, io::SeekFrom::Start(offset))?;
        IoSlice::advance_slices(&mut parts, 0);
        while !parts.is_empty() {
            match file.write_vectored(parts) {
                Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
                Ok(bytes) => IoSlice::advance_slices(&mut parts, bytes),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// On Windows, concurrent reads move the file cursor, so each part is written at an explicit offset.
    #[cfg(windows)]
    fn write_at(&self, parts: &mut [IoSlice<'_>], mut offset: u64) -> io::Result<()> {
        for part in parts {
            self.file.write_all_at(part, offset)?;
            offset += part.len() as u64;
        }
        Ok(())
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.file.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn reconcile(&self) -> io::Result<()> {
        (self.reconcile)(&self.file)
    }
}
