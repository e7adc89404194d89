//! The open requests of a node's clients, and of peers on behalf of their clients.
//!
//! Production's courses make all decisions; virtual time replaces waiting.

mod pacing;
mod reads;
mod surveys;
mod tasks;
mod writes;

use core::task::Poll;
use core::time::Duration;
use std::collections::BTreeMap;

use blockraft_blocks::{Block, Multihash};
use blockraft_catalog::{Row, RowPage};
use blockraft_exchange::{Input, PutId};
use blockraft_member::batch_course::BatchCourse;
use blockraft_member::forwarding::BatchFate;
use blockraft_member::freshness::Moment;
use blockraft_member::read_course::{ReadCourse, Sight, Step, Want};
use blockraft_member::write_batch::Submission;
use blockraft_member::write_course::{Done, WriteCourse};
use blockraft_types::{LogIndex, NodeId, RemoteTicket};
use blockraft_wire::node::{ForwardReply, ForwardResult, NodeMessage, ReadIndexResult};
use tokio::sync::oneshot::Sender;

use crate::desk::pacing::Pacing;
use crate::happening::{Frame, Poke, What};
use crate::law::Law;
use crate::life::{Asker, Found, Life, Said, Waiter};
use crate::marks::Mark;
use crate::place::GROUP;
use crate::stage::{End, Heard, Stage};
use crate::time::Time;
use crate::wanted::Wanted;

/// The open requests at a node during a life.
#[derive(Debug, Default)]
pub(crate) struct Desk {
    requests: BTreeMap<u64, Request>,
    /// The courses of requests that write.
    courses: BTreeMap<u64, WriteCourse>,
    puts: BTreeMap<PutId, u64>,
    /// Commands that wait for an entry.
    gathered: Vec<Submission<u64>>,
    entries: BTreeMap<u64, Entry>,
    newest_entry: u64,
    pacing: Pacing,
    forwards: BTreeMap<(u64, NodeId), u64>,
    questions: BTreeMap<(u64, NodeId), u64>,
    /// The node's own tasks that wait for a request, or for a repair.
    task_requests: BTreeMap<u64, Sender<Option<Done>>>,
    task_repairs: BTreeMap<Multihash, Vec<Sender<()>>>,
    newest_task_request: u64,
}

#[derive(Debug)]
struct Request {
    client: usize,
    wanted: Wanted,
    /// The highest index of any answer before the request.
    floor: LogIndex,
    deadline: Time,
    stage: At,
    /// The put whose payload the data plane holds for the request.
    put: Option<PutId>,
    /// The markers of all entries with the request's command, in order.
    attempts: Vec<Multihash>,
    /// The markers of entries with an unknown fate.
    unknown: Vec<Multihash>,
    /// The returned page of the listing.
    page: Option<RowPage>,
    /// The result of a read from the bucket, until the request takes it.
    cold_read: Option<ColdRead>,
}

/// The block from its pack, or `None` after a failure.
type ColdRead = Option<Block>;

/// An entry on its way into the log.
#[derive(Debug)]
struct Entry {
    /// The name of a block that never existed. The entry also deletes this name, to be distinct from all other entries.
    marker: Multihash,
    /// The requests with commands in the entry, in order.
    askers: Vec<u64>,
}

impl Entry {
    /// Whether a request still waits for the entry.
    fn is_awaited<T>(&self, requests: &BTreeMap<u64, T>) -> bool {
        self.askers.iter().any(|id| requests.contains_key(id))
    }
}

/// The state of a request.
#[derive(Debug)]
enum At {
    /// Waits before another attempt.
    Pausing(Next),
    /// Waits for a read index.
    Asking(Next, Moment),
    /// Waits until the read index is applied.
    Applying(Next, LogIndex, Moment),
    /// Waits until the payload is on a quorum.
    Spreading,
    /// Waits for an entry, or for the entry's fate.
    Submitted,
    /// Reads this node's copy.
    Copying(ReadCourse),
    /// Waits for a good copy from a peer.
    Repairing(ReadCourse),
    /// Reads the blocks of a batch.
    ReadingBatch(ReadBatch),
    MendingBatch(ReadBatch),
}

/// The step after a pause or a read index.
#[derive(Clone, Debug)]
enum Next {
    /// The read continues once the read index and the given index are applied.
    Read(ReadCourse, LogIndex),
    /// A page is listed, or blocks are counted, once the given index is applied too.
    Survey(LogIndex),
    /// A batch continues once the given index is applied too.
    Batch(ReadBatch, LogIndex),
    /// Checks whether the block of a put is present.
    Confirm,
    /// The write's course decides.
    Resume,
}

/// Blocks requested together.
#[derive(Clone, Debug)]
struct ReadBatch {
    course: BatchCourse,
    /// How many blocks were read.
    read: usize,
}

impl Desk {
    /// Begins a client's request.
    pub(crate) fn ask(&mut self, stage: &mut Stage, life: &mut Life, id: u64, client: usize, wanted: Wanted) {
        let deadline = stage.now + stage.weather.patience;
        let request = Request {
            client,
            wanted: wanted.clone(),
            floor: stage.oracle.floor(),
            deadline,
            stage: At::Pausing(Next::Confirm),
            put: None,
            attempts: Vec::new(),
            unknown: Vec::new(),
            page: None,
            cold_read: None,
        };
        self.requests.insert(id, request);
        stage.after(stage.weather.patience, life.place, Some(life.boot), What::Request { id, poke: Poke::Deadline });
        match wanted {
            Wanted::Read(name, consistency) => {
                let mut course = ReadCourse::new(name, consistency, Want::Bytes);
                let step = course.begin(sight(stage, life));
                self.follow(stage, life, id, course, step);
            }
            Wanted::Batch(_, consistency) => self.batch(stage, life, id, consistency),
            Wanted::List { consistency, .. } | Wanted::Count(consistency) => self.survey(stage, life, id, consistency),
            Wanted::Put(..)
            | Wanted::Delete(..)
            | Wanted::OpenSession
            | Wanted::Command(_)
            | Wanted::Graph(_)
            | Wanted::Request(..) => {
                self.write(stage, life, id);
            }
        }
    }

    /// Ends all requests with the life; the fate of submitted commands stays unknown.
    pub(crate) fn close(mut self, stage: &mut Stage) {
        for (id, request) in self.requests {
            let course = self.courses.get_mut(&id);
            let end = course.map_or(End::NothingHappened, |course| Self::abandon(course, &request.stage));
            judge_write(stage, &request, end);
            if !self.task_requests.contains_key(&id) {
                stage.heard.push(Heard { client: request.client, end, page: None });
            }
        }
    }

    /// Handles the life's answers.
    pub(crate) fn hear(&mut self, stage: &mut Stage, life: &mut Life) {
        while let Some(said) = life.said.pop_front() {
            match said {
                Said::Proposed((waiter, result)) => self.proposed(stage, life, waiter, result),
                Said::ReadIndex(asker, index) => self.read_index(stage, life, asker, index),
                Said::Spread(op, outcome) => self.spread(stage, life, op, outcome),
                Said::Repaired(name) => {
                    self.task_repairs.remove(&name).into_iter().flatten().for_each(|task| task.send(()).unwrap_or(()));
                    self.repaired(stage, life, name, Repair::Done);
                    self.mended(stage, life, name, Repair::Done);
                }
                Said::RepairFailed(name) => {
                    self.task_repairs.remove(&name);
                    self.repaired(stage, life, name, Repair::Failed);
                    self.mended(stage, life, name, Repair::Failed);
                }
                Said::RoleChanged => self.news(stage, life),
                Said::Applied => self.applied(stage, life),
            }
        }
    }

    /// Continues a request at a scheduled moment.
    pub(crate) fn poke(&mut self, stage: &mut Stage, life: &mut Life, id: u64, poke: Poke) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        match poke {
            // A write that first needed a confirmation has a later deadline.
            Poke::Deadline if stage.now < request.deadline => {}
            Poke::Deadline => self.undone(stage, life, id),
            Poke::Retry => self.retry(stage, life, id),
            Poke::Copy if matches!(request.stage, At::ReadingBatch(_)) => self.read_of_batch(stage, life, id),
            Poke::Copy => {
                let At::Copying(course) = &request.stage else { return };
                let mut course = course.clone();
                let Poll::Ready(copy) = self.copy_or_cold(stage, life, id, course.multihash()) else { return };
                let step = course.copied(copy, sight(stage, life));
                if matches!(step, Ok(Step::ComeUp { .. })) {
                    stage.meet(Mark::Doubted);
                }
                self.follow(stage, life, id, course, step);
            }
        }
    }

    /// Handles a message of a peer.
    pub(crate) fn receive(&mut self, stage: &mut Stage, life: &mut Life, from: NodeId, message: NodeMessage) {
        match message {
            // Simulated clients don't change members, and questions for high-water marks concern no client.
            NodeMessage::ChangeMembers(_)
            | NodeMessage::ChangeMembersReply(_)
            | NodeMessage::Recall(_)
            | NodeMessage::RecallReply(_) => {}
            NodeMessage::Forward(forward) => {
                let waiter = Waiter::Peer { from, ticket: forward.ticket };
                match BatchFate::refused_by(life.role) {
                    Ok(()) => life.propose(stage, waiter, forward.term, forward.commands),
                    Err(refused) => reply_forward(stage, life, from, forward.ticket, refused.into_reply()),
                }
            }
            NodeMessage::ReadIndex(question) => {
                life.read_index(stage, Asker::Peer { from, ticket: question.ticket }, None);
            }
            NodeMessage::ForwardReply(reply) => {
                if !self.asked(stage, life, reply.ticket) {
                    return;
                }
                let Some(entry) = self.forwards.remove(&(reply.ticket.counter, from)) else { return };
                if matches!(reply.result, ForwardResult::Committed { .. }) {
                    stage.meet(Mark::Forwarded);
                }
                self.fate(stage, life, entry, &BatchFate::of_reply(reply.result));
            }
            NodeMessage::ReadIndexReply(reply) => {
                if !self.asked(stage, life, reply.ticket) {
                    return;
                }
                let Some(id) = self.questions.remove(&(reply.ticket.counter, from)) else { return };
                let index = match reply.result {
                    ReadIndexResult::Index { position } => Some(position.index),
                    ReadIndexResult::NoQuorum | ReadIndexResult::NotLeader { .. } | ReadIndexResult::Overloaded => None,
                };
                self.read_index(stage, life, Asker::Request(id), index);
            }
        }
    }

    /// Ends all questions to a peer that is gone.
    pub(crate) fn gone(&mut self, stage: &mut Stage, life: &mut Life, peer: NodeId) {
        let of_peer = |asked: &BTreeMap<(u64, NodeId), u64>| {
            asked.iter().filter(|((_, at), _)| *at == peer).map(|(key, id)| (*key, *id)).collect::<Vec<_>>()
        };
        for (key, entry) in of_peer(&self.forwards) {
            self.forwards.remove(&key);
            self.fate(stage, life, entry, &BatchFate::of_reply(ForwardResult::Unknown));
        }
        for (key, id) in of_peer(&self.questions) {
            self.questions.remove(&key);
            self.read_index(stage, life, Asker::Request(id), None);
        }
    }

    fn asked(&self, stage: &mut Stage, life: &Life, ticket: RemoteTicket) -> bool {
        let mine = ticket.incarnation == life.identity.incarnation && ticket.boot == life.identity.boot;
        if !mine {
            stage.meet(Mark::StaleTicket);
        }
        mine
    }

    fn pause(&mut self, stage: &mut Stage, life: &mut Life, id: u64, next: Next, micros: u64) {
        let Some(request) = self.requests.get_mut(&id) else { return };
        if request.deadline <= stage.now + micros {
            return self.undone(stage, life, id);
        }
        request.stage = At::Pausing(next);
        stage.after(micros, life.place, Some(life.boot), What::Request { id, poke: Poke::Retry });
    }

    /// Retries paused requests after a change of role, term or leader.
    fn news(&mut self, stage: &mut Stage, life: &mut Life) {
        let pausing = |request: &Request| matches!(request.stage, At::Pausing(_));
        let ids: Vec<u64> = self.requests.iter().filter(|(_, request)| pausing(request)).map(|(id, _)| *id).collect();
        for id in ids {
            self.retry(stage, life, id);
        }
    }

    fn retry(&mut self, stage: &mut Stage, life: &mut Life, id: u64) {
        let Some(request) = self.requests.get(&id) else { return };
        match &request.stage {
            At::Pausing(next) => match next.clone() {
                Next::Resume => self.go_on(stage, life, id, |course, view| course.resumed(view)),
                next @ (Next::Read(..) | Next::Survey(_) | Next::Batch(..) | Next::Confirm) => {
                    self.come_up(stage, life, id, next);
                }
            },
            // The question or its answer was lost.
            At::Asking(next, asked)
                if Moment(asked.0 + Duration::from_micros(question_micros(stage) / 2)) < life.moment(stage) =>
            {
                let next = next.clone();
                self.questions.retain(|_, asker| *asker != id);
                self.come_up(stage, life, id, next);
            }
            _ => {}
        }
    }

    /// Gives a request up; a write ends as its course decides.
    fn undone(&mut self, stage: &mut Stage, life: &mut Life, id: u64) {
        if self.courses.contains_key(&id) {
            return self.late(stage, life, id);
        }
        self.end(stage, life, id, End::NothingHappened);
    }

    fn end(&mut self, stage: &mut Stage, life: &mut Life, id: u64, end: End) {
        let Some(request) = self.requests.remove(&id) else { return };
        self.courses.remove(&id);
        judge_write(stage, &request, end);
        if let Some(op) = request.put {
            self.puts.remove(&op);
            life.gate(stage, Input::PutClosed { op });
        }
        // An entry with a lost answer frees its place once no request waits for it.
        self.entries.retain(|_, entry| entry.is_awaited(&self.requests));
        self.questions.retain(|_, asker| *asker != id);
        let position = end.position();
        if let Some(position) = position {
            let now = stage.now;
            stage.oracle.acknowledge(now, position.index);
        }
        let now = stage.now;
        stage.trace.take(&[43, id, position.map_or(0, |position| position.index.0), end.kind()]);
        stage.trace.say(now, format_args!("request {id} {:?} ends {end:?}", request.wanted));
        match (self.task_requests.remove(&id), end) {
            (None, _) => stage.heard.push(Heard { client: request.client, end, page: request.page }),
            (Some(task), End::Written(done)) => task.send(Some(done)).unwrap_or(()),
            (Some(task), End::Answered(_)) => task.send(None).unwrap_or(()),
            (Some(_), End::NothingHappened | End::Unknown | End::Expired) => {}
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repair {
    Done,
    Failed,
}

/// How long a question for a read index may take: to the leader and back, with a round of heartbeats in between.
const fn question_micros(stage: &Stage) -> u64 {
    QUESTION_MICROS + 10 * stage.weather.latency.min
}

/// Judges the end of a write: without effect means never later, and without session means at most once.
fn judge_write(stage: &mut Stage, request: &Request, end: End) {
    if end == End::NothingHappened {
        for marker in &request.unknown {
            let verdict = stage.oracle.void(marker);
            stage.judge(verdict);
        }
    }
    let times = request.attempts.iter().filter(|marker| stage.oracle.has_happened(marker)).count();
    if request.wanted.is_once() && 1 < times {
        let what = format!("{:?}, of no session, was carried out {times} times", request.wanted);
        stage.breach(Law::AtMostOnce, what);
    }
}

fn sight<'a>(stage: &Stage, life: &'a Life) -> Sight<'a> {
    Sight { rows: &life.rows, freshness: &life.freshness, now: life.moment(stage) }
}

/// Whether this node's copy of a visible block is whole; if not, a repair begins, unless the copy was evicted.
fn holds_whole(stage: &mut Stage, life: &mut Life, name: &Multihash, row: Row) -> bool {
    let is_whole =
        life.copy(stage, name) != Found::Absent && (life.blocks.has_whole(name) || life.inline.get(name).is_some());
    if !is_whole && (life.blocks.has(name) || !life.is_packed(name)) {
        life.gate(stage, Input::Repair { name: *name, length: row.length });
    }
    is_whole
}

fn reply_forward(stage: &mut Stage, life: &Life, to: NodeId, ticket: RemoteTicket, result: ForwardResult) {
    let reply = ForwardReply { group: GROUP, ticket, result };
    life.send(stage, to, Frame::Node(NodeMessage::ForwardReply(reply)));
}

/// How long to wait before the leader is asked again for a read index, unless role, term or leader change.
const READ_INDEX_PAUSE_MICROS: u64 = 50_000;

/// How long to wait for an answer of the leader.
const QUESTION_MICROS: u64 = 300_000;
