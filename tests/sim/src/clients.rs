//! The clients of a world, with at most one open request each.

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::{DagOutcome, Outcome, RecordedOutcome};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{Position, SessionId};

use crate::rng::SeededRng;
use crate::event_queue::EventKind;
use crate::importer::Importer;
use crate::invariant::Verdict;
use crate::listing::{ListingProgress, Listing};
use crate::coverage::CoveragePoint;
use crate::member::Member;
use crate::oracle::Oracle;
use crate::pinner::Pinner;
use crate::node_index::place_of;
use crate::requester::Requester;
use crate::session::Session;
use crate::environment::{End, Heard, Environment};
use crate::client_operation::ClientOperation;
use crate::parameters::RunParameters;

/// All clients of a world.
#[derive(Debug)]
pub(crate) struct Clients {
    clients: Vec<Client>,
    /// All blocks that any client ever tried to put.
    blocks: Vec<Block>,
    newest_request: u64,
    chance: SeededRng,
    /// Draws for requests about many blocks.
    surveys: SeededRng,
    /// Draws for importing clients.
    importing: SeededRng,
    pub(crate) load: Load,
    /// How many requests were answered.
    pub(crate) answered: u64,
    /// The place of a listener outside of the clients, waiting for an answer.
    listener: Option<usize>,
    heard: Option<End>,
}

#[derive(Clone, Debug, Default)]
struct Client {
    /// The preferred node.
    home: usize,
    /// The newest position in any answer to the client.
    seen: Position,
    is_busy: bool,
    /// Whether the client only reads, mostly without need of a quorum, so that nodes without a quorum are asked too.
    is_reader: bool,
    habit: WritePattern,
    /// The listing under way, if any.
    listing: Option<Listing>,
    /// The state of an importing client.
    importer: Option<Importer>,
    /// The state of the client of gradual pins.
    pinner: Option<Pinner>,
    /// The state of a client that requests pins.
    requester: Option<Requester>,
}

/// How a client writes.
#[derive(Clone, Debug, Default)]
enum WritePattern {
    /// Without a session: an unknown outcome stays unknown.
    #[default]
    Plain,
    /// In a session, once opened: a write is repeated until its outcome is known.
    InSession(Option<Session>),
}

/// Whether clients send requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Load {
    On,
    Off,
}

impl Client {
    /// Whether the client is going to learn the outcome of a write.
    fn is_open(&self) -> bool {
        matches!(&self.habit, WritePattern::InSession(Some(session)) if session.is_open())
    }
}

impl Clients {
    pub(crate) fn new(stage: &mut Environment, chance: SeededRng, surveys: SeededRng, importing: SeededRng) -> Self {
        let count = stage.weather.clients;
        let mut clients = Self {
            clients: vec![Client::default(); count],
            blocks: Vec::new(),
            newest_request: 0,
            chance,
            surveys,
            importing,
            load: Load::On,
            answered: 0,
            listener: None,
            heard: None,
        };
        for client in 0..count {
            clients.clients[client].is_reader = 0 < client && clients.chance.permille(400);
            if !clients.clients[client].is_reader && clients.chance.permille(600) {
                clients.clients[client].habit = WritePattern::InSession(None);
            }
            let imports = !clients.clients[client].is_reader && clients.importing.permille(350);
            clients.clients[client].importer = imports.then(Importer::default);
            clients.think(stage, client);
        }
        clients
    }

    /// Adds a client of gradual pins to some worlds with clients. Pins keep blocks from deletes, which many mistakes
    /// need in order to show, so most worlds have no such client.
    pub(crate) fn draw_pinner(&mut self, stage: &mut Environment, mut chance: SeededRng) {
        let client = self.clients.len();
        if 0 < client && chance.permille(300) {
            self.clients.push(Client { pinner: Some(Pinner::new(chance)), ..Client::default() });
            self.think(stage, client);
        }
    }

    /// Adds clients that request the same pins to some worlds. The client of gradual pins releases any pin without a
    /// request, so its worlds get none.
    pub(crate) fn draw_requesters(&mut self, stage: &mut Environment, mut chance: SeededRng) {
        let first = self.clients.len();
        if first == 0 || self.has_pinner() || !chance.permille(200) {
            return;
        }
        for client in first..first + chance.between(2, 4) as usize {
            let requester = Some(Requester::new(SeededRng::new(chance.draw(), 0)));
            self.clients.push(Client { home: client % stage.weather.nodes, requester, ..Client::default() });
            self.think(stage, client);
        }
    }

    pub(crate) fn has_pinner(&self) -> bool {
        self.clients.iter().any(|client| client.pinner.is_some())
    }

    /// Makes the client of gradual pins an ordinary client.
    pub(crate) fn dismiss_pinner(&mut self) {
        self.clients.iter_mut().for_each(|client| client.pinner = None);
    }

    fn is_pinner(&self, client: usize) -> bool {
        self.clients.get(client).is_some_and(|client| client.pinner.is_some())
    }

    pub(crate) fn is_idle(&self) -> bool {
        self.clients.iter().all(|client| !client.is_busy && !client.is_open())
    }

    fn think(&mut self, stage: &mut Environment, client: usize) {
        let delay = stage.weather.think.draw(&mut self.chance);
        // A pin takes many requests.
        let delay = if self.is_pinner(client) { delay / 2 } else { delay };
        let delay = self.clients[client].requester.as_mut().map_or(delay, |requester| requester.delay(delay));
        stage.after(delay, 0, None, EventKind::Client { client });
    }

    /// Sends the next request of a client.
    pub(crate) fn act(&mut self, stage: &mut Environment, members: &mut [Member], client: usize) {
        let Some(Client { is_busy: false, .. }) = self.clients.get(client) else { return };
        if self.load == Load::Off && !self.clients[client].is_open() {
            return;
        }
        if self.chance.permille(250) {
            let home = self.chance.below(members.len() as u64) as usize;
            self.clients[client].home = home;
        }
        if self.load == Load::Off {
            // All nodes are healed, and the open write should end: removed nodes never answer.
            let places: Vec<usize> = stage.oracle.membership().members().map(|(node, _)| place_of(node)).collect();
            if !places.contains(&self.clients[client].home) {
                self.clients[client].home = self.chance.pick(&places).unwrap_or_default();
            }
        }
        let wanted = self.choose(stage, client);
        let home = self.clients[client].home;
        self.newest_request += 1;
        let id = self.newest_request;
        let now = stage.now;
        stage.trace.say(now, format_args!("client {client} asks node {} for {id}: {wanted:?}", home + 1));
        self.clients[client].is_busy = true;
        if !members[home].ask(stage, id, client, wanted) {
            self.clients[client].is_busy = false;
            if let WritePattern::InSession(Some(session)) = &mut self.clients[client].habit {
                session.stand_by();
            }
            if let Some(importer) = &mut self.clients[client].importer {
                importer.stand_by();
            }
            let home = self.chance.below(members.len() as u64) as usize;
            self.clients[client].home = home;
            self.think(stage, client);
        }
    }

    /// Passes ended requests to the clients.
    pub(crate) fn hear(&mut self, stage: &mut Environment) {
        for Heard { client, end, page } in core::mem::take(&mut stage.heard) {
            if self.listener == Some(client) {
                // Of several requests, a single answer is enough.
                self.heard = self.heard.filter(|heard| heard.is_answer()).or(Some(end));
            }
            if let End::Written(CompletedWrite { settled, graph: Some(outcome), number }) = end {
                let verdict = stage.oracle.judge_graph_answer(settled.position, number, outcome);
                stage.judge(verdict);
                match outcome {
                    DagOutcome::ReferenceMoved => stage.meet(CoveragePoint::ReferenceMoved),
                    DagOutcome::ReferenceDiffers => stage.meet(CoveragePoint::ReferenceDiffers),
                    DagOutcome::Published if !self.is_pinner(client) => stage.meet(CoveragePoint::Published),
                    _ => {}
                }
            }
            let Some(listener) = self.clients.get_mut(client) else { continue };
            listener.is_busy = false;
            if let Some(position) = end.position() {
                listener.seen = listener.seen.max(position);
                self.answered += 1;
            }
            if let (Some(page), Some(position)) = (page, end.position()) {
                let mut listing = listener.listing.take().unwrap_or_default();
                match listing.take(page, position) {
                    ListingProgress::GoesOn => listener.listing = Some(listing),
                    course @ (ListingProgress::Over | ListingProgress::OverAmidChanges) => {
                        if course == ListingProgress::OverAmidChanges {
                            stage.meet(CoveragePoint::ListedAmidChanges);
                        }
                        let verdict = listing.judge(&stage.oracle);
                        stage.judge(verdict);
                    }
                }
            }
            if let Some(requester) = &mut listener.requester {
                let verdict = requester.hear(end, &mut stage.oracle);
                stage.judge(verdict);
            }
            let was_import = listener.importer.as_mut().is_some_and(|importer| importer.hear(end));
            if let Some((import, blocks)) = listener.importer.as_ref().and_then(Importer::relies_on) {
                blocks.iter().for_each(|block| stage.oracle.rely(import, *block.multihash()));
            }
            if let WritePattern::InSession(session) = &mut listener.habit
                && !was_import
            {
                let writes_max = self.chance.between(1, 4) as usize;
                let verdict = hear_in_session(session, end, &stage.oracle, writes_max);
                stage.judge(verdict);
                // Some clients try the expired session again.
                if session.as_ref().is_some_and(Session::is_expired) && self.chance.permille(500) {
                    *session = None;
                }
                if end == End::Unknown {
                    listener.home = self.chance.below(stage.weather.places() as u64) as usize;
                }
            }
            self.think(stage, client);
        }
    }

    /// Remembers the next answer to `listener`.
    pub(crate) const fn listen(&mut self, listener: usize) {
        self.listener = Some(listener);
        self.heard = None;
    }

    /// The end of the listener's request.
    pub(crate) const fn heard(&self) -> Option<End> {
        self.heard
    }

    fn choose(&mut self, stage: &Environment, client: usize) -> ClientOperation {
        if let Some(requester) = &mut self.clients[client].requester {
            return requester.ask(&stage.oracle);
        }
        if let Some(pinner) = &mut self.clients[client].pinner
            && let Some(wanted) = pinner.ask(&stage.oracle, &self.blocks)
        {
            return wanted;
        }
        if let Some(wanted) = self.choose_survey(stage, client) {
            return wanted;
        }
        if let Some(wanted) = self.choose_in_import(stage, client) {
            return wanted;
        }
        if let Some(wanted) = self.choose_in_session(client) {
            return wanted;
        }
        let wanted = self.choose_anything(stage, client);
        match (&wanted, &mut self.clients[client].habit) {
            (ClientOperation::Put(..) | ClientOperation::Delete(..), WritePattern::InSession(Some(session))) if self.chance.permille(850) => {
                session.begin(wanted, stage.oracle.floor())
            }
            _ => wanted,
        }
    }

    /// Draws a request about many blocks, or for the next page of the client's listing. Readers begin only batches.
    fn choose_survey(&mut self, stage: &Environment, client: usize) -> Option<ClientOperation> {
        let Client { seen, is_reader, ref listing, .. } = self.clients[client];
        let often = if listing.is_some() { 500 } else { stage.weather.mix.surveys };
        if self.load == Load::Off || self.blocks.is_empty() || !self.surveys.permille(often) {
            return None;
        }
        let consistency = match self.surveys.below(5) {
            0 => Consistency::Local,
            1 | 2 => Consistency::Linearizable,
            _ => Consistency::Confirmed { at_least: seen },
        };
        if listing.is_some() || !is_reader && self.surveys.permille(500) {
            let (after, at_least) = listing.as_ref().map_or((None, seen), |of| (of.after(), of.at_least()));
            // A listing's promise needs pages that never get older.
            let confirmed = Consistency::Confirmed { at_least };
            let consistency = if consistency == Consistency::Linearizable { consistency } else { confirmed };
            return Some(ClientOperation::List { after, limit: self.surveys.between(1, 4) as usize, consistency });
        }
        if !is_reader && self.surveys.permille(300) {
            return Some(ClientOperation::Count(consistency));
        }
        let back = stage.weather.keys.min(self.blocks.len() as u64);
        let mut pick = || *self.blocks[self.blocks.len() - 1 - self.surveys.below(back) as usize].multihash();
        let names = (0..4).map(|_| pick()).collect();
        Some(ClientOperation::Batch(names, consistency))
    }

    /// Draws the next request of an importing client.
    fn choose_in_import(&mut self, stage: &Environment, client: usize) -> Option<ClientOperation> {
        let is_open = self.clients[client].is_open();
        if self.load == Load::Off || is_open || self.clients[client].importer.is_none() || !self.importing.permille(700)
        {
            return None;
        }
        let near = stage.weather.keys.min(self.blocks.len() as u64);
        let places: Vec<usize> =
            (0..3).filter(|_| 0 < near).map(|_| self.blocks.len() - 1 - self.importing.below(near) as usize).collect();
        let known = places.first().and_then(|place| self.blocks.get(*place)).map(|block| *block.multihash());
        let mut importer = self.clients[client].importer.take()?;
        if importer.wants_blocks() {
            let leaves = places.iter().filter_map(|place| self.blocks.get(*place).cloned()).collect();
            let root = self.make(stage);
            importer.bring(&mut self.importing, leaves, root);
        }
        let wanted = importer.ask(&mut self.importing, &stage.oracle, known);
        self.clients[client].importer = Some(importer);
        Some(wanted)
    }

    /// Draws a request about the session itself: to open a session, to learn a write's outcome, or to repeat an
    /// answered write.
    fn choose_in_session(&mut self, client: usize) -> Option<ClientOperation> {
        let WritePattern::InSession(session) = &mut self.clients[client].habit else { return None };
        let Some(session) = session else { return Some(ClientOperation::OpenSession) };
        if self.chance.permille(60) {
            session.give_up();
        }
        (session.is_open() || self.chance.permille(150)).then(|| session.again(&mut self.chance)).flatten()
    }

    fn choose_anything(&mut self, stage: &Environment, client: usize) -> ClientOperation {
        if self.clients[client].is_reader && !self.blocks.is_empty() {
            let name = *self.known(stage).multihash();
            let consistency = if self.chance.permille(150) { Consistency::Local } else { Consistency::default() };
            return ClientOperation::Read(name, consistency);
        }
        let mix = stage.weather.mix;
        let drawn = self.chance.below(1_000);
        if self.blocks.is_empty() || drawn < mix.fresh_puts {
            return ClientOperation::Put(self.make(stage), None);
        }
        let block = self.known(stage);
        let name = *block.multihash();
        if drawn < mix.fresh_puts + mix.puts {
            return ClientOperation::Put(block, None);
        }
        if drawn < mix.fresh_puts + mix.puts + mix.deletes {
            return ClientOperation::Delete(name, None);
        }
        ClientOperation::Read(name, self.consistency(client))
    }

    fn consistency(&mut self, client: usize) -> Consistency {
        let seen = if self.chance.permille(500) { self.clients[client].seen } else { Position::ZERO };
        match self.chance.below(5) {
            0 => Consistency::Local,
            1 | 2 => Consistency::Linearizable,
            _ => Consistency::Confirmed { at_least: seen },
        }
    }

    /// Draws a recent block.
    fn known(&mut self, stage: &Environment) -> Block {
        let back = self.chance.below(stage.weather.keys.min(self.blocks.len() as u64)) as usize;
        self.blocks[self.blocks.len() - 1 - back].clone()
    }

    fn make(&mut self, stage: &Environment) -> Block {
        if self.chance.permille(stage.weather.mix.inline) {
            let length = self.chance.between(9, u64::from(stage.weather.inline_bytes_max));
            return self.make_of(length);
        }
        self.fresh(stage)
    }

    fn make_of(&mut self, length: u64) -> Block {
        let mut bytes = vec![0_u8; length as usize];
        bytes[..8].copy_from_slice(&(self.blocks.len() as u64).to_le_bytes());
        let block = Block::hash(HashCode::Sha2_256, bytes);
        self.blocks.push(block.clone());
        block
    }

    /// An unused request number, and the place of a listener outside of the clients.
    pub(crate) fn probe(&mut self) -> (u64, usize) {
        self.newest_request += 1;
        (self.newest_request, usize::MAX)
    }

    /// A new block, too long to ride in the log.
    pub(crate) fn fresh(&mut self, stage: &Environment) -> Block {
        let RunParameters { inline_bytes_max, block_bytes_max, .. } = stage.weather;
        let length = self.chance.between(u64::from(inline_bytes_max) + 1, block_bytes_max);
        self.make_of(length)
    }

    /// The block with the given name.
    pub(crate) fn block(&self, name: &Multihash) -> Option<&Block> {
        self.blocks.iter().find(|block| block.multihash() == name)
    }
}

/// Tells a client how a request ended, perhaps the request to open a session.
fn hear_in_session(session: &mut Option<Session>, end: End, oracle: &Oracle, writes_max: usize) -> Verdict {
    match (session.as_mut(), end) {
        (Some(session), _) => session.hear(end, oracle),
        (None, End::Written(CompletedWrite { settled: RecordedOutcome { outcome: Outcome::SessionOpened, position }, number, .. })) => {
            *session = Some(Session::new(SessionId { opened: position.index, number }, writes_max));
            Ok(())
        }
        (None, _) => Ok(()),
    }
}
