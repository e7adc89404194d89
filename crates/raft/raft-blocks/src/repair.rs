//! Finds missing blocks, and fetches them.
//!
//! For a batch of missing blocks, the member first verifies the copies in its own store, which may have been seeded. It then asks
//! one connected peer after the other, the least busy first, while other batches go to other peers. A block that the store says it
//! lacks is read only if no peer supplies it, since only a read can confirm its loss.
//!
//! The check after a start asks the store for every key. The store's label wouldn't reveal single lost blocks.

mod lacking_peers;

use core::time::Duration;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use blockraft_raft::{NodeId, Peers, StoreReport};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::backend::{BlockStoreBackend, PAGE_KEYS, damaged, parse_all};
use crate::fetch_protocol::{LocalBlockRead, request};
use crate::key::Key;
use crate::owner::SealMoment;
use crate::repair::lacking_peers::LackingPeers;
use crate::replica::BlockStoreReplica;
use crate::tracker::effect::Action;
use crate::tracker::event::{Event, ReadPurpose};
use crate::tracker::facts::{BlockAbsenceVerdict, CopySet};
use crate::tracker::ticket::Ticket;

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Performs one step of the startup check: asks the store whether it has the next page of listed blocks, without
    /// reading them.
    pub(crate) fn check_page(&self) -> io::Result<()> {
        let Some(Action::Check(ticket, keys)) = self.owner.handle(Event::CheckRequested)? else { return Ok(()) };
        keys.chunks(PAGE_KEYS).try_for_each(|keys| self.find_missing(keys))?;
        self.owner.handle(Event::CheckEnded(ticket))?;
        self.owner.limit_rows(SealMoment::BetweenTransactions).map(drop)
    }

    /// As [`verify_own`](Self::verify_own), but leaves out the read of a block that the store says it lacks.
    fn verify_present(&self, keys: Vec<Key>) -> io::Result<MissingBlocks> {
        let ids = parse_all::<B>(&keys)?;
        let Some(stored) = self.wait_for_read(self.store.has_many(&ids)) else {
            if let Some(key) = keys.first() {
                self.note_hanging_read(key);
            }
            return Ok(keys.into_iter().map(|key| (key, Some(BlockAbsenceVerdict::Unknown))).collect());
        };
        let mut stored = stored.unwrap_or_default().into_iter();
        let (present, absent): (Vec<Key>, Vec<Key>) = keys.into_iter().partition(|_| stored.next().unwrap_or(true));
        let mut missing =
            MissingBlocks::from_iter(self.verify_own(present)?.into_iter().map(|(key, own)| (key, Some(own))));
        for key in absent {
            if self.view().is_in(CopySet::Missing, &key)? {
                missing.insert(key, None);
            }
        }
        Ok(missing)
    }

    /// Verifies the store's own copies. Returns the keys that are still missing, each with this member's
    /// `BlockAbsenceVerdict`.
    fn verify_own(&self, keys: Vec<Key>) -> io::Result<BTreeMap<Key, BlockAbsenceVerdict>> {
        let mut missing = BTreeMap::new();
        let mut is_hanging = false;
        for key in keys {
            if !self.view().is_in(CopySet::Missing, &key)? {
                continue;
            }
            let found = if is_hanging { LocalBlockRead::Hanging } else { self.verify_copy(&key)? };
            is_hanging = matches!(found, LocalBlockRead::Hanging);
            match found {
                LocalBlockRead::Block(_) => {}
                LocalBlockRead::Nothing(absence) => drop(missing.insert(key, absence)),
                LocalBlockRead::Outdated | LocalBlockRead::Hanging => {
                    missing.insert(key, BlockAbsenceVerdict::Unknown);
                }
            }
        }
        self.owner.limit_rows(SealMoment::BetweenTransactions).map(|_| missing)
    }

    fn verify_copy(&self, key: &Key) -> io::Result<LocalBlockRead<B::Block>> {
        let found = self.find(key, ReadPurpose::Verify)?;
        if !matches!(found, LocalBlockRead::Outdated) {
            return Ok(found);
        }
        // Read again under the write lock, which excludes deletes.
        let _writing = self.writes.lock();
        self.find(key, ReadPurpose::Verify)
    }
}

/// Missing blocks, each with how certain this member is that it has no copy; `None` until it has tried to read the
/// block.
type MissingBlocks = BTreeMap<Key, Option<BlockAbsenceVerdict>>;

/// Runs the block repairs for one member's background task.
pub(crate) struct RepairRunner<B: BlockStoreBackend> {
    replica: Arc<BlockStoreReplica<B>>,
    peers: Arc<Peers>,
    /// The number of blocks fetched from peers since the last time that no block was missing; `None` while no block is
    /// missing.
    fetched: Mutex<Option<usize>>,
    lacking: LackingPeers,
}

impl<B: BlockStoreBackend> RepairRunner<B> {
    pub(crate) fn new(replica: Arc<BlockStoreReplica<B>>, peers: Arc<Peers>) -> Self {
        Self { replica, peers, fetched: Mutex::default(), lacking: LackingPeers::default() }
    }

    /// Takes the batches of missing blocks whose repair may start now. Each batch must be passed to [`run`](Self::run).
    pub(crate) fn due_batches(&self) -> io::Result<Vec<(Ticket, Vec<Key>)>> {
        let mut batches = Vec::new();
        if self.replica.view().status().has_queued_repairs {
            let peers = self.peers.connected().len();
            while let Some(Action::Repair(ticket, keys)) =
                self.replica.owner.handle(Event::RepairRequested { peers })?
            {
                batches.push((ticket, keys));
            }
        }
        Ok(batches)
    }

    pub(crate) async fn run(&self, ticket: Ticket, keys: Vec<Key>) -> io::Result<()> {
        let own = keys.clone();
        let missing = self.replica.spawn(|replica| replica.verify_present(own)).await?;
        let mut stored = 0;
        if let Some(key) = missing.keys().next() {
            self.log_start(key);
            stored = self.fetch(missing, ticket).await?;
        }
        if stored > 0 || self.replica.view().status().must_flush {
            self.replica.spawn(BlockStoreReplica::flush).await?;
        }
        if keys.iter().any(|key| self.is_unserved(key)) {
            // Reads are waiting for blocks that no peer supplied. Catch up with the log before failing those reads: the
            // peers may lack a block because they have already applied its delete.
            let _caught_up_or_late = timeout(CATCH_UP_TIMEOUT, self.peers.caught_up()).await;
        }
        self.replica.owner.handle(Event::RepairEnded(ticket)).map(drop)
    }

    /// Whether a read is waiting for `key`, and the block is still missing but not confirmed as lost.
    fn is_unserved(&self, key: &Key) -> bool {
        let view = self.replica.view();
        let is_in = |set| view.is_in(set, key).unwrap_or(false);
        view.is_awaited(key) && is_in(CopySet::Missing) && !is_in(CopySet::Lost)
    }

    /// Fetches the `missing` blocks from the peers. For each block that none supplied, records how certain it is that
    /// no member has it. Returns the number of stored blocks.
    async fn fetch(&self, missing: MissingBlocks, ticket: Ticket) -> io::Result<usize> {
        let mut unasked = self.peers.connected();
        let mut total = 0;
        let mut absences = BTreeMap::<(Key, NodeId), BlockAbsenceVerdict>::new();
        let mut unstored = BTreeSet::new();
        let asked_last = self.lacking.begin_batch(missing.len());
        while let Some(peer) = self.least_busy(&mut unasked, &asked_last) {
            let mut keys = Vec::from_iter(missing.keys().filter(|key| !unstored.contains(*key)).cloned());
            loop {
                keys.retain(|key| self.replica.view().is_in(CopySet::Missing, key).unwrap_or(false));
                let Some(response) = self.ask(peer, &keys).await? else { break };
                let asked = keys.clone();
                let outcome = self.replica.spawn(move |replica| replica.store_response(&asked, &response)).await?;
                total += outcome.stored;
                self.lacking.note_response(peer, outcome.covered.saturating_sub(outcome.stored));
                *self.fetched.lock().get_or_insert(0) += outcome.stored;
                absences.extend(outcome.absences.into_iter().map(|(key, absence)| ((key, peer), absence)));
                unstored.extend(outcome.unstored);
                keys.drain(..if outcome.covered == 0 { keys.len() } else { outcome.covered });
                if outcome.is_store_full {
                    keys.retain(|key| self.replica.view().is_awaited(key));
                    unasked.retain(|_| !keys.is_empty());
                }
            }
        }
        let unread = Vec::from_iter(missing.iter().filter(|(_, own)| own.is_none()).map(|(key, _)| key.clone()));
        let read_late = self.replica.spawn(|replica| replica.verify_own(unread)).await?;
        let others = self.peers.others();
        let mut verdicts = Vec::new();
        for (key, own) in missing {
            let own = own.or_else(|| read_late.get(&key).copied()).unwrap_or(BlockAbsenceVerdict::Unknown);
            let said_by =
                |peer: &NodeId| absences.get(&(key.clone(), *peer)).copied().unwrap_or(BlockAbsenceVerdict::Unknown);
            let of_members = others.iter().map(said_by).chain([own]).collect();
            verdicts.push((key, of_members));
        }
        self.replica.owner.handle(Event::MembersAsked(ticket, verdicts)).map(|_| total)
    }

    /// Serves reads that the local store doesn't respond to, by fetching the blocks from peers and bypassing the store.
    pub(crate) async fn relay(&self) -> io::Result<()> {
        let Some(Action::Relay(waiting)) = self.replica.owner.handle(Event::RelayRequested)? else { return Ok(()) };
        let mut waiting = BTreeMap::from_iter(waiting);
        let mut unasked = self.peers.connected();
        while let Some(peer) = self.least_busy(&mut unasked, &[]) {
            let mut keys = Vec::from_iter(waiting.keys().cloned());
            while let Some(response) = self.ask(peer, &keys).await? {
                let asked = keys.clone();
                let response = self.replica.spawn(move |replica| Ok(replica.read_response(&asked, &response))).await?;
                for (key, block) in response.blocks {
                    waiting.remove(&key).into_iter().flatten().for_each(|waiter| waiter(B::bytes(&block).clone()));
                }
                keys.drain(..if response.covered == 0 { keys.len() } else { response.covered });
            }
        }
        Ok(())
    }

    /// Takes the least busy of `peers`, but one of `asked_last` only if no other is left.
    fn least_busy(&self, peers: &mut Vec<NodeId>, asked_last: &[NodeId]) -> Option<NodeId> {
        let requests = self.replica.requests.lock();
        let peer = peers.iter().copied().min_by_key(|peer| (asked_last.contains(peer), requests.get(peer).copied()))?;
        peers.retain(|other| *other != peer);
        Some(peer)
    }

    async fn ask(&self, peer: NodeId, keys: &[Key]) -> io::Result<Option<Bytes>> {
        if keys.is_empty() {
            return Ok(None);
        }
        let request = request(keys)?;
        *self.replica.requests.lock().entry(peer).or_default() += 1;
        let response = self.peers.ask(peer, request).await;
        self.replica.requests.lock().retain(|other, count| {
            *count -= usize::from(*other == peer);
            *count > 0
        });
        Ok(response)
    }

    fn log_start(&self, key: &Key) {
        let mut fetched = self.fetched.lock();
        let view = self.replica.view();
        let has_found_damage = matches!(self.replica.owner.tell(Event::FetchBegan), Some(Action::ReportDamage));
        if fetched.is_none() && has_found_damage {
            warn!(error = %view.store_error().unwrap_or_else(|| damaged::<B>(key)), "repairing_block_store");
        } else if fetched.is_none() {
            info!(blocks = view.status().counts.missing, "fetching_blocks");
        }
        fetched.get_or_insert(0);
    }

    pub(crate) fn log_end(&self, report: &StoreReport) {
        if let Some(blocks) = self.fetched.lock().take_if(|_| report.health.missing == Some(0)) {
            info!(blocks, "repaired_block_store");
        }
    }
}

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(1);
