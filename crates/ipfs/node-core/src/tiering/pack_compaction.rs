//! The leader walks through the packs: it seals abandoned ones, repacks wasteful ones, and removes unused ones.

use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::tiering::{BlockTotals, CommandPosition, PackRecord, PackState, TieringChange};
use blockraft_objects::ErrorKind;
use tracing::debug;

use crate::tiering::error::{DeferredErrors, TieringError};
use crate::tiering::gather::PackBatcher;
use crate::tiering::prefix::object_of;
use crate::tiering::sweep::may_have_unplaced_blocks;
use crate::tiering::tiering_context::{IDLE, PauseBeats, TieringTaskRound};

#[derive(Debug, Default)]
pub(crate) struct PackCompactor {
    after: CommandPosition,
    /// The start time of the last pass over the packs that tried to repair damaged ones.
    healed_at: Option<Duration>,
    /// Whether the current pass over the packs tries to repair damaged ones.
    heals: bool,
    /// Whether this leader has completed a pass over all packs.
    has_walked: bool,
}

impl PackCompactor {
    /// Processes one page of packs.
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        let after = self.after;
        let packs = round.host.scan(move |rows| rows.packs(after, LIST_LIMIT_MAX)).await?;
        if after == CommandPosition::ZERO {
            self.heals =
                round.tier.damaged_packs > 0 && round.has_passed(self.healed_at, round.policy.beat * HEAL_BEATS);
            self.healed_at = if self.heals { Some(round.host.now()) } else { self.healed_at };
        }
        // Advance the cursor first, so that an error on this page doesn't block the later pages.
        self.after =
            packs.last().filter(|_| packs.len() == LIST_LIMIT_MAX).map_or(CommandPosition::ZERO, |last| last.id);
        let mut refusals = DeferredErrors::default();
        for pack in &packs {
            match pack.state {
                PackState::Condemned { .. } => refusals.attempt(advance(round, pack)).await?,
                PackState::Open | PackState::Sealed => advance(round, pack).await?,
            }
        }
        let full = round.policy.full_pack_bytes();
        let is_small = |pack: &PackRecord| !pack.is_damaged && weight(pack.live) < full / SMALL_PART;
        let in_use = packs.iter().filter(|pack| pack.state == PackState::Sealed && pack.live.blocks > 0);
        let in_use = in_use.filter(|pack| pack.is_damaged || !round.tier.borrows(pack));
        let merges = in_use.clone().filter(|pack| is_small(pack)).count() >= MERGED_MIN;
        let is_due = |pack: &&PackRecord| match pack.is_damaged {
            true => self.heals,
            false => {
                2 * weight(pack.live) < weight(pack.written) || round.tier.purges(pack) || merges && is_small(pack)
            }
        };
        let due: Vec<&PackRecord> = in_use.filter(is_due).collect();
        let repacked = repack(round, &due).await;
        if matches!(&repacked, Err(TieringError::Bucket(error)) if error.kind() == ErrorKind::Refused) {
            repack_readable(round, &due).await?;
        }
        repacked?;
        // Scan the pack records without pauses in two cases: during a new leader's first scan, so that it soon reaches
        // the pack where the old leader stopped, and during a purge, which takes several scans.
        self.has_walked |= self.after == CommandPosition::ZERO;
        let hurries = !self.has_walked || round.tier.purged < round.tier.purge_wanted;
        refusals.end().map(|()| if hurries && self.after != CommandPosition::ZERO { 0 } else { IDLE })
    }
}

/// Moves a pack to the next stage of its lifecycle, if that is due.
async fn advance(round: &TieringTaskRound<'_>, pack: &PackRecord) -> Result<(), TieringError> {
    let tier = &round.tier;
    let now = round.host.seconds();
    // Skip the removal delay for a purge, and for packs that were never verified, so that failing uploads can't fill
    // the bucket.
    let is_urgent = !pack.is_verified || tier.purges(pack);
    let waits = |since: u64| !is_urgent && now < since.saturating_add(round.policy.removal_delay.as_secs());
    let change = match pack.state {
        PackState::Open if !round.work.uploader.is_uploading(pack) => TieringChange::Seal(pack.id),
        _ if pack.live.blocks == 0 && round.host.rows().is_suspect()? => return Ok(()),
        PackState::Sealed if pack.live.blocks == 0 && !tier.holds(pack) => TieringChange::Condemn(pack.id, now),
        // Don't delete the pack until the sweep has compared the bucket with the catalog: after a bucket move, another
        // pack may be missing, and this one may be needed to recover its blocks.
        PackState::Condemned { .. } if tier.is_in_doubt => return Ok(()),
        PackState::Condemned { .. } if tier.history.is_some_and(|history| history.holds(pack)) => return Ok(()),
        PackState::Condemned { time }
            if tier.owns(pack.epoch) && !waits(time) && !may_have_unplaced_blocks(tier, pack) =>
        {
            // Don't delete a pack of an earlier, adopted epoch until the sweep has deleted that epoch's checkpoints and
            // restore points, which may refer to it.
            if !is_urgent && pack.epoch != tier.epoch && round.work.orphans.lock().cleared_epochs < tier.adopted.len() {
                return Ok(());
            }
            let guard = round.delete_guard().await?;
            let object = object_of(pack);
            guard.delete(&object.pack_key()).await?;
            guard.delete(&object.index_key()).await?;
            debug!(key = object.pack_key(), "removed_pack");
            TieringChange::Forget(pack.id)
        }
        PackState::Open | PackState::Sealed | PackState::Condemned { .. } => return Ok(()),
    };
    match round.change(change).await {
        // A refused change isn't an error: a checkpoint that retains the pack may have begun meanwhile.
        Ok(_) | Err(TieringError::Outdated) => Ok(()),
        Err(error) => Err(error),
    }
}

/// Repacks the packs, except those that the bucket refuses to read, such as archived ones.
async fn repack_readable(round: &TieringTaskRound<'_>, packs: &[&PackRecord]) -> Result<(), TieringError> {
    let prefix = round.prefix().await?;
    let mut readable = Vec::new();
    prefix.check_marker().await?;
    for &pack in packs {
        match prefix.has(pack).await {
            Ok(_) => readable.push(pack),
            Err(TieringError::Bucket(error)) if error.kind() == ErrorKind::Refused => {}
            Err(error) => return Err(error),
        }
    }
    // Don't repack a single intact pack whose blocks are all live: it has no other pack to merge with, and would be
    // rewritten unchanged in every round.
    let is_futile = matches!(readable[..], [pack] if !pack.is_damaged && pack.live.blocks == pack.written.blocks);
    if is_futile || readable.len() == packs.len() { Ok(()) } else { repack(round, &readable).await }
}

/// Moves the live blocks of the packs into new packs. A block without a good copy stays where it is.
async fn repack(round: &TieringTaskRound<'_>, packs: &[&PackRecord]) -> Result<(), TieringError> {
    let mut open = PackBatcher::default();
    for pack in packs {
        let id = pack.id;
        let mut after = None;
        loop {
            let page = round.host.scan(move |rows| rows.contents(Some(id), after.as_ref())).await?.value;
            let Some(last) = page.last() else { break };
            after = Some(*last);
            let batches: Vec<_> = page.into_iter().filter_map(|block| open.push(round, block)).collect();
            for batch in batches {
                round.pack(&batch).await?;
            }
        }
    }
    let rest = open.take();
    if rest.is_empty() { Ok(()) } else { round.pack(&rest).await.map(drop) }
}

/// The approximate number of bytes that the blocks take in a pack and its index.
const fn weight(amount: BlockTotals) -> u64 {
    amount.bytes + 80 * amount.blocks
}

/// A pack counts as small if its live blocks take less than the size of a full pack divided by this number.
const SMALL_PART: u64 = 16;

/// Small packs are merged once one page of the pack list has at least this many of them.
const MERGED_MIN: usize = 32;

/// The minimum number of beats between two attempts to repair a damaged pack.
const HEAL_BEATS: u32 = 100;
