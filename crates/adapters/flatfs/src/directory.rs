//! Opens and locks the store's directory, and reads, writes and deletes individual block files.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{self, Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use blockraft_blocks::kubo_layout::names::{LOST_AND_FOUND, SHARDING};
use blockraft_blocks::kubo_layout::sharding::{self, BlockPaths, DEFAULT_SHARDING, ShardingScheme};
use blockraft_platform::{DataPathGuard, LockFile, durable_file};

use crate::access::AccessMode;
use crate::file_system::FileSystem;
use crate::layout::{TEMPORARY, check_writable, spans_volumes};
use crate::page_cache::PageCache;
use crate::repo_lock::RepoLock;
use crate::root::RootDirectory;

#[derive(Debug)]
pub(crate) struct FlatfsDirectory {
    pub(crate) path: PathBuf,
    /// The lock file for network file systems. It is dropped before `root`, so that the next process to lock `root`
    /// finds this lock released too.
    _lock_file: Option<LockFile>,
    _data: DataPathGuard,
    pub(crate) root: RootDirectory,
    pub(crate) sharding: ShardingScheme,
    pub(crate) access: AccessMode,
    pub(crate) file_system: FileSystem,
    pub(crate) page_cache: PageCache,
    _repo_locks: Vec<RepoLock>,
    was_changed: AtomicBool,
    temporary_files: AtomicU64,
}

/// The content of a block's file.
#[derive(Debug)]
pub(crate) struct BlockFileContent {
    pub(crate) bytes: Vec<u8>,
    /// Whether the bytes may not be on disk, because they may come from a cache that kept them after a failed write.
    pub(crate) is_suspect: bool,
}

/// The point at which a newly written file is synced to disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SyncMode {
    AtFlush,
    /// Sync the temporary file before renaming it. Used to replace a file that may already be durable, so that a power
    /// cut can't corrupt it.
    BeforeRename,
}

impl FlatfsDirectory {
    pub(crate) fn open(path: &Path, access: AccessMode) -> io::Result<Self> {
        let path = path::absolute(path)?;
        if access == AccessMode::ReadWrite {
            fs::create_dir_all(&path)?;
        }
        let root = RootDirectory::lock(&path, access).map_err(not_locked)?;
        let repo_locks = lock_repositories(&path, access)?;
        let sharding = read_sharding(&path, access)?;
        // Create the lock file only after `SHARDING` was checked, because a directory that isn't a store must stay
        // unchanged.
        let lock_file = lock_other_machines_out(&path, access).map_err(not_locked)?;
        if access == AccessMode::ReadWrite {
            found(fs::remove_dir_all(path.join(TEMPORARY)))?;
        }
        let file_system = examine(&path, &root, sharding, access)?;
        Ok(Self {
            _lock_file: lock_file,
            _data: DataPathGuard::mark(&path)?,
            path,
            root,
            sharding,
            access,
            file_system,
            page_cache: PageCache::new(),
            _repo_locks: repo_locks,
            was_changed: AtomicBool::new(false),
            temporary_files: AtomicU64::new(0),
        })
    }

    /// The length of a block's file, if there is one.
    pub(crate) fn length(&self, paths: &BlockPaths) -> io::Result<Option<u64>> {
        found(self.root.length(&paths.file))?.map(|length| length.ok_or_else(not_a_file)).transpose()
    }

    pub(crate) fn read(&self, paths: &BlockPaths) -> io::Result<Option<BlockFileContent>> {
        let Some(mut file) = found(self.root.open_to_read(&paths.file))? else { return Ok(None) };
        let metadata = file.metadata()?;
        if !metadata.is_file() {
            return Err(not_a_file());
        }
        let length = metadata.len();
        if length > BLOCK_BYTES_MAX {
            return Err(io::Error::new(
                ErrorKind::InvalidData,
                format!("a block of {length} bytes exceeds the block size limit"),
            ));
        }
        let mut is_suspect = self.page_cache.is_inherited(metadata.modified()?);
        if is_suspect && self.page_cache.evict_once(paths, &file) {
            // The file predates this open, so its cached pages might have hidden a failed write. Now that they are
            // evicted, a local file system reads from the disk. Other file systems may have a second cache below the
            // kernel's, so there the file stays suspect.
            is_suspect = self.file_system == FileSystem::Other;
        }
        let mut bytes = vec![0; length as usize];
        file.read_exact(&mut bytes)?;
        Ok(Some(BlockFileContent { bytes, is_suspect }))
    }

    /// Overwrites a block's file in place with the `bytes` that it already contains, and syncs it. This needs no free
    /// space, except on a copy-on-write file system.
    pub(crate) fn rewrite_in_place(&self, paths: &BlockPaths, bytes: &[u8]) -> io::Result<()> {
        let mut file = self.root.open_to_write(&paths.file)?;
        file.write_all(bytes)?;
        file.sync_all()
    }

    /// Replaces a block's file atomically.
    pub(crate) fn write(&self, paths: &BlockPaths, bytes: &[u8], durability: SyncMode) -> io::Result<()> {
        self.announce_change()?;
        self.replace(&paths.shard, &paths.file, bytes, durability)
    }

    /// Replaces a file atomically, and creates its `parent` if necessary. Both paths are relative to the store.
    pub(crate) fn replace(&self, parent: &str, path: &str, bytes: &[u8], durability: SyncMode) -> io::Result<()> {
        let temporary = format!("{TEMPORARY}/{}", self.temporary_files.fetch_add(1, Ordering::Relaxed));
        let file = self.within(TEMPORARY, || self.root.create_new(&temporary))?;
        fill(file, bytes, durability)
            .and_then(|()| self.within(parent, || self.root.rename(&temporary, path)))
            // On failure, delete the temporary file. If that fails too, it is deleted when the store is next opened.
            .inspect_err(|_| drop(self.unlink(&temporary)))
    }

    pub(crate) fn delete(&self, paths: &BlockPaths) -> io::Result<()> {
        self.announce_change()?;
        self.unlink(&paths.file)
    }

    /// Prepares for a put or delete: fails if the store is read-only, and deletes Kubo's `diskUsage.cache` before the
    /// first change. Kubo would trust the stale size in that file, but recomputes the size if the file is missing.
    fn announce_change(&self) -> io::Result<()> {
        if self.access == AccessMode::ReadOnly {
            return Err(io::Error::new(ErrorKind::PermissionDenied, "the store was opened read-only"));
        }
        if !self.was_changed.load(Ordering::Acquire) {
            self.unlink(DISK_USAGE)?;
            self.was_changed.store(true, Ordering::Release);
        }
        Ok(())
    }

    fn unlink(&self, file: &str) -> io::Result<()> {
        found(self.root.remove(file)).map(drop)
    }

    /// Runs `call`, which needs `subdirectory`. If the subdirectory is missing, creates it and retries.
    fn within<T>(&self, subdirectory: &str, call: impl Fn() -> io::Result<T>) -> io::Result<T> {
        if let Some(value) = found(call())? {
            return Ok(value);
        }
        match self.root.create_directory(subdirectory) {
            Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
            _ => call(),
        }
    }
}

fn fill(mut file: File, bytes: &[u8], durability: SyncMode) -> io::Result<()> {
    file.write_all(bytes)?;
    match durability {
        SyncMode::AtFlush => Ok(()),
        SyncMode::BeforeRename => file.sync_all(),
    }
}

/// Locks the store's lock file, which also excludes other machines on NFS. Returns `None` on Windows, where
/// [`RootDirectory`] has locked that file already.
fn lock_other_machines_out(path: &Path, access: AccessMode) -> Result<Option<LockFile>, TryLockError> {
    match (RootDirectory::LOCK_FILE, access) {
        (Some(_), _) => Ok(None),
        (None, AccessMode::ReadWrite) => LockFile::exclusive(&path.join(LOCK)),
        (None, AccessMode::ReadOnly) => LockFile::shared(&path.join(LOCK)),
    }
}

fn not_locked(error: TryLockError) -> io::Error {
    match error {
        TryLockError::WouldBlock => {
            io::Error::new(ErrorKind::ResourceBusy, "the directory is already open, in this or another process")
        }
        TryLockError::Error(error) => error,
    }
}

fn lock_repositories(path: &Path, access: AccessMode) -> io::Result<Vec<RepoLock>> {
    // Look for Kubo's `repo.lock` in both the lexical parent and `path/..`, which differ if `path` is a symbolic link.
    let parents = path.parent().map(Path::to_owned).into_iter().chain([path.join("..")]);
    parents.filter_map(|parent| RepoLock::acquire(&parent, access).transpose()).collect()
}

/// Reads or creates `SHARDING`. An existing store needs no free space for this.
fn read_sharding(path: &Path, access: AccessMode) -> io::Result<ShardingScheme> {
    if !path.join(SHARDING).try_exists()? {
        if access == AccessMode::ReadOnly {
            let text = "the directory has no SHARDING file: use the `blocks` directory of a Kubo repository";
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
        create(path)?;
    }
    let text = sharding::read(path)?;
    let text = String::from_utf8_lossy(&text);
    ShardingScheme::parse(&text).ok_or_else(|| {
        let text = format!("SHARDING contains {:?}, which is not prefix/N, suffix/N or next-to-last/N", text.trim());
        io::Error::new(ErrorKind::InvalidData, text)
    })
}

/// Refuses a store in which a write or a flush would fail, and determines how to flush it.
fn examine(path: &Path, root: &RootDirectory, sharding: ShardingScheme, access: AccessMode) -> io::Result<FileSystem> {
    let file_system = FileSystem::of(root)?;
    if access == AccessMode::ReadOnly {
        // `syncfs` covers only one volume, so a store whose shards span several volumes must use `fsync` instead.
        return Ok(if spans_volumes(path, sharding)? { FileSystem::Other } else { file_system });
    }
    check_writable(path, sharding)?;
    if file_system == FileSystem::Other {
        let explain = |error: io::Error| io::Error::new(error.kind(), format!("can't sync the directory: {error}"));
        root.sync().map_err(explain)?;
    }
    Ok(file_system)
}

/// Initializes a new store by writing `SHARDING`. Fails unless the directory is empty, apart from `lost+found` and the
/// leftovers of an interrupted initialization.
fn create(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if ![LOST_AND_FOUND, UNFINISHED, LOCK].into_iter().any(|allowed| name == allowed) {
            let text = "the directory is not empty and has no SHARDING file: use an empty directory, or the `blocks` \
                        directory of a Kubo repository";
            return Err(io::Error::new(ErrorKind::InvalidData, text));
        }
    }
    durable_file::replace_with(&path.join(SHARDING), DEFAULT_SHARDING.as_bytes(), &path.join(UNFINISHED), File::create)
}

/// Converts `NotFound` to `None`. No other error means that a file is absent.
pub(crate) fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        result => result.map(Some),
    }
}

pub(crate) fn not_a_file() -> io::Error {
    io::Error::new(ErrorKind::InvalidData, "not a regular file")
}

/// The maximum block size in any blockraft store. For comparison, Kubo exchanges blocks of up to 2 MiB.
pub(crate) const BLOCK_BYTES_MAX: u64 = 64 << 20;
/// The name of the store's lock file. It is never mistaken for a block: our listings skip hidden files, and Kubo skips
/// all files outside the shard directories.
const LOCK: &str = ".lock";
const UNFINISHED: &str = "SHARDING.new";
const DISK_USAGE: &str = "diskUsage.cache";
