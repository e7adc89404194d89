//! State shared by all nodes of a run: time, network, scheduled events and checkers.

mod bucket;
mod fork;
mod reports;

use core::time::Duration;

use blockraft_catalog::{BlockRowPage, Outcome, PinStepLimits};
use blockraft_log::Anchor;
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_transport::Bulk;
use blockraft_types::{EntryMetadata, LogIndex, Membership, Message, NodeId, Position, Term};

use crate::bucket::model::BucketModel;
use crate::bucket::objects::Objects;
use crate::bucket::parameters::BucketParameters;
use crate::bucket::takeover::TakeoverCluster;
use crate::coverage::{Coverage, CoveragePoint};
use crate::event_queue::{EventKind, Frame, Queue, ScheduledEvent};
use crate::fault::Fault;
use crate::high_water_model::HighWaterModel;
use crate::invariant::{Invariant, Verdict, Violation};
use crate::network::{Network, Way};
use crate::node_index::{genesis, node_at};
use crate::oracle::Oracle;
use crate::parameters::RunParameters;
use crate::rng::SeededRng;
use crate::shadow::Shadows;
use crate::time::Time;
use crate::trace::{Lines, Trace};
use crate::upkeep::plan::Upkeep;

/// A simulation without its nodes.
#[derive(Debug)]
pub(crate) struct Environment {
    pub(crate) now: Time,
    pub(crate) parameters: RunParameters,
    /// The limits for a step of a gradual pin, on all nodes.
    pub(crate) steps: PinStepLimits,
    /// For pacing, a write counts as so many.
    pub(crate) load_factor: usize,
    /// Draws the disk delays of the nodes.
    pub(crate) delays: SeededRng,
    pub(crate) queue: Queue,
    pub(crate) network: Network,
    pub(crate) shadows: Shadows,
    pub(crate) oracle: Oracle,
    pub(crate) high_water_model: HighWaterModel,
    pub(crate) coverage: Coverage,
    pub(crate) trace: Trace,
    struck: Vec<u64>,
    /// The term currently led by each node, if any.
    pub(crate) leading: Vec<Option<Term>>,
    /// Ended requests, to be reported to their clients.
    pub(crate) heard: Vec<Heard>,
    /// The separate checkers of a node after a forced recovery.
    fork: Option<Fork>,
    violation: Option<Violation>,
    pub(crate) bucket: Option<Bucket>,
    pub(crate) upkeep: Option<Upkeep>,
}

/// The bucket of a run, with its checker.
#[derive(Debug)]
pub(crate) struct Bucket {
    pub(crate) bucket_parameters: BucketParameters,
    pub(crate) rng: SeededRng,
    pub(crate) objects: Objects,
    pub(crate) model: BucketModel,
    /// The cluster that has taken over the prefix.
    pub(crate) heir: Option<TakeoverCluster>,
    /// The end of the last outage.
    pub(crate) down_until: Time,
}

/// The separate checkers of a node after a forced recovery.
#[derive(Debug)]
struct Fork {
    node_index: usize,
    side: Side,
    /// The entry written by the forced recovery.
    entry: EntryMetadata,
    /// The last index of the node's newest snapshot before the recovery.
    snapshot: LogIndex,
    /// The number of entries committed before the recovery.
    committed: usize,
    /// Whether the node ever led itself.
    has_led: bool,
    shadows: Shadows,
    oracle: Oracle,
    leading: Vec<Option<Term>>,
}

/// The nodes whose checkers are active.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Others,
    Alone,
}

/// The end of a client's request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Heard {
    pub(crate) client: usize,
    pub(crate) end: End,
    /// The page of a listing, if one was requested and returned.
    pub(crate) page: Option<BlockRowPage>,
}

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    /// A read got a response, or a put found its block present: as of the position, or `None` if later responses may be
    /// older.
    Responded(Option<Position>),
    /// A command is committed, with its outcome.
    Written(CompletedWrite),
    NothingHappened,
    Unknown,
    /// The session has expired, so the command had no effect.
    Expired,
}

impl End {
    /// The log position of the response, if any.
    pub(crate) const fn position(self) -> Option<Position> {
        match self {
            Self::Responded(position) => position,
            Self::Written(CompletedWrite { settled, .. }) => Some(settled.position),
            Self::NothingHappened | Self::Unknown | Self::Expired => None,
        }
    }

    pub(crate) const fn is_response(self) -> bool {
        matches!(self, Self::Responded(_) | Self::Written(_))
    }

    /// A number for the trace.
    pub(crate) const fn kind(self) -> u64 {
        match self {
            Self::Responded(_) => 0,
            Self::NothingHappened => 1,
            Self::Unknown => 2,
            Self::Written(_) => 3,
            Self::Expired => 4,
        }
    }
}

impl Environment {
    pub(crate) fn new(seed: u64, parameters: RunParameters, lines: Lines) -> Self {
        let node_indices = parameters.node_slots();
        let mut rng = SeededRng::new(seed, 13);
        let dag_nodes_max = rng.between(1, 3) as usize;
        let links_max = rng.between(1, 4) as usize;
        let steps = PinStepLimits { dag_nodes_max, links_max };
        Self {
            now: Time::default(),
            steps,
            load_factor: rng.pick(&[1, 1, 1, 1, 4, 48]).unwrap_or(1),
            delays: SeededRng::new(seed, 29),
            queue: Queue::new(SeededRng::new(seed, 2)),
            network: Network::new(node_indices, SeededRng::new(seed, 3)),
            shadows: Shadows::new(node_indices, genesis(parameters.nodes)),
            oracle: Oracle::new(genesis(parameters.nodes), parameters.sessions, steps),
            high_water_model: HighWaterModel::new(node_indices),
            coverage: Coverage::default(),
            trace: Trace::new(lines),
            struck: vec![0; Fault::ALL.len()],
            leading: vec![None; node_indices],
            heard: Vec::new(),
            fork: None,
            violation: None,
            bucket: None,
            upkeep: None,
            parameters,
        }
    }

    /// How many times as fast as the stage's clock the clocks of the nodes run.
    pub(crate) fn speed(&self) -> u32 {
        self.upkeep.as_ref().map_or(1, |upkeep| upkeep.speed)
    }

    /// Converts microseconds of the stage's clock to a duration for the nodes.
    pub(crate) fn duration(&self, micros: u64) -> Duration {
        Duration::from_micros(micros) * self.speed()
    }

    pub(crate) fn after(&mut self, micros: u64, node: usize, boot: Option<u64>, what: EventKind) {
        self.queue.push(self.now + micros, ScheduledEvent { node, boot, what });
    }

    pub(crate) fn meet(&mut self, mark: CoveragePoint) {
        // Situations of a node after a forced recovery prove nothing about the other nodes.
        if !self.is_alone() {
            self.coverage.meet(mark);
        }
    }

    /// Counts the situation behind an outcome told to a client.
    pub(crate) fn meet_outcome(&mut self, outcome: Outcome) {
        let mark = match outcome {
            Outcome::Pinned => CoveragePoint::Pinned,
            Outcome::Incomplete => CoveragePoint::PinIncomplete,
            Outcome::Collected => CoveragePoint::Collected,
            Outcome::HeldByImport => CoveragePoint::HeldByImport,
            Outcome::HeldByPin => CoveragePoint::HeldByPin,
            Outcome::ImportExpired => CoveragePoint::ImportExpired,
            _ => return,
        };
        self.meet(mark);
    }

    pub(crate) fn strike(&mut self, fault: Fault) {
        if let Some(count) = self.struck.get_mut(fault as usize) {
            *count += 1;
        }
    }

    /// Records the violation of a failed verdict, if it is the first.
    pub(crate) fn check(&mut self, verdict: Verdict) {
        if let Err((invariant, what)) = verdict {
            self.violation(invariant, what);
        }
    }

    pub(crate) fn violation(&mut self, invariant: Invariant, what: String) {
        let now = self.now;
        self.trace.say(now, format_args!("BREACH of {invariant:?}: {what}"));
        // After a forced recovery the node's own history is lost already, so its violations don't count.
        if !self.is_alone() {
            self.violation.get_or_insert(Violation { invariant, at: now, what });
        }
    }

    pub(crate) const fn broken(&self) -> Option<&Violation> {
        self.violation.as_ref()
    }

    /// Sends over the control lane; returns `false` without a connection, as a transport would.
    pub(crate) fn send(&mut self, from: usize, to: NodeId, frame: Frame) -> bool {
        let Some(to) = self.node_index(to).filter(|to| *to != from) else { return false };
        let Some(session) = self.network.session(from, to) else { return false };
        let messages = frame.raft_messages();
        for message in &messages {
            if self.high_water_model.is_rolled_back(from) {
                let what = format!("node {} says {message:?} to node {}", from + 1, to + 1);
                self.violation(Invariant::BehindItsPastIsSilent, what);
            }
            let verdict = self.shadows.sent(from, NodeId(to as u64 + 1), message);
            self.check(verdict);
            if matches!(message, Message::TimeoutNow(_)) {
                self.meet(CoveragePoint::Transferred);
            }
            if matches!(message, Message::InstallSnapshot(_)) {
                self.meet(CoveragePoint::NeededSnapshot);
            }
        }
        // Only consensus messages may be duplicated: all others have an ordered stream.
        let is_raft = !messages.is_empty();
        match self.network.control(&self.parameters, from, to) {
            Way::Through(mut micros) => {
                // Reordering is a fault too: if every burst is shuffled, a distant follower never catches up.
                if self.parameters.fault_duration < self.now.0 {
                    micros = self.network.in_order(self.now.0, from, to, micros);
                }
                if let Some(late) = self.network.repeats(&self.parameters).filter(|_| is_raft) {
                    self.strike(Fault::Duplication);
                    self.after(late, to, None, EventKind::Deliver { from, session, frame: frame.clone() });
                }
                self.after(micros, to, None, EventKind::Deliver { from, session, frame });
            }
            Way::Lost => self.strike(Fault::Loss),
            Way::Cut => {}
        }
        true
    }

    /// Sends over the bulk lane; returns the microseconds until the lane is done, or `None` if the transfer fails.
    pub(crate) fn bulk(&mut self, from: usize, to: usize, frame: Frame, bytes: u64) -> Option<u64> {
        let session = self.network.session(from, to)?;
        match self.network.bulk(&self.parameters, self.now.0, from, to, bytes) {
            Way::Through(micros) => {
                let frame = self.garble(frame);
                self.after(micros, to, None, EventKind::Deliver { from, session, frame });
                Some(micros)
            }
            Way::Lost => {
                self.strike(Fault::BulkLoss);
                None
            }
            Way::Cut => None,
        }
    }

    /// Notes that a member's log is about to begin anew behind the state at `anchor`.
    pub(crate) fn reset(&mut self, node: usize, anchor: Anchor) {
        let verdict = self.oracle.check_installed(node, anchor.position, anchor.chain);
        self.check(verdict);
        let links = self.oracle.links(anchor.position.index);
        self.shadows.reset(node, &links);
    }

    /// Notes that a member's log durably begins behind `anchor`.
    pub(crate) fn durably_reset(&mut self, node: usize, anchor: Anchor) {
        let links = self.oracle.links(anchor.position.index);
        self.shadows.durably_reset(node, &links);
    }

    /// The payload as delivered by the bulk lane, perhaps with a flipped bit.
    fn garble(&mut self, mut frame: Frame) -> Frame {
        if let Frame::Transfer(Bulk { body, .. }) = &mut frame
            && !body.is_empty()
            && self.network.garbles(&self.parameters)
        {
            self.strike(Fault::Garbling);
            let mut bytes = body.to_vec();
            bytes[0] ^= 1;
            *body = bytes.into();
        }
        frame
    }

    /// How often each fault struck, in the order of [`Fault::ALL`].
    pub(crate) fn struck(&self) -> Vec<u64> {
        let mut struck = self.struck.clone();
        if let Some(count) = struck.get_mut(Fault::Straggling as usize) {
            *count = self.network.stragglers();
        }
        struck
    }

    /// Raises the session limit to hold the two sessions of each node, before the run begins. A node reopens an expired
    /// session at once, so with a lower limit the nodes can evict each other's sessions for ever.
    pub(crate) fn allow_node_sessions(&mut self) {
        self.parameters.sessions.sessions_max =
            self.parameters.sessions.sessions_max.max(2 * self.parameters.node_slots());
        self.oracle = Oracle::new(genesis(self.parameters.nodes), self.parameters.sessions, self.steps);
    }

    /// Schedules an update of every connection of a node.
    pub(crate) fn review_sessions(&mut self, node: usize, rng: &mut SeededRng) {
        for other in (0..self.parameters.node_slots()).filter(|other| *other != node) {
            let delay = self.parameters.session.draw(rng);
            self.after(delay, node, None, EventKind::Session { other });
        }
    }

    /// Whether two nodes may be connected.
    ///
    /// A node with rolled-back disks meets only peers that can prove the rollback: without them, detection isn't
    /// guaranteed.
    pub(crate) fn may_meet(&self, a: usize, b: usize) -> bool {
        let meets = |observer: usize, other: usize| {
            !self.shadows.configuration(observer).is_removed(node_at(other))
                && self.high_water_model.may_meet(self.now, observer, other)
        };
        !self.is_apart(a, b)
            && !self.is_apart(b, a)
            && (!self.high_water_model.is_rolled_back(a) || meets(b, a))
            && (!self.high_water_model.is_rolled_back(b) || meets(a, b))
    }

    /// The index of a node.
    pub(crate) fn node_index(&self, node: NodeId) -> Option<usize> {
        let node_index = usize::try_from(node.0).ok()?.checked_sub(1)?;
        (node_index < self.parameters.node_slots()).then_some(node_index)
    }

    /// Checks the first application of an entry: a quorum must hold the entry, and so must every later leader.
    pub(crate) fn committed(
        &mut self,
        node: usize,
        term: Term,
        position: Position,
        chain: blockraft_types::ChainDigest,
    ) {
        if !self.shadows.is_on_quorum(node, position, chain) {
            let holders = self.shadows.holders(position, chain);
            let what = format!("node {} applies {position}, which only {holders:?} hold durably", node + 1);
            self.violation(Invariant::CommitQuorum, what);
        }
        for leader in 0..self.leading.len() {
            if self.leading[leader].is_some_and(|leading| term < leading)
                && !self.shadows.holds(leader, position, chain)
            {
                let what =
                    format!("{position} is committed, and node {}, which leads a later term, lacks it", leader + 1);
                self.violation(Invariant::LeaderCompleteness, what);
            }
        }
    }

    /// Counts the kind of change between `before` and the committed configuration, if any.
    pub(crate) fn changed(&mut self, before: &Membership) {
        let after = self.oracle.membership().clone();
        if after == *before {
            return;
        }
        if before.learners.len() < after.learners.len() && !before.is_joint() {
            self.meet(CoveragePoint::LearnerAdded);
        }
        if before.is_joint() && before.voters == after.voters {
            self.meet(CoveragePoint::VotersChanged);
        }
        if before.is_joint() && before.outgoing == after.voters {
            self.meet(CoveragePoint::ChangeReverted);
        }
        let mut leaders = (0..self.leading.len()).filter(|node_index| self.leading[*node_index].is_some()).map(node_at);
        if leaders.any(|leader| after.is_joint() && !after.voters.contains_key(&leader)) {
            self.meet(CoveragePoint::LeaderRemoved);
        }
    }

    pub(crate) fn has_users(&self) -> bool {
        self.upkeep.as_ref().is_some_and(|upkeep| self.now < upkeep.users_end)
    }

    /// Whether a read of a user's block with links fails. GC then has to pause.
    pub(crate) fn fails_link_read(&mut self, names: &[blockraft_blocks::Multihash]) -> bool {
        let has_links = matches!((&self.upkeep, names), (Some(upkeep), [name]) if upkeep.library.has_links(name));
        has_links && self.has_users() && self.delays.permille(200)
    }

    /// Checks what the newest committed entry does to MFS and to the blocks of incomplete pins.
    pub(crate) fn check_upkeep(&mut self) {
        let now = self.duration(self.now.0);
        let is_calm = !self.has_users();
        let (Some(Upkeep { library, checker, .. }), oracle) = (&mut self.upkeep, &mut self.oracle) else { return };
        let coverage =
            Vec::from_iter(oracle.last_commands().filter_map(|(it, done)| CoveragePoint::of_upkeep(it, done, is_calm)));
        oracle.coverage.extend(coverage);
        let verdict = checker.check_roots(oracle).and_then(|()| checker.check_gc(oracle, library, now));
        self.check(verdict);
    }

    /// Demands that a leader holds all committed entries of earlier terms.
    pub(crate) fn check_leader(&mut self, node: usize) {
        let Some(term) = self.leading.get(node).copied().flatten() else { return };
        let Some((position, chain)) = self.oracle.last_before(term) else { return };
        if !self.shadows.holds(node, position, chain) {
            let index = LogIndex(self.shadows.handed_len(node) as u64);
            let what =
                format!("node {} leads with a log up to {index}, and lacks {position}, which is committed", node + 1);
            self.violation(Invariant::LeaderCompleteness, what);
        }
    }
}
