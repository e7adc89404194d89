//! The packs of a repository, and the locations of all blocks.

use std::sync::Arc;

use blockraft_node_core::packs::index::Index;
use blockraft_node_core::packs::layout::{INDEXES, PACKS, PackFormatError, PackId, list, read};
use blockraft_node_core::packs::pack::scan;
use blockraft_objects::ObjectStore;
use futures::{StreamExt, TryStreamExt, stream};

use crate::backup::repository::entries::{BlockEntry, EntrySorter, SortKey, SortedEntries};
use crate::backup::repository::error::BackupError;

#[derive(Debug)]
pub(crate) struct PackInventory {
    pub(crate) store: Arc<dyn ObjectStore>,
    /// All packs. [`BlockEntry::group`] is an index into this list.
    pub(crate) packs: Vec<StoredPack>,
    /// The locations of all stored blocks, sorted by multihash. A block may have several copies.
    pub(crate) copies: SortedEntries,
    /// The ids of the index objects whose pack is missing.
    pub(crate) orphans: Vec<PackId>,
    /// The keys of damaged indexes, and of packs whose size differs from the size in their index.
    pub(crate) damaged: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredPack {
    pub(crate) id: PackId,
    pub(crate) bytes: u64,
    pub(crate) index_bytes: u64,
}

/// Whether a pack index that had to be rebuilt is written back to the store.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum RebuiltIndexPolicy {
    Read,
    Write,
}

impl PackInventory {
    pub(crate) async fn load(
        store: &Arc<dyn ObjectStore>,
        access: RebuiltIndexPolicy,
    ) -> Result<Arc<Self>, BackupError> {
        let packs = list(&**store, PACKS, |name| PackId::parse(name.strip_suffix(".car")?)).await?;
        let mut indexes = list(&**store, INDEXES, PackId::parse).await?;
        let pack = |(id, bytes)| StoredPack { id, bytes, index_bytes: indexes.remove(&id).unwrap_or(0) };
        let packs: Vec<StoredPack> = packs.into_iter().map(pack).collect();
        let stored = |(group, pack): (u64, StoredPack)| async move {
            let bytes = read(&**store, &pack.id.index_key(), 0..pack.index_bytes).await?;
            Ok::<_, BackupError>((group, pack, bytes.unwrap_or_default()))
        };
        let mut stored = stream::iter((0..).zip(packs.clone())).map(stored).buffered(READS_MAX);
        let mut copies = EntrySorter::new(SortKey::Name)?;
        let mut damaged = Vec::new();
        while let Some((group, pack, bytes)) = stored.try_next().await? {
            let index = match Index::decode(&bytes) {
                Ok(index) => index,
                Err(PackFormatError::Newer) => return Err(BackupError::Newer { key: pack.id.index_key() }),
                Err(PackFormatError::Damaged) => {
                    // Empty `bytes` mean that the pack has no index. Don't report that as damage: a killed backup
                    // leaves packs without one.
                    damaged.extend((!bytes.is_empty()).then(|| pack.id.index_key()));
                    rebuild(&**store, pack, access).await?
                }
            };
            damaged.extend((index.pack_bytes != pack.bytes).then(|| pack.id.pack_key()));
            let entries =
                index.blocks.into_iter().map(|(name, offset, length)| BlockEntry { name, group, offset, length });
            entries.filter(|entry| entry.end() <= pack.bytes).try_for_each(|entry| copies.push(entry))?;
        }
        let store = Arc::clone(store);
        let orphans = indexes.into_keys().collect();
        Ok(Arc::new(Self { store, packs, copies: copies.finish()?, orphans, damaged }))
    }

    pub(crate) fn pack_of(&self, entry: &BlockEntry) -> Option<StoredPack> {
        self.packs.get(usize::try_from(entry.group).ok()?).copied()
    }
}

async fn rebuild(store: &dyn ObjectStore, pack: StoredPack, access: RebuiltIndexPolicy) -> Result<Index, BackupError> {
    let Some(bytes) = read(store, &pack.id.pack_key(), 0..pack.bytes).await? else { return Ok(Index::default()) };
    let index = scan(&bytes);
    if access == RebuiltIndexPolicy::Write {
        store.put(&pack.id.index_key(), index.encode()).await?;
    }
    Ok(index)
}

/// The maximum number of indexes that are read concurrently.
const READS_MAX: usize = 16;
