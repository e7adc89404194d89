//! The locked directory of a table in the file system.

use std::fmt;
use std::fs::{self, File, TryLockError};
use std::io::{self, Write};
use std::path::{self, Path, PathBuf};
use std::sync::Arc;

use blockraft_platform::{
    DataPathGuard, FileExt, LockFile, VolumeSpace, are_too_many_open, sync_directory, sync_with_ancestors,
};
use blockraft_table::TableDiskSpace;
use parking_lot::Mutex;

use crate::cache::Cache;
use crate::storage::{FileName, Storage};

pub(crate) struct LockedDirectory {
    path: PathBuf,
    open_files: Mutex<Cache<FileName, Arc<File>>>,
    _data: DataPathGuard,
    _lock: LockFile,
}

impl LockedDirectory {
    /// Locks a directory that exists.
    pub(crate) fn open(path: &Path, open_files_max: usize) -> io::Result<Self> {
        let path = path::absolute(path)?;
        let lock = match LockFile::exclusive(&path.join("lock")) {
            Ok(Some(lock)) => lock,
            Ok(None) => return Err(io::Error::other("can't create the lock file: the volume is full or read-only")),
            Err(TryLockError::WouldBlock) => {
                let text = "the table is already open, in this or another process";
                return Err(io::Error::new(io::ErrorKind::ResourceBusy, text));
            }
            Err(TryLockError::Error(error)) => return Err(error),
        };
        // The process that created the directories may have been killed before it synced them.
        sync_with_ancestors(&path)?;
        let open_files = Mutex::new(Cache::new(open_files_max, |_| 1));
        Ok(Self { _data: DataPathGuard::mark(&path)?, path, open_files, _lock: lock })
    }

    fn path_of(&self, name: FileName) -> PathBuf {
        self.path.join(name.to_string())
    }

    /// Runs `open`, which opens a file. While too many files are open, closes a cached one and retries.
    fn open_evicting<T>(&self, open: impl Fn() -> io::Result<T>) -> io::Result<T> {
        loop {
            let opened = open();
            if !opened.as_ref().is_err_and(are_too_many_open) || !self.open_files.lock().evict() {
                return opened;
            }
        }
    }
}

impl Storage for LockedDirectory {
    fn list(&self) -> io::Result<Vec<FileName>> {
        list_files(&self.path)
    }

    fn create(&self, name: FileName, bytes: &[u8]) -> io::Result<()> {
        let create = || File::options().read(true).write(true).create(true).truncate(true).open(self.path_of(name));
        let mut file = self.open_evicting(create)?;
        file.write_all(bytes)?;
        file.sync_all()?;
        // Keep the file open, so that the table has a descriptor when the process reaches its limit.
        if matches!(name, FileName::Sorted(_)) {
            self.open_files.lock().insert(name, Arc::new(file));
        }
        Ok(())
    }

    fn read(&self, name: FileName) -> io::Result<Vec<u8>> {
        fs::read(self.path_of(name))
    }

    fn read_exact_at(&self, name: FileName, buffer: &mut [u8], offset: u64) -> io::Result<()> {
        let cached = self.open_files.lock().get(name);
        if let Some(file) = cached {
            return file.read_exact_at(buffer, offset);
        }
        let file = Arc::new(self.open_evicting(|| File::open(self.path_of(name)))?);
        self.open_files.lock().insert(name, Arc::clone(&file));
        file.read_exact_at(buffer, offset)
    }

    fn rename(&self, from: FileName, to: FileName) -> io::Result<()> {
        fs::rename(self.path_of(from), self.path_of(to))
    }

    fn remove(&self, name: FileName) -> io::Result<()> {
        // Close the file first: an open file keeps its space, and on Windows may keep its name.
        self.open_files.lock().remove(name);
        fs::remove_file(self.path_of(name))
    }

    fn sync(&self) -> io::Result<()> {
        self.open_evicting(|| sync_directory(&self.path))
    }

    fn space(&self) -> Option<TableDiskSpace> {
        let volume = VolumeSpace::at(&self.path).ok().filter(|volume| volume.bytes != 0)?;
        let mut space = TableDiskSpace::default();
        space.volume_bytes = volume.bytes;
        space.free_bytes = volume.free_bytes;
        Some(space)
    }
}

impl fmt::Debug for LockedDirectory {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.path.fmt(f)
    }
}

/// The files of a table in `directory`.
pub(crate) fn list_files(directory: &Path) -> io::Result<Vec<FileName>> {
    let names = fs::read_dir(directory)?.map(|entry| Ok(entry?.file_name().to_str().and_then(FileName::parse)));
    names.filter_map(Result::transpose).collect()
}
