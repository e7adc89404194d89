//! The DAG traversal of a fetch: downloads the pin's missing blocks, and follows their links at once, without waiting
//! for the pin to advance.
//!
//! The traversal may forget links, since a later pinning step reports the missing blocks again.

use core::time::Duration;
use std::collections::HashSet;

use blockraft_blocks::{Block, Cid};
use blockraft_catalog::{DagLinks, DagNodeId, PinRoot};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_error::WriteError;
use blockraft_protocol::client::dag::PinExtent;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use tokio::time::{Instant, sleep, sleep_until};

use crate::charge_error::QuotaChargeError;
use crate::pins::linking::links_of;
use crate::swarm::fetch::{FetchOutcome, RunningFetch, failed, usual};
use crate::swarm::traits::FetchedBlock;

impl RunningFetch<'_> {
    /// Alternates between advancing the pin and traversing the missing part of the DAG.
    pub(super) async fn work(&self) -> FetchOutcome {
        loop {
            let worked = match self.advance().await {
                Ok(missing) if missing.is_empty() => continue,
                // Reverse the list, which is used as a stack, to fetch in the pin's order: the pin's state shows only
                // the first missing blocks.
                Ok(missing) => self.descend(missing.into_iter().rev().collect()).await,
                Err(end) => Err(end),
            };
            if let Err(end) = worked {
                return end;
            }
        }
    }

    /// Fetches the blocks in `frontier` and their absent descendants, depth first. Blocks that arrive during a write
    /// are stored together by the next write.
    async fn descend(&self, mut frontier: Vec<DagNodeId>) -> Result<(), FetchOutcome> {
        let mut getting = FuturesUnordered::new();
        let mut arrived = Vec::new();
        let mut storing = FuturesUnordered::new();
        let mut linking = FuturesUnordered::new();
        let mut under_way = HashSet::new();
        let mut length = FIRST_LENGTH;
        let mut lacking = 0;
        let mut next_look = Instant::now() + MISSING_POLL_PERIOD;
        let mut has_news = false;
        loop {
            // Request blocks up to the limit on blocks in flight. The `lacking` blocks, which no peer has, don't count
            // towards it, so they don't hold up the others.
            while under_way.len() < (WINDOW_BYTES / length.max(1)).clamp(1, WINDOW_MAX) + lacking
                && let Some(dag_node) = frontier.pop()
            {
                if under_way.insert(dag_node) {
                    getting.push(async move { (dag_node, self.get(dag_node).await) });
                }
            }
            if !arrived.is_empty() && storing.len() < WRITES_MAX && linking.len() < WRITES_MAX {
                storing.push(self.store(core::mem::take(&mut arrived)));
            }
            tokio::select! {
                biased;
                Some(()) = linking.next() => {}
                Some(stored) = storing.next() => {
                    let stored = stored?;
                    for (dag_node, _) in &stored {
                        under_way.remove(dag_node);
                    }
                    linking.push(self.record_links(stored));
                }
                Some((dag_node, got)) = getting.next() => {
                    has_news = true;
                    let Some(fetched) = got? else {
                        under_way.remove(&dag_node);
                        continue;
                    };
                    // Estimate the size of the next blocks as the largest recent size, decaying by an eighth per block.
                    length = fetched.block.bytes().len().max(length - length / 8);
                    // Ignore a block whose links can't be decoded: advancing the pin reports that error.
                    let has_links = self.extent == PinExtent::Recursive && !dag_node.is_raw();
                    let links = has_links.then(|| links_of(dag_node, fetched.block.bytes()).ok()).flatten();
                    let capacity = FRONTIER_MAX.saturating_sub(frontier.len());
                    frontier.extend(links.iter().flat_map(|links| links.as_slice().iter().take(capacity).rev()));
                    arrived.push(ReceivedBlock { dag_node, fetched, links });
                }
                () = sleep_until(next_look), if !getting.is_empty() => {
                    lacking = self.source.lacking().min(LACKING_MAX);
                    next_look = Instant::now() + MISSING_POLL_PERIOD;
                    // Only unavailable blocks are left, so ask the pin for more work. Only the pin knows about links
                    // that the traversal forgot, or that are below blocks that were already present.
                    if under_way.len() <= lacking && frontier.is_empty() && linking.is_empty() {
                        // Advance the pin if this traversal has made progress. Otherwise reuse the pin's last list of
                        // missing blocks: the fetch's watchdog and the leader also advance the pin, and may have found
                        // more.
                        frontier = if has_news { self.advance().await? } else { self.progress.lock().missing.clone() };
                        has_news &= frontier.is_empty();
                    }
                }
                else => return Ok(()),
            }
        }
    }

    /// Fetches a block from the IPFS network. Returns `None` if the cluster already has the block, or somebody uploads
    /// it meanwhile.
    async fn get(&self, dag_node: DagNodeId) -> Result<Option<FetchedBlock>, FetchOutcome> {
        let cid = Cid::v1(dag_node.codec, dag_node.multihash);
        let is_present =
            async || self.node.has(dag_node.multihash, Consistency::Local).await.is_ok_and(|has| has.value);
        if is_present().await {
            return Ok(None);
        }
        if PinRoot::any(dag_node).is_placeholder() {
            return Err(FetchOutcome::Failed(
                "the inline data of the root's identity CID was garbage collected: request the pin again".to_owned(),
            ));
        }
        self.check_allowed(&cid)?;
        let uploaded = async {
            loop {
                sleep(UPLOAD_POLL_PERIOD).await;
                if is_present().await {
                    return;
                }
            }
        };
        let fetched = tokio::select! {
            biased;
            fetched = self.source.get(&cid) => fetched,
            () = uploaded => return Ok(None),
        };
        self.check_allowed(&cid)?;
        let limit = self.node.block_limits().check(fetched.block.bytes().len() as u64);
        limit
            .map_err(|error| FetchOutcome::Failed(format!("block {}: {error}; raise block_bytes_max", usual(&cid))))?;
        Ok(Some(fetched))
    }

    async fn store(&self, arrived: Vec<ReceivedBlock>) -> Result<Vec<(DagNodeId, Option<DagLinks>)>, FetchOutcome> {
        let blocks: Vec<Block> = arrived.iter().map(|arrival| arrival.fetched.block.clone()).collect();
        let bytes: u64 = blocks.iter().map(|block| block.bytes().len() as u64).sum();
        self.put(blocks).await?;
        self.moved();
        self.progress.lock().has_stored = true;
        let mut counts = self.node.shared.swarm.counts.lock();
        counts.blocks += arrived.len() as u64;
        counts.bytes += bytes;
        Ok(arrived.into_iter().map(|arrival| (arrival.dag_node, arrival.links)).collect())
    }

    /// Records the links of newly stored blocks in the catalog, so that pinning doesn't have to read and hash each
    /// block again.
    async fn record_links(&self, stored: Vec<(DagNodeId, Option<DagLinks>)>) {
        let linking = stored.into_iter().filter_map(|(dag_node, links)| Some(self.node.link(dag_node, links?)));
        let _pin_records_the_rest = join_all(linking).await;
    }

    async fn put(&self, mut unpaid: Vec<Block>) -> Result<(), FetchOutcome> {
        // `paid` holds the blocks to retry without charging the quota again, because a put with an unknown outcome
        // stays charged.
        let mut paid = Vec::new();
        while !(unpaid.is_empty() && paid.is_empty()) {
            let is_paid = unpaid.is_empty();
            let blocks = core::mem::take(if is_paid { &mut paid } else { &mut unpaid });
            let written = match self.account.as_ref().filter(|_| !is_paid) {
                Some(account) => account.put_or_explain(blocks.clone()).await,
                None => Ok(self.node.put_many_once(blocks.clone()).await),
            };
            let written = match written {
                Ok(written) => written,
                Err(QuotaChargeError::Stopping) => return Err(FetchOutcome::Interrupted),
                Err(error @ (QuotaChargeError::Read(_) | QuotaChargeError::Write(_) | QuotaChargeError::Contended)) => {
                    self.note_cluster_failure(&error).await;
                    unpaid = blocks;
                    continue;
                }
                Err(error) => return Err(failed(&error)),
            };
            let mut failure = None;
            for (block, error) in blocks.into_iter().zip(written).filter_map(|(block, put)| Some((block, put.err()?))) {
                let again =
                    if is_paid || matches!(error, WriteError::Unknown { .. }) { &mut paid } else { &mut unpaid };
                again.push(block);
                failure = Some(error);
            }
            match failure {
                Some(WriteError::Stopping) => return Err(FetchOutcome::Interrupted),
                Some(error) => self.note_cluster_failure(&error).await,
                None => {}
            }
        }
        Ok(())
    }
}

/// A fetched block that hasn't been put yet.
struct ReceivedBlock {
    dag_node: DagNodeId,
    fetched: FetchedBlock,
    links: Option<DagLinks>,
}

/// The maximum number of blocks that a fetch requests and stores at once. `WINDOW_BYTES` limits their approximate total
/// size.
const WINDOW_MAX: usize = 256;

const WINDOW_BYTES: usize = 32 << 20;

/// The maximum number of requested blocks that no peer seems to have, and that a fetch keeps waiting for in addition to
/// its normal window of requests.
const LACKING_MAX: usize = 1_024;

const MISSING_POLL_PERIOD: Duration = Duration::from_millis(250);

/// The maximum number of block batches that one fetch writes concurrently.
const WRITES_MAX: usize = 3;

/// The block length in bytes that a fetch assumes when it sizes its request window, until the first block has arrived.
const FIRST_LENGTH: usize = 1 << 20;

/// The maximum number of links that a DAG traversal keeps queued for fetching.
const FRONTIER_MAX: usize = 4_096;

/// How often a fetch checks whether somebody has uploaded a block that it waits for.
const UPLOAD_POLL_PERIOD: Duration = Duration::from_secs(2);
