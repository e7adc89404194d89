//! `Flatfs`, the public block store type.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::sync::Arc;

use blockraft_blocks::kubo_layout::names::OWNER;
use blockraft_blocks::kubo_layout::sharding::BlockPaths;
use blockraft_blocks::{CidStore, StoreResult};
use bytes::Bytes;
use cid::Cid;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::access::AccessMode;
use crate::directory::{BLOCK_BYTES_MAX, FlatfsDirectory, SyncMode};
use crate::flusher::DirectoryFlusher;
use crate::label;
use crate::layout::at;
use crate::listing::{BlockListing, RAW};
use crate::space::SpaceBudget;
use crate::truncation::is_truncated;

/// A block store in the layout of Kubo's `blocks` directory. Clones share the directory and its lock.
///
/// `get` reads on tokio's blocking pool if it is called within a runtime. At most 128 reads of a store are in that pool,
/// including cancelled ones, so a hanging disk leaves threads for the Raft log. All other calls wait for the disk on the
/// calling thread, and need no runtime. Every error is an [`io::Error`]. A block has at most 64 MiB, and a larger file
/// is an error.
///
/// A put doesn't rewrite a file that already has the block's bytes, unless [a failed write](crate#after-a-failed-flush)
/// can't be ruled out. It fails with [`ErrorKind::StorageFull`] if the volume or a quota is full, or if it would use the
/// [reserve](Self::with_reserve). Earlier blocks of that batch stay, and no partial file does.
#[derive(Clone, Debug)]
pub struct Flatfs {
    shared: Arc<SharedStoreState>,
    reserve: Option<u64>,
}

#[derive(Debug)]
struct SharedStoreState {
    directory: FlatfsDirectory,
    flusher: DirectoryFlusher,
    /// Limits the number of this store's reads that run in tokio's blocking pool at once.
    reads: Arc<Semaphore>,
}

impl Flatfs {
    /// Opens a store, or creates one if the directory is empty or doesn't exist. No block file is read or changed.
    ///
    /// The directory stays locked until the last clone is dropped. In a Kubo repository, so does `repo.lock`, which keeps
    /// Kubo from starting. That file is created if necessary, and stays. Kubo isn't kept out if the file can't be opened
    /// or created, or once other code in this process has opened and closed it, which releases a POSIX lock.
    ///
    /// # Errors
    /// `ResourceBusy` if the directory is already open, or if Kubo is running in its parent directory. `InvalidData` if
    /// the directory has files but no `SHARDING`, or an unknown shard function. `CrossesDevices` if a shard directory is
    /// on another volume or mount. Otherwise the error of the file system, also if the directory or one of its shard
    /// directories isn't writable.
    pub fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), AccessMode::ReadWrite)
    }

    /// Opens an existing store, and never changes its directory. A put or delete that would change it fails with
    /// `PermissionDenied`, which stops a member.
    ///
    /// This doesn't create `repo.lock` either, so it keeps Kubo out only if that file exists. Kubo deletes it when it
    /// exits: run `touch repo.lock` as Kubo's user first. On Windows, it doesn't keep out a store that is opened later.
    ///
    /// # Errors
    /// As [`open`](Self::open), and also if the directory is empty or doesn't exist. Shard directories needn't be
    /// writable, and may be on other volumes.
    pub fn open_read_only(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::open_with(path.as_ref(), AccessMode::ReadOnly)
    }

    fn open_with(path: &Path, access: AccessMode) -> io::Result<Self> {
        FlatfsDirectory::open(path, access).map(Self::new).map_err(|error| at(path, &error))
    }

    pub(crate) fn new(directory: FlatfsDirectory) -> Self {
        let flusher = DirectoryFlusher::new(&directory);
        let reads = Arc::new(Semaphore::new(POOLED_READS_MAX));
        Self { shared: Arc::new(SharedStoreState { directory, flusher, reads }), reserve: None }
    }

    #[cfg(test)]
    pub(crate) fn directory(&self) -> &FlatfsDirectory {
        &self.shared.directory
    }

    #[cfg(all(test, target_os = "linux"))]
    pub(crate) fn unsynced_files(&self) -> usize {
        self.shared.flusher.unsynced_files()
    }

    #[cfg(test)]
    pub(crate) fn handles(&self) -> usize {
        Arc::strong_count(&self.shared)
    }

    /// Sets the free space that puts through this handle and its later clones must leave on the volume.
    ///
    /// A member needs space for its Raft log and the replicated block list even to delete blocks, and they are often on
    /// the same volume. The default is 2 GiB, or a quarter of the volume if that is less, so that a small volume can
    /// still hold blocks. Unless `bytes` is 0, puts also leave 1,024 inodes, or a quarter of all if that is less.
    ///
    /// Free space is measured once per batch, so concurrent batches and new shard directories can use a little of the
    /// reserve. Replacing a damaged file and writing the store's label may use it too.
    #[must_use]
    pub const fn with_reserve(mut self, bytes: u64) -> Self {
        self.reserve = Some(bytes);
        self
    }

    /// Lists all blocks as raw version 1 CIDs, as `ipfs refs local` does, in no particular order and in constant memory.
    ///
    /// The iterator waits for the disk. Blocks that are put or deleted meanwhile may or may not be listed. It skips names
    /// that begin with a dot, `lost+found`, and files without the extension `.data`. It lists
    /// [truncated files](crate#durability), although `has` and `get` treat them as absent.
    ///
    /// # Errors
    /// An item is an error if a shard directory or a block's file can't be read, or if a `.data` file isn't named after a
    /// multihash or is in the wrong directory. The message names the file, and the iterator continues with the others.
    pub fn cids(&self) -> impl Iterator<Item = io::Result<Cid>> + Send + use<> {
        BlockListing::new(self.shared.directory.path.clone(), self.shared.directory.sharding)
    }

    /// The CID under which [`cids`](Self::cids) lists a block: version 1, the raw codec and the same multihash.
    #[must_use]
    pub fn key(cid: &Cid) -> Cid {
        Cid::new_v1(RAW, *cid.hash())
    }

    /// Runs an operation on a block's file, and adds the file's path to any error.
    fn on_file<T>(
        &self,
        cid: &Cid,
        call: impl FnOnce(&FlatfsDirectory, &BlockPaths) -> io::Result<T>,
    ) -> StoreResult<T> {
        let directory = &self.shared.directory;
        let paths = directory.sharding.block_paths(cid);
        call(directory, &paths).map_err(|error| at(&directory.path.join(&paths.file), &error).into())
    }

    fn read(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        let bytes = self.on_file(cid, FlatfsDirectory::read)?.map(|content| Bytes::from(content.bytes));
        Ok(bytes.filter(|bytes| !is_truncated(cid, bytes.len() as u64)))
    }

    fn put(&self, paths: &BlockPaths, bytes: &[u8], space: &mut SpaceBudget) -> io::Result<()> {
        let directory = &self.shared.directory;
        let length = bytes.len() as u64;
        if length > BLOCK_BYTES_MAX {
            return Err(io::Error::new(
                ErrorKind::InvalidInput,
                format!("a block of {length} bytes exceeds the block size limit"),
            ));
        }
        let mut durability = SyncMode::AtFlush;
        if directory.length(paths)? != Some(length) {
            space.take(length)?;
        } else if let Ok(Some(stored)) = directory.read(paths)
            // Compare the contents, not just the length, because a put must also repair a damaged block.
            && stored.bytes == bytes
        {
            if !stored.is_suspect || directory.access == AccessMode::ReadOnly {
                // The file already has the right bytes, but register it for the next flush anyway: a concurrent put may
                // have just written it without registering it yet.
                return self.shared.flusher.note(directory, paths);
            }
            durability = SyncMode::BeforeRename;
        }
        match directory.write(paths, bytes, durability).map_err(quota_as_full) {
            // The existing file has the right bytes, but they may not be on the disk, and there is no space for a
            // second copy. Rewrite the file in place: a member must be able to replay its log on a full volume.
            Err(error) if error.kind() == ErrorKind::StorageFull && durability == SyncMode::BeforeRename => {
                directory.rewrite_in_place(paths, bytes).map_err(quota_as_full)?;
            }
            written => written?,
        }
        self.shared.flusher.note(directory, paths)
    }
}

fn quota_as_full(error: io::Error) -> io::Error {
    match error.kind() {
        ErrorKind::QuotaExceeded => io::Error::new(ErrorKind::StorageFull, error),
        _ => error,
    }
}

impl CidStore for Flatfs {
    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        let mut space = SpaceBudget::new(self.shared.directory.root.volume()?, self.reserve);
        blocks.iter().try_for_each(|(cid, bytes)| self.on_file(cid, |_, paths| self.put(paths, bytes, &mut space)))
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        if let Ok(runtime) = Handle::try_current()
            && let Ok(permit) = Arc::clone(&self.shared.reads).acquire_owned().await
        {
            let store = self.clone();
            let cid = *cid;
            // Move the permit into the closure: the blocking read continues if this future is dropped, and must count
            // against the limit on concurrent reads until it ends.
            let read = move || {
                let _permit = permit;
                store.read(&cid)
            };
            // If the task is cancelled because the runtime is shutting down, don't report that as a read error: fall
            // back to reading on this thread.
            if let Ok(result) = runtime.spawn_blocking(read).await {
                return result;
            }
        }
        self.read(cid)
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        Ok(self.on_file(cid, FlatfsDirectory::length)?.is_some_and(|length| !is_truncated(cid, length)))
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        let delete = |directory: &FlatfsDirectory, paths: &BlockPaths| {
            directory.delete(paths).and_then(|()| self.shared.flusher.note(directory, paths))
        };
        cids.iter().try_for_each(|cid| self.on_file(cid, delete))
    }

    async fn flush(&self) -> StoreResult<()> {
        let SharedStoreState { directory, flusher, .. } = &*self.shared;
        flusher.flush(directory).map_err(|error| at(&directory.path, &error).into())
    }

    async fn has_any(&self) -> Option<bool> {
        self.cids().next().transpose().ok().map(|first| first.is_some())
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        let directory = &self.shared.directory;
        label::read(directory).map_err(|error| at(&directory.path.join(OWNER), &error).into())
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        let SharedStoreState { directory, flusher, .. } = &*self.shared;
        if directory.access == AccessMode::ReadOnly {
            return Ok(());
        }
        let written = label::write(directory, label).and_then(|()| flusher.flush_root(directory));
        written.map_err(|error| at(&directory.path.join(OWNER), &quota_as_full(error)).into())
    }
}

/// The maximum number of a store's reads in tokio's blocking pool: a quarter of the pool's default thread limit.
const POOLED_READS_MAX: usize = 128;
