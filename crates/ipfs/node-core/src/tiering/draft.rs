//! A checkpoint or restore point that is being uploaded: first its queued blocks, then the chunks of its catalog.

use blockraft_catalog::tiering::{CommandPosition, TieredBlock};
use blockraft_catalog::{CatalogState, ReadRowError};
use bytes::Bytes;
use futures::future::join_all;
use futures::stream::BoxStream;
use futures::{StreamExt, TryStreamExt};

use crate::packs::chunk;
use crate::packs::manifest::{self, BackupManifest};
use crate::tiering::error::TieringError;
use crate::tiering::gather::{ASKED_MAX, PackBatcher};
use crate::tiering::host::CheckpointPart;
use crate::tiering::tiering_context::TieringTaskRound;

pub(crate) struct CheckpointDraft {
    /// The manifest, which lists the catalog chunks produced so far.
    pub(crate) backup: BackupManifest,
    /// An upper limit for the ids of the packs that contain this checkpoint's blocks.
    pub(crate) through: CommandPosition,
    parts: BoxStream<'static, Result<CheckpointPart, ReadRowError>>,
    pages: Vec<u8>,
    chunk_bytes_max: usize,
}

impl CheckpointDraft {
    /// Opens a catalog view for the checkpoint or restore point that was just begun with `time`, and packs the queued
    /// blocks. The catalog will be saved as an increment over `parent`, or as a full dump if there is no parent. The
    /// caller holds `queue_lock`.
    pub(crate) async fn take(
        round: &TieringTaskRound<'_>,
        time: u64,
        parent: Option<&BackupManifest>,
    ) -> Result<Self, TieringError> {
        let hold = round.member.hold_log();
        let parts = parent.map_or_else(|| round.member.view(), |it| round.member.view_since(it.position.index));
        let mut parts = parts.fuse().boxed();
        let mut open = PackBatcher::default();
        let mut through = CommandPosition::ZERO;
        let mut lost = 0;
        let first_page = loop {
            match parts.try_next().await?.ok_or(TieringError::Outdated)? {
                CheckpointPart::Queued(blocks) => {
                    let batches: Vec<_> = blocks.into_iter().filter_map(|block| open.push(round, block)).collect();
                    for batch in batches {
                        through = through.max(pack_all(round, &batch, &mut lost).await?);
                    }
                }
                CheckpointPart::Page(page) => break page,
            }
        };
        through = through.max(pack_all(round, &open.take(), &mut lost).await?);
        drop(hold);
        // Give up if another leader has begun a checkpoint or restore point meanwhile, or has expired the parent.
        // Otherwise an earlier timestamp could get a later catalog state, or the increment could lack its parent.
        let (tier, _) = round.tier_now()?;
        let is_parent_gone = parent.zip(tier.history).is_some_and(|(it, history)| it.base() < history.oldest.base);
        if tier.history.is_some() && tier.checkpoint_time != time || is_parent_gone {
            return Err(TieringError::Outdated);
        }

        let CatalogState { position, blocks, bytes, .. } = first_page.state().ok_or(TieringError::Outdated)?;
        let id = manifest::id(time, tier.epoch.0);
        let cluster = round.member.cluster().to_string();
        let mut backup = BackupManifest::new(id, cluster, time, position, (blocks, bytes));
        backup.is_checkpoint = true;
        backup.lost_blocks = lost;
        if let Some(parent) = parent {
            backup.build_on(parent);
        }
        let chunk_bytes_max = if parent.is_some() { INCREMENT_CHUNK_BYTES_MAX } else { CHUNK_BYTES_MAX };
        let through = through.max(CommandPosition::end_of(position.index));
        let pages = chunk::frame(&first_page.encode());
        Ok(Self { backup, through, parts, pages, chunk_bytes_max })
    }

    /// Returns the key and the bytes of the next catalog chunk, which the caller has to upload; `None` after the last
    /// chunk.
    pub(crate) async fn next_chunk(
        &mut self,
        round: &TieringTaskRound<'_>,
    ) -> Result<Option<(String, Bytes)>, TieringError> {
        let mut pages = core::mem::take(&mut self.pages);
        while let Some(CheckpointPart::Page(page)) = self.parts.try_next().await? {
            let page = chunk::frame(&page.encode());
            if pages.len() + page.len() > self.chunk_bytes_max {
                self.pages = page;
                break;
            }
            pages.extend(page);
        }
        if pages.is_empty() {
            return Ok(None);
        }
        let (digest, pages) = round.host.aside(move || (manifest::digest(&pages), pages)).await?;
        let key = chunk::key(&self.backup.id, self.backup.chunks.len());
        self.backup.chunks.push((pages.len() as u64, digest));
        Ok(Some((key, pages.into())))
    }
}

/// Uploads `blocks` as one pack, including those deleted since the checkpoint began. Returns the pack's id, and adds
/// the number of blocks that no member has to `lost`.
async fn pack_all(
    round: &TieringTaskRound<'_>,
    blocks: &[TieredBlock],
    lost: &mut u64,
) -> Result<CommandPosition, TieringError> {
    let (pack, lacking) = round.pack(blocks).await?;
    for group in lacking.chunks(ASKED_MAX) {
        for block in group {
            // No copy of the block was found. If the block has been deleted since the checkpoint began, start over: the
            // log is no longer retained, so its copy may have been reclaimed. The next checkpoint won't include it.
            round.host.rows().visible(&block.name)?.value.ok_or(TieringError::Outdated)?;
        }
        let are_lost = join_all(group.iter().map(|block| round.member.is_lost(block.name, block.length))).await;
        if let Some((block, _)) = group.iter().zip(are_lost).find(|(_, is_lost)| !is_lost) {
            return Err(TieringError::NoCopy { name: block.name });
        }
    }
    *lost += lacking.len() as u64;
    Ok(pack.unwrap_or_default())
}

const CHUNK_BYTES_MAX: usize = 8 << 20;

/// The maximum size of an increment's chunk. It is small because a restore keeps one chunk of each increment in memory.
const INCREMENT_CHUNK_BYTES_MAX: usize = 1 << 20;
