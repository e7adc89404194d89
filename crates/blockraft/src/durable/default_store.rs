//! The store that a durable member has by default, and its sizes.

use std::path::Path;
use std::sync::Arc;
use std::{fs, thread};

use blockraft_blocks_segment::{OpenError, OpenFileLimits, Options, SegmentStore};
use blockraft_platform::VolumeSpace;
use blockraft_raft_blocks::{BlockStore, ByMultihash, Bytes, Cid, CidStore, StoreResult};
use futures::executor::block_on;

use crate::durable::storage::{OpenMode, STORE_IS_MISSING};

/// The store of a [`DurableMember`](crate::DurableMember) by default: the [segment store](crate::blocks::segment), with
/// its label in the file `OWNER`.
///
/// It reports itself full while its volume still has 2 GiB free, or a quarter of its size if that is less. That space is
/// for the log, the table and its own compaction.
#[derive(Debug)]
pub struct DefaultStore {
    by_cid: ByMultihash,
    segments: Arc<SegmentStore>,
}

/// How much memory and how many open files a store may use.
#[derive(Clone, Copy)]
pub(crate) enum ResourceShare {
    WholeProcess,
    OneOfManyGroups,
}

impl DefaultStore {
    pub(crate) fn open(path: &Path, mode: OpenMode, share: ResourceShare) -> StoreResult<Self> {
        if mode == OpenMode::CreateIfMissing {
            fs::create_dir_all(path)?;
        }
        let options = options_for_volume(VolumeSpace::at(path)?.bytes);
        let files = match share {
            ResourceShare::WholeProcess => OpenFileLimits::default(),
            ResourceShare::OneOfManyGroups => {
                OpenFileLimits::new(GROUP_OPEN_FILES).with_index(GROUP_OPEN_FILES).with_index_cache(GROUP_CACHE_BYTES)
            }
        };
        let opened = match mode {
            OpenMode::Existing => SegmentStore::open_existing_bounded(path, options, files),
            OpenMode::CreateIfMissing => SegmentStore::open_bounded(path, options, files),
        };
        let segments = match opened {
            Err(OpenError::Missing { .. }) => return Err(STORE_IS_MISSING.into()),
            opened => Arc::new(opened?),
        };
        let by_cid = ByMultihash::new(Arc::<SegmentStore>::clone(&segments)).with_label_file(path.join("OWNER"));
        Ok(Self { by_cid, segments })
    }
}

impl CidStore for DefaultStore {
    const PUTS_REPLACE_DAMAGED_COPIES: bool = ByMultihash::PUTS_REPLACE_DAMAGED_COPIES;

    async fn put_many(&self, blocks: &[(Cid, Bytes)]) -> StoreResult<()> {
        self.by_cid.put_many(blocks).await
    }

    fn check_block(&self, cid: &Cid, bytes: &[u8]) -> StoreResult<()> {
        self.by_cid.check_block(cid, bytes)
    }

    async fn get(&self, cid: &Cid) -> StoreResult<Option<Bytes>> {
        self.by_cid.get(cid).await
    }

    async fn has(&self, cid: &Cid) -> StoreResult<bool> {
        self.by_cid.has(cid).await
    }

    async fn delete_many(&self, cids: &[Cid]) -> StoreResult<()> {
        self.by_cid.delete_many(cids).await
    }

    async fn flush(&self) -> StoreResult<()> {
        self.by_cid.flush().await
    }

    async fn has_any(&self) -> Option<bool> {
        self.by_cid.has_any().await
    }

    async fn owner(&self) -> StoreResult<Option<String>> {
        self.by_cid.owner().await
    }

    async fn set_owner(&self, label: &str) -> StoreResult<()> {
        self.by_cid.set_owner(label).await
    }
}

/// Saves the index, so that the next start needn't read the last segment. A failure costs only that time.
impl Drop for DefaultStore {
    fn drop(&mut self) {
        // Use another thread, because this one may be running an executor already.
        thread::scope(|scope| drop(thread::Builder::new().spawn_scoped(scope, || block_on(self.segments.close()))));
    }
}

/// Scales the store to its volume. A volume without a limit reports a size of zero.
pub(crate) fn options_for_volume(volume_bytes: u64) -> Options {
    let defaults = Options::default();
    let reserve_bytes = if volume_bytes == 0 { RESERVE_BYTES_MAX } else { RESERVE_BYTES_MAX.min(volume_bytes / 4) };
    // On a full volume, compaction copies a segment into the reserve, which the log and the table use too.
    let segment_bytes_max = (reserve_bytes / 4).clamp(SEGMENT_BYTES_MIN, defaults.segment_bytes_max);
    let extent_bytes = defaults.extent_bytes.min(segment_bytes_max / 8);
    Options { segment_bytes_max, extent_bytes, reserve_bytes, ..defaults }
}

const RESERVE_BYTES_MAX: u64 = 2 << 30;
const SEGMENT_BYTES_MIN: u64 = 1 << 20;

const GROUP_CACHE_BYTES: usize = 4 << 20;
const GROUP_OPEN_FILES: usize = 16;
