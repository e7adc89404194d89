//! Scrubs some of the packs before a backup reuses them: rereads them, and drops damaged blocks from their indexes.
//!
//! Pack ids are random, so a fraction of the id range covers about the same fraction of the bytes. Each backup
//! continues at the id where the previous one stopped, and records in its manifest where it stopped. The range is
//! proportional to the time since the previous backup, so a full pass takes [`ROUND_SECONDS`] however often backups run
//! and however the repository grows.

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
    /// Where the check stopped, to be recorded in the new backup's manifest.
    pub(crate) record: PackRecheckProgress,
    pub(crate) bytes: u64,
    /// The object keys of the packs in which a block is damaged or missing.
    pub(crate) damaged: Vec<String>,
    /// The pack inventory, for the caller to reuse; `None` if the check has rewritten an index, which makes it stale.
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
    /// Rereads the packs that are due for a check at `time`, and those with an unexpected size. The caller must hold a
    /// repository lock.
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
                // Also verify each block at the offset that the index gives. The scan above may have missed it, because
                // a scan of the pack stops at a damaged length field.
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

/// Reads a whole pack. Returns empty bytes if the pack is missing, or if it is unreadable and `on_unreadable` allows
/// dropping its blocks.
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
    // The pack couldn't be read. To rule out an outage, treat it as damaged only if the store can serve another object,
    // and a second read of the pack fails too.
    read(store, &pack.id.index_key(), 0..1).await?;
    match read(store, &key, 0..pack.bytes).await {
        Err(error) if may_be_damage(&error) => Ok(Bytes::new()),
        result => result.map(Option::unwrap_or_default),
    }
}

/// Whether a read error may mean that the pack is damaged. If access is refused, as with wrong permissions or an
/// archive storage class, the pack is probably intact, and older backups need it.
fn may_be_damage(error: &ObjectError) -> bool {
    !error.is_outage() && error.kind() != ErrorKind::Refused
}

/// Chooses the packs to reread at `time`. Returns their indexes in `packs`, and the progress record from which the next
/// backup continues.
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

/// The period within which every pack is reread once.
const ROUND_SECONDS: u64 = 30 * DAY_SECONDS;

/// The maximum time since the previous backup that is used to choose how much to reread. It limits a backup to a
/// quarter of the packs, which still lets weekly backups cover all packs in time.
const SHARE_SECONDS_MAX: u64 = ROUND_SECONDS / 4;

/// The minimum number of bytes that each backup rereads, so a small repository is reread completely. Lower in tests,
/// whose packs are small.
pub(crate) const SHARE_BYTES_MIN: u64 = if cfg!(test) { 16 << 10 } else { 1 << 30 };

/// The maximum number of packs that are read concurrently.
const READS_MAX: usize = 2;
