//! The background task of a member: it checks the store after a start, fetches the missing blocks, and flushes.
//!
//! For a batch of missing blocks, the member first reads its own store, which may have been seeded with a copy. It then asks one
//! connected peer after the other, the least busy first, while other batches go to other peers. Blocks that no peer has supplied
//! are requested again with backoff. No log entry protects a fetched block, so it counts as missing until the store is flushed.
//!
//! The check after a start asks the store for every key, and only reads fetch blocks until it has ended. A marker block with the
//! position would be cheaper, but it would appear in the user's store, and wouldn't reveal single lost blocks.

use core::convert::Infallible;
use core::sync::atomic::Ordering;
use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Weak};

use blockraft_raft::{BlockHealth, BlockReport, NodeId, Peers, Repairer};
use futures::StreamExt;
use futures::future::try_join4;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tracing::{error, info, warn};

use crate::backend::Backend;
use crate::flush::is_flush_due;
use crate::index::Install;
use crate::key::Key;
use crate::queue::Queue;
use crate::replica::{PAGE_KEYS, Replica, damaged, needs_restart};
use crate::rows::Set;

impl<B: Backend> Replica<B> {
    pub(crate) fn repairer(self: &Arc<Self>) -> Repairer {
        let (responder, replica, reporter) = (Arc::clone(self), Arc::clone(self), Arc::downgrade(self));
        let unknown = BlockReport { health: BlockHealth::default(), progress: 0 };
        let report =
            move |is_new_inquiry| Weak::upgrade(&reporter).map_or(unknown, |replica| replica.report(is_new_inquiry));
        Repairer::new(move |request| responder.respond(request), move |peers| Repair::new(replica, peers).run())
            .with_blocks(report, Arc::clone(&self.index.read().rows.failure))
    }

    fn report(&self, is_new_inquiry: bool) -> BlockReport {
        if is_new_inquiry {
            self.index.write().begin_inquiry();
            self.repair_wanted.notify_one();
        }
        self.index.read().report()
    }

    /// Looks for a page of blocks in the store without reading them. Returns where the next page begins.
    fn check_page(&self, after: Option<&Key>) -> io::Result<Option<Key>> {
        let page = self.index.read().rows.page(Set::Listed, after, PAGE_KEYS)?;
        page.keys.chunks(PAGE_KEYS).try_for_each(|keys| self.find_missing(keys))?;
        self.index.write().progress += 1;
        self.flush_if_due().map(|()| page.next)
    }

    /// Verifies the store's own copies. Returns the keys that are still missing, and whether each is certainly absent here.
    fn verify_own(&self, keys: Vec<Key>) -> io::Result<BTreeMap<Key, bool>> {
        let mut missing = BTreeMap::new();
        for key in keys {
            let index = self.index.read();
            let Some(removals) = index.is_missing(&key)?.then_some(index.removals) else { continue };
            drop(index);
            let (mut block, mut is_absent) = self.find(&key);
            // The copy that was read may be gone if its key has left the list and returned.
            let _writing = self.writes.lock();
            if block.is_some() && self.index.read().removals != removals {
                (block, is_absent) = self.find(&key);
            }
            match block {
                Some(_) => self.index.write().set_repaired(&key)?,
                None => drop(missing.insert(key, is_absent)),
            }
        }
        Ok(missing)
    }
}

struct Repair<B: Backend> {
    replica: Arc<Replica<B>>,
    peers: Peers,
    /// The open requests by peer.
    requests: Mutex<BTreeMap<NodeId, usize>>,
    /// The blocks fetched since none was missing; `None` while none is.
    fetched: Mutex<Option<usize>>,
    /// What the peers were last told at once: whether the store is complete, and whether it is full.
    announced: Mutex<(bool, bool)>,
}

impl<B: Backend> Repair<B> {
    fn new(replica: Arc<Replica<B>>, peers: Peers) -> Self {
        replica.index.write().queue.has_threads = Some(peers.has_threads());
        let (requests, fetched, announced) = Default::default();
        Self { replica, peers, requests, fetched, announced }
    }

    /// Returns only if the store or the list has failed.
    async fn run(self) -> io::Error {
        if self.replica.index.read().rows.has_table() && !self.replica.is_database.load(Ordering::Relaxed) {
            return io::Error::other("an `App` that wraps a block list on disk must forward `database`");
        }
        let Err(error) =
            try_join4(self.check_store(), self.repair_all(), self.keep_flushing(), self.keep_saving_adoptions()).await;
        error!(%error, "block_store_repair_failed");
        needs_restart(error)
    }

    /// Detects a store that was emptied or rolled back while the member was down. It leaves the disk idle half of the time.
    async fn check_store(&self) -> io::Result<()> {
        // After a crash, the list still has blocks whose deletes are about to be replayed.
        self.peers.caught_up().await;
        let is_due = {
            let mut index = self.replica.index.write();
            (index.check.has_caught_up, index.queue.needs_pass) = (true, true);
            index.check.is_due
        };
        self.replica.repair_wanted.notify_one();
        let mut cursor = is_due.then_some(None);
        while let Some(after) = cursor {
            let start = Instant::now();
            cursor = self.blocking(move |replica| replica.check_page(after.as_ref())).await?.map(Some);
            if cursor.is_some() {
                sleep(start.elapsed()).await;
            }
        }
        // A power cut may tear a fetched block, which `has` wouldn't reveal. So the next start must know what was missing.
        let (needs_save, mut pause) = (|| is_due && 0 < self.replica.index.read().rows.count(Set::Missing), PAUSE_MIN);
        while needs_save() && !self.save_state().await {
            sleep(pause).await;
            pause = PAUSE_MAX.min(2 * pause);
        }
        self.replica.index.write().check.is_due = false;
        self.replica.repair_wanted.notify_one();
        Ok(())
    }

    async fn save_state(&self) -> bool {
        self.peers.save_state().await.inspect_err(|error| warn!(%error, "snapshot_not_written")).unwrap_or(false)
    }

    /// Saves the state once the adoptions have paused. A volatile member's snapshot needs the blocks first.
    async fn keep_saving_adoptions(&self) -> io::Result<Infallible> {
        let (mut earlier, mut pause) = (0, PAUSE_MIN);
        loop {
            sleep(pause).await;
            let (adoptions, missing) = {
                let index = self.replica.index.read();
                (index.unsaved_adoptions, index.rows.count(Set::Missing))
            };
            let has_paused = core::mem::replace(&mut earlier, adoptions) == adoptions;
            if adoptions == 0 || !has_paused || !self.replica.is_durable && 0 < missing {
                continue;
            }
            if self.save_state().await {
                let mut index = self.replica.index.write();
                (index.unsaved_adoptions, index.progress) = (index.unsaved_adoptions - adoptions, index.progress + 1);
                (earlier, pause) = (0, PAUSE_MIN);
                drop(index);
                self.announce();
            } else {
                pause = PAUSE_MAX.min(2 * pause);
            }
        }
    }

    async fn keep_flushing(&self) -> io::Result<Infallible> {
        loop {
            let _wanted_or_due = timeout(SPACE_INTERVAL, self.replica.flush_wanted.notified()).await;
            self.announce();
            let (has_unstored, is_due) = {
                let index = self.replica.index.read();
                index.rows.check()?;
                (!index.unstored().is_empty(), self.replica.is_durable && is_flush_due(&index))
            };
            if has_unstored {
                self.blocking(|replica| replica.put_unstored(&replica.writes.lock())).await?;
            }
            if is_due {
                self.blocking(Replica::flush).await?;
            }
            self.announce();
        }
    }

    async fn repair_all(&self) -> io::Result<Infallible> {
        let (mut batches, mut pause, mut retry_at) = (FuturesUnordered::new(), PAUSE_MIN, None);
        loop {
            while let keys @ [_, ..] = &self.next_batch(batches.len())?[..] {
                batches.push(self.repair(keys.to_vec()));
            }
            if batches.is_empty() {
                if self.finish_batches().await? {
                    (pause, retry_at) = (PAUSE_MIN, None);
                } else {
                    retry_at.get_or_insert_with(|| Instant::now() + pause);
                }
            }
            self.announce();
            tokio::select! {
                biased;
                Some(repaired) = batches.next() => repaired?,
                () = self.replica.repair_wanted.notified() => {}
                () = sleep_until(retry_at.unwrap_or_else(Instant::now)), if retry_at.is_some() => {
                    (pause, retry_at) = (PAUSE_MAX.min(2 * pause), None);
                    self.retry();
                }
            }
        }
    }

    /// Each peer gets two batches, so that it sends one while this member stores the other. Reads may add two more.
    fn next_batch(&self, running: usize) -> io::Result<Vec<Key>> {
        if self.replica.index.read().queue.is_idle() {
            return Ok(Vec::new());
        }
        let limit = 2 * self.peers.connected().len().clamp(1, PEERS_MAX);
        let index = &mut *self.replica.index.write();
        if index.install != Install::Finished || limit + 2 <= running {
            return Ok(Vec::new());
        }
        let awaited = index.queue.next_awaited();
        if awaited.is_empty() && running < limit && !index.check.is_due {
            index.queue.next(&index.rows)
        } else {
            Ok(awaited)
        }
    }

    /// Flushes what the last batches have verified. Returns whether no block is missing.
    async fn finish_batches(&self) -> io::Result<bool> {
        if 0 < self.replica.index.read().unflushed.repairs {
            self.blocking(Replica::flush).await?;
        }
        if let Some(blocks) = self.fetched.lock().take_if(|_| self.replica.missing_blocks() == Some(0)) {
            info!(blocks, "repaired_block_store");
        }
        Ok(self.replica.index.read().rows.count(Set::Missing) == 0)
    }

    fn retry(&self) {
        let example = self.replica.list(Set::Missing, None).next();
        let error = self.replica.store_error();
        let mut index = self.replica.index.write();
        if let Some(example) = example.filter(|_| index.install == Install::Finished && index.queue.is_idle()) {
            let (blocks, lost) = (index.rows.count(Set::Missing), index.rows.count(index.lost()));
            warn!(blocks, lost, %example, error = error.map(display), "block_store_incomplete");
            index.queue.needs_pass = true;
        }
    }

    async fn repair(&self, keys: Vec<Key>) -> io::Result<()> {
        let (own, lost) = (keys.clone(), self.replica.index.read().lost());
        let missing = self.blocking(|replica| replica.verify_own(own)).await?;
        if let Some(key) = missing.keys().next() {
            self.note_start(key);
            if 0 < self.fetch(missing, lost).await? {
                self.blocking(Replica::flush).await?;
            }
        }
        self.blocking(Replica::flush_if_due).await?;
        let is_unserved = |key: &Key| {
            let index = self.replica.index.read();
            index.queue.is_awaited(key)
                && index.is_missing(key).unwrap_or(false)
                && !index.is_lost(key).unwrap_or(false)
        };
        if keys.iter().any(is_unserved) {
            // The peers may have applied a delete of the block already.
            let _caught_up_or_late = timeout(CATCH_UP_TIMEOUT, self.peers.caught_up()).await;
        }
        let mut index = self.replica.index.write();
        for key in &keys {
            index.queue.end(key);
            // An inquiry that began meanwhile needs its own responses.
            index.queue.needs_pass |= lost != index.lost() && index.is_missing(key)?;
        }
        Ok(())
    }

    fn note_start(&self, key: &Key) {
        let store_error = self.replica.store_error();
        let (mut fetched, mut index) = (self.fetched.lock(), self.replica.index.write());
        let has_found_damage = core::mem::take(&mut index.queue.has_found_damage);
        if fetched.is_none() && has_found_damage {
            warn!(error = %store_error.unwrap_or_else(|| damaged::<B>(key)), "repairing_block_store");
        } else if fetched.is_none() {
            info!(blocks = index.rows.count(Set::Missing), "fetching_blocks");
        }
        fetched.get_or_insert(0);
    }

    /// Asks the peers for the blocks, and records those that all members deny. Returns the number of stored blocks.
    async fn fetch(&self, missing: BTreeMap<Key, bool>, lost: Set) -> io::Result<usize> {
        let (mut unasked, mut total) = (self.peers.connected(), 0);
        let mut denials = BTreeSet::<(Key, NodeId)>::new();
        let mut unreadable = BTreeSet::new();
        while let Some(peer) = self.least_busy(&mut unasked) {
            let mut keys = Vec::from_iter(missing.keys().filter(|key| !unreadable.contains(*key)).cloned());
            loop {
                keys.retain(|key| self.replica.index.read().is_missing(key).unwrap_or(false));
                let Some(response) = self.ask(peer, &keys).await? else { break };
                let asked = keys.clone();
                let outcome = self.blocking(move |replica| replica.store_response(&asked, &response)).await?;
                total += outcome.stored;
                *self.fetched.lock().get_or_insert(0) += outcome.stored;
                denials.extend(outcome.denied.into_iter().map(|key| (key, peer)));
                unreadable.extend(outcome.unreadable);
                keys.drain(..if outcome.covered == 0 { keys.len() } else { outcome.covered });
                if outcome.is_store_full {
                    keys.retain(|key| self.replica.index.read().queue.is_awaited(key));
                    unasked.retain(|_| !keys.is_empty());
                }
            }
        }
        let (others, mut index) = (self.peers.others(), self.replica.index.write());
        for (key, is_absent) in missing {
            let is_denied = is_absent && others.iter().all(|peer| denials.contains(&(key.clone(), *peer)));
            if is_denied && lost == index.lost() && index.is_missing(&key)? && index.rows.set(lost, &key, true)? {
                index.progress += 1;
            }
        }
        Ok(total)
    }

    fn least_busy(&self, peers: &mut Vec<NodeId>) -> Option<NodeId> {
        let requests = self.requests.lock();
        let peer = *peers.iter().min_by_key(|peer| requests.get(peer))?;
        peers.retain(|other| *other != peer);
        Some(peer)
    }

    async fn ask(&self, peer: NodeId, keys: &[Key]) -> io::Result<Option<bytes::Bytes>> {
        if keys.is_empty() {
            return Ok(None);
        }
        let request = postcard::to_extend(keys, Vec::new()).map_err(io::Error::other)?;
        *self.requests.lock().entry(peer).or_default() += 1;
        let response = self.peers.ask(peer, request).await;
        self.requests.lock().retain(|other, count| {
            *count -= usize::from(*other == peer);
            0 < *count
        });
        Ok(response)
    }

    fn announce(&self) {
        let health = self.replica.index.read().report().health;
        let now = (health.is_complete(), health.is_full);
        self.peers.announce(core::mem::replace(&mut *self.announced.lock(), now) != now);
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
        self.replica.index.write().queue = Queue::new();
    }
}

/// The peers from which blocks are fetched at the same time.
const PEERS_MAX: usize = 4;

/// The pause before peers are asked again for blocks that none of them had. It doubles between these limits.
const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// How often a full store is tried again.
const SPACE_INTERVAL: Duration = Duration::from_secs(1);

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
