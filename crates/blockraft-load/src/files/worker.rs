//! A client that draws its requests from a seed.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use blockraft_blocks::Codec;
use blockraft_client::Client;
use blockraft_history::material;
use rand::Rng;
use rand_chacha::ChaCha8Rng;
use tokio::sync::RwLock;
use tokio::time::sleep;

use crate::files::operation::{Action, NAMES, Outcome, Phase, Pin, REFERENCES, Selection, Spelling};
use crate::files::site::Site;

/// The shared state of all workers.
#[derive(Default)]
pub(crate) struct Crew {
    /// Each request holds a read lock, so the write lock makes a quiet moment.
    pub(crate) busy: RwLock<()>,
    /// Whether uploads over HTTP go without an import, and pin by a second request.
    pub(crate) avoids_node_imports: AtomicBool,
    pub(crate) is_over: AtomicBool,
    answers: AtomicU64,
}

pub(crate) struct Worker<'a> {
    site: &'a Site,
    crew: &'a Crew,
    /// `None` for a client over HTTP.
    client: Option<&'a Client>,
    /// The place of the node that gets most requests over HTTP.
    home: usize,
    generator: ChaCha8Rng,
    /// The last known target of each reference.
    targets: BTreeMap<String, Option<String>>,
    /// Requests that come before the next draw, the first at the end.
    planned: Vec<Action>,
}

impl<'a> Worker<'a> {
    pub(crate) fn new(site: &'a Site, crew: &'a Crew, number: usize, client: Option<&'a Client>) -> Self {
        let generator = material::generator(site.seed, number as u64 + 1);
        let home = number % site.rpcs.len();
        Self { site, crew, client, home, generator, targets: BTreeMap::new(), planned: Vec::new() }
    }

    pub(crate) async fn run(mut self) {
        while !self.crew.is_over.load(Ordering::Relaxed) {
            let is_answered = self.step().await;
            self.crew.answers.fetch_add(is_answered.into(), Ordering::Relaxed);
            sleep(if is_answered { PAUSE } else { FAILED_PAUSE }).await;
        }
    }

    async fn step(&mut self) -> bool {
        let (site, _busy) = (self.site, self.crew.busy.read().await);
        let phase = *site.history.phase.lock();
        let action = self.planned.pop().unwrap_or_else(|| self.draw(phase));
        let outcome = match self.client {
            Some(client) => site.natively(client, &action).await,
            None => {
                let any = self.generator.random_range(0..site.rpcs.len());
                let place = if self.generator.random_bool(0.25) { any } else { self.home };
                site.over_http(&site.rpcs[place], &action).await
            }
        };
        match (action, &outcome) {
            (Action::Resolve { reference }, Outcome::Target(target)) => {
                drop(self.targets.insert(reference, target.clone()));
            }
            (Action::Move { reference, to, .. }, Outcome::Yes) => drop(self.targets.insert(reference, Some(to))),
            // A pin that waits for blocks stops collection for two minutes, so the client brings the blocks.
            (Action::Pin(pin), Outcome::Failed(_) | Outcome::Unknown(_)) => {
                let put = Action::Put { tree: pin.tree };
                self.planned.extend([Action::Pin(pin), put]);
            }
            _ => {}
        }
        outcome.is_answer()
    }

    fn draw(&mut self, phase: Phase) -> Action {
        let (tree, is_native) = (self.tree(), self.client.is_some());
        // Before 0.2.0, a request that fails for an absent block can release the pin of another request, a broken upload
        // leaves its import open, and pins have no spelling.
        let is_new = phase != Phase::BesideOld;
        let may_import = is_native || !self.crew.avoids_node_imports.load(Ordering::Relaxed);
        let spelling = if self.generator.random() { Spelling::V0 } else { Spelling::V1 };
        let name = NAMES[self.generator.random_range(0..NAMES.len())].to_owned();
        let selection = Selection {
            tree,
            spelling: (!is_native).then_some(spelling),
            name: (is_native && self.generator.random()).then(|| name.clone()),
        };
        let pin = Pin { tree, spelling, name };
        match self.generator.random_range(0..if is_native { 120 } else { 100 }) {
            0..4 if is_new && may_import => Action::BreakOff { tree },
            4..8 => Action::Put { tree },
            8..22 if is_new => Action::Pin(pin),
            0..38 if is_native => Action::Add(pin),
            0..38 if may_import => Action::Add(Pin { spelling: Spelling::V0, ..pin }),
            0..38 => {
                self.planned.push(Action::Pin(pin));
                Action::Put { tree }
            }
            38..68 if tree.is_multiple_of(KEPT_EVERY) => Action::Look(selection),
            38..48 if is_new => Action::Unpin(Selection { spelling: Some(spelling), ..selection }),
            38..68 => Action::Unpin(selection),
            68..88 => Action::Look(selection),
            88..100 => Action::Read { tree },
            _ => self.draw_for_reference(),
        }
    }

    fn draw_for_reference(&mut self) -> Action {
        let reference = REFERENCES[self.generator.random_range(0..REFERENCES.len())].to_owned();
        if self.generator.random() {
            return Action::Resolve { reference };
        }
        let to = material::block(self.site.seed, self.generator.random(), 16).cid(Codec::RAW).to_string();
        Action::Move { from: self.targets.get(&reference).cloned().flatten(), reference, to }
    }

    /// Mostly a tree in a small window. The window moves on, since a removal with an unknown outcome excuses the loss
    /// of a tree's pins for ever.
    fn tree(&mut self) -> u64 {
        let first = self.crew.answers.load(Ordering::Relaxed) / ANSWERS_PER_TREE;
        let from = if self.generator.random_bool(0.3) { 0 } else { first };
        self.generator.random_range(from..first + WINDOW)
    }
}

const WINDOW: u64 = 6;
const ANSWERS_PER_TREE: u64 = 30;

/// No worker unpins every such tree.
const KEPT_EVERY: u64 = 8;

const PAUSE: Duration = Duration::from_millis(10);
const FAILED_PAUSE: Duration = Duration::from_millis(100);
