//! Reads blocks back: all blocks of a backup, or single blocks by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Multihash, PutOutcome};
use blockraft_files::{AccessError, BlockAccess};
use blockraft_packs::manifest::Backup;
use futures::TryStreamExt;

use crate::entries::{Entry, Order, Sorter};
use crate::error::BackupError;
use crate::inventory::{Access, Inventory};
use crate::pack_reader::joins_span;
use crate::repository::Repository;

/// The blocks of a backup that have no good copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lack {
    /// Their number.
    pub blocks: u64,
    /// One of the blocks.
    pub first: Option<Multihash>,
}

/// What a backup or a restore does about blocks without a good copy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum OnLack {
    /// Ends with [`BackupError::Incomplete`] or [`BackupError::Lost`].
    #[default]
    Fail,
    /// Copies all other blocks.
    GoOn,
}

impl Lack {
    pub(crate) fn add(&mut self, name: Multihash) {
        self.blocks += 1;
        self.first.get_or_insert(name);
    }

    pub(crate) const fn check(self, backup: &Backup, on_lack: OnLack) -> Result<(), BackupError> {
        match (self.first, on_lack) {
            (Some(first), OnLack::Fail) if self.blocks <= backup.lost_blocks => {
                Err(BackupError::Lost { blocks: self.blocks, first })
            }
            (Some(first), OnLack::Fail) => Err(BackupError::Incomplete { blocks: self.blocks, first }),
            _ => Ok(()),
        }
    }
}

impl Repository {
    /// Puts the blocks of `backup` that `destination` doesn't have yet. Every block is hashed.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn restore_blocks(
        &self,
        backup: &Backup,
        destination: &dyn BlockAccess,
        on_lack: OnLack,
    ) -> Result<Lack, BackupError> {
        let unwritten = |error: AccessError| BackupError::Destination(error.into());
        let inventory = Inventory::load(&self.store, Access::Read).await?;
        let (mut wanted, mut lack) = (Sorter::new(Order::Place)?, Lack::default());
        let (mut pages, mut copies) = (self.catalog(backup), inventory.copies.cursor());
        while let Some(page) = pages.try_next().await? {
            let names: Vec<Multihash> = page.rows().iter().map(|row| row.multihash).collect();
            let present = destination.has_blocks(&names).await.map_err(unwritten)?;
            for (name, _) in names.into_iter().zip(present).filter(|(_, is_present)| !is_present) {
                match copies.seek(&name)? {
                    Some(copy) => wanted.push(copy)?,
                    None => lack.add(name),
                }
            }
        }
        lack.check(backup, on_lack)?;
        let wanted = wanted.finish()?;
        let (mut spans, mut done) = (inventory.spans(&wanted), 0);
        while let Some(span) = spans.try_next().await? {
            let mut blocks = Vec::with_capacity(span.len());
            for (entry, block) in inventory.mend(span).await? {
                done += u64::from(entry.length);
                block.map_or_else(|| lack.add(entry.name), |block| blocks.push(block));
            }
            lack.check(backup, on_lack)?;
            destination.put_blocks(blocks).await.map_err(unwritten)?;
            (self.progress)(done, wanted.bytes);
        }
        Ok(lack)
    }

    /// Read access to the blocks of all backups, for example to export a graph.
    ///
    /// # Errors
    /// See [`BackupError`].
    pub async fn blocks(&self) -> Result<Arc<dyn BlockAccess>, BackupError> {
        Ok(Inventory::load(&self.store, Access::Read).await?)
    }
}

impl Inventory {
    async fn get(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, BackupError> {
        let mut wanted = Vec::new();
        for name in names {
            wanted.extend(self.copies.find(name)?.first().copied());
        }
        wanted.sort_unstable_by_key(|entry| (entry.group, entry.offset));
        let mut spans: Vec<Vec<Entry>> = Vec::new();
        for entry in wanted {
            match spans.last_mut() {
                Some(span) if joins_span(span, &entry) => span.push(entry),
                _ => spans.push(vec![entry]),
            }
        }
        let mut found = BTreeMap::new();
        for span in spans {
            for (Entry { name, .. }, block) in self.mend(self.span(&span).await?).await? {
                let block = block.ok_or(BackupError::Incomplete { blocks: 1, first: name })?;
                // The caller may keep a block for long, which mustn't keep the whole span in memory.
                found.insert(name, block.with_copy(block.bytes().to_vec().into()).unwrap_or(block));
            }
        }
        Ok(names.iter().map(|name| found.get(name).cloned()).collect())
    }
}

#[async_trait]
impl BlockAccess for Inventory {
    async fn put_blocks(&self, _: Vec<Block>) -> Result<Vec<PutOutcome>, AccessError> {
        Err(AccessError::new("putting blocks into a backup", std::io::Error::from(std::io::ErrorKind::Unsupported)))
    }

    async fn get_blocks(&self, names: &[Multihash]) -> Result<Vec<Option<Block>>, AccessError> {
        self.get(names).await.map_err(|error| AccessError::new("reading the backup", error))
    }

    async fn has_blocks(&self, names: &[Multihash]) -> Result<Vec<bool>, AccessError> {
        let has = |name| self.copies.find(name).map(|copies| !copies.is_empty());
        names.iter().map(has).collect::<Result<_, _>>().map_err(|error| AccessError::new("reading the backup", error))
    }
}
