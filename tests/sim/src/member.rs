//! A node with its disks, over all its starts, pauses and failures.

mod copy;
mod damage;
mod old_disks;
mod picture;
mod real;
mod recovery;
mod verdict;

use core::fmt::Display;

use blockraft_catalog::MemoryTable;
use blockraft_driver::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_log::MemoryDisk;
use blockraft_node_core::member::config::Identity;
use blockraft_node_core::member::lost_tail::LostLogTailError;
use blockraft_node_core::member::start_error::StartError;
use blockraft_types::{BootNonce, Membership, NodeId};

use crate::block_disk::BlockDisk;
use crate::client_operation::ClientOperation;
use crate::coverage::CoveragePoint;
use crate::environment::Environment;
use crate::event_queue::{EventKind, ScheduledEvent};
use crate::invariant::Invariant;
use crate::node_index::{CLUSTER, incarnation, index_of, node_at, peer};
use crate::real::running::{FailingDisk, Running};
use crate::rng::SeededRng;
use crate::time::Time;

/// A node.
#[derive(Debug)]
pub(crate) struct Member {
    node_index: usize,
    genesis: Membership,
    pub(crate) disks: Disks,
    pub(crate) blocks: BlockDisk,
    log: MemoryDisk,
    table: MemoryTable,
    /// The persisted high-water marks of other nodes.
    kept: Vec<u8>,
    /// An old copy of the node's disks, for a later restore.
    back_up: Option<BackUp>,
    /// The record on the disks after an earlier life detected their rollback.
    verdict: Option<Verdict>,
    boots: u64,
    rng: SeededRng,
    /// The node's process, while it runs.
    pub(crate) running: Option<Running>,
    /// The end of the current pause.
    paused_until: Time,
    /// Whether a start is scheduled.
    is_starting: bool,
    /// Whether the node stays down until the simulator releases it.
    pub(crate) is_held: bool,
    /// The next disk failure, if planned.
    pub(crate) failing: Option<FailingDisk>,
}

/// A copy of a node's disks.
#[derive(Debug, Default)]
struct BackUp {
    own: HighWaterMark,
    blocks: BlockDisk,
    log: MemoryDisk,
    table: MemoryTable,
}

/// The record that forbids a start from the node's disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Verdict {
    /// How often the supervisor still restarts the node before an operator replaces it.
    starts_left: u64,
}

/// The state of a node's disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disks {
    /// Not formatted yet.
    Unformatted,
    Formatted,
    /// The disks record the node's removal from the group.
    Retired,
    /// The disks hold a history of their own after a forced recovery.
    Alone,
    /// The disks are gone for ever.
    Wiped,
}

impl Disks {
    /// Whether the disks are lost to the group.
    pub(crate) const fn are_lost(self) -> bool {
        matches!(self, Self::Alone | Self::Wiped)
    }
}

impl Member {
    pub(crate) fn new(node_index: usize, seed: u64, genesis: Membership) -> Self {
        Self {
            node_index,
            genesis,
            disks: Disks::Unformatted,
            blocks: BlockDisk::default(),
            log: MemoryDisk::new(),
            table: MemoryTable::new(),
            kept: HighWaterMarks::default().encode(),
            back_up: None,
            verdict: None,
            boots: 0,
            rng: SeededRng::new(seed, 100 + node_index as u64),
            running: None,
            paused_until: Time::default(),
            is_starting: false,
            is_held: false,
            failing: None,
        }
    }

    pub(crate) const fn is_up(&self) -> bool {
        self.running.is_some()
    }

    pub(crate) const fn boot(&self) -> Option<u64> {
        if self.is_up() { Some(self.boots) } else { None }
    }

    /// Formats the disks, so that the node can start.
    pub(crate) fn format(&mut self) {
        if self.disks == Disks::Unformatted {
            self.disks = Disks::Formatted;
        }
    }

    /// Whether the node runs or may run again.
    pub(crate) fn is_living(&self) -> bool {
        self.disks == Disks::Formatted && self.verdict.is_none()
    }

    /// Schedules a start, unless the node runs, is about to start, is held down, or can't start.
    pub(crate) fn start_after(&mut self, env: &mut Environment, micros: u64) {
        if !self.is_up() && !self.is_starting && !self.is_held && (self.is_living() || self.disks == Disks::Alone) {
            self.is_starting = true;
            env.after(micros, self.node_index, None, EventKind::Start);
        }
    }

    /// Handles an event of the node's current life.
    pub(crate) fn happen(&mut self, env: &mut Environment, event: ScheduledEvent) {
        let ScheduledEvent { boot, what, .. } = event;
        if boot.is_some() && boot != self.boot() {
            return;
        }
        if let EventKind::Start = what {
            self.is_starting = false;
            return self.start(env);
        }
        self.handle(env, what);
    }

    /// Begins a client's request; `false` if the node serves no clients. A node that continued alone has another
    /// history.
    pub(crate) fn ask(&self, env: &mut Environment, id: u64, client: usize, wanted: ClientOperation) -> bool {
        self.disks != Disks::Alone && self.running.as_ref().is_some_and(|running| running.ask(env, id, client, wanted))
    }

    /// Tells the node of a new or lost connection.
    pub(crate) fn connection(&self, other: NodeId, connection: Connection) {
        match (&self.running, connection) {
            (Some(running), Connection::Gained { boot }) => running.endpoint.connect(peer(index_of(other), boot)),
            (Some(running), Connection::Lost) => running.endpoint.disconnect(other),
            (None, _) => {}
        }
    }

    /// Asks the node to transfer leadership.
    pub(crate) fn transfer(&self, to: NodeId) {
        if let Some(host) = self.host() {
            host.node.transfer_leadership(to);
        }
    }

    /// Pauses the node until `until`, or ends its pause then.
    pub(crate) fn pause(&mut self, env: &mut Environment, until: Time) {
        self.paused_until = until;
        if let Some(running) = &self.running {
            running.process.pause();
            env.after(until.micros_since(env.now), self.node_index, self.boot(), EventKind::Resume);
        }
    }

    fn tick_micros(&self, env: &Environment) -> u64 {
        env.parameters.tick * 1_000 / env.parameters.clock_permille.get(self.node_index).copied().unwrap_or(1_000)
    }

    /// Cuts the node's power: state that isn't durable is lost, or kept in part.
    pub(crate) fn cut_power(&mut self, env: &mut Environment) {
        env.before_checkers_of(self.node_index, |env| self.lose_power(env));
    }

    fn lose_power(&mut self, env: &mut Environment) {
        let Some(running) = self.running.take() else { return };
        let now = env.now;
        env.trace.say(now, format_args!("node {} loses its power", self.node_index + 1));
        if env.shadows.is_recovering(self.node_index) {
            env.meet(CoveragePoint::CutAmidRecovery);
        }
        running.crash(env);
        let unflushed = self.table.unflushed() as u64;
        self.table.cut_power(self.rng.below(unflushed + 1) as usize);
        env.shadows.cut(self.node_index);
        if let Some(leading) = env.leading.get_mut(self.node_index) {
            *leading = None;
        }
        env.network.forget(self.node_index);
        env.review_sessions(self.node_index, &mut self.rng);
        let downtime = env.parameters.downtime.draw(&mut self.rng);
        self.start_after(env, downtime);
    }

    fn start(&mut self, env: &mut Environment) {
        if self.is_up() || self.is_held || !matches!(self.disks, Disks::Formatted | Disks::Alone) {
            return;
        }
        if self.verdict.is_some() {
            env.meet(CoveragePoint::RefusedAgain);
            return self.supervise(env);
        }
        self.boots += 1;
        self.paused_until = env.now;
        self.failing = None;
        match self.start_process(env) {
            Ok(()) => {
                let now = env.now;
                env.trace.say(now, format_args!("node {} starts for the {}. time", self.node_index + 1, self.boots));
                env.after(self.tick_micros(env), self.node_index, self.boot(), EventKind::Tick);
                env.review_sessions(self.node_index, &mut self.rng);
            }
            Err(sleep) => self.stay_down(env, sleep),
        }
    }

    fn stay_down(&mut self, env: &mut Environment, sleep: Sleep) {
        match sleep {
            Sleep::Removed => {
                env.meet(CoveragePoint::Retired);
                self.disks = Disks::Retired;
                if env.high_water_model.is_rolled_back(self.node_index) {
                    env.high_water_model.close();
                }
            }
            Sleep::Irrecoverable => {
                if env.shadows.others_always_elect(self.node_index) {
                    let what =
                        format!("node {} doesn't start, and the others could lead without it", self.node_index + 1);
                    env.violation(Invariant::Starts, what);
                }
                self.wipe(env);
            }
            Sleep::Broken(why) => {
                env.violation(Invariant::Starts, format!("node {} doesn't start: {why}", self.node_index + 1));
            }
        }
    }
}

/// Why a node doesn't start.
enum Sleep {
    /// The disks record the node's removal from the group.
    Removed,
    /// The log lost its end, and the other voters are no quorum that could tell the lost entries.
    Irrecoverable,
    Broken(String),
}

impl From<StartError> for Sleep {
    fn from(error: StartError) -> Self {
        match error {
            StartError::Removed { .. } => Self::Removed,
            StartError::LostTail(LostLogTailError::NoQuorum { .. }) => Self::Irrecoverable,
            error => Self::Broken(format!("{error}: {error:?}")),
        }
    }
}

fn broken(error: impl Display) -> Sleep {
    Sleep::Broken(error.to_string())
}

/// A change of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connection {
    Gained { boot: u64 },
    Lost,
}

fn identity(node_index: usize, boot: u64) -> Identity {
    Identity {
        cluster: CLUSTER,
        node: node_at(node_index),
        incarnation: incarnation(node_index),
        boot: BootNonce(boot),
    }
}

/// Ticks between two writes of the high-water marks.
const KEEP_TICKS: u64 = 25;
