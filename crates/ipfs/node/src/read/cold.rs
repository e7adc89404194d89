//! Reads of blocks without a local copy: from the bucket, and else from a peer.

use core::ops::Range;
use core::time::Duration;
use std::collections::BTreeSet;
use std::sync::Arc;

use async_trait::async_trait;
use blockraft_blocks::{Block, Lookup, Multihash};
use blockraft_catalog::tiering::{PackRecord, TierLocation};
use blockraft_node_core::tiering::{PackReadCachePolicy, PackSource, TieringError};
use bytes::Bytes;
use tokio::sync::oneshot;
use tokio::time::{Instant, sleep_until, timeout_at};

use crate::data_plane::group_gate::InputBatch;
use crate::read::read_error::ReadError;
use crate::read::reader::BlockReader;
use crate::runtime;

impl BlockReader {
    /// Records a client's read, so that the block stays on the local disk, or is copied back there.
    pub(super) fn note_read(&self, name: &Multihash) {
        if self.bucket.policy.lock().local_bytes.is_some() {
            self.bucket.gauge.note_read(name, self.rows.state().position.index);
        }
    }

    /// Reads the intact local copy of a block, or else reads the block from its pack in the bucket. `None` if neither
    /// exists.
    ///
    /// The call continues past `deadline` as long as the bucket keeps sending blocks.
    pub(crate) async fn copy_or_cold(&self, name: Multihash, deadline: Instant) -> Result<Option<Block>, ReadError> {
        match self.copy(name, deadline).await? {
            Some(block) => Ok(Some(block)),
            // Boxed, so that this rare case doesn't enlarge the future of every read.
            None => Box::pin(self.without_copy(name, deadline)).await,
        }
    }

    /// Replaces a bad copy with the block from its pack. Returns whether that worked.
    pub(crate) async fn repair_from_bucket(&self, name: Multihash, deadline: Instant) -> bool {
        let Some(Ok(Some(block))) = self.read_packed(name, deadline).await else { return false };
        self.keep(block, deadline.max(self.deadline())).await.is_ok()
    }

    /// Stores a local copy of a block that is in the catalog, by passing it to the data plane as a repair.
    pub(crate) async fn keep(&self, block: Block, deadline: Instant) -> Result<(), ReadError> {
        let name = *block.multihash();
        self.await_repair(name, InputBatch::Call(Box::new(|exchange| exchange.repair_with(block.into()))), deadline)
            .await
    }

    /// Whether each block is in a pack without known damage. The result is empty if the catalog can't be read.
    pub(crate) async fn are_cold(&self, names: Vec<Multihash>) -> Vec<bool> {
        if names.is_empty() {
            return Vec::new();
        }
        let cold = self.read_aside(move |rows| {
            // Remember the intact packs, so that each is looked up only once: at every startup, this runs for all
            // evicted blocks.
            let mut intact = BTreeSet::new();
            let is_cold = |(name, location)| match location {
                Some(TierLocation::Packed { pack, .. }) if intact.contains(&pack) => Ok(true),
                Some(TierLocation::Packed { .. }) => {
                    let pack = rows.located(name)?.filter(|at| !at.pack.is_damaged).map(|at| at.pack.id);
                    intact.extend(pack);
                    Ok(pack.is_some())
                }
                _ => Ok(false),
            };
            names.iter().zip(rows.locations(&names)?).map(is_cold).collect()
        });
        cold.await.unwrap_or_default()
    }

    async fn without_copy(&self, name: Multihash, deadline: Instant) -> Result<Option<Block>, ReadError> {
        // Use a short timeout while the bucket is unresponsive, because a read that waits for it holds capacity that
        // reads of local blocks need. `read_bytes` shows whether the bucket has delivered anything lately.
        let read_bytes = self.bucket.traffic.lock().read_bytes;
        let is_silent = self.cache.is_silent(read_bytes);
        let begun = Instant::now();
        let peers_time = if is_silent { SILENT_TIME_MAX } else { PEERS_TIME_MAX }.min(self.limits.request_timeout / 4);
        let end = deadline - peers_time;
        let end = if is_silent { end.min(begun + SILENT_TIME_MAX) } else { end };
        let failure = match self.read_packed(name, end).await {
            Some(Ok(Some(block))) => {
                self.bucket.traffic.lock().cold_reads += 1;
                // Offer the block for local storage only if there is still no local copy: one may have been restored
                // meanwhile. A damaged copy is left to the scrub.
                if let Ok(Some(Ok(Lookup::Absent))) = self.disk_stall.wait(self.deadline(), self.blocks.get(name)).await
                {
                    self.bucket.gauge.offer(&block);
                }
                return Ok(Some(block));
            }
            // The block is in no pack. Check for a local copy again: a bucket detachment may have restored it
            // meanwhile.
            Some(Ok(None)) => return self.copy(name, deadline).await,
            Some(Err(error)) => error.to_string(),
            None => {
                if begun.elapsed() >= self.limits.request_timeout / 2 {
                    self.cache.note_silence(read_bytes);
                }
                self.bucket.failure().map_or_else(|| "no answer in time".to_owned(), |error| error.to_string())
            }
        };
        let Some(row) = self.look(name)?.value else { return Ok(None) };
        self.bucket.gauge.failed();
        if self.ask_peers(name, row.length, Instant::now() + peers_time / 2).await
            && let Some(block) = self.copy(name, Instant::now() + peers_time / 2).await?
        {
            return Ok(Some(block));
        }
        self.bucket.traffic.lock().failed_reads += 1;
        Err(ReadError::Bucket { multihash: name, what: failure })
    }

    /// Repairs the copy of a cold block from the peers. Returns whether a peer supplied a copy in time.
    ///
    /// An unsuccessful repair occupies its slot in the data plane for a while, so cold blocks get only a share of those
    /// slots.
    async fn ask_peers(&self, name: Multihash, length: u32, deadline: Instant) -> bool {
        if self.driver.memberships().borrow().membership.members().count() <= 1 {
            return false;
        }
        let Ok(Ok(location)) = timeout_at(deadline, Arc::clone(&self.bucket.repairs).acquire_owned()).await else {
            return false;
        };
        let (repaired, on_repair) = oneshot::channel();
        runtime::spawn(async move {
            let _permit = location;
            let end = Instant::now() + REPAIR_TIME_MAX;
            if !matches!(timeout_at(end, on_repair).await, Ok(Ok(()))) {
                sleep_until(end).await;
            }
        });
        let is_repaired = self.repair(name, length, deadline).await.is_ok();
        if is_repaired {
            let _ = repaired.send(());
        }
        is_repaired
    }

    /// Reads a block from its pack in the bucket. Returns `None` if `end` has passed and the bucket has stopped sending
    /// data.
    async fn read_packed(&self, name: Multihash, end: Instant) -> Option<Result<Option<Block>, TieringError>> {
        let read = Box::pin(blockraft_node_core::tiering::read(self, &self.rows, &self.bucket.gauge, name));
        self.cache.while_moving(end, self.limits.request_timeout, read).await
    }
}

#[async_trait]
impl PackSource for BlockReader {
    async fn bytes(
        &self,
        pack: &PackRecord,
        range: Range<u64>,
        attempt: PackReadCachePolicy,
    ) -> Result<Option<Bytes>, TieringError> {
        let prefix = &self.bucket.prefix(&self.rows.tier()?.value.ok_or(TieringError::Outdated)?).await?;
        if attempt == PackReadCachePolicy::Again {
            return self.cache.read_anew(prefix, pack, range).await;
        }
        let (bytes, is_hit) = self.cache.read(prefix, pack, range).await?;
        self.bucket.traffic.lock().cache_hits += u64::from(is_hit);
        Ok(bytes)
    }

    async fn verify(&self, name: Multihash, bytes: Bytes) -> Option<Block> {
        self.verifier.verify(vec![(name, bytes)]).await?.pop()?.ok()
    }

    async fn catch_up(&self) -> Result<(), TieringError> {
        self.apply_read_index(self.deadline()).await.map_err(|error| TieringError::Cluster(error.to_string()))
    }
}

/// The maximum part of a read's timeout that is reserved for asking the peers after the bucket has failed.
const PEERS_TIME_MAX: Duration = Duration::from_secs(2);

/// The shortened timeout for the bucket, and then for the peers, while the bucket is unresponsive. One bucket request
/// keeps running past it, and its response marks the bucket as responsive again.
const SILENT_TIME_MAX: Duration = Duration::from_millis(300);

/// How long the data plane attempts a repair, by default.
const REPAIR_TIME_MAX: Duration = Duration::from_secs(10);
