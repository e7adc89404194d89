//! A write as a state machine without I/O.
//!
//! Like [`ReadCourse`](crate::member::read_course::ReadCourse), a write course only names the next step. Its driver carries the
//! step out and reports the result: the writer of a node, which waits, or a simulation, which doesn't.
//!
//! Two rules prevent lost and repeated writes. A command that is certainly in no log may be submitted again. A command
//! with an unknown fate may be submitted again only if a session carries it out once, or if the command is
//! [idempotent](AnyCommand::is_idempotent). From then on the course never answers "not written", since the first attempt
//! may have succeeded.

use core::time::Duration;

use blockraft_blocks::Block;
use blockraft_catalog::batch::INLINE_BYTES_MAX;
use blockraft_catalog::cold::Place;
use blockraft_catalog::{
    AnyCommand, AnyOutcome, Command, ForeignOutcome, GraphOutcome, Outcome, PutOutcome, Request, Settled, TurnRefusal,
};
use blockraft_types::frames::node::NotProposed;
use blockraft_types::{NodeId, Position, Turn};

use crate::member::config::NodeLimits;
use crate::member::freshness::Moment;
use crate::member::write_error::{Obstacle, WriteError};
use crate::payloads::effect::PutFailure;

/// The progress of a write.
#[derive(Clone, Debug)]
pub struct WriteCourse {
    turn: Option<Turn>,
    /// The command to submit. A put names its block; the bytes are added only if inlined in the log.
    command: AnyCommand,
    bytes: Bytes,
    /// The position at which the block was confirmed visible, if it was.
    present: Option<Position>,
    inline_bytes_max: u32,
    /// A longer block is inlined only if this node has no room to spread the block.
    divert_above: u32,
    within: Duration,
    deadline: Moment,
    pause: Duration,
    /// Why the fate of an earlier attempt is unknown; `None` if no attempt is open.
    left_open: Option<&'static str>,
}

/// The bytes of a put's block.
#[derive(Clone, Debug)]
enum Bytes {
    /// The command has no bytes, or they are already in place.
    Settled,
    /// The bytes have yet to be inlined or replicated.
    Here(Block),
    /// The bytes are being replicated, although the limits allow inlining.
    Diverted(Block),
    /// The bytes are inlined, because this node had no room to replicate them.
    InlinedInstead,
    /// The block is visible with a complete copy here, so most likely every member has a copy: first submit the entry
    /// without bytes.
    Everywhere(Block),
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Take a read index, apply it, look up whether the block is visible, and call
    /// [`confirmed`](WriteCourse::confirmed).
    Confirm,
    /// Read this node's copy of the block, repair a damaged copy, and call [`checked`](WriteCourse::checked).
    CheckCopy,
    /// Wait until this node has room for the write, then call [`admitted`](WriteCourse::admitted). The time limit of
    /// the request starts then.
    Admit,
    /// Make the bytes durable on a commit quorum that includes the leader, and call [`spread`](WriteCourse::spread).
    /// The bytes are held until the course has an answer.
    Spread(Block),
    /// Put the command into an entry, and call [`submitted`](WriteCourse::submitted).
    Submit(Request),
    /// Wait for another role, term or leader, but at most until `until`, then call [`resumed`](WriteCourse::resumed).
    Pause {
        /// The time for the next attempt.
        until: Moment,
    },
    /// The write is finished.
    Answer(Result<Done, WriteError>),
}

/// The result of a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Done {
    /// The outcome, and the position of the entry; [`Nothing`](Outcome::Nothing) for a command with a
    /// `graph` outcome.
    pub settled: Settled,
    /// The outcome of a command for gradual pins or references.
    pub graph: Option<GraphOutcome>,
    /// The index of the command in its entry, from 0.
    pub number: u32,
}

/// The state of the node at the end of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct View {
    /// The current time.
    pub now: Moment,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// Whether this node is stopping and refuses writes.
    pub is_stopping: bool,
}

/// The result of a read index for the block of a put.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Confirmed {
    /// The block was visible at this position.
    Present(Position),
    /// The block isn't visible any more.
    Absent,
    /// No quorum confirmed a read index in time.
    Nothing,
}

/// The state of this node's copy of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Copy {
    /// The copy is complete.
    Whole,
    /// The copy is complete, but other members' stores may lack the block: it is still on its way from the log to the
    /// block store, or it is in a bucket.
    Pending,
    /// The copy is damaged or absent, or couldn't be read in time.
    Doubtful,
}

impl Copy {
    /// The state of a complete copy in the store, for a block at this place.
    #[must_use]
    pub const fn whole_at(place: Option<Place>) -> Self {
        if matches!(place, Some(Place::Packed { .. })) { Self::Pending } else { Self::Whole }
    }
}

/// The fate of a submitted command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandFate {
    /// The command is committed and applied.
    Settled(Done),
    /// The command is in no log and never will be.
    NotProposed {
        /// The reason.
        reason: NotProposed,
        /// The leader, as far as the refusing node knows.
        leader: Option<NodeId>,
    },
    /// The command may or may not be committed.
    Unknown {
        /// The reason.
        reason: &'static str,
    },
}

impl Done {
    /// The result of the command with index `number` in the entry at `position`.
    #[must_use]
    pub const fn of(outcome: AnyOutcome, position: Position, number: u32) -> Self {
        let graph = match outcome {
            AnyOutcome::Graph(outcome) => Some(outcome),
            _ => None,
        };
        Self { settled: outcome.settled(position), graph, number }
    }
}

impl WriteCourse {
    /// Begins a put of `block`.
    ///
    /// `is_visible` tells whether the block is visible here.
    ///
    /// In a session the put always goes through the log, so that every replica records its outcome.
    #[must_use]
    pub fn put(turn: Option<Turn>, block: Block, is_visible: bool, limits: &NodeLimits) -> (Self, Step) {
        let multihash = *block.multihash();
        let length = block.bytes().len() as u32; // a block is at most 64 MiB
        let mut course = Self::new(turn, Command::Put { multihash, length, inline: None }.into(), limits);
        course.bytes = Bytes::Here(block);
        let step = match turn {
            _ if !is_visible => Step::Admit,
            None => Step::Confirm,
            Some(_) => Step::CheckCopy,
        };
        (course, step)
    }

    /// Begins a command without payload.
    #[must_use]
    pub fn command(turn: Option<Turn>, command: impl Into<AnyCommand>, limits: &NodeLimits) -> (Self, Step) {
        (Self::new(turn, command.into(), limits), Step::Admit)
    }

    const fn new(turn: Option<Turn>, command: AnyCommand, limits: &NodeLimits) -> Self {
        Self {
            turn,
            command,
            bytes: Bytes::Settled,
            present: None,
            inline_bytes_max: limits.inline_bytes_max,
            divert_above: u32::MAX,
            within: limits.request_timeout,
            deadline: Moment(Duration::MAX),
            pause: RETRY_PAUSE_MIN,
            left_open: None,
        }
    }

    /// Spreads a block of more than `bytes`, even if the limits allow inlining. Call this method before
    /// [`admitted`](Self::admitted).
    ///
    /// After [`PutFailure::Full`] the block is inlined after all: the other members may have room.
    pub const fn divert_above(&mut self, bytes: u32) {
        self.divert_above = bytes;
    }

    /// When the write gives up.
    ///
    /// The driver waits no longer than this for other nodes.
    #[must_use]
    pub const fn deadline(&self) -> Moment {
        self.deadline
    }

    /// Reports the result of the read index for the block.
    pub fn confirmed(&mut self, confirmed: Confirmed, view: View) -> Step {
        match confirmed {
            Confirmed::Present(position) => {
                self.present = Some(position);
                Step::CheckCopy
            }
            Confirmed::Absent => Step::Admit,
            Confirmed::Nothing if view.is_stopping => Step::Answer(Err(WriteError::Stopping)),
            // Without a quorum to confirm the block, a write would find no quorum either, and the time is up.
            Confirmed::Nothing => Step::Answer(Err(self.not_proposed(no_quorum(view), None, view))),
        }
    }

    /// Reports the state of this node's copy of the block.
    pub fn checked(&mut self, copy: Copy) -> Step {
        if copy == Copy::Doubtful {
            return Step::Admit;
        }
        if let Some(position) = self.present {
            let settled = Settled { outcome: PutOutcome::AlreadyPresent.into(), position };
            return Step::Answer(Ok(Done { settled, graph: None, number: 0 }));
        }
        // An entry that names a pending block without its bytes would wait at each node until the block is in its
        // store, and delay all later entries.
        if copy == Copy::Whole
            && let Bytes::Here(block) = &self.bytes
        {
            self.bytes = Bytes::Everywhere(block.clone());
        }
        Step::Admit
    }

    /// Reports that the node has room for the write.
    pub fn admitted(&mut self, now: Moment) -> Step {
        self.deadline = Moment(now.0.saturating_add(self.within));
        self.carry()
    }

    /// Reports whether the bytes are durable on a quorum; `None` if unknown at the deadline.
    ///
    /// Over a narrow line the bytes may arrive after the deadline. Then the command gets as much time again.
    pub fn spread(&mut self, outcome: Option<Result<(), PutFailure>>, view: View) -> Step {
        if let Bytes::Diverted(block) = core::mem::replace(&mut self.bytes, Bytes::Settled)
            && outcome == Some(Err(PutFailure::Full))
            && !view.is_stopping
            && view.now.0.saturating_add(TRY_TIME_MIN) < self.deadline.0
        {
            self.bytes = Bytes::InlinedInstead;
            return self.inline(block);
        }
        let obstacle = match outcome {
            Some(Ok(())) => {
                if self.deadline <= view.now {
                    self.deadline = Moment(view.now.0.saturating_add(self.within));
                }
                return self.submit();
            }
            _ if view.is_stopping => return Step::Answer(Err(self.undone(WriteError::Stopping))),
            Some(Err(PutFailure::Full)) => Obstacle::DiskFull,
            Some(Err(PutFailure::Poisoned)) => Obstacle::StoreFailed,
            Some(Err(_)) | None => no_quorum(view),
        };
        Step::Answer(Err(self.undone(self.not_proposed(obstacle, None, view))))
    }

    /// Reports the fate of the submitted command.
    pub fn submitted(&mut self, fate: CommandFate, view: View) -> Step {
        let (obstacle, leader) = match fate {
            CommandFate::Settled(done) => match session_answer(done).turn_refusal() {
                None => return Step::Answer(self.done(done)),
                Some(TurnRefusal::SessionExpired) => {
                    return Step::Answer(Err(self.undone(WriteError::SessionExpired)));
                }
                Some(TurnRefusal::Overtaken) => {
                    let reason = "a later command of the session marked this turn as answered";
                    return Step::Answer(Err(WriteError::Unknown { reason }));
                }
                Some(TurnRefusal::SessionFull) => (Obstacle::Overloaded, None),
            },
            CommandFate::NotProposed { reason: NotProposed::Invalid, leader } => {
                return Step::Answer(Err(self.undone(self.not_proposed(Obstacle::Invalid, leader, view))));
            }
            // The leader is full too. Under load, waiting puts would take the places of the deletes that make room.
            CommandFate::NotProposed { reason: NotProposed::DiskFull, leader }
                if matches!(self.bytes, Bytes::InlinedInstead) =>
            {
                return Step::Answer(Err(self.undone(self.not_proposed(Obstacle::DiskFull, leader, view))));
            }
            CommandFate::NotProposed { reason, leader } => (obstacle(reason, leader), leader),
            CommandFate::Unknown { reason } if self.turn.is_some() || self.command.is_idempotent() => {
                self.left_open = Some(reason);
                (Obstacle::LeaderChanging, None)
            }
            CommandFate::Unknown { reason } => return Step::Answer(Err(WriteError::Unknown { reason })),
        };
        self.again(obstacle, leader, view)
    }

    /// Reports the end of the pause, or a change of leadership.
    #[must_use]
    pub fn resumed(&self, view: View) -> Step {
        if view.is_stopping {
            return Step::Answer(Err(self.undone(WriteError::Stopping)));
        }
        self.submit()
    }

    /// Gets the bytes to the members, inlined or separately, unless they are already there.
    fn carry(&mut self) -> Step {
        match core::mem::replace(&mut self.bytes, Bytes::Settled) {
            Bytes::Settled | Bytes::InlinedInstead => self.submit(),
            Bytes::Everywhere(block) => {
                let step = self.submit();
                self.bytes = Bytes::Everywhere(block);
                step
            }
            Bytes::Here(block) | Bytes::Diverted(block) => {
                let length = block.bytes().len() as u32; // a block is at most 64 MiB
                if self.inline_bytes_max.min(INLINE_BYTES_MAX as u32) < length {
                    return Step::Spread(block);
                }
                if self.divert_above < length {
                    self.bytes = Bytes::Diverted(block.clone());
                    return Step::Spread(block);
                }
                self.inline(block)
            }
        }
    }

    fn inline(&mut self, block: Block) -> Step {
        let (multihash, length) = (*block.multihash(), block.bytes().len() as u32); // a block is at most 64 MiB
        self.command = Command::Put { multihash, length, inline: Some(block.into_bytes()) }.into();
        self.submit()
    }

    fn submit(&self) -> Step {
        Step::Submit(Request { turn: self.turn, command: self.command.clone() })
    }

    fn again(&mut self, obstacle: Obstacle, leader: Option<NodeId>, view: View) -> Step {
        if view.is_stopping {
            return Step::Answer(Err(self.undone(WriteError::Stopping)));
        }
        if let Bytes::Everywhere(block) = &self.bytes
            && view.now < self.deadline
        {
            // Some member lacks the block, or the block was deleted: the next attempt includes the bytes.
            self.bytes = Bytes::Here(block.clone());
            return self.carry();
        }
        let until = Moment(view.now.0.saturating_add(self.pause));
        // An attempt with too little time for an answer would turn "certainly not proposed" into "unknown".
        if self.deadline.0 <= until.0.saturating_add(TRY_TIME_MIN) {
            return Step::Answer(Err(self.undone(self.not_proposed(obstacle, leader, view))));
        }
        self.pause = (self.pause * 2).min(RETRY_PAUSE_MAX);
        Step::Pause { until }
    }

    /// The answer to the client for a command that was carried out.
    fn done(&self, done: Done) -> Result<Done, WriteError> {
        let outcome = session_answer(done);
        let is_own = match &self.command {
            AnyCommand::Basic(command) => done.graph.is_none() && command.may_come_to(outcome),
            _ => done.graph.is_some_and(|outcome| !matches!(outcome, GraphOutcome::Refused { .. })),
        };
        if is_own {
            return Ok(done);
        }
        match self.turn {
            // The session returns the outcome of the first command with this turn, and this was a different command.
            Some(_) => Err(WriteError::TurnTaken { outcome }),
            None => Err(ForeignOutcome { outcome }.into()),
        }
    }

    /// The answer to the client for an attempt that certainly had no effect.
    fn undone(&self, error: WriteError) -> WriteError {
        self.left_open.map_or(error, |reason| WriteError::Unknown { reason })
    }

    fn not_proposed(&self, reason: Obstacle, leader: Option<NodeId>, view: View) -> WriteError {
        WriteError::NotProposed { within: self.within, reason, leader: leader.or(view.leader) }
    }
}

/// The outcome as the command's session gave it.
const fn session_answer(done: Done) -> Outcome {
    match done.graph {
        Some(GraphOutcome::Refused { outcome }) => outcome,
        _ => done.settled.outcome,
    }
}

fn no_quorum(view: View) -> Obstacle {
    if view.leader.is_none() { Obstacle::NoLeader } else { Obstacle::NoQuorum }
}

const fn obstacle(reason: NotProposed, leader: Option<NodeId>) -> Obstacle {
    match reason {
        NotProposed::Overloaded => Obstacle::Overloaded,
        NotProposed::DiskFull => Obstacle::DiskFull,
        NotProposed::Invalid => Obstacle::Invalid,
        NotProposed::NotLeader if leader.is_none() => Obstacle::NoLeader,
        NotProposed::NotLeader | NotProposed::OtherTerm { .. } | NotProposed::Transferring | NotProposed::Stopping => {
            Obstacle::LeaderChanging
        }
    }
}

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(200);

/// The least time that must remain when a command is submitted again.
const TRY_TIME_MIN: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests;
