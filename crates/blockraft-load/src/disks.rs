//! How a receiver of the pipe stores blocks: like a node, or like a naive design, for comparison.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result};
use blockraft_blocks::{BlockStore, Multihash, VouchedBlock, VouchedStore};
use blockraft_blocks_segment::{Options, SegmentStore};
use bytes::Bytes;
use rocksdb::{DB, WriteBatch, WriteOptions};
use tokio::task::spawn_blocking;

/// How blocks are stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Storage {
    /// Once, in segments like those of a node.
    #[default]
    Segments,
    /// Twice: as the payload of a log in RocksDB, and again in a store in RocksDB.
    Naive,
}

/// The open stores of one receiver.
#[derive(Clone, Debug)]
pub(crate) enum Disks {
    Segments(Arc<SegmentStore>),
    Naive(Arc<Naive>),
}

/// Two RocksDB databases, as log and store.
///
/// RocksDB groups waiting writes by itself, with one sync per group. `blockraft-blocks-rocksdb` isn't used because it
/// accepts only hashed blocks, and the followers of a naive design don't hash.
#[derive(Debug)]
pub(crate) struct Naive {
    log: DB,
    store: DB,
    /// The next position in the log.
    next: AtomicU64,
}

impl Disks {
    pub(crate) fn open(folder: &Path, storage: Storage) -> Result<Self> {
        std::fs::create_dir_all(folder).with_context(|| format!("can't create {}", folder.display()))?;
        Ok(match storage {
            Storage::Segments => Self::Segments(Arc::new(SegmentStore::open(folder, Options::default())?)),
            Storage::Naive => {
                let open = |name| DB::open_default(folder.join(name)).with_context(|| format!("can't open the {name}"));
                Self::Naive(Arc::new(Naive { log: open("log")?, store: open("store")?, next: AtomicU64::new(0) }))
            }
        })
    }

    /// Stores blocks, and returns once all are synced.
    pub(crate) async fn put(&self, blocks: Vec<VouchedBlock>) -> Result<()> {
        match self {
            Self::Segments(store) => store.put_vouched(&blocks).await.map(drop).map_err(Into::into),
            Self::Naive(naive) => {
                let naive = Arc::clone(naive);
                spawn_blocking(move || naive.put(&blocks)).await?
            }
        }
    }

    /// Whether the block has a copy with the right checksum. The naive design keeps no checksums.
    pub(crate) async fn is_intact(&self, multihash: Multihash) -> bool {
        let Self::Segments(store) = self else { return false };
        // An absent block needs no reader's thread.
        matches!(store.stat(multihash).await, Ok(Some(_))) && matches!(store.is_intact(multihash).await, Ok(true))
    }

    /// The bytes of a block, or `None` if absent, checked like a node's answer to clients that verify the hash
    /// themselves.
    pub(crate) async fn get(&self, multihash: Multihash) -> Result<Option<Bytes>> {
        match self {
            Self::Segments(store) => Ok(store.get_vouched(multihash).await?.map(|block| block.bytes().clone())),
            Self::Naive(naive) => {
                let naive = Arc::clone(naive);
                spawn_blocking(move || Ok(naive.store.get(multihash.as_bytes())?.map(Bytes::from))).await?
            }
        }
    }
}

impl Naive {
    /// Syncs only the log, because the store can be rebuilt from the log.
    fn put(&self, blocks: &[VouchedBlock]) -> Result<()> {
        let (mut entries, mut rows) = (WriteBatch::default(), WriteBatch::default());
        for block in blocks {
            let place = self.next.fetch_add(1, Ordering::Relaxed);
            entries.put(place.to_be_bytes(), block.bytes());
            rows.put(block.multihash().as_bytes(), block.bytes());
        }
        let mut synced = WriteOptions::default();
        synced.set_sync(true);
        self.log.write_opt(entries, &synced)?;
        self.store.write(rows)?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, HashCode};

    use super::{Disks, Storage};

    #[tokio::test]
    async fn both_ways_of_storing_give_back_what_was_put() {
        for storage in [Storage::Segments, Storage::Naive] {
            let folder = tempfile::tempdir().unwrap();
            let disks = Disks::open(folder.path(), storage).unwrap();
            let [here, absent] = ["here", "absent"].map(|content| Block::hash(HashCode::Sha2_256, content));
            disks.put(vec![here.clone().into()]).await.unwrap();
            assert_eq!(disks.get(*here.multihash()).await.unwrap().as_ref(), Some(here.bytes()), "{storage:?}");
            assert_eq!(disks.get(*absent.multihash()).await.unwrap(), None, "{storage:?}");
        }
    }
}
