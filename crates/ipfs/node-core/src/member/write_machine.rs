//! A write as a state machine without I/O.
//!
//! Like [`ReadMachine`](crate::member::read_machine::ReadMachine), this machine only returns the next step. The caller
//! performs the step and reports the result: either the node's write path, which waits, or a simulation, which doesn't.
//!
//! Two rules prevent lost and repeated writes. A command that is certainly in no log may be submitted again. A command
//! with an unknown outcome may be submitted again only if a session ensures that it is executed only once, or if the
//! command is [idempotent](AnyCommand::is_idempotent). From then on the machine never responds with "not written",
//! since the first attempt may have succeeded.
//!
//! A node doesn't replicate a block again if it is present and the local copy is intact. If most of a client's recent
//! blocks were such duplicates, the client sends only hashes first. It skips this shortcut after abandoning a write,
//! because that write can still take effect.
//!
//! A node computes a block's CRC32C checksum before its hash, so a later match shows that these are still the bytes
//! that were hashed. The checksum misses one corruption in four billion, and can't detect memory corruption that
//! happened before it was computed. Such a copy is repaired only when its own node hashes it.
//!
//! Other members verify the checksum and trust the sender's hash, unless their store or the sender's protocol version
//! has no checksums. A follower forwards a command batch once, tagged with the leader's term, and the leader rejects it
//! in any other term.

use core::time::Duration;

use blockraft_blocks::Block;
use blockraft_catalog::batch::INLINE_BYTES_MAX;
use blockraft_catalog::tiering::TierLocation;
use blockraft_catalog::{
    AnyCommand, AnyOutcome, Command, DagOutcome, MismatchedCommandOutcome, Outcome, PutOutcome, RecordedOutcome,
    Request, SessionRejection,
};
use blockraft_types::frames::node::ProposalRejection;
use blockraft_types::{NodeId, Position, RequestId};

use crate::member::config::NodeLimits;
use crate::member::freshness::MonotonicTime;
use crate::member::write_error::{NotProposedReason, WriteError};
use crate::payloads::effect::PutFailure;

/// The progress of a write.
#[derive(Clone, Debug)]
pub struct WriteMachine {
    request_id: Option<RequestId>,
    /// The command to submit. A put contains only the block's multihash and length, unless the bytes are inlined in the
    /// log.
    command: AnyCommand,
    bytes: PutBytes,
    /// The log position at which a read index confirmed that the block is already in the catalog, if it did.
    present: Option<Position>,
    inline_bytes_max: u32,
    /// The length in bytes above which a block is inlined only if this node has no capacity to replicate it outside the
    /// log.
    divert_above: u32,
    within: Duration,
    deadline: MonotonicTime,
    pause: Duration,
    /// Why the outcome of an earlier attempt is unknown; `None` if there was no such attempt.
    left_open: Option<&'static str>,
}

/// How far a put has got with delivering its block's bytes to the members.
#[derive(Clone, Debug)]
enum PutBytes {
    /// Nothing is left to deliver: the command has no block, or the block is already inlined or replicated.
    Settled,
    /// The bytes have yet to be inlined or replicated.
    Here(Block),
    /// The block is being replicated outside the log, although it is small enough to be inlined.
    Diverted(Block),
    /// The bytes are inlined in the log entry, because this node had no capacity to replicate them outside the log.
    InlinedInstead,
    /// The block is already in the catalog and this node has an intact copy, so every member probably has one. The
    /// first attempt submits the command without the bytes.
    Everywhere(Block),
}

/// What the caller of `WriteMachine` must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteStep {
    /// Obtain a read index, wait until it is applied, check whether the block is in the catalog, and call
    /// [`confirmed`](WriteMachine::confirmed).
    Confirm,
    /// Read this node's copy of the block, repair a damaged copy, and call [`checked`](WriteMachine::checked).
    CheckCopy,
    /// Wait until this node has capacity for the write, then call [`admitted`](WriteMachine::admitted). The request's
    /// timeout starts then.
    Admit,
    /// Make the bytes durable on a commit quorum that includes the leader, and call [`spread`](WriteMachine::spread).
    /// The bytes are held until the machine returns its response.
    Spread(Block),
    /// Put the command into an entry, and call [`submitted`](WriteMachine::submitted).
    Submit(Request),
    /// Wait until this node's role, the term or the leader changes, but at most until `until`, then call
    /// [`resumed`](WriteMachine::resumed).
    Pause {
        /// The time for the next attempt.
        until: MonotonicTime,
    },
    /// The write is finished.
    Respond(Result<CompletedWrite, WriteError>),
}

/// The result of a successful write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CompletedWrite {
    /// The command's outcome and the log position of its entry. The outcome is [`Nothing`](Outcome::Nothing) for a pin
    /// or reference command, whose result is in `dag`.
    pub settled: RecordedOutcome,
    /// The outcome of a pin or reference command; `None` for other commands.
    pub dag: Option<DagOutcome>,
    /// The index of the command in its entry, from 0.
    pub number: u32,
}

/// The state of the node at the end of a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// The current time.
    pub now: MonotonicTime,
    /// The leader, as far as this node knows.
    pub leader: Option<NodeId>,
    /// Whether this node is stopping and refuses writes.
    pub is_stopping: bool,
}

/// The result of checking, with a read index, whether a put's block is already in the catalog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockPresenceCheck {
    /// The block was in the catalog at this log position.
    Present(Position),
    /// The block is no longer in the catalog.
    Absent,
    /// No quorum confirmed a read index in time.
    Nothing,
}

/// The state of this node's copy of a block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalCopyState {
    /// The copy is complete.
    Whole,
    /// The copy is complete, but other members' stores may lack the block: it is still on its way from the log to the
    /// block store, or it is in a bucket.
    Pending,
    /// The copy is damaged or absent, or couldn't be read in time.
    Doubtful,
}

impl LocalCopyState {
    /// Returns the state of an intact local copy: `Pending` if `location` says that the block is packed in a bucket,
    /// otherwise `Whole`.
    #[must_use]
    pub const fn whole_at(location: Option<TierLocation>) -> Self {
        if matches!(location, Some(TierLocation::Packed { .. })) { Self::Pending } else { Self::Whole }
    }
}

/// The outcome of a submitted command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CommandOutcome {
    /// The command is committed and applied.
    Settled(CompletedWrite),
    /// The command is in no log and never will be.
    NotProposed {
        /// Why the proposal was rejected.
        reason: ProposalRejection,
        /// The leader, as far as the refusing node knows.
        leader: Option<NodeId>,
    },
    /// The command may or may not be committed.
    Unknown {
        /// Why the outcome is unknown.
        reason: &'static str,
    },
}

impl CompletedWrite {
    /// The result of the command with index `number` in the entry at `position`.
    #[must_use]
    pub const fn of(outcome: AnyOutcome, position: Position, number: u32) -> Self {
        let dag = match outcome {
            AnyOutcome::Dag(outcome) => Some(outcome),
            _ => None,
        };
        Self { settled: outcome.settled(position), dag, number }
    }
}

impl WriteMachine {
    /// Begins a put of `block`.
    ///
    /// `is_visible` tells whether the block is already in this node's catalog.
    ///
    /// In a session the put always goes through the log, so that every replica records its outcome.
    #[must_use]
    pub fn put(
        request_id: Option<RequestId>,
        block: Block,
        is_visible: bool,
        limits: &NodeLimits,
    ) -> (Self, WriteStep) {
        let multihash = *block.multihash();
        let length = block.bytes().len() as u32; // a block is at most 64 MiB
        let mut machine = Self::new(request_id, Command::Put { multihash, length, inline: None }.into(), limits);
        machine.bytes = PutBytes::Here(block);
        let step = match request_id {
            _ if !is_visible => WriteStep::Admit,
            None => WriteStep::Confirm,
            Some(_) => WriteStep::CheckCopy,
        };
        (machine, step)
    }

    /// Begins a command without payload.
    #[must_use]
    pub fn command(
        request_id: Option<RequestId>,
        command: impl Into<AnyCommand>,
        limits: &NodeLimits,
    ) -> (Self, WriteStep) {
        (Self::new(request_id, command.into(), limits), WriteStep::Admit)
    }

    const fn new(request_id: Option<RequestId>, command: AnyCommand, limits: &NodeLimits) -> Self {
        Self {
            request_id,
            command,
            bytes: PutBytes::Settled,
            present: None,
            inline_bytes_max: limits.inline_bytes_max,
            divert_above: u32::MAX,
            within: limits.request_timeout,
            deadline: MonotonicTime(Duration::MAX),
            pause: RETRY_PAUSE_MIN,
            left_open: None,
        }
    }

    /// Replicates a block of more than `bytes` outside the log, even if the limits allow inlining. Call this method
    /// before [`admitted`](Self::admitted).
    ///
    /// After [`PutFailure::Full`] the block is inlined after all: the other members may have capacity.
    pub const fn divert_above(&mut self, bytes: u32) {
        self.divert_above = bytes;
    }

    /// Returns the time at which the write gives up.
    ///
    /// The caller must not wait for other nodes beyond this time.
    #[must_use]
    pub const fn deadline(&self) -> MonotonicTime {
        self.deadline
    }

    /// Reports the result of the `Confirm` step: whether the block is already in the catalog.
    pub fn confirmed(&mut self, confirmed: BlockPresenceCheck, view: NodeView) -> WriteStep {
        match confirmed {
            BlockPresenceCheck::Present(position) => {
                self.present = Some(position);
                WriteStep::CheckCopy
            }
            BlockPresenceCheck::Absent => WriteStep::Admit,
            BlockPresenceCheck::Nothing if view.is_stopping => WriteStep::Respond(Err(WriteError::Stopping)),
            // The check whether the block is already present got no response before the timeout. Fail instead of trying
            // to write, since a write would find no quorum either.
            BlockPresenceCheck::Nothing => WriteStep::Respond(Err(self.not_proposed(no_quorum(view), None, view))),
        }
    }

    /// Reports the state of this node's copy of the block.
    pub fn checked(&mut self, copy: LocalCopyState) -> WriteStep {
        if copy == LocalCopyState::Doubtful {
            return WriteStep::Admit;
        }
        if let Some(position) = self.present {
            let settled = RecordedOutcome { outcome: PutOutcome::AlreadyPresent.into(), position };
            return WriteStep::Respond(Ok(CompletedWrite { settled, dag: None, number: 0 }));
        }
        // The block is already in the catalog, so try the put without sending its bytes, but only if the local copy is
        // `Whole`. With a `Pending` copy, the entry would wait at each node until the block is in that node's store,
        // and delay all later entries.
        if copy == LocalCopyState::Whole
            && let PutBytes::Here(block) = &self.bytes
        {
            self.bytes = PutBytes::Everywhere(block.clone());
        }
        WriteStep::Admit
    }

    /// Reports that the node has capacity for the write.
    pub fn admitted(&mut self, now: MonotonicTime) -> WriteStep {
        self.deadline = MonotonicTime(now.0.saturating_add(self.within));
        self.carry()
    }

    /// Reports whether the bytes are durable on a quorum; `None` if unknown at the deadline.
    ///
    /// Over a slow link the bytes may arrive after the deadline. In that case the request's timeout starts again for
    /// submitting the command.
    pub fn spread(&mut self, outcome: Option<Result<(), PutFailure>>, view: NodeView) -> WriteStep {
        if let PutBytes::Diverted(block) = core::mem::replace(&mut self.bytes, PutBytes::Settled)
            && outcome == Some(Err(PutFailure::Full))
            && !view.is_stopping
            && view.now.0.saturating_add(TRY_TIME_MIN) < self.deadline.0
        {
            self.bytes = PutBytes::InlinedInstead;
            return self.inline(block);
        }
        let not_proposed_reason = match outcome {
            Some(Ok(())) => {
                if view.now >= self.deadline {
                    self.deadline = MonotonicTime(view.now.0.saturating_add(self.within));
                }
                return self.submit();
            }
            _ if view.is_stopping => return WriteStep::Respond(Err(self.undone(WriteError::Stopping))),
            Some(Err(PutFailure::Full)) => NotProposedReason::DiskFull,
            Some(Err(PutFailure::Poisoned)) => NotProposedReason::StoreFailed,
            Some(Err(_)) | None => no_quorum(view),
        };
        WriteStep::Respond(Err(self.undone(self.not_proposed(not_proposed_reason, None, view))))
    }

    /// Reports the outcome of the submitted command.
    pub fn submitted(&mut self, outcome: CommandOutcome, view: NodeView) -> WriteStep {
        let (not_proposed_reason, leader) = match outcome {
            CommandOutcome::Settled(done) => match session_response(done).session_rejection() {
                None => return WriteStep::Respond(self.done(done)),
                Some(SessionRejection::SessionExpired) => {
                    return WriteStep::Respond(Err(self.undone(WriteError::SessionExpired)));
                }
                Some(SessionRejection::Overtaken) => {
                    let reason = "a later command of the session acknowledged this request id";
                    return WriteStep::Respond(Err(WriteError::Unknown { reason }));
                }
                Some(SessionRejection::SessionFull) => (NotProposedReason::Overloaded, None),
            },
            CommandOutcome::NotProposed { reason: ProposalRejection::Invalid, leader } => {
                return WriteStep::Respond(Err(self.undone(self.not_proposed(
                    NotProposedReason::Invalid,
                    leader,
                    view,
                ))));
            }
            // The block was inlined because this node is full, and the leader is full too. Fail without retrying: under
            // load, waiting puts would crowd out the deletes that free space.
            CommandOutcome::NotProposed { reason: ProposalRejection::DiskFull, leader }
                if matches!(self.bytes, PutBytes::InlinedInstead) =>
            {
                return WriteStep::Respond(Err(self.undone(self.not_proposed(
                    NotProposedReason::DiskFull,
                    leader,
                    view,
                ))));
            }
            CommandOutcome::NotProposed { reason, leader } => (not_proposed_reason(reason, leader), leader),
            CommandOutcome::Unknown { reason } if self.request_id.is_some() || self.command.is_idempotent() => {
                self.left_open = Some(reason);
                (NotProposedReason::LeaderChanging, None)
            }
            CommandOutcome::Unknown { reason } => return WriteStep::Respond(Err(WriteError::Unknown { reason })),
        };
        self.again(not_proposed_reason, leader, view)
    }

    /// Reports the end of the pause, or a change of leadership.
    #[must_use]
    pub fn resumed(&self, view: NodeView) -> WriteStep {
        if view.is_stopping {
            return WriteStep::Respond(Err(self.undone(WriteError::Stopping)));
        }
        self.submit()
    }

    /// Chooses how the block reaches the members, inlined in the entry or replicated separately, and returns the next
    /// step. Submits the command directly if there are no bytes to send.
    fn carry(&mut self) -> WriteStep {
        match core::mem::replace(&mut self.bytes, PutBytes::Settled) {
            PutBytes::Settled | PutBytes::InlinedInstead => self.submit(),
            PutBytes::Everywhere(block) => {
                let step = self.submit();
                self.bytes = PutBytes::Everywhere(block);
                step
            }
            PutBytes::Here(block) | PutBytes::Diverted(block) => {
                let length = block.bytes().len() as u32; // a block is at most 64 MiB
                if self.inline_bytes_max.min(INLINE_BYTES_MAX as u32) < length {
                    return WriteStep::Spread(block);
                }
                if self.divert_above < length {
                    self.bytes = PutBytes::Diverted(block.clone());
                    return WriteStep::Spread(block);
                }
                self.inline(block)
            }
        }
    }

    fn inline(&mut self, block: Block) -> WriteStep {
        let (multihash, length) = (*block.multihash(), block.bytes().len() as u32); // a block is at most 64 MiB
        self.command = Command::Put { multihash, length, inline: Some(block.into_bytes()) }.into();
        self.submit()
    }

    fn submit(&self) -> WriteStep {
        WriteStep::Submit(Request { request_id: self.request_id, command: self.command.clone() })
    }

    fn again(&mut self, not_proposed_reason: NotProposedReason, leader: Option<NodeId>, view: NodeView) -> WriteStep {
        if view.is_stopping {
            return WriteStep::Respond(Err(self.undone(WriteError::Stopping)));
        }
        if let PutBytes::Everywhere(block) = &self.bytes
            && view.now < self.deadline
        {
            // The attempt without the bytes failed, perhaps because a member lacks the block or it was deleted. Retry
            // with the bytes.
            self.bytes = PutBytes::Here(block.clone());
            return self.carry();
        }
        let until = MonotonicTime(view.now.0.saturating_add(self.pause));
        // Give up if too little time is left for a response: another attempt would turn a definite "not proposed" into
        // "unknown".
        if self.deadline.0 <= until.0.saturating_add(TRY_TIME_MIN) {
            return WriteStep::Respond(Err(self.undone(self.not_proposed(not_proposed_reason, leader, view))));
        }
        self.pause = (self.pause * 2).min(RETRY_PAUSE_MAX);
        WriteStep::Pause { until }
    }

    /// Builds the client's response for an executed command. Fails if the outcome can't belong to this command, as when
    /// a request id was reused.
    fn done(&self, done: CompletedWrite) -> Result<CompletedWrite, WriteError> {
        let outcome = session_response(done);
        let is_own = match &self.command {
            AnyCommand::Basic(command) => done.dag.is_none() && command.may_come_to(outcome),
            _ => done.dag.is_some_and(|outcome| !matches!(outcome, DagOutcome::Refused { .. })),
        };
        if is_own {
            return Ok(done);
        }
        match self.request_id {
            // The request id was reused: the session returned the outcome of an earlier, different command.
            Some(_) => Err(WriteError::RequestIdTaken { outcome }),
            None => Err(MismatchedCommandOutcome { outcome }.into()),
        }
    }

    /// Returns the error for an attempt that had no effect: `error`, or `Unknown` if an earlier attempt may have
    /// succeeded.
    fn undone(&self, error: WriteError) -> WriteError {
        self.left_open.map_or(error, |reason| WriteError::Unknown { reason })
    }

    fn not_proposed(&self, reason: NotProposedReason, leader: Option<NodeId>, view: NodeView) -> WriteError {
        WriteError::NotProposed { within: self.within, reason, leader: leader.or(view.leader) }
    }
}

/// Extracts the basic `Outcome` of a completed write, including a session's refusal of a pin or reference command.
const fn session_response(done: CompletedWrite) -> Outcome {
    match done.dag {
        Some(DagOutcome::Refused { outcome }) => outcome,
        _ => done.settled.outcome,
    }
}

fn no_quorum(view: NodeView) -> NotProposedReason {
    if view.leader.is_none() { NotProposedReason::NoLeader } else { NotProposedReason::NoQuorum }
}

const fn not_proposed_reason(reason: ProposalRejection, leader: Option<NodeId>) -> NotProposedReason {
    match reason {
        ProposalRejection::Overloaded => NotProposedReason::Overloaded,
        ProposalRejection::DiskFull => NotProposedReason::DiskFull,
        ProposalRejection::Invalid => NotProposedReason::Invalid,
        ProposalRejection::NotLeader if leader.is_none() => NotProposedReason::NoLeader,
        ProposalRejection::NotLeader
        | ProposalRejection::OtherTerm { .. }
        | ProposalRejection::Transferring
        | ProposalRejection::Stopping => NotProposedReason::LeaderChanging,
    }
}

const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(200);

/// The minimum time that must be left before the deadline for a command to be submitted again.
const TRY_TIME_MIN: Duration = Duration::from_millis(250);

#[cfg(test)]
mod tests;
