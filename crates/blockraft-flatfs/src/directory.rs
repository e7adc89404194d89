//! The locked directory, and the system calls for one block.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{self, Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use rustix::fs::{AtFlags, FileType, Mode, OFlags, Stat, mkdirat, openat, renameat, statat, unlinkat};
use rustix::io::Errno;
use rustix::process::{FlockType, fcntl_getlk};

use crate::sharding::{DEFAULT_SHARDING, Place, Sharding};

#[derive(Debug)]
pub(crate) struct Directory {
    pub(crate) path: PathBuf,
    /// Holds the lock. `syncfs` reports the write errors since it was opened.
    pub(crate) handle: File,
    pub(crate) sharding: Sharding,
    access: Access,
    was_changed: AtomicBool,
    temporary_files: AtomicU64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Access {
    ReadOnly,
    ReadWrite,
}

impl Directory {
    pub(crate) fn open(path: &Path, access: Access) -> io::Result<Self> {
        let path = path::absolute(path)?;
        if access == Access::ReadWrite {
            fs::create_dir_all(&path)?;
        }
        let handle = File::open(&path)?;
        handle.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => {
                io::Error::new(ErrorKind::ResourceBusy, "the directory is already open, in this or another process")
            }
            TryLockError::Error(error) => error,
        })?;
        let sharding = prepare(&path, &handle, access).inspect_err(|_| drop(handle.unlock()))?;
        Ok(Self {
            path,
            handle,
            sharding,
            access,
            was_changed: AtomicBool::new(false),
            temporary_files: AtomicU64::new(0),
        })
    }

    /// The length of a block's file, if there is one.
    pub(crate) fn length(&self, place: &Place) -> io::Result<Option<u64>> {
        found(statat(&self.handle, &place.file, AtFlags::empty()))?.as_ref().map(file_length).transpose()
    }

    pub(crate) fn read(&self, place: &Place) -> io::Result<Option<Vec<u8>>> {
        // Without `NONBLOCK`, a named pipe in place of the file would block the call.
        let open = |flags| openat(&self.handle, &place.file, flags | OFlags::CLOEXEC | OFlags::NONBLOCK, Mode::empty());
        // Only a file's owner may skip the update of its access time.
        let file = open(OFlags::RDONLY | NO_ACCESS_TIME)
            .or_else(|error| if error == Errno::PERM { open(OFlags::RDONLY) } else { Err(error) });
        let Some(file) = found(file)? else { return Ok(None) };
        let length = file_length(&rustix::fs::fstat(&file)?)?;
        if BLOCK_BYTES_MAX < length {
            return Err(io::Error::new(ErrorKind::InvalidData, format!("{length} bytes are too many for a block")));
        }
        let mut bytes = vec![0; length as usize];
        File::from(file).read_exact(&mut bytes)?;
        Ok(Some(bytes))
    }

    /// Replaces a block's file atomically, without a sync.
    pub(crate) fn write(&self, place: &Place, bytes: &[u8]) -> io::Result<()> {
        self.announce_change()?;
        let temporary = format!("{TEMPORARY}/{}", self.temporary_files.fetch_add(1, Ordering::Relaxed));
        let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
        let file = self.within(TEMPORARY, || openat(&self.handle, &temporary, flags, Mode::from_raw_mode(0o666)))?;
        let written = File::from(file).write_all(bytes);
        written
            .and_then(|()| self.within(&place.shard, || renameat(&self.handle, &temporary, &self.handle, &place.file)))
            // If this fails too, the next open deletes the file.
            .inspect_err(|_| drop(self.unlink(&temporary)))
    }

    pub(crate) fn delete(&self, place: &Place) -> io::Result<()> {
        self.announce_change()?;
        self.unlink(&place.file)
    }

    /// Kubo trusts its cached size without a check, and computes the size again if the file is missing.
    fn announce_change(&self) -> io::Result<()> {
        if self.access == Access::ReadOnly {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "the store was opened read-only"));
        }
        if !self.was_changed.load(Ordering::Acquire) {
            self.unlink(DISK_USAGE)?;
            self.was_changed.store(true, Ordering::Release);
        }
        Ok(())
    }

    fn unlink(&self, file: &str) -> io::Result<()> {
        found(unlinkat(&self.handle, file, AtFlags::empty())).map(drop)
    }

    /// Makes a call that needs `subdirectory`, and creates that only if the call doesn't find it.
    fn within<T>(&self, subdirectory: &str, call: impl Fn() -> Result<T, Errno>) -> io::Result<T> {
        if let Some(value) = found(call())? {
            return Ok(value);
        }
        match mkdirat(&self.handle, subdirectory, Mode::from_raw_mode(0o755)) {
            Ok(()) | Err(Errno::EXIST) => Ok(call()?),
            Err(error) => Err(error.into()),
        }
    }
}

impl Drop for Directory {
    fn drop(&mut self) {
        // A child process that is just starting holds a copy of the file, and would keep the lock.
        let _ = self.handle.unlock();
    }
}

/// Reads or creates `SHARDING`, and deletes temporary files. An existing store needs no free space for this.
fn prepare(path: &Path, handle: &File, access: Access) -> io::Result<Sharding> {
    // The two parents differ if `path` is a symbolic link.
    if path.parent().is_some_and(is_used_by_kubo) || is_used_by_kubo(&path.join("..")) {
        return Err(io::Error::new(ErrorKind::ResourceBusy, "Kubo holds `repo.lock`: stop its daemon first"));
    }
    if !path.join(SHARDING).try_exists()? {
        if access == Access::ReadOnly {
            let text = "the directory has no SHARDING file: use the `blocks` directory of a Kubo repository";
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
        create(path, handle)?;
    }
    let mut text = Vec::new();
    File::open(path.join(SHARDING))?.take(SHARDING_BYTES_MAX).read_to_end(&mut text)?;
    let text = String::from_utf8_lossy(&text);
    let sharding = Sharding::parse(&text).ok_or_else(|| {
        let text = format!("SHARDING contains {:?}, which is not prefix/N, suffix/N or next-to-last/N", text.trim());
        io::Error::new(ErrorKind::InvalidData, text)
    })?;
    if access == Access::ReadOnly {
        return Ok(sharding);
    }
    match fs::remove_dir_all(path.join(TEMPORARY)) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(sharding),
    }
}

/// Kubo holds a POSIX lock on the file. The file alone proves nothing, since a crash leaves it behind.
fn is_used_by_kubo(repository: &Path) -> bool {
    File::open(repository.join("repo.lock"))
        .is_ok_and(|file| matches!(fcntl_getlk(file, &FlockType::WriteLock.into()), Ok(Some(_))))
}

/// Accepts an empty directory, and the remains of an interrupted creation.
fn create(path: &Path, handle: &File) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        if !matches!(entry?.file_name().to_str(), Some(LOST_AND_FOUND | UNFINISHED)) {
            let text = "the directory is not empty and has no SHARDING file: use an empty directory, or the `blocks` \
                        directory of a Kubo repository";
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
    }
    let mut file = File::create(path.join(UNFINISHED))?;
    file.write_all(DEFAULT_SHARDING.as_bytes())?;
    file.sync_all()?;
    fs::rename(path.join(UNFINISHED), path.join(SHARDING))?;
    handle.sync_all()
}

/// Only `ENOENT` means that a file is absent.
fn found<T>(result: Result<T, Errno>) -> io::Result<Option<T>> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(Errno::NOENT) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

fn file_length(stat: &Stat) -> io::Result<u64> {
    if FileType::from_raw_mode(stat.st_mode) != FileType::RegularFile {
        return Err(io::Error::new(ErrorKind::InvalidData, "not a regular file"));
    }
    Ok(stat.st_size.unsigned_abs())
}

/// Adds the path to an error's message.
pub(crate) fn at(path: &Path, error: &io::Error) -> io::Error {
    io::Error::new(error.kind(), format!("{}: {error}", path.display()))
}

/// The largest block of any blockraft store. Kubo exchanges blocks of up to 2 MiB.
pub(crate) const BLOCK_BYTES_MAX: u64 = 64 << 20;
pub(crate) const TEMPORARY: &str = ".temp";
pub(crate) const LOST_AND_FOUND: &str = "lost+found";
const SHARDING: &str = "SHARDING";
const UNFINISHED: &str = "SHARDING.new";
pub(crate) const DISK_USAGE: &str = "diskUsage.cache";
const SHARDING_BYTES_MAX: u64 = 256;
#[cfg(target_os = "linux")]
const NO_ACCESS_TIME: OFlags = OFlags::NOATIME;
#[cfg(not(target_os = "linux"))]
const NO_ACCESS_TIME: OFlags = OFlags::empty();
