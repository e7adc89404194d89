//! The leader's background task, which sets the size limit, ends abandoned transfers and deletes garbage.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use blockraft_raft_blocks::{BlockNode, CidStore};
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::cache::Cache;
use crate::command::Command;
use crate::error::Error;
use crate::logic::needs_sweep;
use crate::records::{Lease, LeaseId, scan, usage};

/// Cleans up whenever this member is the leader. Returns when the member stops.
pub async fn run<S: CidStore>(cache: Arc<Cache<S>>, limit: u64) {
    let task = |_term| async {
        // A new leader gives every lease the full timeout, so a failover breaks no transfer.
        let mut first_seen = BTreeMap::new();
        let mut has_released_chunks = false;
        loop {
            if !has_released_chunks {
                let released = release_earlier_chunks(&cache).await;
                has_released_chunks = released.inspect_err(|error| info!(%error, "postponed_cleanup")).unwrap_or(false);
            }
            if let Err(error) = clean_up(&cache, limit, &mut first_seen).await {
                info!(%error, "postponed_cleanup");
                first_seen.clear();
            }
            sleep(CHECK_INTERVAL).await;
        }
    };
    cache.node.while_leader(task).await;
}

/// `first_seen` says since when each lease has had its number of renewals.
async fn clean_up<S: CidStore>(
    cache: &Cache<S>,
    limit: u64,
    first_seen: &mut BTreeMap<(LeaseId, u64), Instant>,
) -> Result<(), Error> {
    if cache.read(usage).await?.limit != limit {
        cache.execute(Command::SetLimit { bytes: limit }, None).await?;
    }
    let leases: Vec<Lease> = cache.read(|state| scan(state, "lease/").take(LEASES_MAX).collect()).await?;
    let earlier = std::mem::take(first_seen);
    for Lease { id, renewals, .. } in leases {
        let since = earlier.get(&(id, renewals)).copied().unwrap_or_else(Instant::now);
        first_seen.insert((id, renewals), since);
        if since.elapsed() >= LEASE_TIMEOUT {
            cache.execute(Command::Expire { lease: id, renewals }, None).await?;
        }
    }
    if cache.read(|state| needs_sweep(state, usage(state))).await? {
        cache.execute(Command::Sweep, None).await?;
    }
    Ok(())
}

/// Leaves the chunks from release 0.7.0 to the logic alone. The library can't know who put them, so `BlockNode` holds them too,
/// and eviction wouldn't free their space. Returns false while the group doesn't record holders yet.
async fn release_earlier_chunks<S: CidStore>(cache: &Cache<S>) -> Result<bool, Error> {
    let mut after = None;
    loop {
        let page = cache.node.read_blocking(move |app| {
            let cids = app.blocks().list(after).take(PAGE_CIDS);
            cids.map(|cid| Some((cid, app.holders(&cid)?))).collect::<Option<Vec<_>>>()
        });
        let Some(page) = page.await? else { return Ok(false) };
        let Some((last, _)) = page.last() else { return Ok(true) };
        after = Some(*last);
        let earlier = Vec::from_iter(page.iter().filter(|(_, holders)| holders.block_node).map(|(cid, _)| *cid));
        cache.node.delete_many(earlier).await?;
    }
}

const PAGE_CIDS: usize = 1000;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const LEASE_TIMEOUT: Duration = Duration::from_secs(60);

/// Far more than the running transfers of a group.
const LEASES_MAX: usize = 1000;
