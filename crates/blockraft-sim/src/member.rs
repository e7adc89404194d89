//! A node with its disks, over all its starts, pauses and failures.

mod copy;
mod damage;
mod picture;
mod recovery;
mod verdict;

use core::fmt::Display;
use std::collections::BTreeSet;
use std::sync::Arc;

use blockraft_catalog::MemoryTable;
use blockraft_core::RestoreError;
use blockraft_driver::state_machine::StateMachine;
use blockraft_driver::{Event, Following, Remains, Replica, restore};
use blockraft_exchange::Input;
use blockraft_log::{LogStore, MemoryDisk};
use blockraft_member::assembly::{Assembly, Ground};
use blockraft_member::config::Identity;
use blockraft_member::freshness::Freshness;
use blockraft_member::high_water::{HighWaterMark, HighWaterMarks};
use blockraft_member::lost_tail::LostTailError;
use blockraft_member::replay;
use blockraft_member::start_error::StartError;
use blockraft_types::{BootNonce, LogIndex, Membership, MembershipChange, NodeId};
use blockraft_wire::node::{AskerState, NodeMessage};
use futures::FutureExt;

use crate::block_disk::BlockDisk;
use crate::chance::Chance;
use crate::desk::Desk;
use crate::fault::Fault;
use crate::happening::{Frame, Happening, What};
use crate::introductions::{Course, Introductions, rollback_check};
use crate::law::Law;
use crate::life::{Asker, Death, Life, Parts};
use crate::marks::Mark;
use crate::place::{CLUSTER, GROUP, incarnation, node_at};
use crate::stage::Stage;
use crate::time::Time;
use crate::wanted::Wanted;

/// A node.
#[derive(Debug)]
pub(crate) struct Member {
    place: usize,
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
    chance: Chance,
    pub(crate) awake: Option<Awake>,
    /// The end of the current pause.
    pub(crate) paused_until: Time,
    /// Ticks missed during the pause.
    missed_ticks: u64,
    /// Whether a start is scheduled.
    is_starting: bool,
    /// Ticks since the high-water marks of other nodes were persisted.
    ticks: u64,
    /// Whether the node stays down until the world releases it.
    pub(crate) is_held: bool,
    /// The next disk failure, if planned.
    pub(crate) failing: Option<Death>,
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

/// A running node.
#[derive(Debug)]
pub(crate) struct Awake {
    pub(crate) life: Life,
    pub(crate) desk: Desk,
}

impl Member {
    pub(crate) fn new(place: usize, seed: u64, genesis: Membership) -> Self {
        Self {
            place,
            genesis,
            disks: Disks::Unformatted,
            blocks: BlockDisk::default(),
            log: MemoryDisk::new(),
            table: MemoryTable::new(),
            kept: HighWaterMarks::default().encode(),
            back_up: None,
            verdict: None,
            boots: 0,
            chance: Chance::new(seed, 100 + place as u64),
            awake: None,
            paused_until: Time::default(),
            missed_ticks: 0,
            is_starting: false,
            ticks: 0,
            is_held: false,
            failing: None,
        }
    }

    pub(crate) const fn is_up(&self) -> bool {
        self.awake.is_some()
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
    pub(crate) fn start_after(&mut self, stage: &mut Stage, micros: u64) {
        if !self.is_up() && !self.is_starting && !self.is_held && (self.is_living() || self.disks == Disks::Alone) {
            self.is_starting = true;
            stage.after(micros, self.place, None, What::Start);
        }
    }

    /// Handles an event of the node's current life, or postpones the event during a pause.
    pub(crate) fn happen(&mut self, stage: &mut Stage, happening: Happening) {
        let Happening { node, boot, what } = happening;
        if boot.is_some() && boot != self.boot() {
            return;
        }
        if let What::Start = what {
            self.is_starting = false;
            return self.start(stage);
        }
        if stage.now < self.paused_until {
            if let What::Tick = what {
                self.missed_ticks += 1;
                return self.schedule_tick(stage);
            }
            let until = self.paused_until;
            return stage.queue.push(until, Happening { node, boot, what });
        }
        match self.live(stage, what) {
            Ok(()) => self.hear(stage),
            Err(death) => self.die(stage, death),
        }
    }

    fn live(&mut self, stage: &mut Stage, what: What) -> Result<(), Death> {
        let Some(Awake { life, desk }) = &mut self.awake else { return Ok(()) };
        match what {
            What::Tick => {
                let count = (core::mem::take(&mut self.missed_ticks) + 1).min(TICKS_PER_PAUSE_MAX);
                if life.is_starting() {
                    life.wait_for_others(stage, count);
                } else {
                    life.tick(stage, count);
                    self.ticks += count;
                    if KEEP_TICKS <= self.ticks {
                        self.ticks = 0;
                        self.kept = life.introductions.high_water.encode();
                        stage.testimony.kept(self.place);
                    }
                }
                self.schedule_tick(stage);
            }
            What::Deliver { from, session, frame: Frame::Node(NodeMessage::Recall(question)) } => {
                if stage.network.session(from, self.place) == Some(session) {
                    life.recall(stage, node_at(from), question);
                }
            }
            What::Deliver { from, session, frame: Frame::Node(NodeMessage::RecallReply(reply)) } => {
                if stage.network.session(from, self.place) == Some(session) {
                    life.told(stage, node_at(from), reply)?;
                }
            }
            // Before the node takes part, all other messages are dropped.
            What::Deliver { .. } if life.is_starting() => {}
            What::Turn => life.turn(stage),
            What::LogSynced if self.failing == Some(Death::Log) => {
                self.failing = None;
                return Err(Death::Log);
            }
            // The moment between taking a snapshot and beginning the log behind it is too short for planned failures to
            // hit often.
            What::LogSynced
                if life.is_resetting()
                    && stage.weather.faults.has(Fault::LogFailure)
                    && stage.now.0 < stage.weather.trouble
                    && self.chance.permille(150) =>
            {
                return Err(Death::Log);
            }
            What::StoreDone { .. } if self.failing == Some(Death::Store) => {
                self.failing = None;
                return Err(Death::Store);
            }
            What::LogSynced => life.log_synced(stage)?,
            What::LogRead { request, first, last, bytes_max } => {
                life.log_read(stage, request, (first, last), bytes_max);
            }
            What::Apply => life.apply(stage)?,
            What::Tell => life.tell(stage),
            What::StoreDone { operation } => life.store_done(stage, operation),
            What::Stat { name } => life.stat(stage, name),
            What::List { after, limit } => life.list(stage, after, limit),
            What::CheckRows { ticket, names } => life.check_rows(stage, ticket, names),
            What::Serve { to, serve, ticket, name } => life.serve(stage, to, (serve, ticket), name),
            What::PushEnded { to, ticket, sent } => life.push_ended(stage, to, ticket, sent),
            What::Deliver { from, session, frame } => {
                let peer = NodeId(from as u64 + 1);
                let stands = stage.network.session(from, self.place) == Some(session);
                match frame {
                    // Consensus must tolerate messages from earlier connections.
                    Frame::Raft { message, bodies } => {
                        life.heard(stage, peer, &message);
                        if life.may_talk(stage, peer) {
                            life.event(stage, Event::Received { from: peer, message, bodies });
                        }
                    }
                    Frame::Exchange(message) if stands => life.gate(stage, Input::Message { from: peer, message }),
                    Frame::Node(message) if stands => desk.receive(stage, life, peer, message),
                    Frame::Bulk { header, body } if stands => life.arrived(stage, peer, header, body),
                    Frame::ReadIndex(question, AskerState { term, applied }) if stands => {
                        let following = life.may_talk(stage, peer).then_some(Following { node: peer, term, applied });
                        life.read_index(stage, Asker::Peer { from: peer, ticket: question.ticket }, following);
                    }
                    Frame::Exchange(_) | Frame::Node(_) | Frame::ReadIndex(..) | Frame::Bulk { .. } => {}
                }
            }
            What::Request { id, poke } => desk.poke(stage, life, id, poke),
            What::Round => desk.begin_rounds(stage, life),
            What::Notices => life.send_overdue(stage),
            What::Wake(wake) => wake.send(),
            What::Start | What::Session { .. } | What::Client { .. } | What::Stroke | What::Land(_) | What::Visit => {}
        }
        Ok(())
    }

    /// Passes the life's answers to the open requests.
    fn hear(&mut self, stage: &mut Stage) {
        if let Some(Awake { life, desk }) = &mut self.awake {
            desk.hear(stage, life);
            desk.run_tasks(stage, life);
        }
    }

    /// Begins a client's request; `false` if the node serves no clients. A node that went on alone has another history.
    pub(crate) fn ask(&mut self, stage: &mut Stage, id: u64, client: usize, wanted: Wanted) -> bool {
        let Some(Awake { life, desk }) = &mut self.awake else { return false };
        if life.is_starting() || self.disks == Disks::Alone {
            return false;
        }
        desk.ask(stage, life, id, client, wanted);
        desk.hear(stage, life);
        true
    }

    /// Tells the node of a new or lost connection.
    pub(crate) fn connection(&mut self, stage: &mut Stage, peer: NodeId, connection: Connection) {
        let Some(Awake { life, desk }) = &mut self.awake else { return };
        match connection {
            Connection::Gained => life.connected(stage, peer),
            Connection::Lost => {
                life.disconnected(stage, peer);
                desk.gone(stage, life, peer);
                desk.hear(stage, life);
            }
        }
    }

    /// Asks the node to transfer leadership.
    pub(crate) fn transfer(&mut self, stage: &mut Stage, to: NodeId) {
        if let Some(Awake { life, .. }) = &mut self.awake {
            life.event(stage, Event::TransferLeadership { to });
        }
    }

    /// Asks the node for a change of members.
    pub(crate) fn change(&mut self, stage: &mut Stage, change: MembershipChange) {
        if let Some(Awake { life, .. }) = &mut self.awake {
            life.change(stage, change);
        }
    }

    fn schedule_tick(&self, stage: &mut Stage) {
        let permille = stage.weather.clock_permille.get(self.place).copied().unwrap_or(1_000);
        let micros = stage.weather.tick * 1_000 / permille;
        stage.after(micros, self.place, self.boot(), What::Tick);
    }

    fn die(&mut self, stage: &mut Stage, death: Death) {
        let fault = match death {
            Death::Log => Fault::LogFailure,
            Death::Store => Fault::StoreFailure,
            Death::BehindItsPast(behind) => return self.retire(stage, behind),
            // The breach is recorded already, and the rest of the world no longer counts.
            Death::Broken => return self.cut_power(stage),
        };
        stage.strike(fault);
        self.cut_power(stage);
    }

    /// Cuts the node's power: state that isn't durable is lost, or kept in part.
    pub(crate) fn cut_power(&mut self, stage: &mut Stage) {
        stage.before_judges_of(self.place, |stage| self.lose_power(stage));
    }

    fn lose_power(&mut self, stage: &mut Stage) {
        let Some(Awake { mut life, desk }) = self.awake.take() else { return };
        let now = stage.now;
        stage.trace.say(now, format_args!("node {} loses its power", self.place + 1));
        if stage.leading.get(self.place).is_some_and(Option::is_some)
            && life.replica.status().core.commit_index < life.replica.status().core.last.index
        {
            stage.meet(Mark::LeaderLostTail);
        }
        if stage.shadows.is_recovering(self.place) {
            stage.meet(Mark::CutAmidRecovery);
        }
        life.audit_pins(stage, Some(Mark::CutAmidPin));
        life.cut_log(stage);
        life.cut_store(stage);
        let unflushed = self.table.unflushed() as u64;
        self.table.cut_power(self.chance.below(unflushed + 1) as usize);
        stage.shadows.cut(self.place);
        stage.testimony.cut(self.place);
        if let Some(leading) = stage.leading.get_mut(self.place) {
            *leading = None;
        }
        desk.close(stage);
        drop(life);
        stage.network.forget(self.place);
        stage.review_sessions(self.place, &mut self.chance);
        let downtime = stage.weather.downtime.draw(&mut self.chance);
        self.start_after(stage, downtime);
    }

    fn start(&mut self, stage: &mut Stage) {
        if self.is_up() || self.is_held || !matches!(self.disks, Disks::Formatted | Disks::Alone) {
            return;
        }
        if self.verdict.is_some() {
            stage.meet(Mark::RefusedAgain);
            return self.supervise(stage);
        }
        self.boots += 1;
        self.missed_ticks = 0;
        self.ticks = 0;
        self.paused_until = stage.now;
        self.failing = None;
        match self.wake(stage) {
            Ok(()) => {
                let now = stage.now;
                stage.trace.say(now, format_args!("node {} starts for the {}. time", self.place + 1, self.boots));
                self.schedule_tick(stage);
                stage.review_sessions(self.place, &mut self.chance);
            }
            Err(Sleep::Removed) => {
                stage.meet(Mark::Retired);
                self.disks = Disks::Retired;
                if stage.testimony.is_on_trial(self.place) {
                    stage.testimony.close();
                }
            }
            Err(Sleep::Irrecoverable) => {
                if stage.shadows.others_always_elect(self.place) {
                    let what = format!("node {} doesn't start, and the others could lead without it", self.place + 1);
                    stage.breach(Law::Starts, what);
                }
                self.wipe(stage);
            }
            Err(Sleep::Broken(why)) => {
                stage.breach(Law::Starts, format!("node {} doesn't start: {why}", self.place + 1));
            }
        }
    }

    fn wake(&mut self, stage: &mut Stage) -> Result<(), Sleep> {
        let identity = identity(self.place, self.boots);
        let mut log = self.log.open();
        let ground = Ground {
            identity,
            group: GROUP,
            genesis: &self.genesis,
            exchange: stage.weather.exchange.clone(),
            log: &mut log,
            blocks: &self.blocks,
            table: Arc::new(self.table.clone()),
            sessions: stage.weather.sessions,
        };
        let assembly = Assembly::build(ground).now_or_never().ok_or_else(waits)?;
        let assembly = assembly.map_err(|error| match error {
            StartError::Removed { .. } => Sleep::Removed,
            StartError::LostTail(LostTailError::NoQuorum { .. }) => Sleep::Irrecoverable,
            error => Sleep::Broken(format!("{error}: {error:?}")),
        })?;
        let Assembly {
            log: state,
            membership: (membership_index, membership),
            log_sizes,
            importer,
            mut machine,
            gate,
            rows,
            inline,
            told,
            tellings,
            wishes,
            exchange_status: status,
            named,
            is_in_doubt,
        } = assembly;
        machine.limit_steps(stage.steps);
        let is_on_trial = stage.testimony.is_on_trial(self.place);
        if !is_on_trial && stage.shadows.anchor(self.place) < state.anchor.position.index {
            // The start completed a snapshot installation after a power cut, or the log ended before the applied index.
            let is_recovering = stage.shadows.is_recovering(self.place);
            stage.meet(if is_recovering { Mark::AppliedBeyondLog } else { Mark::InstalledAtStart });
            stage.reset(self.place, state.anchor);
            stage.durably_reset(self.place, state.anchor);
        }
        if !is_on_trial {
            let verdict = stage.shadows.found(self.place, &state, &stage.oracle.links(LogIndex(u64::MAX)));
            stage.judge(verdict);
        }
        let (recollection, members) = rollback_check(identity.node, &state, &membership);
        let mut named = named;
        if is_in_doubt {
            let mut after = None;
            loop {
                let (page, next) = replay::page_of_rows(&rows, after).map_err(broken)?;
                named.extend(page);
                after = next;
                if after.is_none() {
                    break;
                }
            }
        }
        let applied = machine.applied().position.index;
        let lost = replay::lost(&self.blocks, &rows, applied, named).now_or_never().ok_or_else(waits)?;
        let lost = lost.map_err(broken)?.into_iter().map(|spoken| spoken.named).collect();
        let ticks = u64::from(stage.weather.replica.core.options().election_ticks_max);
        let introductions = Introductions {
            recollection,
            high_water: HighWaterMarks::decode(&self.kept).map_err(broken)?,
            members,
            course: Course::Starting { ticks, connected: BTreeSet::new(), lost },
        };
        let applied = machine.applied();
        if applied.position.index < state.last.position.index {
            stage.meet(Mark::Reapplied);
        }
        let reader = log.reader();
        let remains = Remains {
            node: identity.node,
            group: GROUP,
            log: state,
            applied,
            membership,
            membership_index,
            reader: &*reader,
        };
        let restored = restore(remains).map_err(broken)?;
        let mut replica =
            Replica::new(stage.weather.replica, self.chance.draw(), restored, gate).map_err(|error| match error {
                RestoreError::Irrecoverable { .. } => Sleep::Irrecoverable,
                error => broken(error),
            })?;
        replica.found(&log_sizes);
        let lifetime = core::time::Duration::from_micros(stage.weather.freshness());
        let parts = Parts {
            place: self.place,
            identity,
            boot: self.boots,
            replica,
            machine,
            importer,
            genesis: self.genesis.clone(),
            rows,
            inline,
            told,
            tellings,
            wishes,
            status,
            log,
            blocks: self.blocks.clone(),
            freshness: Freshness::new(lifetime),
            introductions,
            chance: Chance::new(self.chance.draw(), self.boots),
        };
        let mut life = Life::new(parts);
        // A node without peers takes part immediately.
        life.wait_for_others(stage, 0);
        self.awake = Some(Awake { life, desk: Desk::default() });
        Ok(())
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

fn broken(error: impl Display) -> Sleep {
    Sleep::Broken(error.to_string())
}

fn waits() -> Sleep {
    Sleep::Broken("it waits for something".to_owned())
}

/// A change of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Connection {
    Gained,
    Lost,
}

fn identity(place: usize, boot: u64) -> Identity {
    Identity { cluster: CLUSTER, node: node_at(place), incarnation: incarnation(place), boot: BootNonce(boot) }
}

/// Ticks between two writes of the high-water marks.
const KEEP_TICKS: u64 = 25;

/// How many ticks a pause counts for at most, as in the driver.
const TICKS_PER_PAUSE_MAX: u64 = 3;
