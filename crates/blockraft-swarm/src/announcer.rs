//! Announces shared pins in the DHT, in rounds. A round pages through the pins, and then follows new pins.

use core::time::Duration;
use std::sync::Arc;

use blockraft_blocks::{Cid, Codec, Multihash};
use blockraft_catalog::{PinId, Vertex};
use blockraft_graph::links::{LinksLimits, links, stored};
use blockraft_graph::node::UnixFsNode;
use blockraft_graph::unixfs::UnixFsKind;
use blockraft_node::{Consistency, PinExtent, PinInfo, ReadError};
use tokio::task::JoinSet;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep};

use crate::backlog::{Backlog, Key, Rank};
use crate::counters::Counters;
use crate::host::Host;
use crate::incomplete::Incomplete;
use crate::share::Share;

#[derive(Clone)]
pub(crate) struct Announcer {
    pub(crate) host: Host,
    pub(crate) share: Share,
    pub(crate) counters: Arc<Counters>,
}

struct Round {
    backlog: Backlog,
    /// Where the listing of the older pins goes on; `None` after the end.
    listing: Option<Option<Multihash>>,
    /// About the shared roots that the listing has yet to reach.
    unlisted: u64,
    /// The newest pin at the round's begin.
    newest_old: Option<PinId>,
    /// The newest pin that was looked at.
    newest: Option<PinId>,
    incomplete: Incomplete,
}

impl Announcer {
    pub(crate) async fn run(self) {
        loop {
            let round = self.round().await;
            self.note_reading(round);
            sleep(FAILURE_PAUSE).await;
        }
    }

    /// A listing that has failed goes on at the next look.
    fn note_reading(&self, read: Result<(), ReadError>) {
        self.counters.note("reading pins", read.err().map(|error| format!("announcing: reading the pins: {error}")));
    }

    /// Ends after [`ROUND_TIME`], but not before the last root. Otherwise the same roots would always be left out.
    async fn round(&self) -> Result<(), ReadError> {
        let sharing = self.share.sharing();
        let (end, mut round) = (Instant::now() + ROUND_TIME, self.begin().await?);
        // Tasks, since futures that wait unpolled would keep the places for reads that the listing needs.
        let (mut running, mut looks, mut resume) = (JoinSet::new(), interval(LOOK_PERIOD), Instant::now());
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        loop {
            self.note_reading(self.list_old(&mut round).await);
            while running.len() < SIDE_BY_SIDE_MAX
                && resume <= Instant::now()
                && let Some(key) = round.backlog.pop()
            {
                let descends = key.has_graph && round.backlog.has_room(Rank::Entry);
                let announcer = self.clone();
                running.spawn(async move { (key, announcer.announce(key, descends).await) });
            }
            self.counters.change(|status| {
                status.announce_backlog = (round.backlog.len() + running.len()) as u64 + round.unlisted;
                status.announce_left_out = round.backlog.left_out;
            });
            tokio::select! {
                Some(Ok((key, announced))) = running.join_next() => match announced {
                    Ok(below) => below.into_iter().for_each(|key| round.backlog.push(key)),
                    Err(trouble) => {
                        self.counters.note(SUBJECT, Some(trouble.to_owned()));
                        round.backlog.put_back(key);
                        resume = Instant::now() + FAILURE_PAUSE;
                    }
                },
                _ = looks.tick() => self.note_reading(self.list_new(&mut round).await),
            }
            // Other pins are shared now, which a new round lists.
            if sharing != self.share.sharing() {
                return Ok(());
            }
            if end <= Instant::now() && round.listing.is_none() && round.backlog.queue(Rank::OldRoot).is_empty() {
                return Ok(());
            }
        }
    }

    /// Counts the shared pins, and finds the newest.
    async fn begin(&self) -> Result<Round, ReadError> {
        let (mut unlisted, mut newest, mut after) = (0, None, None);
        loop {
            let page = self.share.node.pin_set().list(after, Consistency::Local).await?.value;
            unlisted += page.items.iter().filter(|pin| self.share.includes(pin)).count() as u64;
            newest = page.items.iter().map(|pin| pin.id).fold(newest, Option::max);
            after = page.next;
            if after.is_none() {
                break;
            }
        }
        let (backlog, incomplete) = (Backlog::new(self.share.config.announce_blocks), Incomplete::default());
        Ok(Round { backlog, listing: Some(None), unlisted, newest_old: newest, newest, incomplete })
    }

    async fn list_old(&self, round: &mut Round) -> Result<(), ReadError> {
        while let Some(after) = round.listing
            && round.backlog.queue(Rank::OldRoot).is_empty()
        {
            let page = self.share.node.pin_set().list(after, Consistency::Local).await?.value;
            let newest = round.newest_old;
            for pin in page.items.iter().filter(|pin| self.share.includes(pin) && pin.id <= newest) {
                round.unlisted = round.unlisted.saturating_sub(1);
                round.take(pin, Rank::OldRoot);
            }
            round.listing = page.next.map(Some);
            round.unlisted = if page.next.is_some() { round.unlisted } else { 0 };
        }
        Ok(())
    }

    async fn list_new(&self, round: &mut Round) -> Result<(), ReadError> {
        let pins = self.share.node.pin_set();
        for id in round.incomplete.next_look() {
            let pin = pins.get(id, Consistency::Local).await?;
            round.incomplete.remove(id);
            if let Some(pin) = pin {
                round.take(&pin, Rank::NewRoot);
            }
        }
        while round.backlog.queue(Rank::NewRoot).len() < NEW_ROOTS_MAX {
            let page = pins.list_by_id(round.newest, PAGE, Consistency::Local).await?.value;
            for pin in page.items.iter().filter(|pin| pin.id.is_some() && self.share.includes(pin)) {
                round.take(pin, Rank::NewRoot);
            }
            round.newest = page.items.iter().map(|pin| pin.id).fold(round.newest.max(page.next), Option::max);
            if page.next.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Announces a block that is still shared, and returns the blocks below.
    async fn announce(&self, key: Key, descends: bool) -> Result<Vec<Key>, &'static str> {
        let name = key.vertex.multihash;
        if self.share.length(name).await.map_err(|_| "announcing: the catalog can't be read")?.is_none() {
            return Ok(Vec::new());
        }
        // Peers refuse a record without an address.
        if self.host.with(|driver| driver.swarm.external_addresses().next().is_none()).await.unwrap_or_default() {
            return Err("announcing needs an address that is public or in swarm_allow: set swarm_addresses");
        }
        let provided = self.host.provide(name).await;
        provided.map_err(|_| "announcing: no peer of the DHT answers; check swarm_bootstrap and swarm_dht")?;
        self.counters.note(SUBJECT, None);
        self.counters.change(|status| status.announced += 1);
        Ok(if descends && !key.vertex.is_raw() { self.below(key.vertex).await.unwrap_or_default() } else { Vec::new() })
    }

    async fn below(&self, Vertex { multihash, codec }: Vertex) -> Option<Vec<Key>> {
        let block = self.share.node.get(multihash, Consistency::Local).await.ok()?.value?;
        let node = (codec == Codec::DAG_PB).then(|| UnixFsNode::read(&Cid::v1(codec, multihash), block.bytes()).ok());
        let is_folder = node.flatten().is_some_and(|node| FOLDERS.contains(&node.message.kind));
        let rank = if is_folder { Rank::Entry } else { Rank::Other };
        let cids = stored(links(codec, block.bytes(), LinksLimits::WIDE).ok()?, LinksLimits::WIDE).ok()?;
        Some(cids.iter().filter_map(Vertex::of).map(|vertex| Key { vertex, rank, has_graph: true }).collect())
    }
}

impl Round {
    /// Takes a shared pin. An identity CID has no key.
    fn take(&mut self, pin: &PinInfo, rank: Rank) {
        if !pin.is_complete {
            if let Some(id) = pin.id {
                self.incomplete.insert(id);
            }
        } else if let Some(vertex) = Vertex::of(&pin.cid) {
            self.backlog.push(Key { vertex, rank, has_graph: pin.extent == PinExtent::Recursive });
        }
    }
}

const SUBJECT: &str = "announcing";

const FOLDERS: [UnixFsKind; 2] = [UnixFsKind::Directory, UnixFsKind::HamtShard];

/// Records last 48 hours, so each key is renewed in time from any place in a round.
const ROUND_TIME: Duration = Duration::from_secs(22 * 3_600);

const LOOK_PERIOD: Duration = Duration::from_secs(1);

const FAILURE_PAUSE: Duration = Duration::from_secs(3);

const SIDE_BY_SIDE_MAX: usize = 16;

const PAGE: usize = 1_000;

const NEW_ROOTS_MAX: usize = 100_000;
