//! Decides whether a saved state can be restored, and finds the newest checkpoint or restore point that can.
//!
//! A state is *intact* if its manifest and catalog can be read, the catalog passes the checks of a restore, and every
//! block has an undamaged copy. Restores, `verify`, `recover` and `bucket adopt` share this search. It remembers
//! damaged chunks and missing blocks, so it skips the restore points that share them without reading their catalogs.
//!
//! If the newest state's manifest is deleted, the previous state counts as the newest, without a warning. A restore never
//! falls back from one ordinary backup to another.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_node_core::packs::chunk;
use blockraft_node_core::packs::layout::{CATALOGS, MANIFESTS, POINTS, list};
use blockraft_node_core::packs::manifest::{self, BackupManifest};
use blockraft_types::{LogIndex, Position};
use futures::TryStreamExt;

use crate::backup::repository::entries::{EntrySorter, SortKey, SortedEntries};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy};
use crate::backup::repository::omitted_keys;
use crate::backup::repository::opened::Repository;
use crate::backup::repository::points::read_manifest;
use crate::backup::repository::restore::{MissingBlocks, OnMissingBlocks};

/// The options of [`Repository::newest_intact`].
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct IntactBackupSearchOptions {
    /// If set, the search ignores checkpoints and restore points that are newer than the one with this id.
    pub up_to: Option<String>,
    /// If set, the search stops at the first checkpoint or restore point whose log position is at or before this one.
    pub beyond: Option<Position>,
    /// Whether to read and hash all blocks. By default, the search trusts the pack indexes.
    pub reads_blocks: bool,
    /// Whether missing blocks disqualify a checkpoint or restore point. With [`OnMissingBlocks::GoOn`], only its
    /// catalog must be intact.
    pub on_missing: OnMissingBlocks,
}

/// The result of [`Repository::newest_intact`].
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct NewestIntactState {
    /// The newest checkpoint or restore point that can be restored.
    pub state: Option<BackupManifest>,
    /// The ids of the newer states that were skipped as damaged, newest first, each with its error.
    pub skipped: Vec<(String, BackupError)>,
}

/// The blocks of a backup or checkpoint that have no intact copy.
#[derive(Default)]
pub(crate) struct UnrecoverableBlocks {
    pub(crate) missing_blocks: MissingBlocks,
    /// The oldest missing block, with the log index at which it was added.
    oldest: Option<(LogIndex, Multihash)>,
    /// The names of the IPNS keys recorded in the catalog. Only an encrypted backup can include the keys themselves.
    pub(crate) ipns_keys: Vec<String>,
}

/// The damage that a search has found so far. Thousands of restore points may share it, and can be skipped without
/// reading their catalogs.
struct KnownBackupDamage {
    /// The keys and sizes of the stored catalog chunks, except those found to be damaged.
    chunks: BTreeMap<String, u64>,
    /// For each epoch (one history of the cluster), one missing block and the log index at which it was added. The
    /// epoch's earlier states back to that index also need the block, so they can be skipped.
    blocks: BTreeMap<String, (LogIndex, Multihash)>,
}

impl Repository {
    /// The newest checkpoint or restore point that can be restored. Ignores ordinary backups, and
    /// [discarded](crate::backup::repository::HistoryForks::is_discarded) states other than [`IntactBackupSearchOptions::up_to`]. Writes nothing.
    ///
    /// # Errors
    /// The store failed, or a newer release wrote a state. Damage is a result, not an error.
    pub async fn newest_intact(&self, search: &IntactBackupSearchOptions) -> Result<NewestIntactState, BackupError> {
        self.search(search, None).await
    }

    /// As [`newest_intact`](Self::newest_intact). A caller that has already listed the intact block copies passes them
    /// as `copies`.
    pub(crate) async fn search(
        &self,
        search: &IntactBackupSearchOptions,
        mut copies: Option<SortedEntries>,
    ) -> Result<NewestIntactState, BackupError> {
        // List manifests before catalog chunks and packs: a manifest is written last, so its data is then sure to be
        // listed. Most checkpoints have a manifest in both `MANIFESTS` and `POINTS`, so merge the two listings by id.
        let histories = self.histories().await?;
        let mut manifests = BTreeMap::new();
        for directory in [MANIFESTS, POINTS] {
            let is_wanted = |id: &String| match &search.up_to {
                Some(last) if last <= id => last == id,
                _ => !histories.is_discarded(id),
            };
            let name = |name: &str| Some((manifest::parse_id(name).filter(is_wanted)?, directory));
            manifests.extend(list(&*self.store, directory, name).await?);
        }
        let chunks = list(&*self.store, CATALOGS, chunk::listed_key).await?;
        let mut findings = KnownBackupDamage { chunks, blocks: BTreeMap::new() };
        let mut intact = NewestIntactState::default();
        while let Some(((id, directory), length)) = manifests.pop_last() {
            let checked = match read_manifest(&*self.store, directory, &id, length).await? {
                Some(Ok(state)) if search.beyond.is_some_and(|known| state.position <= known) => break,
                Some(Ok(state)) if state.is_checkpoint => {
                    manifests.remove(&(id.clone(), MANIFESTS));
                    let good = match copies.take() {
                        Some(good) => good,
                        None => self.good_copies(search).await?,
                    };
                    self.check_state(&state, copies.insert(good), search.on_missing, &mut findings)
                        .await
                        .map(|()| state)
                }
                Some(Err(error)) if !manifests.contains_key(&(id.clone(), MANIFESTS)) => Err(error),
                _ => continue,
            };
            match checked {
                Ok(state) => return Ok(NewestIntactState { state: Some(state), ..intact }),
                Err(error) if error.is_damage() => intact.skipped.push((id, error)),
                Err(error) => return Err(error),
            }
        }
        Ok(intact)
    }

    async fn check_state(
        &self,
        state: &BackupManifest,
        copies: &SortedEntries,
        on_missing: OnMissingBlocks,
        findings: &mut KnownBackupDamage,
    ) -> Result<(), BackupError> {
        if let Some(key) = state.missing_chunk(&findings.chunks) {
            return Err(BackupError::Damaged { id: state.id.clone(), key });
        }
        let epoch = state.id.rsplit('-').next().unwrap_or_default();
        if let Some(&(_, first)) = findings.blocks.get(epoch).filter(|(since, _)| *since <= state.position.index) {
            return Err(BackupError::Incomplete { blocks: 1, first });
        }
        let missing = self.missing_blocks(state, copies).await;
        if let Err(BackupError::Damaged { key, .. }) = &missing {
            findings.chunks.remove(key);
        }
        let UnrecoverableBlocks { missing_blocks, oldest, .. } = missing?;
        findings.blocks.extend(oldest.map(|oldest| (epoch.to_owned(), oldest)));
        missing_blocks.check(state, on_missing)
    }

    /// Validates the catalog of `state` as a restore does, and returns its blocks that aren't among the intact
    /// `copies`.
    pub(crate) async fn missing_blocks(
        &self,
        state: &BackupManifest,
        copies: &SortedEntries,
    ) -> Result<UnrecoverableBlocks, BackupError> {
        let mut pages = self.checked_catalog(state);
        let mut copies = copies.cursor();
        let mut missing = UnrecoverableBlocks::default();
        while let Some(page) = pages.try_next().await? {
            missing.ipns_keys.extend(omitted_keys::on_page(&page));
            for row in page.rows() {
                if copies.seek(&row.multihash)?.is_none() {
                    let block = (row.row.created.index, row.multihash);
                    missing.oldest = Some(missing.oldest.map_or(block, |oldest| oldest.min(block)));
                    missing.missing_blocks.add(row.multihash);
                }
            }
        }
        Ok(missing)
    }

    async fn good_copies(&self, search: &IntactBackupSearchOptions) -> Result<SortedEntries, BackupError> {
        let inventory = PackInventory::load(&self.store, RebuiltIndexPolicy::Read).await?;
        if search.reads_blocks {
            self.intact_copies(&inventory, &mut BTreeSet::new()).await
        } else {
            Ok(inventory.copies.clone())
        }
    }

    /// Reads and hashes every stored block copy. Returns the intact copies, sorted by multihash, and adds the keys of
    /// packs with a bad copy to `damaged`.
    pub(crate) async fn intact_copies(
        &self,
        inventory: &Arc<PackInventory>,
        damaged: &mut BTreeSet<String>,
    ) -> Result<SortedEntries, BackupError> {
        let mut spans = inventory.spans(&by_location(&inventory.copies)?);
        let mut intact_entries = EntrySorter::new(SortKey::Name)?;
        let mut done = 0;
        while let Some(span) = spans.try_next().await? {
            for (entry, block) in span {
                done += u64::from(entry.length);
                match block {
                    Some(_) => intact_entries.push(entry)?,
                    None => damaged.extend(inventory.pack_of(&entry).map(|pack| pack.id.pack_key())),
                }
            }
            (self.progress)(done, inventory.copies.bytes);
        }
        Ok(intact_entries.finish()?)
    }
}

fn by_location(entries: &SortedEntries) -> std::io::Result<SortedEntries> {
    let mut cursor = entries.cursor();
    let mut sorter = EntrySorter::new(SortKey::Location)?;
    while let Some(entry) = cursor.next()? {
        sorter.push(entry)?;
    }
    sorter.finish()
}
