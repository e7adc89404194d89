//! Announces shared pins in the DHT. A round is one pass over all shared pins. The announcer checks that each block is
//! still shared, and publishes the provider records in batches, each in one sweep across the keyspace.
//!
//! New roots don't wait for older roots or other blocks. While a batch of new roots runs, up to 8 of the newest waiting
//! roots are announced concurrently. Blocks that are neither files nor directories use at most half of
//! `swarm_announce_blocks`. A key that is already in a batch is sent even if its pin is removed. The existing pins of
//! an owner who gains the right to share are announced in the next round.

use core::mem::{replace, take};
use core::sync::atomic::{AtomicUsize, Ordering};
use core::time::Duration;
use std::collections::HashSet;
use std::sync::Arc;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::DagNodeId;
use blockraft_files::dag::links::{LinksLimits, links, stored};
use blockraft_files::dag::node::UnixFsNode;
use blockraft_files::dag::unixfs::UnixFsKind;
use blockraft_node::{Consistency, ReadError};
use libp2p::Multiaddr;
use parking_lot::Mutex;
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::backlog::{AnnounceBacklog, AnnounceBacklogKey, AnnouncePriority};
use crate::counters::SwarmCounters;
use crate::dht::keyspace_map::KeyspaceMap;
use crate::dht::space::{KeyspacePoint, point_of};
use crate::dht::sweep::ProvideSweep;
use crate::filter::DialFilter;
use crate::host::SwarmHost;
use crate::position::{AnnounceRoundPosition, FILE, wall_clock};
use crate::receipts::AnnounceReceipts;
use crate::round::AnnounceRound;
use crate::share::BlockSharingPolicy;

#[derive(Clone)]
pub(crate) struct DhtAnnouncer {
    pub(crate) host: SwarmHost,
    pub(crate) share: BlockSharingPolicy,
    pub(crate) counters: Arc<SwarmCounters>,
    /// Identifies the DHT that this node announces to; see
    /// [`ValidatedSwarmSettings::network`](crate::plan::ValidatedSwarmSettings::network).
    pub(crate) network: String,
    pub(crate) has_public_dht: bool,
}

/// The keys that have left the backlog but aren't announced yet, because they are being checked or published.
#[derive(Default)]
pub(crate) struct PendingAnnouncements {
    /// The running checks and sweeps. They are spawned tasks, because unpolled futures would hold read permits that the
    /// pin listing needs.
    tasks: JoinSet<AnnounceOutcome>,
    checking: Vec<AnnounceBacklogKey>,
    /// The queues of keys to publish. The first two are indexed by [`track_of`], so that new roots never wait for a
    /// sweep of other keys. Each remaining queue publishes a single new root while the batch of new roots is still
    /// running.
    pub(crate) tracks: [ProvideSweepQueue; 2 + OVERTAKING_MAX],
    /// What recent sweeps have learned about the DHT.
    keyspace: Arc<Mutex<KeyspaceMap>>,
    /// The DHT keys that the current announcement round had already announced before the node restarted. Each is
    /// skipped once.
    earlier: HashSet<KeyspacePoint>,
    /// Announced keys that aren't in the receipts file yet.
    unsaved: Arc<Mutex<Vec<KeyspacePoint>>>,
}

#[derive(Default)]
pub(crate) struct ProvideSweepQueue {
    /// The keys that are confirmed to be shared, and form the next batch to publish.
    pub(crate) checked: Vec<AnnounceBacklogKey>,
    pub(crate) sweeping: Vec<AnnounceBacklogKey>,
    /// How many keys in `sweeping` haven't been announced yet.
    unswept: Arc<AtomicUsize>,
}

enum AnnounceOutcome {
    /// A key whose block was checked against the sharing policy, and the keys that the block links to; `None` if the
    /// block isn't shared with the IPFS network.
    Checked(AnnounceBacklogKey, Result<Option<Vec<AnnounceBacklogKey>>, ReadError>),
    /// The index of the queue whose sweep finished, and its keys that no peer accepted.
    Swept(usize, HashSet<Multihash>),
}

impl DhtAnnouncer {
    pub(crate) async fn run(self) {
        let mut may_resume = true;
        loop {
            match self.begin(may_resume).await {
                Ok((round, addresses)) => may_resume = !self.work_through(round, addresses).await.is_over(),
                Err(error) => {
                    self.note_reading(Err(error));
                    sleep(FAILURE_PAUSE).await;
                }
            }
        }
    }

    /// Shows a failure to list the pins in the swarm's status, or clears it. A failed listing is retried at the next
    /// tick.
    fn note_reading(&self, read: Result<(), ReadError>) {
        self.counters.note("reading pins", read.err().map(|error| format!("announcing: reading the pins: {error}")));
    }

    async fn begin(&self, may_resume: bool) -> Result<(AnnounceRound, Vec<Multiaddr>), ReadError> {
        self.share.node.until_settings_hold().await?;
        let (terms, addresses) = self.terms().await;
        let path = self.share.config.folder.join(FILE);
        let wanted = terms.clone();
        let saved =
            spawn_blocking(move || AnnounceRoundPosition::read(&path, &wanted, wall_clock())).await.unwrap_or_default();
        Ok((AnnounceRound::begin(self.share.clone(), terms, saved.filter(|_| may_resume)).await?, addresses))
    }

    /// Returns the settings that a round depends on (its [terms](AnnounceRoundPosition::terms)), and this node's
    /// external addresses.
    async fn terms(&self) -> (String, Vec<Multiaddr>) {
        let addresses = self.host.with(|driver| driver.swarm.external_addresses().cloned().collect::<Vec<_>>());
        let mut addresses = addresses.await.unwrap_or_default();
        let config = &self.share.config;
        addresses.sort();
        let terms = (self.host.id, &addresses, &self.network, self.share.sharing(), config.announce_blocks);
        (format!("{terms:?}"), addresses)
    }

    /// Runs an announcement round until it is over or the settings that it depends on change, and returns its final
    /// position.
    async fn work_through(&self, mut round: AnnounceRound, addresses: Vec<Multiaddr>) -> AnnounceRoundPosition {
        let receipts = self.receipts(&round.position);
        let earlier = spawn_blocking(move || receipts.read()).await.unwrap_or_default();
        let mut work = PendingAnnouncements { earlier, ..PendingAnnouncements::default() };
        let mut looks = interval(POLL_PERIOD);
        let mut saved = AnnounceRoundPosition::default();
        let mut resume = Instant::now();
        let mut looked = Instant::now();
        let mut may_list = true;
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        self.counters.note(SUBJECT, None);
        let is_public = addresses.iter().any(|address| DialFilter::default().may_allow(address));
        let is_hidden = self.has_public_dht && !addresses.is_empty() && !is_public;
        self.counters.note("the addresses", is_hidden.then(|| NO_PUBLIC_ADDRESS.to_owned()));
        loop {
            // While older pins are still being listed, check only new roots, so that the roots of older pins are
            // announced before any non-root blocks.
            let lists = may_list && round.needs_old();
            if resume <= Instant::now() && !addresses.is_empty() {
                self.start_checks(&mut work, &mut round.backlog, |rank| !lists || rank == AnnouncePriority::NewRoot);
            }
            if work.checking.is_empty() && !lists {
                self.start_sweeps(&mut work, &addresses);
            }
            self.counters.change(|status| {
                status.announce_backlog = (round.backlog.len() + work.len()) as u64 + round.unlisted;
                status.announce_left_out = round.backlog.left_out;
            });
            tokio::select! {
                Some(Ok(outcome)) = work.tasks.join_next() => {
                    if let Err(problem) = work.take(outcome, &mut round.backlog) {
                        self.counters.note(SUBJECT, Some(problem.to_owned()));
                        resume = Instant::now() + FAILURE_PAUSE;
                    }
                }
                () = async {}, if lists => {
                    let read = round.list_old().await;
                    may_list = read.is_ok();
                    self.note_reading(read);
                }
                _ = looks.tick() => {
                    let read = round.list_new().await;
                    if replace(&mut may_list, true) {
                        self.note_reading(read);
                    }
                    round.advance(work.keys());
                    round.position.grow_older(replace(&mut looked, Instant::now()).elapsed(), wall_clock());
                    if round.position.is_over() || round.position.terms != self.terms().await.0 {
                        return round.position;
                    }
                    if addresses.is_empty() && round.backlog.len() > 0 {
                        self.counters.note(SUBJECT, Some(NO_ADDRESS.to_owned()));
                    }
                    work.overtake();
                    self.start_sweeps(&mut work, &addresses);
                    let announced = take(&mut *work.unsaved.lock());
                    self.save(&round.position, announced, &mut saved).await;
                    // Restart the poll interval, so that after a slow tick the announcements get time to run before the
                    // next one.
                    looks.reset();
                }
            }
        }
    }

    /// Returns the file that records which keys this round has announced. Its capacity is the budget for non-root
    /// blocks, plus one batch for each of the two main queues.
    fn receipts(&self, position: &AnnounceRoundPosition) -> AnnounceReceipts {
        let config = &self.share.config;
        AnnounceReceipts::new(&config.folder, position.salt, config.announce_blocks.saturating_add(2 * BATCH_MAX))
    }

    async fn save(
        &self,
        position: &AnnounceRoundPosition,
        announced: Vec<KeyspacePoint>,
        saved: &mut AnnounceRoundPosition,
    ) {
        let has_moved = *saved != AnnounceRoundPosition { clock: saved.clock, age: saved.age, ..position.clone() };
        if has_moved || !announced.is_empty() || position.age.saturating_sub(saved.age) >= SAVE_PERIOD {
            saved.clone_from(position);
            let receipts = self.receipts(position);
            let position = position.clone();
            let dir = self.share.config.folder.clone();
            let problem = spawn_blocking(move || {
                let error = receipts.append(&announced).and(position.write(&dir.join(FILE))).err()?;
                Some(format!("can't write {}, so a restart will repeat the DHT announcements: {error}", dir.display()))
            });
            self.counters.note("the position", problem.await.unwrap_or_default());
        }
    }

    fn start_checks(
        &self,
        work: &mut PendingAnnouncements,
        backlog: &mut AnnounceBacklog,
        is_due: impl Fn(AnnouncePriority) -> bool,
    ) {
        while work.checking.len() < CHECKS_MAX
            && let Some(key) = backlog.pop(|rank| is_due(rank) && work.tracks[track_of(rank)].checked.len() < BATCH_MAX)
        {
            let announcer = self.clone();
            let has_dag = key.has_dag && backlog.has_capacity(AnnouncePriority::Entry);
            work.checking.push(key);
            work.tasks.spawn(async move {
                AnnounceOutcome::Checked(key, announcer.check(AnnounceBacklogKey { has_dag, ..key }).await)
            });
        }
    }

    fn start_sweeps(&self, work: &mut PendingAnnouncements, addresses: &[Multiaddr]) {
        for (number, track) in work.tracks.iter_mut().enumerate() {
            if !track.sweeping.is_empty() || track.checked.is_empty() {
                continue;
            }
            track.sweeping = take(&mut track.checked);
            track.unswept.store(track.sweeping.len(), Ordering::Relaxed);
            let names = track.sweeping.iter().map(|key| key.dag_node.multihash).collect();
            let counters = Arc::clone(&self.counters);
            let unswept = Arc::clone(&track.unswept);
            let unsaved = Arc::clone(&work.unsaved);
            let count = move |keys: Vec<KeyspacePoint>| {
                counters.note(SUBJECT, None);
                counters.change(|status| status.announced += keys.len() as u64);
                unswept.fetch_sub(keys.len(), Ordering::Relaxed);
                unsaved.lock().extend(keys);
            };
            let table_peers = self.host.table.lock().responsive().count();
            if !work.keyspace.lock().is_reusable(table_peers) {
                work.keyspace = Arc::default();
            }
            let sweep = ProvideSweep::new(self.host.clone(), addresses, Arc::clone(&work.keyspace));
            work.tasks.spawn(async move { AnnounceOutcome::Swept(number, sweep.run(names, count).await) });
        }
    }

    async fn check(&self, key: AnnounceBacklogKey) -> Result<Option<Vec<AnnounceBacklogKey>>, ReadError> {
        let descends = key.has_dag && !key.dag_node.is_raw();
        if (key.is_announced && !descends) || self.share.length(key.dag_node.multihash).await?.is_none() {
            return Ok(None);
        }
        Ok(Some(if descends { self.below(key).await.unwrap_or_default() } else { Vec::new() }))
    }

    async fn below(&self, above: AnnounceBacklogKey) -> Option<Vec<AnnounceBacklogKey>> {
        let DagNodeId { multihash, codec } = above.dag_node;
        let block = self.share.node.get(multihash, Consistency::Local).await.ok()?.value?;
        let node = (codec == Codec::DAG_PB).then(|| UnixFsNode::read(&Cid::v1(codec, multihash), block.bytes()).ok());
        let is_directory = node.flatten().is_some_and(|node| DIRECTORY_KINDS.contains(&node.message.kind));
        let rank = if is_directory { AnnouncePriority::Entry } else { AnnouncePriority::Other };
        let cids = stored(links(codec, block.bytes(), LinksLimits::WIDE).ok()?, LinksLimits::WIDE).ok()?;
        Some(
            cids.iter()
                .filter_map(DagNodeId::of)
                .map(|dag_node| AnnounceBacklogKey { dag_node, rank, is_announced: false, ..above })
                .collect(),
        )
    }
}

impl PendingAnnouncements {
    /// Moves the newest waiting roots to queues of their own, so that they don't wait for the running batch, which can
    /// take minutes in a large DHT.
    pub(crate) fn overtake(&mut self) {
        let [new_roots, _, singles @ ..] = &mut self.tracks;
        if !new_roots.sweeping.is_empty() {
            for track in singles.iter_mut().filter(|track| track.sweeping.is_empty()) {
                track.checked.extend(new_roots.checked.pop());
            }
        }
    }

    /// Handles the outcome of a check or sweep. Keys that failed return to the backlog, so that they are checked again.
    fn take(&mut self, outcome: AnnounceOutcome, backlog: &mut AnnounceBacklog) -> Result<(), &'static str> {
        match outcome {
            AnnounceOutcome::Checked(key, checked) => {
                if let Some(index) = self.checking.iter().position(|other| *other == key) {
                    self.checking.swap_remove(index);
                }
                let Ok(shared) = checked else {
                    backlog.queue(key.rank).push_back(key);
                    return Err("announcing: the catalog can't be read");
                };
                let is_announced =
                    key.is_announced || self.earlier.remove(&point_of(key.dag_node.multihash.as_bytes()));
                if shared.is_some() && !is_announced {
                    self.tracks[track_of(key.rank)].checked.push(AnnounceBacklogKey { has_dag: false, ..key });
                }
                shared.into_iter().flatten().for_each(|below| backlog.push(below));
            }
            AnnounceOutcome::Swept(number, left) => {
                let track = &mut self.tracks[number];
                let swept = take(&mut track.sweeping);
                track.unswept.store(0, Ordering::Relaxed);
                if !left.is_empty() {
                    // No peer accepted some of the keys, which suggests a network outage. Reset the keyspace map, which
                    // may have marked healthy peers as failed during the outage.
                    self.keyspace = Arc::default();
                    let failed = swept.into_iter().filter(|key| left.contains(&key.dag_node.multihash));
                    failed.chain(take(&mut track.checked)).rev().for_each(|key| backlog.put_back(key));
                    return Err("announcing: no DHT peer responds; check swarm_bootstrap and swarm_dht");
                }
            }
        }
        Ok(())
    }

    fn keys(&self) -> impl Iterator<Item = &AnnounceBacklogKey> {
        self.tracks.iter().flat_map(|track| track.checked.iter().chain(&track.sweeping)).chain(&self.checking)
    }

    fn len(&self) -> usize {
        let tracks = self.tracks.iter().map(|track| track.checked.len() + track.unswept.load(Ordering::Relaxed));
        self.checking.len() + tracks.sum::<usize>()
    }
}

fn track_of(rank: AnnouncePriority) -> usize {
    usize::from(rank != AnnouncePriority::NewRoot)
}

/// The problem reported if the node has no address to announce. Peers refuse a provider record without an address.
const NO_ADDRESS: &str = "announcing needs an address that is public or in swarm_allow: set swarm_addresses";

/// The problem that is reported if the node uses the public DHT but has only private addresses. The node announces
/// anyway, since a separate network may use the public DHT's protocol id.
const NO_PUBLIC_ADDRESS: &str = "announcing: peers of the public DHT can't reach this node at its private addresses: \
    put a public address in swarm_addresses, or set swarm_dht = \"lan\"";

const SUBJECT: &str = "announcing";

const DIRECTORY_KINDS: [UnixFsKind; 2] = [UnixFsKind::Directory, UnixFsKind::HamtShard];

const POLL_PERIOD: Duration = Duration::from_secs(1);

const FAILURE_PAUSE: Duration = Duration::from_secs(3);

/// How often the announcement round's position is saved if only its age has changed.
const SAVE_PERIOD: Duration = Duration::from_secs(600);

const CHECKS_MAX: usize = 16;

const OVERTAKING_MAX: usize = 8;

/// The maximum number of keys in a batch. It is large because the keys are spread over the keyspace, so each batch
/// connects to most of the DHT.
const BATCH_MAX: usize = 65_536;
