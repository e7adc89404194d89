//! The steps of a write in virtual time.
//!
//! Production's course chooses the steps; commands that wait at the same time share an entry.

use core::time::Duration;

use blockraft_blocks::{HashCode, Multihash};
use blockraft_catalog::batch::{self, BatchBuilder, BatchLimits};
use blockraft_catalog::reader::AsOf;
use blockraft_catalog::{AnyCommand, AnyOutcome, Command, GraphOutcome, Row, Settled};
use blockraft_driver::proposal::{Committed, ProposeError};
use blockraft_exchange::effect::PutFailure;
use blockraft_exchange::{Input, PutId};
use blockraft_member::config::NodeLimits;
use blockraft_member::forwarding::{BatchFate, Route};
use blockraft_member::freshness::Moment;
use blockraft_member::pacing::rounds::writes_of;
use blockraft_member::payload::BlockPayload;
use blockraft_member::write_batch::{self, Filled, Submission};
use blockraft_member::write_course::{CommandFate, Confirmed, Copy, Done, Step, View, WriteCourse};
use blockraft_member::write_error::WriteError;
use blockraft_types::Position;
use blockraft_wire::node::{Forward, NodeMessage, NotProposed as WireNotProposed};
use bytes::Bytes;

use crate::desk::{At, Desk, Entry, Next, holds_whole, reply_forward};
use crate::happening::{Frame, Poke, What};
use crate::law::Law;
use crate::life::{Life, Waiter};
use crate::marks::Mark;
use crate::oracle::Presence;
use crate::place::GROUP;
use crate::stage::{End, Stage};
use crate::wanted::Wanted;

impl Desk {
    pub(super) fn write(&mut self, stage: &mut Stage, life: &mut Life, id: u64) {
        let Some(request) = self.requests.get(&id) else { return };
        let limits = limits(stage);
        let (mut course, step) = match &request.wanted {
            Wanted::Put(block, turn) => {
                let visible = life.rows.visible(block.multihash());
                WriteCourse::put(*turn, block.clone(), visible.is_ok_and(|row| row.value.is_some()), &limits)
            }
            Wanted::Delete(multihash, turn) => {
                WriteCourse::command(*turn, Command::Delete { multihash: *multihash }, &limits)
            }
            Wanted::OpenSession => WriteCourse::command(None, Command::OpenSession, &limits),
            Wanted::Command(command) => WriteCourse::command(None, command.clone(), &limits),
            Wanted::Graph(command) => WriteCourse::command(None, command.clone(), &limits),
            Wanted::Request(command, turn) => WriteCourse::command(*turn, command.clone(), &limits),
            Wanted::Read(..) | Wanted::Batch(..) | Wanted::List { .. } | Wanted::Count(_) => return,
        };
        course.divert_above(self.pacing.inline_bytes_max(stage, life, self.courses.len()));
        self.courses.insert(id, course);
        self.go_on(stage, life, id, |_, _| step);
    }

    /// Tells a write's course the result of its last step, and performs further steps until the write has to wait.
    pub(super) fn go_on(
        &mut self,
        stage: &mut Stage,
        life: &mut Life,
        id: u64,
        tell: impl FnOnce(&mut WriteCourse, View) -> Step,
    ) {
        let Some(mut course) = self.courses.remove(&id) else { return };
        let mut step = tell(&mut course, view(stage, life));
        loop {
            let Some(request) = self.requests.get_mut(&id) else { return };
            step = match step {
                Step::Confirm => {
                    self.courses.insert(id, course);
                    return self.come_up(stage, life, id, Next::Confirm);
                }
                Step::CheckCopy => {
                    let Wanted::Put(block, _) = &request.wanted else { return };
                    let name = *block.multihash();
                    let row = life.rows.visible(&name).ok().and_then(|row| row.value);
                    let is_whole = row.is_some_and(|row| holds_whole(stage, life, &name, row));
                    let copy = match is_whole {
                        true if life.inline.holds(&name) => Copy::Pending,
                        true => Copy::whole_at(life.rows.place(&name).ok().and_then(|place| place.value)),
                        false => Copy::Doubtful,
                    };
                    let step = course.checked(copy);
                    if let Step::Answer(Ok(Done { settled, .. })) = step {
                        return self.found(stage, life, id, (name, settled.position));
                    }
                    step
                }
                Step::Admit => {
                    let patience = life.micros(stage, stage.weather.patience) + 1;
                    request.deadline = stage.now + patience;
                    let late = What::Request { id, poke: Poke::Deadline };
                    stage.after(patience, life.place, Some(life.boot), late);
                    course.admitted(life.moment(stage))
                }
                Step::Spread(block) => {
                    self.courses.insert(id, course);
                    request.stage = At::Spreading;
                    if block.bytes().len() <= stage.weather.inline_bytes_max as usize {
                        stage.meet(Mark::Diverted);
                    }
                    self.pacing.blocks.insert(id, block);
                    return self.begin_transfers(stage, life);
                }
                Step::Submit(command) => {
                    if matches!(command.command, AnyCommand::Basic(Command::Put { inline: Some(_), .. })) {
                        stage.meet(Mark::Inlined);
                    }
                    self.courses.insert(id, course);
                    request.stage = At::Submitted;
                    self.gathered.push(Submission { request: command, asker: id });
                    return self.make_entries(stage, life);
                }
                Step::Pause { until } => {
                    self.courses.insert(id, course);
                    request.stage = At::Pausing(Next::Resume);
                    let pause = until.0.saturating_sub(life.moment(stage).0).as_micros() as u64; // less than a second
                    let micros = life.micros(stage, pause) + 1;
                    return stage.after(micros, life.place, Some(life.boot), What::Request { id, poke: Poke::Retry });
                }
                Step::Answer(answer) => return self.written(stage, life, id, answer),
            };
        }
    }

    /// Tells a write's course that the deadline has passed.
    pub(super) fn late(&mut self, stage: &mut Stage, life: &mut Life, id: u64) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        match request.stage {
            At::Submitted => {
                stage.meet(Mark::Unknown);
                request.unknown.extend(request.attempts.last().copied());
                let fate = CommandFate::Unknown { reason: "it is still under way" };
                self.go_on(stage, life, id, |course, view| course.submitted(fate, view));
            }
            At::Spreading => self.go_on(stage, life, id, |course, view| course.spread(None, view)),
            At::Pausing(Next::Resume) => {
                let fate = CommandFate::NotProposed { reason: WireNotProposed::NotLeader, leader: None };
                self.go_on(stage, life, id, |course, view| course.submitted(fate, view));
            }
            _ => self.go_on(stage, life, id, |course, view| course.confirmed(Confirmed::Nothing, view)),
        }
        // The write's place may be free for other commands.
        self.make_entries(stage, life);
    }

    /// Ends a write with the life; the fate of a submitted command stays unknown.
    pub(super) fn abandon(course: &mut WriteCourse, stage: &At) -> End {
        let view = View { now: Moment(Duration::MAX), leader: None, is_stopping: true };
        let step = match stage {
            At::Submitted => course.submitted(CommandFate::Unknown { reason: "the node stopped" }, view),
            _ => course.resumed(view),
        };
        match step {
            Step::Answer(Err(WriteError::Unknown { .. })) => End::Unknown,
            _ => End::NothingHappened,
        }
    }

    /// Continues the put of a visible block, after the read index is applied.
    pub(super) fn confirm(&mut self, stage: &mut Stage, life: &mut Life, id: u64) {
        let Some(Wanted::Put(block, _)) = self.requests.get(&id).map(|request| &request.wanted) else { return };
        let name = *block.multihash();
        let confirmed = match life.rows.visible(&name) {
            // An import may need the block. The put goes through the log then, and renews the row.
            Ok(AsOf { value: Some(row), .. }) if is_unprotected(life, name, row) => {
                stage.meet(Mark::Renewed);
                Confirmed::Absent
            }
            Ok(AsOf { position, value: Some(_) }) => Confirmed::Present(position),
            _ => Confirmed::Absent,
        };
        self.go_on(stage, life, id, |course, view| course.confirmed(confirmed, view));
    }

    /// Continues a put after the data plane has spread the payload or given up.
    pub(super) fn spread(&mut self, stage: &mut Stage, life: &mut Life, op: PutId, outcome: Result<(), PutFailure>) {
        let Some(id) = self.puts.remove(&op) else { return life.gate(stage, Input::PutClosed { op }) };
        if outcome == Err(PutFailure::Full) {
            stage.meet(Mark::RefusedFull);
        }
        self.go_on(stage, life, id, |course, view| course.spread(Some(outcome), view));
    }

    /// Answers a put without an entry, because the block was present at the position.
    fn found(&mut self, stage: &mut Stage, life: &mut Life, id: u64, (name, position): (Multihash, Position)) {
        let Some(request) = self.requests.get(&id) else { return };
        if position.index < request.floor || stage.oracle.presence_at(&name, position.index) == Presence::Absent {
            let what = format!("a put of {name} was answered as present at {position}, which isn't so");
            stage.breach(Law::WritesAreTrue, what);
        }
        life.freshness.returned(position);
        self.end(stage, life, id, End::Answered(Some(position)));
    }

    /// Begins the rounds that are due.
    pub(crate) fn begin_rounds(&mut self, stage: &mut Stage, life: &mut Life) {
        self.begin_transfers(stage, life);
        self.make_entries(stage, life);
    }

    fn begin_transfers(&mut self, stage: &mut Stage, life: &mut Life) {
        let waiting = vec![1; self.pacing.blocks.len()];
        if self.pacing.transfers.waits(stage, life, |id| self.requests.contains_key(id), &waiting) {
            return;
        }
        while let Some((id, block)) = self.pacing.blocks.pop_first() {
            let Some(request) = self.requests.get_mut(&id) else { continue };
            let op = *request.put.insert(PutId(id));
            self.puts.insert(op, id);
            self.pacing.transfers.begin(stage, life, id, 1);
            life.gate(stage, Input::Put { op, payload: BlockPayload(block) });
        }
    }

    /// Forms entries from the waiting commands, as long as more entries may be under way.
    fn make_entries(&mut self, stage: &mut Stage, life: &mut Life) {
        let limits = BatchLimits { commands_max: COMMANDS_MAX, ..write_batch::limits(&limits(stage)) };
        while self.entries.len() < stage.weather.entries_max {
            // Commands of ended requests are dropped, so that they don't take effect later.
            self.gathered.retain(|waiting| self.requests.contains_key(&waiting.asker));
            let waiting: Vec<usize> = self.gathered.iter().map(|waiting| writes_of(&waiting.request)).collect();
            if self.pacing.entries.waits(stage, life, |entry| self.entries.contains_key(entry), &waiting)
                || waiting.is_empty()
            {
                return;
            }
            let Filled { body, askers, refused } = write_batch::fill(&mut self.gathered, limits);
            if let Some(id) = refused.first() {
                return stage.breach(Law::NoPanic, format!("the command of request {id} fits into no entry"));
            }
            if 1 < askers.len() {
                stage.meet(Mark::SharedEntry);
            }
            self.propose(stage, life, &body, askers);
        }
    }

    fn propose(&mut self, stage: &mut Stage, life: &mut Life, commands: &Bytes, askers: Vec<u64>) {
        self.newest_entry += 1;
        let number = self.newest_entry;
        let name = [life.place as u64, life.boot, number].map(u64::to_le_bytes).concat();
        let marker = Multihash::of(HashCode::Sha2_256, &name);
        let marked = batch::decode_any(commands).map(|mut requests| {
            requests.push(Command::Delete { multihash: marker }.into());
            let mut builder = BatchBuilder::new(BatchLimits::default());
            requests.into_iter().try_for_each(|request| builder.push_any(request)).map(|()| builder.finish())
        });
        let Ok(Ok(body)) = marked else {
            return stage.breach(Law::NoPanic, "an entry can't be made of a few commands".to_owned());
        };
        stage.oracle.attempt(marker);
        for id in &askers {
            if let Some(request) = self.requests.get_mut(id) {
                request.attempts.push(marker);
            }
        }
        self.pacing.entries.begin(stage, life, number, askers.len());
        self.entries.insert(number, Entry { marker, askers });
        match Route::of(life.identity.node, life.role) {
            Route::Here { term } => life.propose(stage, Waiter::Entry(number), term, body),
            Route::To { leader, term } => {
                let ticket = life.ticket();
                let forward = Forward { group: GROUP, ticket, term, commands: body };
                if life.send(stage, leader, Frame::Node(NodeMessage::Forward(forward))) {
                    self.forwards.insert((ticket.counter, leader), number);
                } else {
                    self.fate(stage, life, number, &BatchFate::unsent(Some(leader)));
                }
            }
            Route::Nowhere => self.fate(stage, life, number, &BatchFate::unsent(None)),
        }
    }

    pub(super) fn proposed(
        &mut self,
        stage: &mut Stage,
        life: &mut Life,
        waiter: Waiter,
        result: Result<Committed<Vec<AnyOutcome>>, ProposeError>,
    ) {
        let fate = BatchFate::of_proposal(result);
        match waiter {
            Waiter::Entry(number) => self.fate(stage, life, number, &fate),
            Waiter::Peer { from, ticket } => reply_forward(stage, life, from, ticket, fate.into_reply()),
        }
    }

    /// Handles the fate of an entry.
    pub(super) fn fate(&mut self, stage: &mut Stage, life: &mut Life, number: u64, fate: &BatchFate) {
        let Some(Entry { marker, askers }) = self.entries.remove(&number) else { return };
        match fate {
            BatchFate::Committed { position, outcomes } => {
                let outcomes: Vec<Settled> = outcomes.iter().map(|outcome| outcome.settled(*position)).collect();
                let verdict = stage.oracle.judge_written(&marker, *position, &outcomes);
                stage.judge(verdict);
                let is_repeated = |settled: &Settled| settled.position != *position;
                if outcomes.iter().any(is_repeated) {
                    stage.meet(Mark::AnsweredFromTable);
                }
                self.judge_commands(stage, &askers, *position);
            }
            BatchFate::NotProposed { reason, .. } => {
                let verdict = stage.oracle.void(&marker);
                stage.judge(verdict);
                match reason {
                    WireNotProposed::DiskFull => stage.meet(Mark::RefusedFull),
                    WireNotProposed::OtherTerm { .. } => stage.meet(Mark::OtherTerm),
                    _ => {}
                }
            }
            BatchFate::Unknown { .. } => {
                stage.meet(Mark::Unknown);
                for id in &askers {
                    if let Some(request) = self.requests.get_mut(id) {
                        request.unknown.push(marker);
                    }
                }
            }
        }
        for (place, id) in (0..).zip(askers) {
            let fate = fate.of_command(place);
            self.go_on(stage, life, id, |course, view| course.submitted(fate, view));
        }
        self.begin_rounds(stage, life);
    }

    /// Demands that commands stand behind all entries acknowledged before the request.
    fn judge_commands(&self, stage: &mut Stage, askers: &[u64], position: Position) {
        for request in askers.iter().filter_map(|id| self.requests.get(id)) {
            if position.index <= request.floor {
                let what = format!("a write at {position} was asked for after {} was acknowledged", request.floor);
                stage.breach(Law::WritesAreTrue, what);
            }
            if let Wanted::Put(block, _) = &request.wanted
                && stage.oracle.is_back(block.multihash())
            {
                stage.meet(Mark::Reput);
            }
        }
    }

    /// Reports the result of a write to the client.
    fn written(&mut self, stage: &mut Stage, life: &mut Life, id: u64, answer: Result<Done, WriteError>) {
        let end = match answer {
            Ok(done) => {
                stage.meet_outcome(done.settled.outcome);
                if let Some(GraphOutcome::Collected { blocks: 1.., .. }) = done.graph {
                    stage.meet(if stage.oracle.oldest_import().is_some() {
                        Mark::CollectedBesideImport
                    } else {
                        Mark::Collected
                    });
                }
                life.freshness.returned(done.settled.position);
                End::Written(done)
            }
            Err(WriteError::SessionExpired) => {
                stage.meet(Mark::SessionExpired);
                End::Expired
            }
            Err(WriteError::Unknown { .. }) => End::Unknown,
            Err(error @ (WriteError::TurnTaken { .. } | WriteError::Refused(_))) => {
                stage.breach(Law::WritesAreTrue, format!("request {id}: {error}"));
                End::NothingHappened
            }
            Err(_) => End::NothingHappened,
        };
        self.end(stage, life, id, end);
    }
}

fn is_unprotected(life: &Life, name: Multihash, row: Row) -> bool {
    life.rows.unprotected([(name, row)]).is_ok_and(|unprotected| !unprotected.is_empty())
}

fn view(stage: &Stage, life: &Life) -> View {
    View { now: life.moment(stage), leader: life.role.leader, is_stopping: false }
}

fn limits(stage: &Stage) -> NodeLimits {
    NodeLimits {
        inline_bytes_max: stage.weather.inline_bytes_max,
        request_timeout: Duration::from_micros(stage.weather.patience),
        ..NodeLimits::default()
    }
}

/// The most commands in an entry: few, so that entries get full.
const COMMANDS_MAX: usize = 4;
