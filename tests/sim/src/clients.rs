//! The clients of a run, with at most one open request each.

use blockraft_blocks::{Block, HashCode, Multihash};
use blockraft_catalog::{DagOutcome, Outcome, RecordedOutcome};
use blockraft_node_core::member::consistency::Consistency;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{Position, SessionId};

use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::{End, Environment, Heard};
use crate::event_queue::EventKind;
use crate::importer::Importer;
use crate::invariant::Verdict;
use crate::listing::{Listing, ListingProgress};
use crate::member::Member;
use crate::node_index::index_of;
use crate::oracle::Oracle;
use crate::parameters::RunParameters;
use crate::pinner::Pinner;
use crate::requester::Requester;
use crate::rng::SeededRng;
use crate::session::Session;

/// All clients of a run.
#[derive(Debug)]
pub(crate) struct Clients {
    clients: Vec<Client>,
    /// All blocks that any client ever tried to put.
    blocks: Vec<Block>,
    newest_request: u64,
    rng: SeededRng,
    /// Draws for requests about many blocks.
    surveys: SeededRng,
    /// Draws for importing clients.
    importing: SeededRng,
    pub(crate) load: Load,
    /// How many requests got a response.
    pub(crate) responses: u64,
    /// The index of a listener outside of the clients, waiting for a response.
    listener: Option<usize>,
    heard: Option<End>,
}

#[derive(Clone, Debug, Default)]
struct Client {
    /// The preferred node.
    home: usize,
    /// The newest position in any response to the client.
    seen: Position,
    is_busy: bool,
    /// Whether the client only reads, mostly without need of a quorum, so that nodes without a quorum are asked too.
    is_reader: bool,
    write_pattern: WritePattern,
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
        matches!(&self.write_pattern, WritePattern::InSession(Some(session)) if session.is_open())
    }
}

impl Clients {
    pub(crate) fn new(env: &mut Environment, rng: SeededRng, surveys: SeededRng, importing: SeededRng) -> Self {
        let count = env.parameters.clients;
        let mut clients = Self {
            clients: vec![Client::default(); count],
            blocks: Vec::new(),
            newest_request: 0,
            rng,
            surveys,
            importing,
            load: Load::On,
            responses: 0,
            listener: None,
            heard: None,
        };
        for client in 0..count {
            clients.clients[client].is_reader = client > 0 && clients.rng.permille(400);
            if !clients.clients[client].is_reader && clients.rng.permille(600) {
                clients.clients[client].write_pattern = WritePattern::InSession(None);
            }
            let imports = !clients.clients[client].is_reader && clients.importing.permille(350);
            clients.clients[client].importer = imports.then(Importer::default);
            clients.think(env, client);
        }
        clients
    }

    /// Adds a client of gradual pins to some runs with clients. Pins keep blocks from deletes, which many mutations
    /// need in order to show, so most runs have no such client.
    pub(crate) fn draw_pinner(&mut self, env: &mut Environment, mut rng: SeededRng) {
        let client = self.clients.len();
        if client > 0 && rng.permille(300) {
            self.clients.push(Client { pinner: Some(Pinner::new(rng)), ..Client::default() });
            self.think(env, client);
        }
    }

    /// Adds clients that request the same pins to some runs. The client of gradual pins releases any pin without a
    /// request, so its runs get none.
    pub(crate) fn draw_requesters(&mut self, env: &mut Environment, mut rng: SeededRng) {
        let first = self.clients.len();
        if first == 0 || self.has_pinner() || !rng.permille(200) {
            return;
        }
        for client in first..first + rng.between(2, 4) as usize {
            let requester = Some(Requester::new(SeededRng::new(rng.draw(), 0)));
            self.clients.push(Client { home: client % env.parameters.nodes, requester, ..Client::default() });
            self.think(env, client);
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

    fn think(&mut self, env: &mut Environment, client: usize) {
        let delay = env.parameters.think.draw(&mut self.rng);
        // A pin takes many requests.
        let delay = if self.is_pinner(client) { delay / 2 } else { delay };
        let delay = self.clients[client].requester.as_mut().map_or(delay, |requester| requester.delay(delay));
        env.after(delay, 0, None, EventKind::Client { client });
    }

    /// Sends the next request of a client.
    pub(crate) fn act(&mut self, env: &mut Environment, members: &mut [Member], client: usize) {
        let Some(Client { is_busy: false, .. }) = self.clients.get(client) else { return };
        if self.load == Load::Off && !self.clients[client].is_open() {
            return;
        }
        if self.rng.permille(250) {
            let home = self.rng.below(members.len() as u64) as usize;
            self.clients[client].home = home;
        }
        if self.load == Load::Off {
            // All nodes are healed, and the open write should end: removed nodes never respond.
            let indices: Vec<usize> = env.oracle.membership().members().map(|(node, _)| index_of(node)).collect();
            if !indices.contains(&self.clients[client].home) {
                self.clients[client].home = self.rng.pick(&indices).unwrap_or_default();
            }
        }
        let wanted = self.choose(env, client);
        let home = self.clients[client].home;
        self.newest_request += 1;
        let id = self.newest_request;
        let now = env.now;
        env.trace.say(now, format_args!("client {client} asks node {} for {id}: {wanted:?}", home + 1));
        self.clients[client].is_busy = true;
        if !members[home].ask(env, id, client, wanted) {
            self.clients[client].is_busy = false;
            if let WritePattern::InSession(Some(session)) = &mut self.clients[client].write_pattern {
                session.stand_by();
            }
            if let Some(importer) = &mut self.clients[client].importer {
                importer.stand_by();
            }
            let home = self.rng.below(members.len() as u64) as usize;
            self.clients[client].home = home;
            self.think(env, client);
        }
    }

    /// Passes ended requests to the clients.
    pub(crate) fn hear(&mut self, env: &mut Environment) {
        for Heard { client, end, page } in core::mem::take(&mut env.heard) {
            if self.listener == Some(client) {
                // Of several requests, a single response is enough.
                self.heard = self.heard.filter(|heard| heard.is_response()).or(Some(end));
            }
            if let End::Written(CompletedWrite { settled, dag: Some(outcome), number }) = end {
                let verdict = env.oracle.check_dag_response(settled.position, number, outcome);
                env.check(verdict);
                match outcome {
                    DagOutcome::ReferenceMoved => env.meet(CoveragePoint::ReferenceMoved),
                    DagOutcome::ReferenceDiffers => env.meet(CoveragePoint::ReferenceDiffers),
                    DagOutcome::Published if !self.is_pinner(client) => env.meet(CoveragePoint::Published),
                    _ => {}
                }
            }
            let Some(listener) = self.clients.get_mut(client) else { continue };
            listener.is_busy = false;
            if let Some(position) = end.position() {
                listener.seen = listener.seen.max(position);
                self.responses += 1;
            }
            if let (Some(page), Some(position)) = (page, end.position()) {
                let mut listing = listener.listing.take().unwrap_or_default();
                match listing.take(page, position) {
                    ListingProgress::GoesOn => listener.listing = Some(listing),
                    progress @ (ListingProgress::Over | ListingProgress::OverAmidChanges) => {
                        if progress == ListingProgress::OverAmidChanges {
                            env.meet(CoveragePoint::ListedAmidChanges);
                        }
                        let verdict = listing.check(&env.oracle);
                        env.check(verdict);
                    }
                }
            }
            if let Some(requester) = &mut listener.requester {
                let verdict = requester.hear(end, &mut env.oracle);
                env.check(verdict);
            }
            let was_import = listener.importer.as_mut().is_some_and(|importer| importer.hear(end));
            if let Some((import, blocks)) = listener.importer.as_ref().and_then(Importer::relies_on) {
                blocks.iter().for_each(|block| env.oracle.rely(import, *block.multihash()));
            }
            if let WritePattern::InSession(session) = &mut listener.write_pattern
                && !was_import
            {
                let writes_max = self.rng.between(1, 4) as usize;
                let verdict = hear_in_session(session, end, &env.oracle, writes_max);
                env.check(verdict);
                // Some clients try the expired session again.
                if session.as_ref().is_some_and(Session::is_expired) && self.rng.permille(500) {
                    *session = None;
                }
                if end == End::Unknown {
                    listener.home = self.rng.below(env.parameters.node_slots() as u64) as usize;
                }
            }
            self.think(env, client);
        }
    }

    /// Remembers the next response to `listener`.
    pub(crate) const fn listen(&mut self, listener: usize) {
        self.listener = Some(listener);
        self.heard = None;
    }

    /// The end of the listener's request.
    pub(crate) const fn heard(&self) -> Option<End> {
        self.heard
    }

    fn choose(&mut self, env: &Environment, client: usize) -> ClientOperation {
        if let Some(requester) = &mut self.clients[client].requester {
            return requester.ask(&env.oracle);
        }
        if let Some(pinner) = &mut self.clients[client].pinner
            && let Some(wanted) = pinner.ask(&env.oracle, &self.blocks)
        {
            return wanted;
        }
        if let Some(wanted) = self.choose_survey(env, client) {
            return wanted;
        }
        if let Some(wanted) = self.choose_in_import(env, client) {
            return wanted;
        }
        if let Some(wanted) = self.choose_in_session(client) {
            return wanted;
        }
        let wanted = self.choose_anything(env, client);
        match (&wanted, &mut self.clients[client].write_pattern) {
            (ClientOperation::Put(..) | ClientOperation::Delete(..), WritePattern::InSession(Some(session)))
                if self.rng.permille(850) =>
            {
                session.begin(wanted, env.oracle.min_index())
            }
            _ => wanted,
        }
    }

    /// Draws a request about many blocks, or for the next page of the client's listing. Readers begin only batches.
    fn choose_survey(&mut self, env: &Environment, client: usize) -> Option<ClientOperation> {
        let Client { seen, is_reader, ref listing, .. } = self.clients[client];
        let often = if listing.is_some() { 500 } else { env.parameters.mix.surveys };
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
        let back = env.parameters.keys.min(self.blocks.len() as u64);
        let mut pick = || *self.blocks[self.blocks.len() - 1 - self.surveys.below(back) as usize].multihash();
        let names = (0..4).map(|_| pick()).collect();
        Some(ClientOperation::Batch(names, consistency))
    }

    /// Draws the next request of an importing client.
    fn choose_in_import(&mut self, env: &Environment, client: usize) -> Option<ClientOperation> {
        let is_open = self.clients[client].is_open();
        if self.load == Load::Off || is_open || self.clients[client].importer.is_none() || !self.importing.permille(700)
        {
            return None;
        }
        let near = env.parameters.keys.min(self.blocks.len() as u64);
        let indices: Vec<usize> =
            (0..3).filter(|_| near > 0).map(|_| self.blocks.len() - 1 - self.importing.below(near) as usize).collect();
        let known = indices.first().and_then(|index| self.blocks.get(*index)).map(|block| *block.multihash());
        let mut importer = self.clients[client].importer.take()?;
        if importer.wants_blocks() {
            let leaves = indices.iter().filter_map(|index| self.blocks.get(*index).cloned()).collect();
            let root = self.make(env);
            importer.bring(&mut self.importing, leaves, root);
        }
        let wanted = importer.ask(&mut self.importing, &env.oracle, known);
        self.clients[client].importer = Some(importer);
        Some(wanted)
    }

    /// Draws a request about the session itself: to open a session, to learn a write's outcome, or to repeat a
    /// completed write.
    fn choose_in_session(&mut self, client: usize) -> Option<ClientOperation> {
        let WritePattern::InSession(session) = &mut self.clients[client].write_pattern else { return None };
        let Some(session) = session else { return Some(ClientOperation::OpenSession) };
        if self.rng.permille(60) {
            session.give_up();
        }
        (session.is_open() || self.rng.permille(150)).then(|| session.again(&mut self.rng)).flatten()
    }

    fn choose_anything(&mut self, env: &Environment, client: usize) -> ClientOperation {
        if self.clients[client].is_reader && !self.blocks.is_empty() {
            let name = *self.known(env).multihash();
            let consistency = if self.rng.permille(150) { Consistency::Local } else { Consistency::default() };
            return ClientOperation::Read(name, consistency);
        }
        let mix = env.parameters.mix;
        let drawn = self.rng.below(1_000);
        if self.blocks.is_empty() || drawn < mix.fresh_puts {
            return ClientOperation::Put(self.make(env), None);
        }
        let block = self.known(env);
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
        let seen = if self.rng.permille(500) { self.clients[client].seen } else { Position::ZERO };
        match self.rng.below(5) {
            0 => Consistency::Local,
            1 | 2 => Consistency::Linearizable,
            _ => Consistency::Confirmed { at_least: seen },
        }
    }

    /// Draws a recent block.
    fn known(&mut self, env: &Environment) -> Block {
        let back = self.rng.below(env.parameters.keys.min(self.blocks.len() as u64)) as usize;
        self.blocks[self.blocks.len() - 1 - back].clone()
    }

    fn make(&mut self, env: &Environment) -> Block {
        if self.rng.permille(env.parameters.mix.inline) {
            let length = self.rng.between(9, u64::from(env.parameters.inline_bytes_max));
            return self.make_of(length);
        }
        self.fresh(env)
    }

    fn make_of(&mut self, length: u64) -> Block {
        let mut bytes = vec![0_u8; length as usize];
        bytes[..8].copy_from_slice(&(self.blocks.len() as u64).to_le_bytes());
        let block = Block::hash(HashCode::Sha2_256, bytes);
        self.blocks.push(block.clone());
        block
    }

    /// An unused request number, and the index of a listener outside of the clients.
    pub(crate) fn probe(&mut self) -> (u64, usize) {
        self.newest_request += 1;
        (self.newest_request, usize::MAX)
    }

    /// A new block, too long to ride in the log.
    pub(crate) fn fresh(&mut self, env: &Environment) -> Block {
        let RunParameters { inline_bytes_max, block_bytes_max, .. } = env.parameters;
        let length = self.rng.between(u64::from(inline_bytes_max) + 1, block_bytes_max);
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
        (
            None,
            End::Written(CompletedWrite {
                settled: RecordedOutcome { outcome: Outcome::SessionOpened, position },
                number,
                ..
            }),
        ) => {
            *session = Some(Session::new(SessionId { opened: position.index, number }, writes_max));
            Ok(())
        }
        (None, _) => Ok(()),
    }
}
