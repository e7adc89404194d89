//! The scrub's background task. Searches, passes, repairs and retries run concurrently, so that a lost block holds up
//! none of them.

use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;
use futures::stream::{self, FuturesUnordered, StreamExt};
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::read::read_error::ReadError;
use crate::scrub::checkpoint::ScrubPass;
use crate::scrub::copies::{BlockCopyChecker, CopyCheckDepth, first_batch, hash_cost};
use crate::scrub::state::{BlockCopyHealth, ScrubState, now};

/// Runs the background scrub until the node stops.
pub(crate) async fn scrub(copies: Arc<BlockCopyChecker>) {
    tokio::select! {
        biased;
        () = repeat(|| forget_healed(&copies)) => {}
        () = repeat(|| retry(&copies)) => {}
        () = repair_queued(&copies) => {}
        () = repeat(|| search(&copies)) => {}
        () = repeat(|| walk(&copies)) => {}
    }
}

async fn repeat<F: Future<Output = Result<(), ReadError>>>(work: impl Fn() -> F) {
    loop {
        match work().await {
            Ok(()) => {}
            Err(ReadError::Stopping) => return,
            Err(error) => {
                warn!(error = &error as &dyn std::error::Error, "scrub_interrupted");
                sleep(ERROR_PAUSE).await;
            }
        }
    }
}

/// Waits until a search for missing blocks is due, and looks up every block of the catalog in the store's index.
///
/// The search reads no intact block, so the policy's rate doesn't apply. Its lookups are in key order, and other tasks
/// run while the next page of the catalog is read.
async fn search(copies: &BlockCopyChecker) -> Result<(), ReadError> {
    until(copies, |state| !state.has_searched()).await;
    let mut after = None;
    let mut missing = 0_usize;
    copies.reader.scrub.send_modify(|state| after = state.begin_search());
    loop {
        let page = copies.reader.read_aside(move |rows| rows.list(after, LIST_LIMIT_MAX)).await?.value;
        let bad = copies.check(&page.rows, CopyCheckDepth::Presence).await?;
        let before = missing;
        missing += bad.len();
        // Warn only when the number of missing blocks has doubled: after the loss of a disk, thousands of catalog pages
        // have missing blocks.
        if before.checked_ilog2() < missing.checked_ilog2() {
            warn!(blocks = missing, "blocks_without_copy");
        }
        queue(copies, bad).await;
        after = page.next;
        copies.reader.scrub.send_modify(|state| state.advance_search(after));
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Checks the next batch of the current scrub pass or, if no pass is due, waits briefly.
async fn walk(copies: &BlockCopyChecker) -> Result<(), ReadError> {
    until(copies, ScrubState::has_searched).await;
    let mut changes = copies.reader.scrub.subscribe();
    let mut pass = None;
    copies.reader.scrub.send_if_modified(|state| {
        pass = state.pass(now());
        state.is_search_due
    });
    if let Some(pass) = pass {
        return step(copies, pass).await;
    }
    let _changed = timeout(POLL_INTERVAL, changes.changed()).await;
    Ok(())
}

async fn step(copies: &BlockCopyChecker, pass: ScrubPass) -> Result<(), ReadError> {
    let page = copies.reader.read_aside(move |rows| rows.list(pass.after, STEP_BLOCKS_MAX)).await?.value;
    let (batch, rest) = first_batch(&page.rows);
    let bad = copies.check(batch, CopyCheckDepth::Hash).await?;
    if !bad.is_empty() {
        warn!(blocks = bad.len(), "blocks_without_copy");
    }
    queue(copies, bad).await;
    let next = if rest.is_empty() { page.next } else { batch.last().map(|(name, _)| *name) };
    copies.reader.scrub.send_modify(|state| state.advance(pass, batch.len(), next, now()));
    pace(copies, batch.iter().map(|(_, row)| hash_cost(row)).sum()).await;
    Ok(())
}

/// Queues bad copies for repair, and waits while the queue is full.
async fn queue(copies: &BlockCopyChecker, bad: Vec<Multihash>) {
    for name in bad {
        until(copies, ScrubState::has_capacity).await;
        copies.reader.scrub.send_modify(|state| state.found(name));
    }
}

/// Makes the first repair attempt for each queued block.
async fn repair_queued(copies: &BlockCopyChecker) {
    let mut changes = copies.reader.scrub.subscribe();
    let mut begun = BTreeSet::new();
    let mut repairs = FuturesUnordered::new();
    loop {
        let budget = FIRST_REPAIRS_MAX - begun.len();
        let next: Vec<Multihash> =
            changes.borrow_and_update().kept.queued.difference(&begun).take(budget).copied().collect();
        for name in next {
            begun.insert(name);
            repairs.push(async move { (name, copies.repair(name).await) });
        }
        tokio::select! {
            biased;
            Some((name, verdict)) = repairs.next() => {
                if matches!(verdict, Err(ReadError::Stopping)) {
                    return;
                }
                begun.remove(&name);
            }
            _ = changes.changed() => {}
        }
    }
}

/// Retries the repair of the unrepairable blocks, because a peer with a copy may be reachable again.
async fn retry(copies: &BlockCopyChecker) -> Result<(), ReadError> {
    let names = unrepairable(copies).await;
    if !copies.has_sources() {
        return Ok(());
    }
    let mut repairs = stream::iter(names).map(|name| copies.repair(name)).buffer_unordered(RETRIES_MAX);
    while let Some(verdict) = repairs.next().await {
        if verdict? == BlockCopyHealth::Bad {
            sleep(RETRY_PAUSE).await;
        }
    }
    Ok(())
}

/// Removes blocks that were deleted or put again from the unrepairable list, without waiting for their next retry.
async fn forget_healed(copies: &BlockCopyChecker) -> Result<(), ReadError> {
    let names = unrepairable(copies).await;
    let rows = copies.reader.rows_of(&names, copies.reader.deadline()).await?.value;
    let stored = copies.probe(names.clone(), CopyCheckDepth::Presence).await?;
    for ((name, row), is_stored) in names.into_iter().zip(rows).zip(stored) {
        if row.is_none() || is_stored {
            match copies.check_copy(name).await? {
                BlockCopyHealth::Bad => pace(copies, row.map_or(0, |row| hash_cost(&row))).await,
                verdict @ (BlockCopyHealth::Whole | BlockCopyHealth::Deleted) => {
                    copies.reader.scrub.send_modify(|state| state.settle(name, verdict));
                }
            }
        }
    }
    Ok(())
}

/// Waits until there are unrepairable blocks, and returns them after a pause.
async fn unrepairable(copies: &BlockCopyChecker) -> Vec<Multihash> {
    until(copies, |state| !state.kept.unrepairable.is_empty()).await;
    sleep(POLL_INTERVAL).await;
    copies.reader.scrub.borrow().kept.unrepairable.iter().copied().collect()
}

/// Rate-limits the scrub: sleeps as long as reading `bytes` takes at the policy's rate, or until the rate changes.
async fn pace(copies: &BlockCopyChecker, bytes: u64) {
    let rate = copies.reader.scrub.borrow().policy.bytes_per_second;
    let rest = Duration::from_micros(bytes.saturating_mul(1_000_000) / rate);
    let _changed = timeout(rest, until(copies, |state| state.policy.bytes_per_second != rate)).await;
}

async fn until(copies: &BlockCopyChecker, holds: impl FnMut(&ScrubState) -> bool) {
    // The wait can't fail: `copies` owns a sender, so the channel stays open.
    drop(copies.reader.scrub.subscribe().wait_for(holds).await);
}

const STEP_BLOCKS_MAX: usize = 32;
const FIRST_REPAIRS_MAX: usize = 48;
const RETRIES_MAX: usize = 8;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const ERROR_PAUSE: Duration = Duration::from_secs(10);

/// The pause after a failed repair retry, which limits the disk reads caused by retries that fail at once.
const RETRY_PAUSE: Duration = Duration::from_millis(250);
