//! A sorted file: immutable blocks of entries, followed by their index. Recent batches have the same form in memory.
//!
//! The index has the checksum of each block, and the manifest has that of the index. So no length is used before it is
//! verified, and a block or file in the wrong place counts as damage.

use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use xxhash_rust::xxh3::xxh3_64;

use crate::block::BlockBuilder;
use crate::cache::Cache;
use crate::encoding::damaged;
use crate::filter::{BloomFilter, KeyHash};
use crate::index::{BlockIndex, FileIndex};
use crate::keys::{lower_bound, separator, upper_bound};
use crate::storage::{FileName, Storage};

pub(crate) struct SortedFile {
    pub(crate) index: FileIndex,
    blocks: FileBlocks,
}

impl SortedFile {
    pub(crate) fn open(store: &Arc<FileStore>, description: FileDescription) -> io::Result<Self> {
        let name = FileName::Sorted(description.id);
        let bytes = store.read(name, description.index_offset, description.index_bytes, description.index_checksum)?;
        let index = FileIndex::decode(&bytes).ok_or_else(|| damaged(format_args!("{name} has a malformed index")))?;
        let file = DiskFile { store: Arc::clone(store), description, is_needed: AtomicBool::new(true) };
        Ok(Self { index, blocks: FileBlocks::Disk(file) })
    }

    pub(crate) fn block(&self, number: usize, caching: Caching) -> io::Result<Bytes> {
        let position = self.index.blocks.position(number);
        let file = match &self.blocks {
            FileBlocks::Memory(bytes) => return Ok(bytes.slice(position)),
            FileBlocks::Disk(file) => file,
        };
        let id = file.description.id;
        let checksum = self.index.blocks.checksum(number);
        let read = || file.store.read(FileName::Sorted(id), position.start, position.len(), checksum);
        if caching == Caching::Bypass {
            return read();
        }
        if let Some(block) = file.store.blocks.lock().get((id, number)) {
            return Ok(block);
        }
        read().inspect(|block| file.store.blocks.lock().insert((id, number), block.clone()))
    }

    /// `None` for a file in memory.
    pub(crate) const fn on_disk(&self) -> Option<&DiskFile> {
        match &self.blocks {
            FileBlocks::Memory(_) => None,
            FileBlocks::Disk(file) => Some(file),
        }
    }
}

enum FileBlocks {
    Memory(Bytes),
    Disk(DiskFile),
}

/// Whether a read uses the block cache. Merges don't, since they read each block once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Caching {
    Use,
    Bypass,
}

/// A file on disk. Unless a manifest needs it, it is deleted when its last reader drops it.
pub(crate) struct DiskFile {
    store: Arc<FileStore>,
    pub(crate) description: FileDescription,
    is_needed: AtomicBool,
}

impl DiskFile {
    pub(crate) fn keep(&self) {
        self.is_needed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn delete_on_drop(&self) {
        self.is_needed.store(false, Ordering::Relaxed);
    }
}

impl Drop for DiskFile {
    fn drop(&mut self) {
        if !*self.is_needed.get_mut() {
            // If this fails, the next opening deletes the file.
            let _ = self.store.storage.remove(FileName::Sorted(self.description.id));
        }
    }
}

/// What the manifest records about a file.
#[derive(Clone, Copy)]
pub(crate) struct FileDescription {
    pub(crate) id: u64,
    pub(crate) index_offset: usize,
    pub(crate) index_bytes: usize,
    pub(crate) index_checksum: u64,
}

/// The directory and the block cache that all files of a table share.
pub(crate) struct FileStore {
    pub(crate) storage: Arc<dyn Storage>,
    /// Verified blocks, by file id and block number.
    blocks: Mutex<Cache<(u64, usize), Bytes>>,
}

impl FileStore {
    pub(crate) fn new(storage: Arc<dyn Storage>, cache_bytes: usize) -> Self {
        Self { storage, blocks: Mutex::new(Cache::new(cache_bytes, |block| block.len() + CACHE_ENTRY_BYTES)) }
    }

    fn read(&self, name: FileName, offset: usize, length: usize, checksum: u64) -> io::Result<Bytes> {
        let mut bytes = vec![0; length];
        self.storage.read_exact_at(name, &mut bytes, offset as u64).map_err(|error| match error.kind() {
            ErrorKind::NotFound => damaged(format_args!("{name} is missing")),
            ErrorKind::UnexpectedEof => damaged(format_args!("{name} is truncated")),
            _ => error,
        })?;
        if xxh3_64(&bytes) != checksum {
            return Err(damaged(format_args!("{name} has a wrong checksum at offset {offset}")));
        }
        Ok(bytes.into())
    }
}

/// Builds a sorted file in memory.
pub(crate) struct FileBuilder {
    bytes: Vec<u8>,
    block: BlockBuilder,
    block_bound: Vec<u8>,
    blocks: BlockIndex,
    hashes: Vec<KeyHash>,
    tombstones: usize,
    first: Bytes,
    last_key: Vec<u8>,
}

impl FileBuilder {
    pub(crate) fn with_capacity(bytes: usize) -> Self {
        Self {
            bytes: Vec::with_capacity(bytes),
            block: BlockBuilder::starting_at(0),
            block_bound: Vec::new(),
            blocks: BlockIndex::default(),
            hashes: Vec::new(),
            tombstones: 0,
            first: Bytes::new(),
            last_key: Vec::new(),
        }
    }

    /// Adds an entry, whose key must be greater than all earlier ones. `None` is a tombstone.
    pub(crate) fn add(&mut self, key: &[u8], value: Option<&[u8]>) {
        if self.hashes.is_empty() {
            self.first = lower_bound(key);
        }
        if !self.block.has_capacity(&self.bytes, key, value) {
            self.finish_block();
            separator(&self.last_key, key).clone_into(&mut self.block_bound);
        }
        self.block.add(&mut self.bytes, &self.last_key, key, value);
        self.hashes.push(KeyHash::of(key));
        self.tombstones += usize::from(value.is_none());
        key.clone_into(&mut self.last_key);
    }

    pub(crate) const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    /// `None` if there is no entry.
    pub(crate) fn finish(mut self) -> Option<BuiltFile> {
        if self.hashes.is_empty() {
            return None;
        }
        self.finish_block();
        self.blocks.shrink_to_fit();
        let filter = BloomFilter::of(&self.hashes);
        let index = FileIndex { entries: self.hashes.len(), tombstones: self.tombstones, blocks: self.blocks, filter };
        Some(BuiltFile { bytes: self.bytes, index, first: self.first, end: upper_bound(&self.last_key) })
    }

    fn finish_block(&mut self) {
        let position = self.block.finish(&mut self.bytes);
        self.blocks.push(&self.block_bound, position.end, xxh3_64(&self.bytes[position]));
    }
}

/// A finished file, whose keys are all in `first..end`.
pub(crate) struct BuiltFile {
    bytes: Vec<u8>,
    index: FileIndex,
    pub(crate) first: Bytes,
    pub(crate) end: Bytes,
}

impl BuiltFile {
    pub(crate) const fn bytes(&self) -> usize {
        self.bytes.len()
    }

    pub(crate) fn keep_in_memory(self) -> SortedFile {
        SortedFile { index: self.index, blocks: FileBlocks::Memory(self.bytes.into_boxed_slice().into()) }
    }

    /// Writes and syncs the file. It is deleted again, also after an error, unless [`DiskFile::keep`] is called.
    pub(crate) fn write(mut self, store: &Arc<FileStore>, id: u64) -> io::Result<SortedFile> {
        let index_offset = self.bytes.len();
        self.index.encode(&mut self.bytes);
        let index = &self.bytes[index_offset..];
        let description =
            FileDescription { id, index_offset, index_bytes: index.len(), index_checksum: xxh3_64(index) };
        let file = DiskFile { store: Arc::clone(store), description, is_needed: AtomicBool::new(false) };
        store.storage.create(FileName::Sorted(id), &self.bytes)?;
        Ok(SortedFile { index: self.index, blocks: FileBlocks::Disk(file) })
    }
}

/// The approximate memory that a cached block needs besides its bytes.
const CACHE_ENTRY_BYTES: usize = 128;
