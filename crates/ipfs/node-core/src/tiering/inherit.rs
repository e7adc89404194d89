//! Lets a restored catalog reuse the packs that are already in its bucket prefix. Only the packs' indexes are read.
//!
//! In a takeover, the log advances past the id of each pack whose index lists a needed block, and `Inherit`, `Locate`
//! and `Seal` record the pack. A repeated ordinary restore reuses the packs of its earlier attempt in the same way, but
//! only after reading them back. If a restore skips more than 32 blocks, it records them as damaged packs without an
//! object, which disappear once their blocks are uploaded again or deleted.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{BlockOffsets, BlockTotals, BucketTier, CommandPosition, TierLocation, TieringChange};
use futures::{StreamExt, TryStreamExt, stream};

use crate::packs::index::Index;
use crate::packs::layout::{INDEXES, PACKS, PackId};
use crate::tiering::error::TieringError;
use crate::tiering::host::TieringHost;
use crate::tiering::prefix::origin_of;

/// Searches the existing packs whose keys pass `accepts` for blocks that the catalog has as unpacked, and records their
/// locations. `state` is the log position of the restored checkpoint.
///
/// The blocks needn't be queued. A block is left as it is if it is only in packs without an intact index, or whose id the
/// catalog can't take.
///
/// # Errors
/// See [`TieringError`].
pub async fn inherit(
    host: &dyn TieringHost,
    tier: &BucketTier,
    state: CommandPosition,
    accepts: &(dyn Fn(&str) -> bool + Sync),
) -> Result<(), TieringError> {
    let prefix = &host.prefix(tier).await?;
    let packs = prefix.list(PACKS, |name| PackId::parse(name.strip_suffix(".car")?)).await?;
    let indexes = prefix.list(INDEXES, PackId::parse).await?;
    let indexed = packs.into_iter().filter_map(|(object, bytes)| Some((object, bytes, *indexes.get(&object)?)));
    let mut packs: Vec<_> = indexed.filter(|(object, ..)| accepts(&object.pack_key())).collect();
    // A block may be in several packs. Prefer the last pack before the checkpoint, or else the first after it, because
    // the checkpoint most likely retains that one.
    packs.sort_by_key(|(object, ..)| (state < origin_of(*object).1, origin_of(*object).1.0.abs_diff(state.0)));
    let read = |(object, bytes, index_bytes): (PackId, u64, u64)| async move {
        let index = prefix.read(&object.index_key(), 0..index_bytes).await?.unwrap_or_default();
        Ok::<_, TieringError>((object, Index::decode(&index).ok().filter(|index| index.pack_bytes == bytes)))
    };
    let mut indexes = stream::iter(packs).map(read).buffered(READS_MAX);
    while let Some((object, index)) = indexes.try_next().await? {
        record(host, tier, object, index.unwrap_or_default()).await?;
    }
    Ok(())
}

async fn record(
    host: &dyn TieringHost,
    tier: &BucketTier,
    object: PackId,
    mut index: Index,
) -> Result<(), TieringError> {
    let rows = host.rows();
    let (epoch, id) = origin_of(object);
    let mut written = BlockTotals::default();
    let mut offsets = Vec::new();
    // Sort by multihash, so that consecutive lookups and writes hit the same pages of the catalog's table.
    index.blocks.sort_by_key(|(name, ..)| *name);
    for blocks in index.blocks.chunks(LIST_LIMIT_MAX) {
        let names: Vec<_> = blocks.iter().map(|(name, ..)| *name).collect();
        let found = rows.visible_many(&names)?.value.into_iter().zip(rows.locations(&names)?);
        for (&(name, offset, length), (row, location)) in blocks.iter().zip(found) {
            written.add(length);
            if row.is_some_and(|row| row.length == length) && !matches!(location, Some(TierLocation::Packed { .. })) {
                offsets.push((name, offset));
            }
        }
    }
    let lead = id.index().0.saturating_sub(rows.state().position.index.0);
    let Ok(length) = u32::try_from(index.pack_bytes) else { return Ok(()) };
    if offsets.is_empty() || lead > LEAD_MAX {
        return Ok(());
    }
    // Append filler commands until the new cluster's log has passed the inherited pack's id, because pack ids are log
    // positions.
    for _ in 0..lead {
        host.change(tier, TieringChange::WantCheckpoint).await?;
    }
    let nonce = object.0 as u32;
    let time = host.seconds();
    match host.change(tier, TieringChange::Inherit { id, epoch, nonce, length, written, time }).await {
        // The catalog refused to record the pack, because a pack of another epoch has the same id. Skip it.
        Err(TieringError::Outdated) => return Ok(()),
        opened => opened?,
    };
    for offsets in BlockOffsets::lists(&offsets) {
        host.change(tier, TieringChange::Locate(id, offsets)).await?;
    }
    host.change(tier, TieringChange::Seal(id)).await.map(drop)
}

/// The maximum number of pack indexes that are read concurrently.
const READS_MAX: usize = 16;

/// The maximum number of filler entries that are appended so that the log position passes the id of an inherited pack.
const LEAD_MAX: u64 = 1 << 24;
