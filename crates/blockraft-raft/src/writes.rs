//! The commands of this member's callers, from their arrival to their replies.
//!
//! The member learns the fate of its batches from its own state machine. A batch that a higher number has overtaken is
//! never executed, so its commands return to the queue.
//!
//! So do the commands of a batch whose number was used before a restart, which the boot nonce reveals. If a received snapshot
//! covers the number, the outcome is `Unknown`, because snapshots contain no replies. Replies are computed locally, so they
//! need no encoding or size limit, but a caller on a follower waits until that follower has applied the entry.
//!
//! A batch keeps its place after its callers are gone, since its work remains. Commands that can't be answered in time
//! are refused while they are still in the queue, where a refusal is safe to retry.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use blockraft_transport::Peer;
use blockraft_types::Sequence;
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::batch::{self, BatchId, Call};
use crate::block_hooks::OriginalCommand;
use crate::error::{Error, ErrorKind, removed, unavailable};
use crate::pacing::{ApplyCost, Pacing};

pub(crate) struct Writes<R> {
    pub(crate) own: Peer,
    commands: Mutex<Commands<R>>,
    arrived: Notify,
    room: Notify,
}

struct Commands<R> {
    /// Commands that no log can execute yet.
    queue: VecDeque<Command<R>>,
    queued_bytes: usize,
    /// Batches that may be in a log.
    open: BTreeMap<Sequence, Open<R>>,
    /// The highest number that this process has given out or seen executed.
    newest: Sequence,
    closed: Option<Error>,
    pacing: Pacing,
    /// Whether the leader has refused the last batch for lack of space.
    is_leader_full: bool,
}

struct Open<R> {
    commands: Vec<Command<R>>,
    began: Instant,
    _settled: oneshot::Sender<()>,
}

struct Command<R> {
    call: Call,
    deadline: Instant,
    /// `None` once answered. Dropping the sender reports an unknown outcome.
    caller: Option<oneshot::Sender<Result<Replies<R>, Error>>>,
}

/// The replies to all commands of a call but the last, and the last reply. A single command needs no list.
pub(crate) type Replies<R> = (Vec<R>, R);

/// A batch on its way to the leader.
pub(crate) struct Outgoing {
    pub(crate) sequence: Sequence,
    pub(crate) body: Bytes,
    pub(crate) commands: usize,
    /// How long the replies may take at the present load.
    pub(crate) time_needed: Duration,
    /// Resolves when the batch has given up its place.
    pub(crate) settled: oneshot::Receiver<()>,
}

impl<R> Writes<R> {
    pub(crate) fn new(own: Peer, request_timeout: Duration) -> Self {
        let commands = Commands {
            queue: VecDeque::new(),
            queued_bytes: 0,
            open: BTreeMap::new(),
            newest: Sequence(0),
            closed: None,
            pacing: Pacing::new(request_timeout),
            is_leader_full: false,
        };
        Self { own, commands: Mutex::new(commands), arrived: Notify::new(), room: Notify::new() }
    }

    /// Queues a command once there is room, and waits for its reply.
    pub(crate) async fn write(&self, call: Call, deadline: Instant) -> Result<Replies<R>, Error> {
        let (caller, reply) = oneshot::channel();
        let mut command = Command { call, deadline, caller: Some(caller) };
        while let Some(back) = self.push(command)? {
            command = back;
            timeout_at(deadline, self.room.notified()).await.map_err(|_| self.commands.lock().too_late())?;
        }
        reply.await.unwrap_or_else(|_| Err(ErrorKind::Unknown.saying(UNKNOWN)))
    }

    /// Returns the command if the queue is full.
    fn push(&self, command: Command<R>) -> Result<Option<Command<R>>, Error> {
        let mut commands = self.commands.lock();
        if let Some(error) = &commands.closed {
            return Err(error.clone());
        }
        if !commands.pacing.has_time_behind(commands.queued_bytes) {
            return Err(overloaded());
        }
        if QUEUED_BYTES_MAX <= commands.queued_bytes {
            return Ok(Some(command));
        }
        let was_empty = commands.queue.is_empty();
        commands.queued_bytes += command.size();
        commands.queue.push_back(command);
        drop(commands);
        if was_empty {
            self.arrived.notify_one();
        }
        Ok(None)
    }

    /// Waits until the queue has a command.
    pub(crate) async fn any_queued(&self) {
        while self.commands.lock().queue.is_empty() {
            self.arrived.notified().await;
        }
    }

    /// Makes a batch of the oldest commands, if any still have callers and enough time.
    pub(crate) fn begin(&self, now: Instant) -> Option<Outgoing> {
        let all = &mut *self.commands.lock();
        let (mut commands, mut count, mut size) = (Vec::with_capacity(all.queue.len().min(1024)), 0, 0);
        let time_needed = all.pacing.time_needed();
        while let Some(mut command) =
            all.queue.pop_front_if(|next| count == 0 || all.pacing.fits(count + next.count(), size + next.size()))
        {
            all.queued_bytes -= command.size();
            if command.deadline <= now + time_needed {
                command.answer(Err(all.too_late()));
            }
            if command.is_awaited() {
                (count, size) = (count + command.count(), size + command.size());
                commands.push(command);
            }
        }
        if !all.queue.is_empty() {
            self.arrived.notify_one();
            self.room.notify_waiters();
        }
        commands.first()?;
        let sequence = all.newest.plus(1);
        let id = BatchId { node: self.own.node, boot: self.own.boot, sequence };
        let body = batch::encode(id, commands.iter().flat_map(|command| command.call.commands()));
        let (sender, settled) = oneshot::channel();
        let outgoing = Outgoing { sequence, body, commands: commands.len(), time_needed, settled };
        all.newest = sequence;
        all.open.insert(sequence, Open { commands, began: now, _settled: sender });
        Some(outgoing)
    }

    /// Returns the commands of a batch to the queue. No log may ever execute the batch.
    pub(crate) fn withdraw(&self, sequence: Sequence) {
        let mut commands = self.commands.lock();
        for command in commands.open.remove(&sequence).into_iter().flat_map(|open| open.commands).rev() {
            commands.queued_bytes += command.size();
            commands.queue.push_front(command);
        }
        self.arrived.notify_one();
    }

    /// As [`withdraw`](Self::withdraw), after a leader's refusal.
    pub(crate) fn refused(&self, sequence: Sequence, is_leader_full: bool) {
        self.commands.lock().is_leader_full = is_leader_full;
        self.withdraw(sequence);
    }

    pub(crate) fn is_awaited(&self, sequence: Sequence) -> bool {
        self.commands.lock().open.get(&sequence).is_some_and(Open::is_awaited)
    }

    /// Frees the place of a batch whose fate this member won't learn.
    pub(crate) fn forget(&self, sequence: Sequence) {
        self.commands.lock().open.remove(&sequence);
    }

    /// Passes the originals of a batch that is about to be executed to `take`, with their places in the batch.
    pub(crate) fn take_originals(&self, batch: BatchId, mut take: impl FnMut(usize, OriginalCommand)) {
        let (mut all, mut first) = (self.commands.lock(), 0);
        let open = all.open.get_mut(&batch.sequence).filter(|_| batch.boot == self.own.boot);
        for command in open.into_iter().flat_map(|open| &mut open.commands) {
            command.call.originals.drain(..).for_each(|(place, original)| take(first + place, original));
            first += command.count();
        }
    }

    /// Takes the replies to an executed batch of this member, which an earlier process may have sent.
    pub(crate) fn executed(&self, batch: BatchId, replies: Vec<R>, cost: ApplyCost, now: Instant) {
        let mut commands = self.commands.lock();
        commands.newest = commands.newest.max(batch.sequence);
        let open = if batch.boot == self.own.boot { commands.open.remove(&batch.sequence) } else { None };
        if let Some(open) = &open {
            commands.is_leader_full = false;
            commands.pacing.applied(cost, (open.commands.len() == 1).then_some(replies.len()));
            let size = open.commands.iter().map(Command::size).sum();
            commands.pacing.answered(now.saturating_duration_since(open.began), replies.len(), size);
        }
        let overtaken: Vec<Sequence> = commands.open.range(..=batch.sequence).map(|(sequence, _)| *sequence).collect();
        drop(commands);
        overtaken.into_iter().rev().for_each(|sequence| self.withdraw(sequence));
        let mut replies = replies.into_iter();
        for mut command in open.into_iter().flat_map(|open| open.commands) {
            let earlier = replies.by_ref().take(command.call.splits.len()).collect();
            if let Some(last) = replies.next() {
                command.answer(Ok((earlier, last)));
            }
        }
    }

    /// A snapshot has replaced the state, and doesn't tell which of the batches up to `executed` it contains.
    pub(crate) fn skipped(&self, executed: Sequence) {
        let mut commands = self.commands.lock();
        commands.newest = commands.newest.max(executed);
        commands.open.retain(|sequence, _| executed < *sequence);
    }

    /// Answers the callers whose time is over.
    pub(crate) fn expire(&self, now: Instant) {
        let mut commands = self.commands.lock();
        let is_late = |command: &&mut Command<R>| command.deadline <= now;
        if commands.queue.iter_mut().any(|command| is_late(&command)) {
            let error = commands.too_late();
            commands.queue.iter_mut().filter(is_late).for_each(|command| command.answer(Err(error.clone())));
        }
        commands.queue.retain(Command::is_awaited);
        commands.queued_bytes = commands.queue.iter().map(Command::size).sum();
        let sent = commands.open.values_mut().flat_map(|open| &mut open.commands);
        sent.filter(is_late).for_each(|command| command.caller = None);
        self.room.notify_waiters();
    }

    /// Answers the callers of queued and of future commands.
    pub(crate) fn refuse(&self, error: &Error) {
        let mut commands = self.commands.lock();
        commands.closed = Some(error.clone());
        commands.queue.drain(..).for_each(|mut command| command.answer(Err(error.clone())));
        self.room.notify_waiters();
    }

    pub(crate) fn has_awaited_batch(&self) -> bool {
        self.commands.lock().open.values().any(Open::is_awaited)
    }

    /// This member has applied its own removal, after which none of its batches is executed.
    pub(crate) fn removed(&self) {
        self.refuse(&removed());
        let open = core::mem::take(&mut self.commands.lock().open);
        open.into_values().flat_map(|open| open.commands).for_each(|mut command| command.answer(Err(removed())));
    }

    /// Answers all present and future callers.
    pub(crate) fn close(&self, error: &Error) {
        self.refuse(error);
        self.commands.lock().open.clear();
    }
}

impl<R> Commands<R> {
    /// The error of a command that has run out of time in the queue.
    fn too_late(&self) -> Error {
        if self.is_leader_full {
            ErrorKind::Unavailable.saying(LOG_FULL)
        } else if self.pacing.is_saturated() {
            overloaded()
        } else {
            unavailable()
        }
    }
}

impl<R> Open<R> {
    fn is_awaited(&self) -> bool {
        self.commands.iter().any(Command::is_awaited)
    }
}

impl<R> Command<R> {
    /// The number of the application's commands in the call.
    const fn count(&self) -> usize {
        self.call.splits.len() + 1
    }

    /// About the memory that the command takes.
    const fn size(&self) -> usize {
        self.call.size() + 128
    }

    fn is_awaited(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| !caller.is_closed())
    }

    fn answer(&mut self, result: Result<Replies<R>, Error>) {
        if let Some(caller) = self.caller.take() {
            let _caller_is_gone = caller.send(result);
        }
    }
}

fn overloaded() -> Error {
    ErrorKind::Unavailable.saying(
        "the group is overloaded, and can't apply the command within the request timeout: the command had no effect, \
         so repeat it later",
    )
}

/// Further callers wait.
const QUEUED_BYTES_MAX: usize = 16 << 20;

const LOG_FULL: &str = "the leader accepts no commands, because its log or that of a voter that it needs is full: look \
    for the warning `log_full`, and fix a slow `apply` or failing snapshots, free disk space, or raise `max_log_bytes`";

const UNKNOWN: &str = "the command was sent, but this member stopped or lost touch with the majority before the reply: \
    the command may have taken effect or may still do so, and a repetition would be a second command";
