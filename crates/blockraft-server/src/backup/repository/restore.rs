//! Reads blocks from a repository: all blocks of one backup, or single blocks by multihash.

use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_files::{BlockAccess, BlockAccessError};
use blockraft_node_core::packs::manifest::BackupManifest;
use futures::TryStreamExt;

use crate::backup::repository::entries::{EntrySorter, SortKey};
use crate::backup::repository::error::BackupError;
use crate::backup::repository::inventory::{PackInventory, RebuiltIndexPolicy};
use crate::backup::repository::named_blocks::BackupBlockSource;
use crate::backup::repository::opened::Repository;

/// The blocks of a backup that have no intact copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MissingBlocks {
    /// The number of missing blocks.
    pub blocks: u64,
    /// One of the missing blocks, as an example.
    pub first: Option<Multihash>,
}

/// What a backup or a restore does about blocks that have no intact copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnMissingBlocks {
    /// Fails with [`BackupError::Incomplete`] or [`BackupError::Lost`].
    #[default]
    Fail,
    /// Skips the missing blocks, and copies all others.
    GoOn,
}

impl MissingBlocks {
    pub(crate) fn add(&mut self, name: Multihash) {
        self.blocks += 1;
        self.first.get_or_insert(name);
    }

    pub(crate) const fn check(self, backup: &BackupManifest, on_missing: OnMissingBlocks) -> Result<(), BackupError> {
        match (self.first, on_missing) {
            (Some(first), OnMissingBlocks::Fail) if self.blocks <= backup.lost_blocks => {
                Err(BackupError::Lost { blocks: self.blocks, first })
            }
            (Some(first), OnMissingBlocks::Fail) => Err(BackupError::Incomplete { blocks: self.blocks, first }),
            _ => Ok(()),
        }
    }
}

impl Repository {
    /// Copies to `destination` the blocks of `backup` that it doesn't have yet, and verifies the hash of each.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub(crate) async fn restore_blocks(
        &self,
        backup: &BackupManifest,
        destination: &dyn BlockAccess,
        on_missing: OnMissingBlocks,
    ) -> Result<MissingBlocks, BackupError> {
        let unwritten = |error: BlockAccessError| BackupError::Destination(error.into());
        let inventory = PackInventory::load(&self.store, RebuiltIndexPolicy::Read).await?;
        let mut wanted = EntrySorter::new(SortKey::Location)?;
        let mut missing_blocks = MissingBlocks::default();
        let mut pages = self.catalog(backup);
        let mut copies = inventory.copies.cursor();
        while let Some(page) = pages.try_next().await? {
            let names: Vec<Multihash> = page.rows().iter().map(|row| row.multihash).collect();
            let present = destination.has_blocks(&names).await.map_err(unwritten)?;
            for (name, _) in names.into_iter().zip(present).filter(|(_, is_present)| !is_present) {
                match copies.seek(&name)? {
                    Some(copy) => wanted.push(copy)?,
                    None => missing_blocks.add(name),
                }
            }
        }
        missing_blocks.check(backup, on_missing)?;
        let wanted = wanted.finish()?;
        let mut spans = inventory.spans(&wanted);
        let mut done = 0;
        while let Some(span) = spans.try_next().await? {
            let mut blocks = Vec::with_capacity(span.len());
            for (entry, block) in inventory.repair(span).await? {
                done += u64::from(entry.length);
                block.map_or_else(|| missing_blocks.add(entry.name), |block| blocks.push(block));
            }
            missing_blocks.check(backup, on_missing)?;
            destination.put_blocks(blocks).await.map_err(unwritten)?;
            (self.progress)(done, wanted.bytes);
        }
        Ok(missing_blocks)
    }

    /// Read access to the blocks of all backups, for example to export a DAG.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn blocks(&self) -> Result<Arc<dyn BlockAccess>, BackupError> {
        Ok(Arc::new(BackupBlockSource::new(PackInventory::load(&self.store, RebuiltIndexPolicy::Read).await?)))
    }
}
