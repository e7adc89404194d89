//! The pins of one round of announcements. A round pages through the older pins, and follows new ones.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use blockraft_blocks::Multihash;
use blockraft_catalog::{PinId, Vertex};
use blockraft_node::{Consistency, PinExtent, PinInfo, ReadError};

use crate::backlog::{Backlog, Key, Rank};
use crate::incomplete::Incomplete;
use crate::position::{Landmark, Position, Stage, WAITING_MAX, wall_clock};
use crate::share::Share;

pub(crate) struct Round {
    share: Share,
    pub(crate) backlog: Backlog,
    pub(crate) position: Position,
    /// The stage that was reached before a restart.
    resumed: Stage,
    /// Where the listing of the older pins goes on; `None` after the end.
    listing: Option<Option<Multihash>>,
    /// About the shared roots that the listing has yet to reach.
    pub(crate) unlisted: u64,
    /// The newest pin that the listing takes.
    newest_old: Option<PinId>,
    /// The newest pin that was looked at.
    newest: Option<PinId>,
    incomplete: Incomplete,
}

impl Round {
    /// Goes on at a saved position if it fits the catalog, and counts the shared pins.
    pub(crate) async fn begin(share: Share, terms: String, saved: Option<Position>) -> Result<Self, ReadError> {
        let (node, mut position) = (share.node.clone(), saved.unwrap_or_default());
        while let Some(last) = position.landmarks.last().copied()
            && node.pin_set().get(last.id, Consistency::Local).await?.as_ref().and_then(Landmark::of) != Some(last)
        {
            position.landmarks.pop();
        }
        let known = position.newest();
        position.landmarks.retain(|landmark| Some(landmark.id) <= known);
        if known.is_none() {
            position =
                Position { terms, salt: RandomState::new().hash_one(0), clock: wall_clock(), ..Position::default() };
        }
        let (mut unlisted, mut listing) = (0, Some(None));
        while let Some(after) = listing {
            let page = node.pin_set().list(after, Consistency::Local).await?.value;
            for pin in page.items.iter().filter(|pin| known.is_none() || pin.id <= known) {
                unlisted += u64::from(share.includes(pin));
                position.pass(pin);
            }
            listing = page.next.map(Some);
        }
        let (backlog, mut incomplete) = (Backlog::new(share.config.announce_blocks), Incomplete::default());
        position.waiting.iter().filter(|pin| Some(**pin) <= known).for_each(|pin| incomplete.insert(*pin));
        let (newest, resumed, listing) = (position.newest(), position.stage, Some(None));
        Ok(Self { share, backlog, position, resumed, listing, unlisted, newest_old: newest, newest, incomplete })
    }

    pub(crate) fn needs_old(&mut self) -> bool {
        self.listing.is_some() && self.backlog.queue(Rank::OldRoot).is_empty()
    }

    /// Takes a page of the older pins.
    pub(crate) async fn list_old(&mut self) -> Result<(), ReadError> {
        let Some(after) = self.listing else { return Ok(()) };
        let page = self.share.node.pin_set().list(after, Consistency::Local).await?.value;
        for pin in &page.items {
            if pin.id <= self.newest_old && self.share.includes(pin) {
                self.unlisted = self.unlisted.saturating_sub(1);
                self.take(pin, Rank::OldRoot);
            }
        }
        self.listing = page.next.map(Some);
        self.unlisted = if page.next.is_some() { self.unlisted } else { 0 };
        Ok(())
    }

    pub(crate) async fn list_new(&mut self) -> Result<(), ReadError> {
        for id in self.incomplete.next_look() {
            let pin = self.share.node.pin_set().get(id, Consistency::Local).await?;
            self.incomplete.remove(id);
            if let Some(pin) = pin {
                self.take(&pin, Rank::NewRoot);
            }
        }
        while self.backlog.queue(Rank::NewRoot).len() < NEW_ROOTS_MAX {
            let page = self.share.node.pin_set().list_by_id(self.newest, PAGE, Consistency::Local).await?.value;
            for pin in &page.items {
                self.position.pass(pin);
                if pin.id.is_some() && self.share.includes(pin) {
                    self.take(pin, Rank::NewRoot);
                }
            }
            self.newest = page.items.iter().map(|pin| pin.id).fold(self.newest.max(page.next), Option::max);
            if page.next.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Moves the position up to the keys that wait in the backlog or are `under_way`.
    pub(crate) fn advance<'a>(&'a mut self, under_way: impl Iterator<Item = &'a Key>) {
        let mut stage = self.listing.map_or(Stage::Done, |after| after.map_or(Stage::Begin, Stage::Root));
        let mut waiting: BTreeSet<PinId> = self.incomplete.oldest_first().take(WAITING_MAX).collect();
        for key in self.backlog.keys().chain(under_way) {
            match key.new_pin {
                Some(pin) => drop(waiting.insert(pin)),
                None if key.rank == Rank::OldRoot => stage = stage.min(Stage::Root(key.vertex.multihash)),
                None => stage = stage.min(Stage::Blocks),
            }
        }
        self.position.stage = stage.max(self.resumed);
        self.position.waiting = waiting.into_iter().take(WAITING_MAX).collect();
    }

    /// Takes a shared pin. An identity CID has no key, and a pin without an id may be of any age.
    fn take(&mut self, pin: &PinInfo, rank: Rank) {
        if !pin.is_complete {
            if let Some(id) = pin.id {
                self.incomplete.insert(id);
            }
        } else if let Some(vertex) = Vertex::of(&pin.cid) {
            let (has_graph, new_pin) = (pin.extent == PinExtent::Recursive, pin.id.filter(|_| rank == Rank::NewRoot));
            let is_announced =
                rank == Rank::OldRoot && pin.id.is_some() && Stage::Root(vertex.multihash) < self.resumed;
            if !is_announced || self.resumed < Stage::Done {
                self.backlog.push(Key { vertex, rank, has_graph, new_pin, is_announced });
            }
        }
    }
}

const PAGE: usize = 1_000;

const NEW_ROOTS_MAX: usize = 100_000;
