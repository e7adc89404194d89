//! The simulated network: links, connections and delays.

use crate::parameters::RunParameters;
use crate::rng::SeededRng;

/// The links between all nodes, by index.
#[derive(Debug)]
pub(crate) struct Network {
    nodes: usize,
    /// Whether a link is cut, at `from * nodes + to`.
    cut: Vec<bool>,
    /// Connections, by the lower and the higher index.
    sessions: Vec<Option<u64>>,
    /// The connections as the nodes know them, by node and peer.
    believed: Vec<Option<u64>>,
    /// When the bulk lane of a link becomes free, in microseconds.
    bulk_busy_until: Vec<u64>,
    /// When the last ordered message in each direction arrives.
    last_arrival: Vec<u64>,
    /// Bytes sent to each node over the bulk lane.
    bulk_bytes: Vec<u64>,
    rng: SeededRng,
    newest: u64,
    /// How many messages were late.
    stragglers: u64,
}

/// The outcome of sending a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// Arrives after the given microseconds.
    Through(u64),
    /// Lost on the way, without notice.
    Lost,
    /// Stopped by a cut link, without notice.
    Cut,
}

impl Network {
    pub(crate) fn new(nodes: usize, rng: SeededRng) -> Self {
        Self {
            nodes,
            cut: vec![false; nodes * nodes],
            sessions: vec![None; nodes * nodes],
            believed: vec![None; nodes * nodes],
            bulk_busy_until: vec![0; nodes * nodes],
            last_arrival: vec![0; nodes * nodes],
            bulk_bytes: vec![0; nodes],
            rng,
            newest: 0,
            stragglers: 0,
        }
    }

    const fn way(&self, from: usize, to: usize) -> usize {
        from * self.nodes + to
    }

    const fn pair(&self, a: usize, b: usize) -> usize {
        if a < b { self.way(a, b) } else { self.way(b, a) }
    }

    pub(crate) fn set_cut(&mut self, from: usize, to: usize, cut: bool) {
        let way = self.way(from, to);
        self.cut[way] = cut;
    }

    pub(crate) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut[self.way(from, to)]
    }

    /// The number of the connection between two nodes, if any. A message never arrives on another connection than its
    /// own.
    pub(crate) fn session(&self, a: usize, b: usize) -> Option<u64> {
        self.sessions[self.pair(a, b)]
    }

    /// Opens a new connection between two nodes.
    pub(crate) fn connect(&mut self, a: usize, b: usize) {
        self.newest += 1;
        let pair = self.pair(a, b);
        self.sessions[pair] = Some(self.newest);
    }

    pub(crate) fn disconnect(&mut self, a: usize, b: usize) {
        let pair = self.pair(a, b);
        self.sessions[pair] = None;
    }

    /// Tells a node the current state of its connection with another; returns the state known before and the current
    /// state.
    pub(crate) fn learn(&mut self, node: usize, other: usize) -> (Option<u64>, Option<u64>) {
        let way = self.way(node, other);
        let session = self.session(node, other);
        (core::mem::replace(&mut self.believed[way], session), session)
    }

    /// Closes all connections of a node that is gone, and drops the node's knowledge of them.
    pub(crate) fn forget(&mut self, node: usize) {
        for other in (0..self.nodes).filter(|other| *other != node) {
            self.disconnect(node, other);
            let way = self.way(node, other);
            self.believed[way] = None;
        }
    }

    /// Draws the outcome of a message on the control lane.
    pub(crate) fn control(&mut self, parameters: &RunParameters, from: usize, to: usize) -> Way {
        if self.is_cut(from, to) {
            return Way::Cut;
        }
        if self.rng.permille(parameters.loss_permille) {
            return Way::Lost;
        }
        Way::Through(self.delay(parameters))
    }

    /// Extends the delay of a message so that it overtakes no other.
    pub(crate) fn in_order(&mut self, now: u64, from: usize, to: usize, micros: u64) -> u64 {
        let way = self.way(from, to);
        self.last_arrival[way] = (now + micros).max(self.last_arrival[way] + 1);
        self.last_arrival[way] - now
    }

    /// Draws the delay of a second copy of a consensus message, if any.
    pub(crate) fn repeats(&mut self, parameters: &RunParameters) -> Option<u64> {
        self.rng.permille(parameters.duplication_permille).then(|| self.delay(parameters))
    }

    /// How many messages were late.
    pub(crate) const fn stragglers(&self) -> u64 {
        self.stragglers
    }

    /// Draws the outcome of `bytes` on the bulk lane; `now` is in microseconds.
    pub(crate) fn bulk(&mut self, parameters: &RunParameters, now: u64, from: usize, to: usize, bytes: u64) -> Way {
        if self.is_cut(from, to) {
            return Way::Cut;
        }
        if self.rng.permille(parameters.bulk_loss_permille) {
            return Way::Lost;
        }
        let way = self.way(from, to);
        let free = self.bulk_busy_until[way].max(now) + bytes * parameters.bulk_byte;
        self.bulk_busy_until[way] = free;
        self.bulk_bytes[to] += bytes;
        Way::Through(free - now + self.delay(parameters))
    }

    /// Bytes sent to a node over the bulk lane.
    pub(crate) fn bulk_bytes(&self, to: usize) -> u64 {
        self.bulk_bytes[to]
    }

    /// Draws whether a bit of a payload flips on the way.
    pub(crate) fn garbles(&mut self, parameters: &RunParameters) -> bool {
        self.rng.permille(parameters.garbling_permille)
    }

    fn delay(&mut self, parameters: &RunParameters) -> u64 {
        let mut micros = parameters.latency.draw(&mut self.rng);
        if self.rng.permille(parameters.straggling_permille) {
            self.stragglers += 1;
            micros += parameters.straggling.draw(&mut self.rng);
        }
        micros
    }
}

/// How long a lost push occupies its sender.
pub(crate) const BULK_TIMEOUT_MICROS: u64 = 100_000;
