//! The leader completes a purge, after which no object in the bucket holds a block that was deleted before the purge
//! was requested.
//!
//! Pack compaction repacks and removes the affected packs. This task replaces the checkpoints and restore points that
//! still hold those packs.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{CommandPosition, PackState, TieringChange};
use tracing::info;

use crate::tiering::error::TieringError;
use crate::tiering::expiry::expire;
use crate::tiering::prefix::pack_key;
use crate::tiering::sweep::{SweepReason, has_checkpoint, sweep};
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

pub(crate) async fn round(round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
    let tier = &round.tier;
    if tier.purge_wanted <= tier.purged {
        return Ok(IDLE);
    }
    // Find the latest change to any pack that the purge has to remove.
    let mut after = CommandPosition::ZERO;
    let mut changed = None;
    while after < tier.purge_wanted {
        let page = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
        after = page.last().map_or(tier.purge_wanted, |last| last.id);
        for pack in page.iter().filter(|pack| pack.id < tier.purge_wanted) {
            if tier.purges(pack) && pack.needs_healing() {
                return Err(TieringError::Damaged { key: pack_key(pack) });
            }
            if pack.state == PackState::Open || tier.purges(pack) && pack.live.blocks > 0 {
                return Ok(IDLE);
            }
            changed = changed.max(tier.purges(pack).then_some(pack.changed));
        }
    }
    let Some(changed) = changed else {
        if !tier.adopted.is_empty() && !has_checkpoint(tier) {
            return Ok(IDLE);
        }
        sweep(round, SweepReason::Purge).await?;
        round.change(TieringChange::EndPurge(tier.purge_wanted)).await?;
        info!("purged_bucket");
        return Ok(IDLE);
    };
    // Also replace everything saved before the purge request, since its catalog chunks list the purged multihashes. The
    // first checkpoint after the request is full, so it builds on none of them.
    let changed =
        if tier.history.is_some() { changed.max(CommandPosition::end_of(tier.purge_wanted.index())) } else { changed };
    // Drop the old checkpoints only once there are two independent new ones (or one, if only one is kept), so that one
    // lost object can't destroy all saved states.
    if round.policy.checkpoints_kept.clamp(1, 2) <= tier.published().filter(|it| changed < it.begun).count() {
        round.delete_guard().await?;
        for old in tier.published().filter(|checkpoint| checkpoint.begun < changed) {
            round.change(TieringChange::DropCheckpoint(old.begun)).await?;
        }
        if tier.history.is_some_and(|history| history.oldest.stamp < changed) {
            expire(round, u64::MAX).await?;
        }
    } else if tier.checkpoint_wanted < changed || tier.published().any(|it| tier.checkpoint_wanted < it.begun) {
        round.change(TieringChange::WantCheckpoint).await?;
    }
    Ok(IDLE)
}
