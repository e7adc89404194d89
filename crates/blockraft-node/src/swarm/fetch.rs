//! The fetch of one pin.
//!
//! The pin is the replicated list of work: its steps tell the missing blocks. A *descent* fetches these blocks and follows
//! their links at once, ahead of the pin. Whatever a descent forgets, a later step tells again. Collection pauses while the
//! pin moves, so a fetch needs no import.

use core::error::Error;
use core::time::Duration;
use std::collections::HashSet;
use std::sync::Arc;

use blockraft_blocks::{Block, Cid};
use blockraft_catalog::{Lack, Links, PinId, PinRoot, Vertex};
use blockraft_member::consistency::Consistency;
use blockraft_member::write_error::WriteError;
use blockraft_wire::client::graph::PinExtent;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryFutureExt};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};
use tracing::info;

use crate::account::{Account, ChargeError};
use crate::node::Node;
use crate::pins::gradual_pins::PinProgress;
use crate::pins::graph::PinError;
use crate::pins::linking::links_of;
use crate::pins::orders::PinState;
use crate::read::read_error::ReadError;
use crate::swarm::config::SwarmConfig;
use crate::swarm::fetch_records::{Job, Notes, Text};
use crate::swarm::seam::{BlockSource, Fetched, SwarmErrorKind};
use crate::token::{Token, TokenName};

/// Works on a pin's job if the job is this node's, and records the end. After a failure of the cluster the job stays, and
/// the next look finds it again.
pub(super) async fn fetch(node: &Node, config: &SwarmConfig, pin: PinId) {
    let Ok(Some(job)) = Job::read(node, pin, Consistency::Linearizable).await else { return };
    if job.node != node.shared.identity.node {
        return;
    }
    let (end, asked, job) = match Fetch::begin(node, config, pin, &job).await {
        Ok(fetch) => (fetch.run().await, fetch.asked(), fetch.job.lock().clone()),
        Err(end) => (end, Vec::new(), job),
    };
    match end {
        End::Interrupted => {}
        End::Complete | End::Gone => {
            if Job::change(node, pin, Some(&job), None).await.is_ok() && end == End::Complete {
                node.shared.swarm.counts.lock().completed += 1;
                info!(%pin, "fetched_pin");
            }
            if let Ok(notes) = Notes::read(node, pin, Consistency::Local).await {
                let _sweep_follows = notes.clear(node).await;
            }
        }
        End::Failed(reason) => job.fail(node, pin, &reason, &asked).await,
    }
}

#[derive(Debug, PartialEq, Eq)]
enum End {
    Complete,
    /// The pin was removed.
    Gone,
    Failed(String),
    /// The job is another member's now, or the node can't work.
    Interrupted,
}

struct Fetch<'a> {
    node: &'a Node,
    config: &'a SwarmConfig,
    pin: PinId,
    /// The record as last seen.
    job: Mutex<Job>,
    extent: PinExtent,
    source: Box<dyn BlockSource>,
    account: Option<Arc<Account>>,
    progress: Mutex<Progress>,
}

/// A block that waits for its put.
struct Arrival {
    vertex: Vertex,
    fetched: Fetched,
    links: Option<Links>,
}

struct Progress {
    /// When a block was last stored, or the pin last moved.
    at: Instant,
    /// When and why the cluster has last failed since.
    obstacle: Option<(Instant, String)>,
    is_stuck: bool,
    /// Whether blocks were stored since the watch last moved the pin.
    has_stored: bool,
    /// The missing blocks at the last look.
    missing: Vec<Vertex>,
}

impl<'a> Fetch<'a> {
    async fn begin(node: &'a Node, config: &'a SwarmConfig, pin: PinId, job: &Job) -> Result<Self, End> {
        let found = node.pin_set().get(pin, Consistency::Local).await?.ok_or(End::Gone)?;
        let source = node.swarm().ok_or(End::Interrupted)?.source(&found.cid);
        source.add_origins(&Notes::read(node, pin, Consistency::Local).await?.origins());
        let account = match &job.payer {
            Some((name, usage)) => {
                let ended = || failed(&ChargeError::Ended);
                let name: TokenName = name.parse().map_err(|_| ended())?;
                let token = node.reference(name.token_label(), Consistency::Local).await?.value;
                let token = token.and_then(|token| Token::from_target(&token.target).ok());
                Account::of(node, &name, &token.filter(|token| token.usage(0) == *usage).ok_or_else(ended)?)
            }
            None => None,
        };
        let progress = Mutex::new(Progress {
            at: Instant::now(),
            obstacle: None,
            is_stuck: false,
            has_stored: false,
            missing: Vec::new(),
        });
        Ok(Self { node, config, pin, job: Mutex::new(job.clone()), extent: found.extent, source, account, progress })
    }

    async fn run(&self) -> End {
        tokio::select! {
            end = self.work() => end,
            end = self.watch() => end,
        }
    }

    /// Alternates between the steps of the pin and descents.
    async fn work(&self) -> End {
        loop {
            let worked = match self.advance().await {
                Ok(missing) if missing.is_empty() => continue,
                // In the order of the pin, whose state shows only the first ones.
                Ok(missing) => self.descend(missing.into_iter().rev().collect()).await,
                Err(end) => Err(end),
            };
            if let Err(end) = worked {
                return end;
            }
        }
    }

    /// Takes steps of the pin for a moment. Returns missing blocks if the pin can't go on without them.
    async fn advance(&self) -> Result<Vec<Vertex>, End> {
        match self.node.advance_pin(self.pin, STRETCH).await {
            Ok(PinProgress::Complete { .. }) => return Err(End::Complete),
            Ok(PinProgress::GoesOn { .. }) => {}
            Err(PinError::Incomplete { missing, .. }) => {
                return Ok(missing.iter().filter(|lack| lack.lack == Lack::Block).map(|lack| lack.vertex).collect());
            }
            Err(PinError::Gone { .. }) => return Err(End::Gone),
            Err(error @ (PinError::Write(_) | PinError::Read(_))) => self.hindered(&error).await,
            Err(error) => return Err(failed(&error)),
        }
        Ok(Vec::new())
    }

    /// Fetches blocks and the absent blocks below them, depth first. Blocks that arrive during a write share the next one.
    async fn descend(&self, mut frontier: Vec<Vertex>) -> Result<(), End> {
        let (mut getting, mut arrived, mut storing) = (FuturesUnordered::new(), Vec::new(), FuturesUnordered::new());
        let (mut linking, mut under_way, mut length) = (FuturesUnordered::new(), HashSet::new(), FIRST_LENGTH);
        loop {
            while under_way.len() < (WINDOW_BYTES / length.max(1)).clamp(1, WINDOW_MAX)
                && let Some(vertex) = frontier.pop()
            {
                if under_way.insert(vertex) {
                    getting.push(async move { (vertex, self.get(vertex).await) });
                }
            }
            if !arrived.is_empty() && storing.len() < WRITES_MAX && linking.len() < WRITES_MAX {
                storing.push(self.store(core::mem::take(&mut arrived)));
            }
            tokio::select! {
                Some((vertex, got)) = getting.next() => {
                    let Some(fetched) = got? else {
                        under_way.remove(&vertex);
                        continue;
                    };
                    // The next blocks are probably as long as the longest of the last blocks.
                    length = fetched.block.bytes().len().max(length - length / 8);
                    // The pin itself reports links that can't be read.
                    let has_links = self.extent == PinExtent::Recursive && !vertex.is_raw();
                    let links = has_links.then(|| links_of(vertex, fetched.block.bytes()).ok()).flatten();
                    let room = FRONTIER_MAX.saturating_sub(frontier.len());
                    frontier.extend(links.iter().flat_map(|links| links.as_slice().iter().take(room).rev()));
                    arrived.push(Arrival { vertex, fetched, links });
                }
                Some(stored) = storing.next() => {
                    let stored = stored?;
                    for (vertex, _) in &stored {
                        under_way.remove(vertex);
                    }
                    linking.push(self.record_links(stored));
                }
                Some(()) = linking.next() => {}
                else => return Ok(()),
            }
        }
    }

    /// Fetches a block; `None` if the block is in the cluster by other means.
    async fn get(&self, vertex: Vertex) -> Result<Option<Fetched>, End> {
        let cid = Cid::v1(vertex.codec, vertex.multihash);
        let is_present = async || self.node.has(vertex.multihash, Consistency::Local).await.is_ok_and(|has| has.value);
        if is_present().await {
            return Ok(None);
        }
        if PinRoot::any(vertex).is_stand_in() {
            return Err(End::Failed("the bytes inside the root's CID were collected: order the pin again".to_owned()));
        }
        self.check_allowed(&cid)?;
        let uploaded = async {
            loop {
                sleep(UPLOAD_LOOK_PERIOD).await;
                if is_present().await {
                    return;
                }
            }
        };
        let fetched = tokio::select! {
            fetched = self.source.get(&cid) => fetched,
            () = uploaded => return Ok(None),
        };
        self.check_allowed(&cid)?;
        let limit = self.node.block_limits().check(fetched.block.bytes().len() as u64);
        limit.map_err(|error| End::Failed(format!("block {}: {error}; raise block_bytes_max", usual(&cid))))?;
        Ok(Some(fetched))
    }

    fn check_allowed(&self, cid: &Cid) -> Result<(), End> {
        match cid.multihash() {
            Some(name) if (self.config.is_denied)(name) => {
                Err(End::Failed(format!("block {} is on the denylist", usual(cid))))
            }
            _ => Ok(()),
        }
    }

    async fn store(&self, arrived: Vec<Arrival>) -> Result<Vec<(Vertex, Option<Links>)>, End> {
        let blocks: Vec<Block> = arrived.iter().map(|arrival| arrival.fetched.block.clone()).collect();
        let bytes: u64 = blocks.iter().map(|block| block.bytes().len() as u64).sum();
        self.put(blocks).await?;
        self.moved();
        self.progress.lock().has_stored = true;
        let mut counts = self.node.shared.swarm.counts.lock();
        counts.blocks += arrived.len() as u64;
        counts.bytes += bytes;
        Ok(arrived.into_iter().map(|arrival| (arrival.vertex, arrival.links)).collect())
    }

    /// Saves the pin a second read and hash of each block.
    async fn record_links(&self, stored: Vec<(Vertex, Option<Links>)>) {
        let linking = stored.into_iter().filter_map(|(vertex, links)| Some(self.node.link(vertex, links?)));
        let _pin_records_the_rest = join_all(linking).await;
    }

    async fn put(&self, mut unpaid: Vec<Block>) -> Result<(), End> {
        // A put with an unknown outcome stays charged.
        let mut paid = Vec::new();
        while !(unpaid.is_empty() && paid.is_empty()) {
            let is_paid = unpaid.is_empty();
            let blocks = core::mem::take(if is_paid { &mut paid } else { &mut unpaid });
            let written = match self.account.as_ref().filter(|_| !is_paid) {
                Some(account) => account.put_many(blocks.clone()).await,
                None => Ok(self.node.put_many_once(blocks.clone()).await),
            };
            let written = match written {
                Ok(written) => written,
                Err(ChargeError::Stopping) => return Err(End::Interrupted),
                Err(error @ (ChargeError::Read(_) | ChargeError::Write(_) | ChargeError::Contended)) => {
                    self.hindered(&error).await;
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
                Some(WriteError::Stopping) => return Err(End::Interrupted),
                Some(error) => self.hindered(&error).await,
                None => {}
            }
        }
        Ok(())
    }

    /// Lets the pin follow a long descent, reports a standstill, and ends the fetch when its time is over.
    async fn watch(&self) -> End {
        let (mut held, mut reported) = (None, None);
        loop {
            sleep(WATCH_PERIOD).await;
            match self.follow_job().and_then(|()| self.move_pin(&mut held)).await {
                Ok(()) => {}
                // The descent counts its last blocks, and then finds the pin complete.
                Err(End::Complete) => continue,
                Err(end) => return end,
            }
            let (still, obstacle) = self.standstill();
            if self.config.fetch_timeout <= still {
                let first = || self.progress.lock().missing.first().map(|vertex| PinRoot::any(*vertex).cid());
                let absent =
                    self.source.sought().or_else(first).map(|cid| format!("nobody sent block {}", usual(&cid)));
                let cause = obstacle.or(absent).unwrap_or_else(|| "blocks are missing".to_owned());
                return End::Failed(format!("no progress for {} s: {cause}", self.config.fetch_timeout.as_secs()));
            }
            if let Some(account) = self.account.as_ref().filter(|_| STUCK_AFTER <= still) {
                account.give_back_unused().await;
            }
            let lines = match obstacle {
                _ if still < STUCK_AFTER => Vec::new(),
                Some(obstacle) => vec![format!("the cluster: {obstacle}")],
                None => self.asked(),
            };
            self.report(&lines, &mut reported).await;
        }
    }

    /// Ends the fetch if the job is another member's. A repeated order gives the fetch its whole time again.
    async fn follow_job(&self) -> Result<(), End> {
        let Ok(job) = Job::read(self.node, self.pin, Consistency::Local).await else { return Ok(()) };
        let job = job.filter(|job| job.node == self.node.shared.identity.node).ok_or(End::Interrupted)?;
        if core::mem::replace(&mut *self.job.lock(), job.clone()) != job {
            self.moved();
        }
        Ok(())
    }

    /// Takes steps if the pin can go on. `held` is the number of the pin's blocks at the last call.
    async fn move_pin(&self, held: &mut Option<u64>) -> Result<(), End> {
        let (pins, has_stored) = (self.node.pin_set(), core::mem::take(&mut self.progress.lock().has_stored));
        match pins.state(self.pin).await {
            Ok(PinState::Complete) => return Err(End::Complete),
            Ok(PinState::Gone) => return Err(End::Gone),
            Ok(PinState::Lacks(missing)) if !has_stored => self.progress.lock().missing = missing,
            Ok(_) => drop(self.advance().await?),
            Err(_) => {}
        }
        let pin = pins.get(self.pin, Consistency::Local).await.ok().flatten();
        if let Some(blocks) = pin.and_then(|pin| pin.progress).map(|progress| progress.blocks)
            && held.replace(blocks).is_some_and(|before| before != blocks)
        {
            self.moved();
        }
        Ok(())
    }

    /// Takes new origins, and records changed lines. Each report is a write of the cluster, so reports keep a distance.
    async fn report(&self, lines: &[String], reported: &mut Option<Instant>) {
        let Ok(notes) = Notes::read(self.node, self.pin, Consistency::Local).await else { return };
        self.source.add_origins(&notes.origins());
        if !notes.has_lines(Text::Asked, lines) && reported.is_none_or(|then| REPORT_PAUSE <= then.elapsed()) {
            *reported = Some(Instant::now());
            let _next_report_follows = notes.set_lines(self.node, Text::Asked, lines).await;
        }
    }

    /// Who was asked, and for which of several missing blocks.
    fn asked(&self) -> Vec<String> {
        let sought = self.source.sought().filter(|_| 1 < self.progress.lock().missing.len());
        sought.map(|cid| format!("for {}", usual(&cid))).into_iter().chain(self.source.asked()).collect()
    }

    fn moved(&self) {
        let mut progress = self.progress.lock();
        (progress.at, progress.obstacle) = (Instant::now(), None);
    }

    /// Notes a failure of the cluster, and waits a moment.
    async fn hindered(&self, error: &(dyn Error + Send + Sync + 'static)) {
        self.progress.lock().obstacle = Some((Instant::now(), SwarmErrorKind::Failed.from_error(error).message));
        sleep(STRETCH).await;
    }

    /// The time without progress, and a recent failure of the cluster. Counts the fetch as stuck after [`STUCK_AFTER`].
    fn standstill(&self) -> (Duration, Option<String>) {
        let mut progress = self.progress.lock();
        let still = progress.at.elapsed();
        self.set_stuck(&mut progress, STUCK_AFTER <= still);
        let recent = progress.obstacle.clone().filter(|(at, _)| at.elapsed() < 2 * self.node.shared.request_timeout);
        (still, recent.map(|(_, obstacle)| obstacle))
    }

    fn set_stuck(&self, progress: &mut Progress, is_stuck: bool) {
        let mut counts = self.node.shared.swarm.counts.lock();
        counts.stuck = counts.stuck + u64::from(is_stuck) - u64::from(progress.is_stuck);
        progress.is_stuck = is_stuck;
    }
}

impl Drop for Fetch<'_> {
    fn drop(&mut self) {
        self.set_stuck(&mut self.progress.lock(), false);
    }
}

impl From<ReadError> for End {
    fn from(_: ReadError) -> Self {
        Self::Interrupted
    }
}

/// The spelling that the front ends give a missing block.
fn usual(cid: &Cid) -> Cid {
    Vertex::of(cid).map_or_else(|| cid.clone(), |vertex| PinRoot::any(vertex).cid())
}

fn failed(error: &(dyn Error + 'static)) -> End {
    End::Failed(SwarmErrorKind::Failed.from_error(error).message)
}

/// The blocks that a fetch asks for and stores at once, and about their bytes.
const WINDOW_MAX: usize = 256;

const WINDOW_BYTES: usize = 32 << 20;

/// The batches of a fetch that are written at once.
const WRITES_MAX: usize = 3;

/// The expected length of a block before any has come.
const FIRST_LENGTH: usize = 1 << 20;

/// The links that a descent remembers.
const FRONTIER_MAX: usize = 4_096;

const STRETCH: Duration = Duration::from_millis(500);

const WATCH_PERIOD: Duration = Duration::from_secs(1);

/// How often a fetch looks whether somebody has uploaded a block that it waits for.
const UPLOAD_LOOK_PERIOD: Duration = Duration::from_secs(2);

const STUCK_AFTER: Duration = Duration::from_secs(2);

const REPORT_PAUSE: Duration = Duration::from_secs(5);
