//! Collects the pins for one round of DHT announcements: pages through the existing pins, and picks up new ones as they
//! are created.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, RandomState};

use blockraft_blocks::Multihash;
use blockraft_catalog::{DagNodeId, PinId};
use blockraft_node::{Consistency, PinExtent, PinInfo, ReadError};

use crate::backlog::{AnnounceBacklog, AnnounceBacklogKey, AnnouncePriority};
use crate::incomplete::IncompletePins;
use crate::position::{AnnounceRoundPosition, AnnounceRoundStage, PinFingerprint, WAITING_MAX, wall_clock};
use crate::share::BlockSharingPolicy;

pub(crate) struct AnnounceRound {
    share: BlockSharingPolicy,
    pub(crate) backlog: AnnounceBacklog,
    pub(crate) position: AnnounceRoundPosition,
    /// The stage that this announcement round had reached before the node restarted.
    resumed: AnnounceRoundStage,
    /// The cursor for listing the pins that existed when the round began; `None` once the listing is complete.
    listing: Option<Option<Multihash>>,
    /// The approximate number of shared pin roots that this round has yet to read from the pin list.
    pub(crate) unlisted: u64,
    /// The newest pin that the listing of existing pins includes. Later pins are treated as new.
    newest_old: Option<PinId>,
    /// The newest pin seen so far, after which the search for new pins continues.
    newest: Option<PinId>,
    incomplete: IncompletePins,
}

impl AnnounceRound {
    /// Starts a round, resuming from the `saved` position if it matches the catalog, and counts the shared pins.
    pub(crate) async fn begin(
        share: BlockSharingPolicy,
        terms: String,
        saved: Option<AnnounceRoundPosition>,
    ) -> Result<Self, ReadError> {
        let node = share.node.clone();
        let mut position = saved.unwrap_or_default();
        while let Some(last) = position.landmarks.last().copied()
            && node.pin_set().get(last.id, Consistency::Local).await?.as_ref().and_then(PinFingerprint::of)
                != Some(last)
        {
            position.landmarks.pop();
        }
        let known = position.newest();
        position.landmarks.retain(|fingerprint| Some(fingerprint.id) <= known);
        if known.is_none() {
            position = AnnounceRoundPosition {
                terms,
                salt: RandomState::new().hash_one(0),
                clock: wall_clock(),
                ..AnnounceRoundPosition::default()
            };
        }
        let mut unlisted = 0;
        let mut listing = Some(None);
        while let Some(after) = listing {
            let page = node.pin_set().list(after, Consistency::Local).await?.value;
            for pin in page.items.iter().filter(|pin| known.is_none() || pin.id <= known) {
                unlisted += u64::from(share.includes(pin));
                position.pass(pin);
            }
            listing = page.next.map(Some);
        }
        let backlog = AnnounceBacklog::new(share.config.announce_blocks);
        let mut incomplete = IncompletePins::default();
        position.waiting.iter().filter(|pin| Some(**pin) <= known).for_each(|pin| incomplete.insert(*pin));
        let newest = position.newest();
        let resumed = position.stage;
        let listing = Some(None);
        Ok(Self { share, backlog, position, resumed, listing, unlisted, newest_old: newest, newest, incomplete })
    }

    pub(crate) fn needs_old(&mut self) -> bool {
        self.listing.is_some() && self.backlog.queue(AnnouncePriority::OldRoot).is_empty()
    }

    /// Reads the next page of the pins that existed when the announcement round began, and adds them to the round.
    pub(crate) async fn list_old(&mut self) -> Result<(), ReadError> {
        let Some(after) = self.listing else { return Ok(()) };
        let page = self.share.node.pin_set().list(after, Consistency::Local).await?.value;
        for pin in &page.items {
            if pin.id <= self.newest_old && self.share.includes(pin) {
                self.unlisted = self.unlisted.saturating_sub(1);
                self.take(pin, AnnouncePriority::OldRoot);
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
                self.take(&pin, AnnouncePriority::NewRoot);
            }
        }
        while self.backlog.queue(AnnouncePriority::NewRoot).len() < NEW_ROOTS_MAX {
            let page = self.share.node.pin_set().list_by_id(self.newest, PAGE, Consistency::Local).await?.value;
            for pin in &page.items {
                self.position.pass(pin);
                if pin.id.is_some() && self.share.includes(pin) {
                    self.take(pin, AnnouncePriority::NewRoot);
                }
            }
            self.newest = page.items.iter().map(|pin| pin.id).fold(self.newest.max(page.next), Option::max);
            if page.next.is_none() {
                break;
            }
        }
        Ok(())
    }

    /// Advances the round's position as far as possible without passing a key that is still in the backlog or in
    /// `under_way`.
    pub(crate) fn advance<'a>(&'a mut self, under_way: impl Iterator<Item = &'a AnnounceBacklogKey>) {
        let mut stage = self.listing.map_or(AnnounceRoundStage::Done, |after| {
            after.map_or(AnnounceRoundStage::Begin, AnnounceRoundStage::Root)
        });
        let mut waiting: BTreeSet<PinId> = self.incomplete.oldest_first().take(WAITING_MAX).collect();
        for key in self.backlog.keys().chain(under_way) {
            match key.new_pin {
                Some(pin) => drop(waiting.insert(pin)),
                None if key.rank == AnnouncePriority::OldRoot => {
                    stage = stage.min(AnnounceRoundStage::Root(key.dag_node.multihash));
                }
                None => stage = stage.min(AnnounceRoundStage::Blocks),
            }
        }
        self.position.stage = stage.max(self.resumed);
        self.position.waiting = waiting.into_iter().take(WAITING_MAX).collect();
    }

    /// Queues a shared pin's root, or tracks the pin until it is complete. An identity CID has nothing to announce. A
    /// pin without an id may be of any age, so it never counts as already announced.
    fn take(&mut self, pin: &PinInfo, rank: AnnouncePriority) {
        if !pin.is_complete {
            if let Some(id) = pin.id {
                self.incomplete.insert(id);
            }
        } else if let Some(dag_node) = DagNodeId::of(&pin.cid) {
            let has_dag = pin.extent == PinExtent::Recursive;
            let new_pin = pin.id.filter(|_| rank == AnnouncePriority::NewRoot);
            let is_announced = rank == AnnouncePriority::OldRoot
                && pin.id.is_some()
                && AnnounceRoundStage::Root(dag_node.multihash) < self.resumed;
            if !is_announced || self.resumed < AnnounceRoundStage::Done {
                self.backlog.push(AnnounceBacklogKey { dag_node, rank, has_dag, new_pin, is_announced });
            }
        }
    }
}

const PAGE: usize = 1_000;

const NEW_ROOTS_MAX: usize = 100_000;
