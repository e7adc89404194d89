//! The leader packs the queued blocks, in the order of the log.

use core::time::Duration;

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_catalog::Names;
use blockraft_catalog::tiering::{BackfillProgress, TieredBlock, TieringChange};
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::Mutex;
use tracing::info;

use crate::tiering::backlog::PACKING;
use crate::tiering::error::TieringError;
use crate::tiering::gather::PackBatcher;
use crate::tiering::prefix::BucketPrefix;
use crate::tiering::tiering_context::{PauseBeats, TieringTaskRound};
use crate::tiering::upload::PackUploader;

#[derive(Debug, Default)]
pub(crate) struct QueuedBlockPacker {
    /// The cursor in the upload queue: the last block that was tried. Earlier blocks are still queued only if no copy
    /// of them was found.
    after: Option<TieredBlock>,
    /// The start of the current `pack_delay`: when the queue became non-empty, or when packs were last uploaded before
    /// the delay had passed.
    waiting_since: Option<Duration>,
}

impl QueuedBlockPacker {
    pub(crate) async fn round(&mut self, round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
        if round.tier.backfill != BackfillProgress::Done {
            return backfill(round).await;
        }
        if round.tier.queued.blocks == 0 {
            *self = Self::default();
            return Ok(1);
        }
        let since = *self.waiting_since.get_or_insert_with(|| round.host.now());
        let is_overdue = round.has_passed(Some(since), round.policy.pack_delay);
        if !is_overdue && !PackUploader::is_full(&round.policy, round.tier.queued, 0) {
            return Ok(1);
        }
        let _guard = round.work.queue_lock.lock().await;
        let (batches, is_end) = next_batches(round, self.after, is_overdue).await?;
        let last = batches.last().and_then(|batch| batch.last()).copied();
        if last.is_some() {
            upload(round, batches).await?;
            self.after = last;
            self.waiting_since = Some(if is_overdue { since } else { round.host.now() });
        }
        if is_overdue && is_end {
            *self = Self::default();
            return Ok(1);
        }
        Ok(last.map_or(1, |_| 0))
    }
}

/// Queues for upload the next page of the blocks that were stored before the bucket was attached.
async fn backfill(round: &TieringTaskRound<'_>) -> Result<PauseBeats, TieringError> {
    let after = if let BackfillProgress::Through(name) = round.tier.backfill { Some(name) } else { None };
    let page = round.host.scan(move |rows| rows.list(after, LIST_LIMIT_MAX)).await?.value;
    let names: Vec<_> = page.rows.iter().map(|(name, _)| *name).collect();
    let names = Names::lists(&names).next().unwrap_or_default();
    round
        .change(TieringChange::Enqueue(names, page.next.map_or(BackfillProgress::Done, BackfillProgress::Through)))
        .await?;
    Ok(0)
}

/// Divides the queued blocks after `after` into the next packs, and also returns whether the end of the queue was
/// reached. A last, partly filled pack is included only if `is_overdue`.
async fn next_batches(
    round: &TieringTaskRound<'_>,
    mut after: Option<TieredBlock>,
    is_overdue: bool,
) -> Result<(Vec<Vec<TieredBlock>>, bool), TieringError> {
    let mut batches = Vec::new();
    let mut open = PackBatcher::default();
    let mut blocks = 0;
    while batches.len() < ROUND_PACKS_MAX && (batches.is_empty() || blocks < ROUND_BLOCKS_MAX) {
        let page = round.host.scan(move |rows| rows.contents(None, after.as_ref())).await?.value;
        if page.is_empty() {
            batches.extend((is_overdue || open.is_full(round)).then(|| open.take()).filter(|rest| !rest.is_empty()));
            return Ok((batches, true));
        }
        (after, blocks) = (page.last().copied(), blocks + page.len());
        batches.extend(page.into_iter().filter_map(|block| open.push(round, block)));
    }
    batches.truncate(ROUND_PACKS_MAX);
    Ok((batches, false))
}

/// Uploads each batch as a pack, and fills the next pack meanwhile. Packs are reserved in order, so that a reader can
/// read ahead.
async fn upload(round: &TieringTaskRound<'_>, batches: Vec<Vec<TieredBlock>>) -> Result<(), TieringError> {
    let prefix = &round.prefix().await?;
    let fill_lock = &Mutex::new(());
    let mut batches = batches.into_iter();
    let mut uploads = FuturesUnordered::new();
    loop {
        while uploads.len() < UPLOADS_MAX
            && let Some(batch) = batches.next()
        {
            uploads.push(upload_one(round, prefix, fill_lock, batch));
        }
        if uploads.try_next().await?.is_none() {
            return Ok(());
        }
        // An upload has succeeded, so clear the task's reported failure now: on a slow link, the remaining uploads may
        // take much longer.
        if round.work.tiering_state.note(PACKING, None) {
            info!(chore = PACKING, "bucket_chore_works");
        }
    }
}

async fn upload_one(
    round: &TieringTaskRound<'_>,
    prefix: &BucketPrefix,
    fill_lock: &Mutex<()>,
    batch: Vec<TieredBlock>,
) -> Result<(), TieringError> {
    let lock_guard = fill_lock.lock().await;
    let Some(reserved) = round.gather(prefix, &batch).await?.reserved else { return Ok(()) };
    drop(lock_guard);
    reserved.upload(round.host, &round.tier, prefix).await.map(drop)
}

/// The maximum number of packs that are in memory at a time, being filled or uploaded.
const UPLOADS_MAX: usize = 2;

/// The maximum numbers of packs and blocks that are uploaded before the queue lock is released, so that a checkpoint
/// can run.
const ROUND_PACKS_MAX: usize = 16;

const ROUND_BLOCKS_MAX: usize = 100_000;
