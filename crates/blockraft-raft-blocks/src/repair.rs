//! Finds the blocks that this member's store lacks, and replaces missing and damaged blocks with those of other members.
//!
//! A request is a list of keys. Its response has an optional block for each of the first keys. Both use postcard.
//!
//! The member reads a block once more, and then asks one connected peer after the other, except for those of release 0.4.0.
//! Blocks that no peer has are requested again with backoff. No log entry protects a repaired block, so the store is flushed
//! after each response. If a power cut tears such a block, it counts as present until the next read finds the damage.
//!
//! The check after a start asks the store for every key. A marker block with the position would be cheaper, but it would appear
//! in the user's store, and wouldn't reveal single lost blocks.

use core::convert::Infallible;
use core::time::Duration;
use std::io;
use std::sync::Arc;

use blockraft_raft::{NodeId, Peers, Repairer};
use bytes::Bytes;
use futures::future::try_join;
use tokio::time::{Instant, timeout_at};
use tracing::{error, info, warn};

use crate::backend::Backend;
use crate::key::{Key, Raw};
use crate::replica::{REPAIR_KEYS_MAX, Replica, needs_restart};

impl<B: Backend> Replica<B> {
    pub(crate) fn repairer(self: &Arc<Self>) -> Repairer {
        let (responder, replica) = (Arc::clone(self), Arc::clone(self));
        Repairer::new(move |request| responder.respond(request), move |peers| Repair::new(replica, peers).run())
    }

    pub(crate) fn respond(&self, request: &[u8]) -> Bytes {
        let (mut blocks, mut bytes, start) = (Vec::new(), 0, Instant::now());
        for key in postcard::from_bytes::<Vec<Key>>(request).unwrap_or_default().iter().take(REPAIR_KEYS_MAX) {
            let block = self.wait(self.read(key)).ok();
            bytes += block.as_ref().map_or(0, |block| B::bytes(block).len());
            blocks.push(block);
            if RESPONSE_BYTES <= bytes || RESPONSE_TIME <= start.elapsed() {
                break;
            }
        }
        let raw: Vec<_> = blocks.iter().map(|block| block.as_ref().map(|block| Raw(B::bytes(block)))).collect();
        postcard::to_extend(&raw, Vec::new()).unwrap_or_default().into()
    }

    /// Looks for a page of blocks in the store without reading them. Returns the last key, or `None` at the end.
    fn check_page(&self, after: Option<&Key>) -> Option<Key> {
        let mut keys: Vec<Key> = self.index.lock().after(after).take(REPAIR_KEYS_MAX).cloned().collect();
        self.find_missing(&keys);
        keys.pop()
    }

    /// Keeps the keys that really need a repair: a read may have raced with a delete and a put, or failed only once.
    /// Also returns the first error.
    fn confirm_missing(&self, mut keys: Vec<Key>) -> (Vec<Key>, Option<io::Error>) {
        let mut first_error = None;
        keys.retain(|key| {
            let read = if self.index.lock().is_missing(key) { self.wait(self.read(key)).map(drop) } else { Ok(()) };
            let mut index = self.index.lock();
            match read {
                Err(error) if index.is_missing(key) => _ = first_error.get_or_insert(error),
                Ok(()) | Err(_) => index.clear_missing(key),
            }
            index.is_missing(key)
        });
        (keys, first_error)
    }

    /// Stores the intact blocks of a response. Returns how many of the keys it covers, and how many it repaired.
    pub(crate) fn store_response(&self, keys: &[Key], response: &[u8]) -> io::Result<(usize, usize)> {
        let found = postcard::from_bytes::<Vec<Option<&[u8]>>>(response).unwrap_or_default();
        let verify = |(key, bytes): (&Key, &Option<&[u8]>)| {
            Some((key.clone(), B::verify(B::parse(key).ok()?, Bytes::copy_from_slice((*bytes)?))?))
        };
        let mut blocks: Vec<_> = keys.iter().zip(&found).filter_map(verify).collect();
        let mut writes = self.writes.lock();
        // A put would bring back a block that was deleted in the meantime.
        blocks.retain(|(key, _)| self.index.lock().is_missing(key));
        let repaired = blocks.len();
        self.put(&mut writes, blocks)?;
        drop(writes);
        if 0 < repaired && self.is_durable {
            self.flush()?;
        }
        Ok((found.len().min(keys.len()), repaired))
    }
}

struct Repair<B: Backend> {
    replica: Arc<Replica<B>>,
    peers: Peers,
}

impl<B: Backend> Repair<B> {
    fn new(replica: Arc<Replica<B>>, peers: Peers) -> Self {
        let mut index = replica.index.lock();
        (index.waiters, index.has_threads) = (Some(Vec::new()), peers.has_threads());
        drop(index);
        Self { replica, peers }
    }

    /// Returns only if the store refuses a write.
    async fn run(self) -> io::Error {
        let Err(error) = try_join(self.check_store(), self.repair_all()).await;
        error!(%error, "block_store_repair_failed");
        needs_restart(error)
    }

    /// Detects a store that was emptied or rolled back while the member was down.
    async fn check_store(&self) -> io::Result<()> {
        if !self.replica.index.lock().is_unchecked {
            return Ok(());
        }
        // After a crash, the index still has blocks whose deletes are about to be replayed.
        self.peers.caught_up().await;
        let mut after = None;
        while let Some(last) = self.blocking(move |replica| Ok(replica.check_page(after.as_ref()))).await? {
            after = Some(last);
        }
        self.replica.index.lock().is_unchecked = false;
        self.replica.repair_wanted.notify_one();
        Ok(())
    }

    async fn repair_all(&self) -> io::Result<Infallible> {
        // `repaired` counts from the first missing block until none is left.
        let (mut pause, mut retry_at, mut repaired, mut preferred) = (PAUSE_MIN, None, None, None);
        loop {
            let (keys, waiters) = self.replica.index.lock().next_repairs(REPAIR_KEYS_MAX);
            if !keys.is_empty() {
                if let (keys, Some(error)) = self.blocking(|replica| Ok(replica.confirm_missing(keys))).await? {
                    if repaired.is_none() {
                        warn!(%error, "repairing_block_store");
                    }
                    *repaired.get_or_insert(0) += self.repair(keys, &mut preferred).await?;
                }
                drop(waiters);
            } else if self.replica.index.lock().missing_count() == 0 {
                if let Some(blocks) = repaired.take_if(|_| self.replica.missing_blocks().is_some()) {
                    info!(blocks, "repaired_block_store");
                }
                (pause, retry_at) = (PAUSE_MIN, None);
                self.replica.repair_wanted.notified().await;
            } else {
                let at = *retry_at.get_or_insert_with(|| Instant::now() + pause);
                let _wanted_or_due = timeout_at(at, self.replica.repair_wanted.notified()).await;
            }
            if retry_at.take_if(|at| *at <= Instant::now()).is_some() {
                pause = PAUSE_MAX.min(2 * pause);
                let mut index = self.replica.index.lock();
                if let Some(example) = index.retry_repairs().and_then(|key| B::parse(&key).ok()) {
                    warn!(blocks = index.missing_count(), %example, "block_store_incomplete");
                }
            }
        }
    }

    /// Asks one peer after the other, first the one that helped last. Returns the number of repaired blocks.
    async fn repair(&self, mut keys: Vec<Key>, preferred: &mut Option<NodeId>) -> io::Result<usize> {
        let (mut peers, mut total) = (self.peers.connected(), 0);
        peers.sort_by_key(|peer| Some(*peer) != *preferred);
        for peer in peers {
            keys.retain(|key| self.replica.index.lock().is_missing(key));
            let mut unasked = keys.clone();
            while !unasked.is_empty() {
                let request = postcard::to_extend(&unasked, Vec::new()).map_err(io::Error::other)?;
                let Some(response) = self.peers.ask(peer, request).await else { break };
                let asked = unasked.clone();
                let (covered, repaired) =
                    self.blocking(move |replica| replica.store_response(&asked, &response)).await?;
                if 0 < repaired {
                    (*preferred, total) = (Some(peer), total + repaired);
                }
                unasked.drain(..if covered == 0 { unasked.len() } else { covered });
            }
        }
        Ok(total)
    }

    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&Replica<B>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let replica = Arc::clone(&self.replica);
        self.peers.blocking(move || work(&replica)).await
    }
}

impl<B: Backend> Drop for Repair<B> {
    fn drop(&mut self) {
        self.replica.index.lock().waiters = None;
    }
}

/// A response ends after the block that reaches either limit.
const RESPONSE_BYTES: usize = 2 << 20;
const RESPONSE_TIME: Duration = Duration::from_millis(200);

/// The pause before peers are asked again for blocks that none of them had. It doubles between these limits.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);
