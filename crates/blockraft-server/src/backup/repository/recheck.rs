//! Rereads a share of the packs before a backup reuses them, and drops damaged copies from their indexes.
//!
//! Pack ids are random, so a range of ids is a fair share of the bytes. Each backup continues where the previous one
//! stopped, and records its own end in its manifest. It covers the part of the id range that corresponds to the time since
//! then, so a round takes [`ROUND_SECONDS`] however often backups run and however the repository grows.

use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_node_core::packs::index::Index;
use blockraft_node_core::packs::layout::read;
use blockraft_node_core::packs::manifest::PackRecheckProgress;
use blockraft_node_core::packs::pack::scan;
use blockraft_objects::{ErrorKind, ObjectError, ObjectStore};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};

use crate::backup::repository::entries::{BlockEntry, EntrySorter, SortKey};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy, StoredPack};
use crate::backup::repository::opened::Repository;

/// The result of [`Repository::recheck`].
pub(crate) struct PackRecheckReport {
    /// The progress to record in the new manifest.
    pub(crate) record: PackRecheckProgress,
    pub(crate) bytes: u64,
    /// The keys of the packs that have lost a block.
    pub(crate) damaged: Vec<String>,
    /// The inventory, unless an index has changed since it was loaded.
    pub(crate) inventory: Option<Arc<PackInventory>>,
}

/// What to do about a pack that the store can't read, although the store has no outage and doesn't refuse the request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnreadablePackPolicy {
    Fail,
    /// Drops all the pack's blocks from its index, so that one bad sector doesn't prevent all further backups.
    DropBlocks,
}

impl Repository {
    /// Rereads the packs that are due at `time`, and those with an unexpected length. The caller holds a lock.
    pub(crate) async fn recheck(&self, time: u64) -> Result<PackRecheckReport, BackupError> {
        let backups = self.list().await?.backups;
        let previous = backups.iter().filter_map(|backup| backup.recheck).max_by_key(|record| record.number);
        let inventory = PackInventory::load(&self.store, RebuiltIndexPolicy::Write).await?;
        let (mut chosen, record) = share(&inventory.packs, previous, time);
        let known = BTreeSet::from_iter(inventory.damaged.iter().cloned());
        let mut damaged = BTreeSet::new();
        let mut bytes = 0;
        for (group, pack) in (0..).zip(&inventory.packs) {
            if known.contains(&pack.id.pack_key()) {
                damaged.insert(pack.id.pack_key());
                chosen.insert(group);
            }
            if chosen.contains(&group) {
                bytes += pack.bytes;
            }
        }
        let has_changed =
            self.rewrite_indexes(&inventory, &chosen, UnreadablePackPolicy::DropBlocks, &mut damaged).await?;
        let inventory = (!has_changed).then_some(inventory);
        Ok(PackRecheckReport { record, bytes, damaged: damaged.into_iter().collect(), inventory })
    }

    /// Makes the index of each `chosen` pack list exactly its intact blocks, including blocks dropped by an earlier repair.
    /// Adds the packs that have lost a block to `damaged`. Returns whether an index has changed.
    pub(crate) async fn rewrite_indexes(
        &self,
        inventory: &PackInventory,
        chosen: &BTreeSet<u64>,
        on_unreadable: UnreadablePackPolicy,
        damaged: &mut BTreeSet<String>,
    ) -> Result<bool, BackupError> {
        let mut all = inventory.copies.cursor();
        let mut by_location = EntrySorter::new(SortKey::Location)?;
        while let Some(entry) = all.next()? {
            if chosen.contains(&entry.group) {
                by_location.push(entry)?;
            }
        }
        let mut copies = by_location.finish()?.cursor();
        let packs: Vec<(u64, StoredPack)> =
            (0..).zip(inventory.packs.iter().copied()).filter(|(group, _)| chosen.contains(group)).collect();
        let total = packs.iter().map(|(_, pack)| pack.bytes).sum();
        let store = &*self.store;
        let load = |(group, pack): (u64, StoredPack)| async move {
            Ok::<_, BackupError>((group, pack, read_pack(store, pack, on_unreadable).await?))
        };
        let mut loaded = stream::iter(packs).map(load).buffered(READS_MAX);
        let mut done = 0;
        let mut has_changed = false;
        while let Some((group, pack, bytes)) = loaded.try_next().await? {
            let key = pack.id.pack_key();
            let mut intact = BTreeSet::from_iter(scan(&bytes).blocks);
            let mut listed = 0;
            while let Some(entry @ BlockEntry { name, offset, length, .. }) =
                copies.next_if(|entry| entry.group == group)?
            {
                listed += 1;
                // Check the indexed blocks too, because a scan of the pack stops at a damaged length field.
                let body = bytes.get(offset as usize..entry.end() as usize);
                if intact.contains(&(name, offset, length)) || body.is_some_and(|body| name.names(body)) {
                    intact.insert((name, offset, length));
                } else {
                    damaged.insert(key.clone());
                }
            }
            if damaged.contains(&key) || intact.len() != listed {
                let index = Index { pack_bytes: pack.bytes, blocks: intact.into_iter().collect() };
                store.put(&pack.id.index_key(), index.encode()).await?;
                has_changed = true;
            }
            done += pack.bytes;
            (self.progress)(done, total);
        }
        Ok(has_changed)
    }
}

/// The bytes of a pack; none if it is missing or counts as lost.
async fn read_pack(
    store: &dyn ObjectStore,
    pack: StoredPack,
    on_unreadable: UnreadablePackPolicy,
) -> Result<Bytes, ObjectError> {
    let key = pack.id.pack_key();
    match read(store, &key, 0..pack.bytes).await {
        Err(error) if on_unreadable == UnreadablePackPolicy::DropBlocks && may_be_damage(&error) => {}
        result => return result.map(Option::unwrap_or_default),
    }
    // The pack counts as damaged only if it fails again while the store can serve another object.
    read(store, &pack.id.index_key(), 0..1).await?;
    match read(store, &key, 0..pack.bytes).await {
        Err(error) if may_be_damage(&error) => Ok(Bytes::new()),
        result => result.map(Option::unwrap_or_default),
    }
}

/// A refused pack, such as one with wrong permissions or in an archive class, is probably intact, and older backups need it.
fn may_be_damage(error: &ObjectError) -> bool {
    !error.is_outage() && error.kind() != ErrorKind::Refused
}

/// The numbers of the packs that are due at `time`, and the record of that choice.
pub(crate) fn share(
    packs: &[StoredPack],
    previous: Option<PackRecheckProgress>,
    time: u64,
) -> (BTreeSet<u64>, PackRecheckProgress) {
    let start = previous.map_or(0, |record| record.next);
    let seconds = previous.map_or(DAY_SECONDS, |record| record.time.abs_diff(time)).min(SHARE_SECONDS_MAX);
    let mut end = (seconds << u32::BITS).div_ceil(ROUND_SECONDS);
    let distance = |pack: &StoredPack| u64::from(((pack.id.0 >> (u128::BITS - u32::BITS)) as u32).wrapping_sub(start));
    let mut ahead: Vec<(u64, u64, u64)> =
        (0..).zip(packs).map(|(group, pack)| (distance(pack), group, pack.bytes)).collect();
    ahead.sort_unstable();
    let mut chosen = BTreeSet::new();
    let mut total = 0;
    for (distance, group, bytes) in ahead {
        if distance >= end && total >= SHARE_BYTES_MIN {
            break;
        }
        end = end.max(distance + 1);
        total += bytes;
        chosen.insert(group);
    }
    let number = previous.map_or(0, |record| record.number.saturating_add(1));
    (chosen, PackRecheckProgress::new(number, time, start.wrapping_add(end as u32)))
}

pub(crate) const DAY_SECONDS: u64 = 86_400;

/// The time in which every pack is reread.
const ROUND_SECONDS: u64 = 30 * DAY_SECONDS;

/// Limits a run to a quarter of the packs. So weekly backups still finish a round in time.
const SHARE_SECONDS_MAX: u64 = ROUND_SECONDS / 4;

/// Every run rereads at least this many bytes, so it rereads a small repository completely. Tests have small packs.
pub(crate) const SHARE_BYTES_MIN: u64 = if cfg!(test) { 16 << 10 } else { 1 << 30 };

/// The maximum number of packs that are read concurrently.
const READS_MAX: usize = 2;
