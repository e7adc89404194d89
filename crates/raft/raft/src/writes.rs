//! The write queue, which tracks the commands of this member's callers from their arrival to their replies.
//!
//! The member learns the outcome of its batches from its own state machine. A batch that was overtaken by one with a
//! higher sequence number is never executed, so its commands return to the queue.
//!
//! Commands also return to the queue if a batch from before a restart, recognised by its boot nonce, has used their
//! batch's number. If a received snapshot covers the number, the outcome is `Unknown`, because snapshots contain no
//! replies. Replies are computed locally, so they need no encoding or size limit, but a caller on a follower waits
//! until that follower has applied the entry.
//!
//! A batch still counts as in flight after its callers are gone, since it must still be applied. Commands that can't
//! get a reply in time are refused while they are still in the queue, where a refusal is safe to retry.

use core::time::Duration;
use std::collections::{BTreeMap, VecDeque};

use blockraft_transport::Peer;
use blockraft_types::{LogIndex, NodeId, SessionSequenceNumber};
use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::admission::backlog::{BacklogReport, BacklogSample};
use crate::admission::cost::ApplySample;
use crate::admission::kinds::{CommandKindCosts, CommandKindCounts};
use crate::admission::{BATCH_BYTES_MAX, PendingCommands, WriteAdmissionControl, WriteAdmissionWindow};
use crate::batch::{self, BatchHeader, BatchId, EncodedCallCommands};
use crate::error::{Error, ErrorKind, removed, unavailable};
use crate::external::command::OriginalCommand;

pub(crate) struct WriteQueue<R> {
    pub(crate) own: Peer,
    commands: Mutex<WriteQueueState<R>>,
    /// Notified when a command arrives, or admission control may allow another batch.
    arrived: Notify,
    capacity_freed: Notify,
}

struct WriteQueueState<R> {
    /// The calls that are waiting for a batch. They aren't in any log, so they can still be refused safely.
    queue: VecDeque<QueuedCommand<R>>,
    queued: WriteQueueLoad,
    /// A temporary limit on the queued commands, above which new calls are refused at once. Set when overload has made
    /// a command wait too long, and cleared when the queue is empty.
    queued_max: Option<usize>,
    /// Whether commands remained in the queue because the last batch was full, or because admission control held them
    /// back.
    is_saturated: bool,
    /// The batches in flight, by sequence number: they have been sent, and may be in a log.
    open: BTreeMap<SessionSequenceNumber, OpenBatch<R>>,
    /// The highest batch sequence number that this process has assigned or seen executed.
    newest: SessionSequenceNumber,
    closed: Option<Error>,
    admission: WriteAdmissionControl,
    kind_costs: CommandKindCosts,
    /// Whether the leader has refused the last batch for lack of space.
    is_leader_full: bool,
    /// Set from the leader's refusal for lack of space until [`WriteQueue::resume`]. No new batch is started meanwhile.
    is_backing_off: bool,
}

#[derive(Clone, Copy, Default)]
struct WriteQueueLoad {
    /// The number of application commands. One call may have several.
    commands: usize,
    bytes: usize,
}

struct OpenBatch<R> {
    commands: Vec<QueuedCommand<R>>,
    write_load: WriteQueueLoad,
    kinds: CommandKindCounts,
    began: Instant,
    _settled: oneshot::Sender<()>,
}

struct QueuedCommand<R> {
    call: EncodedCallCommands,
    deadline: Instant,
    /// The number of commands that were ahead of this call in the queue when it arrived.
    behind: usize,
    /// The channel for the caller's result; `None` once that is sent. Dropping the sender reports an unknown outcome.
    caller: Option<oneshot::Sender<Result<CallReplies<R>, Error>>>,
}

/// The replies to one call: a list of all but the last, and the last. This split avoids an allocation for a single
/// command.
pub(crate) type CallReplies<R> = (Vec<R>, R);

/// A batch on its way to the leader.
pub(crate) struct OutgoingBatch {
    pub(crate) sequence: SessionSequenceNumber,
    pub(crate) body: Bytes,
    pub(crate) commands: usize,
    /// The estimated time until the batch's replies are ready, at the current load.
    pub(crate) time_needed: Duration,
    /// Resolves when the batch is no longer in flight.
    pub(crate) settled: oneshot::Receiver<()>,
}

impl<R> WriteQueue<R> {
    pub(crate) fn new(own: Peer, request_timeout: Duration) -> Self {
        let commands = WriteQueueState {
            queue: VecDeque::new(),
            queued: WriteQueueLoad::default(),
            queued_max: None,
            is_saturated: false,
            open: BTreeMap::new(),
            newest: SessionSequenceNumber(0),
            closed: None,
            admission: WriteAdmissionControl::new(request_timeout),
            kind_costs: CommandKindCosts::new(request_timeout),
            is_leader_full: false,
            is_backing_off: false,
        };
        Self { own, commands: Mutex::new(commands), arrived: Notify::new(), capacity_freed: Notify::new() }
    }

    /// Queues a command now, or once the queue has capacity, and returns a future for its reply.
    pub(crate) fn write(
        &self,
        call: EncodedCallCommands,
        deadline: Instant,
    ) -> impl Future<Output = Result<CallReplies<R>, Error>> {
        let (caller, reply) = oneshot::channel();
        let pushed = self.push(QueuedCommand { call, deadline, behind: 0, caller: Some(caller) });
        // The rare wait for capacity is boxed, so that its timer doesn't enlarge the future of every write.
        let pushed = pushed.map(|back| back.map(|command| Box::pin(self.push_later(command))));
        async move {
            let waiting = pushed?;
            if let Some(waiting) = waiting {
                waiting.await?;
            }
            reply.await.unwrap_or_else(|_| Err(ErrorKind::Unknown.saying(UNKNOWN)))
        }
    }

    /// Waits until the full queue has capacity, and adds `command` to it.
    async fn push_later(&self, command: QueuedCommand<R>) -> Result<(), Error> {
        let deadline = command.deadline;
        let mut waiting = Some(command);
        while let Some(command) = waiting {
            timeout_at(deadline, self.capacity_freed.notified())
                .await
                .map_err(|_| self.commands.lock().too_late(deadline))?;
            waiting = self.push(command)?;
        }
        Ok(())
    }

    /// Adds `command` to the queue, or gives it back to the caller if the queue is full.
    fn push(&self, mut command: QueuedCommand<R>) -> Result<Option<QueuedCommand<R>>, Error> {
        let mut commands = self.commands.lock();
        if let Some(error) = &commands.closed {
            return Err(error.clone());
        }
        if commands.is_queue_too_long() {
            return Err(commands.overloaded());
        }
        if commands.queued.bytes >= QUEUED_BYTES_MAX {
            return Ok(Some(command));
        }
        let was_empty = commands.queue.is_empty();
        command.behind = commands.queued.commands;
        commands.queued.add(&command);
        commands.queue.push_back(command);
        drop(commands);
        if was_empty {
            self.arrived.notify_one();
        }
        Ok(None)
    }

    /// Waits until admission control allows the first queued command to be sent.
    pub(crate) async fn any_admitted(&self) {
        while !self.commands.lock().admits_next() {
            self.arrived.notified().await;
        }
    }

    /// Builds the next batch from the oldest queued commands that admission control allows, skipping those that are
    /// cancelled or can't finish before their deadline. Returns `None` if there are none.
    pub(crate) fn begin(&self, now: Instant, horizon: Option<LogIndex>) -> Option<OutgoingBatch> {
        let all = &mut *self.commands.lock();
        let window = all.window(now);
        let time_needed = all.admission.time_needed(&window, now);
        let mut commands = Vec::with_capacity(all.queue.len().min(window.batch).min(BATCH_BYTES_MAX / CALL_BYTES));
        let mut write_load = WriteQueueLoad::default();
        let mut kinds = CommandKindCounts::default();
        loop {
            all.refuse_late(&window, time_needed, now);
            if !all.admits_kinds_of_next(&kinds, now) {
                break;
            }
            let fits = |next: &mut QueuedCommand<R>| match commands.len() {
                0 => window.admits(next.count()),
                calls => {
                    window.takes(calls, write_load.commands, next.count())
                        && write_load.bytes + next.size() <= BATCH_BYTES_MAX
                }
            };
            let Some(command) = all.queue.pop_front_if(fits) else { break };
            all.queued.remove(&command);
            write_load.add(&command);
            kinds.add(command.call.kinds());
            commands.push(command);
        }
        all.is_saturated = !all.queue.is_empty();
        if !all.queue.is_empty() {
            self.arrived.notify_one();
            self.capacity_freed.notify_waiters();
        }
        commands.first()?;
        all.admission.began(&window, write_load.commands, now);
        let sequence = all.newest.plus(1);
        let header = BatchHeader { id: BatchId { node: self.own.node, boot: self.own.boot, sequence }, horizon };
        let shared = if let [only] = commands.as_mut_slice() { only.call.share_as_batch(header) } else { None };
        let body = shared
            .unwrap_or_else(|| batch::encode(header, commands.iter().flat_map(|command| command.call.commands())));
        let (sender, settled) = oneshot::channel();
        let outgoing = OutgoingBatch { sequence, body, commands: commands.len(), time_needed, settled };
        all.newest = sequence;
        all.open.insert(sequence, OpenBatch { commands, write_load, kinds, began: now, _settled: sender });
        Some(outgoing)
    }

    /// Refuses the queued calls that add blocks. A store may have become full while they waited.
    pub(crate) fn refuse_puts(&self, error: &Error) {
        let all = &mut *self.commands.lock();
        all.queue.retain_mut(|command| {
            if command.call.adds_blocks {
                all.queued.remove(command);
                command.respond(Err(error.clone()));
            }
            !command.call.adds_blocks
        });
        self.capacity_freed.notify_waiters();
    }

    /// Returns the commands of a batch to the queue. It must be certain that the batch will never be executed.
    pub(crate) fn withdraw(&self, sequence: SessionSequenceNumber) {
        let mut commands = self.commands.lock();
        for command in commands.open.remove(&sequence).into_iter().flat_map(|open| open.commands).rev() {
            commands.queued.add(&command);
            commands.queue.push_front(command);
        }
        self.arrived.notify_one();
    }

    /// As [`withdraw`](Self::withdraw), for a batch that the leader has refused. If `is_leader_full`, also pauses new
    /// batches until `resume`.
    pub(crate) fn refused(&self, sequence: SessionSequenceNumber, is_leader_full: bool) {
        let mut commands = self.commands.lock();
        commands.is_leader_full = is_leader_full;
        commands.is_backing_off = is_leader_full;
        drop(commands);
        self.withdraw(sequence);
    }

    /// Allows new batches again, after the leader has refused one for lack of space.
    pub(crate) fn resume(&self) {
        self.commands.lock().is_backing_off = false;
    }

    pub(crate) fn is_awaited(&self, sequence: SessionSequenceNumber) -> bool {
        self.commands.lock().open.get(&sequence).is_some_and(OpenBatch::is_awaited)
    }

    /// Stops tracking a batch whose outcome this member won't learn.
    pub(crate) fn forget(&self, sequence: SessionSequenceNumber) {
        self.commands.lock().open.remove(&sequence);
    }

    /// Passes the unencoded copies of the commands in `batch`, which is about to be executed, to `take`, with their
    /// positions in the batch.
    pub(crate) fn take_originals(&self, batch: BatchId, mut take: impl FnMut(usize, OriginalCommand)) {
        let mut all = self.commands.lock();
        let mut first = 0;
        let open = all.open.get_mut(&batch.sequence).filter(|_| batch.boot == self.own.boot);
        for command in open.into_iter().flat_map(|open| &mut open.commands) {
            for (index, original) in command.call.take_originals() {
                take(first + index, original);
            }
            first += command.count();
        }
    }

    /// Delivers the replies of one of this member's batches to its callers, and requeues the batches that it has
    /// overtaken. A batch from before a restart has no callers.
    pub(crate) fn executed(&self, batch: BatchId, replies: Vec<R>, now: Instant) {
        let mut commands = self.commands.lock();
        commands.newest = commands.newest.max(batch.sequence);
        let open = if batch.boot == self.own.boot { commands.open.remove(&batch.sequence) } else { None };
        if let Some(open) = &open {
            commands.is_leader_full = false;
            commands.admission.on_response(open.began, now);
            commands.kind_costs.applied(&open.kinds);
        }
        let overtaken: Vec<SessionSequenceNumber> =
            commands.open.range(..=batch.sequence).map(|(sequence, _)| *sequence).collect();
        drop(commands);
        overtaken.into_iter().rev().for_each(|sequence| self.withdraw(sequence));
        let mut replies = replies.into_iter();
        for mut command in open.into_iter().flat_map(|open| open.commands) {
            let earlier = replies.by_ref().take(command.call.splits().len()).collect();
            if let Some(last) = replies.next() {
                command.respond(Ok((earlier, last)));
            }
        }
    }

    /// Records the duration and size of one apply call, for admission control. Call this before reporting its batches
    /// as [`executed`](Self::executed).
    pub(crate) fn applied(&self, apply: ApplySample, now: Instant) {
        let mut commands = self.commands.lock();
        commands.admission.applied(apply, now);
        commands.kind_costs.worked(apply.time, now);
    }

    /// See [`WriteAdmissionControl::joined_commands_max`].
    pub(crate) fn joined_commands_max(&self) -> usize {
        self.commands.lock().admission.joined_commands_max(Instant::now())
    }

    /// See [`WriteAdmissionControl::sample`].
    pub(crate) fn sample(&self, progress: BacklogSample<'_>) -> Option<BacklogReport> {
        let report = self.commands.lock().admission.sample(progress, Instant::now());
        self.arrived.notify_one();
        report
    }

    pub(crate) fn take_report(&self, from: NodeId, report: BacklogReport) {
        self.commands.lock().admission.take_report(from, report, Instant::now());
        self.arrived.notify_one();
    }

    /// See [`WriteAdmissionControl::backlog`].
    pub(crate) fn backlog(&self) -> Duration {
        self.commands.lock().admission.backlog()
    }

    /// Called when a snapshot has replaced the state. Batches with sequence numbers up to `executed` end with an
    /// unknown outcome, since the snapshot doesn't show which of them were executed.
    pub(crate) fn skipped(&self, executed: SessionSequenceNumber) {
        let mut commands = self.commands.lock();
        commands.newest = commands.newest.max(executed);
        commands.open.retain(|sequence, _| executed < *sequence);
    }

    /// Fails the calls whose deadline has passed.
    pub(crate) fn expire(&self, now: Instant) {
        let mut commands = self.commands.lock();
        let is_late = |command: &&mut QueuedCommand<R>| now >= command.deadline;
        if commands.queue.iter_mut().any(|command| is_late(&command)) {
            let error = commands.too_late(now);
            commands.queue.iter_mut().filter(is_late).for_each(|command| command.respond(Err(error.clone())));
        }
        commands.queue.retain(QueuedCommand::is_awaited);
        let mut queued = WriteQueueLoad::default();
        commands.queue.iter().for_each(|command| queued.add(command));
        commands.queued = queued;
        let sent = commands.open.values_mut().flat_map(|open| &mut open.commands);
        let is_given_up = |command: &&mut QueuedCommand<R>| command.deadline + command.call.extra_wait() <= now;
        sent.filter(is_given_up).for_each(|command| command.caller = None);
        self.capacity_freed.notify_waiters();
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.commands.lock().closed.is_some()
    }

    /// Fails all queued and future commands with `error`.
    pub(crate) fn refuse(&self, error: &Error) {
        let mut commands = self.commands.lock();
        commands.closed = Some(error.clone());
        commands.queue.drain(..).for_each(|mut command| command.respond(Err(error.clone())));
        self.capacity_freed.notify_waiters();
    }

    pub(crate) fn has_awaited_batch(&self) -> bool {
        self.commands.lock().open.values().any(OpenBatch::is_awaited)
    }

    /// Fails all queued, in-flight and future commands once this member has applied its own removal, after which none
    /// of its batches is executed.
    pub(crate) fn removed(&self) {
        self.refuse(&removed());
        let open = core::mem::take(&mut self.commands.lock().open);
        open.into_values().flat_map(|open| open.commands).for_each(|mut command| command.respond(Err(removed())));
    }

    /// Responds with an error to all current and future callers.
    pub(crate) fn close(&self, error: &Error) {
        self.refuse(error);
        self.commands.lock().open.clear();
    }
}

impl<R> WriteQueueState<R> {
    fn window(&self, now: Instant) -> WriteAdmissionWindow {
        let sent = self.open.values().map(|open| open.write_load.commands).sum();
        let bytes = self.open.values().map(|open| open.write_load.bytes).sum();
        self.admission
            .window(PendingCommands { batches: self.open.len(), sent, bytes, queued: self.queued.commands }, now)
    }

    fn admits_next(&mut self) -> bool {
        let Some(next) = self.queue.front().filter(|_| !self.is_backing_off) else { return false };
        let now = Instant::now();
        let admits =
            self.window(now).admits(next.count()) && self.admits_kinds_of_next(&CommandKindCounts::default(), now);
        self.is_saturated |= !admits;
        admits
    }

    /// Whether the cost limits per command kind allow the first queued call to be sent, in addition to the batches in
    /// flight and the commands already in the new `batch`.
    fn admits_kinds_of_next(&self, batch: &CommandKindCounts, now: Instant) -> bool {
        let Some(next) = self.queue.front() else { return false };
        let time = self.kind_costs.time_allowed(next.deadline.saturating_duration_since(now), self.admission.members());
        let admits = |kind| {
            let under_way = batch.of(kind) + self.open.values().map(|open| open.kinds.of(kind)).sum::<usize>();
            self.kind_costs.admits(kind, under_way, next.count(), time)
        };
        // Skip the admission check for a call whose caller has stopped waiting.
        !next.is_awaited() || next.call.kinds().all(admits)
    }

    fn is_queue_too_long(&mut self) -> bool {
        if self.queued_max.is_some_and(|queued_max| self.queued.commands > queued_max) {
            // First refuse the queued commands that can no longer meet their deadline, so that they don't take the
            // queue capacity from a new command that can.
            let now = Instant::now();
            let window = self.window(now);
            self.refuse_late(&window, self.admission.time_needed(&window, now), now);
        }
        self.queued_max.take_if(|_| self.queue.is_empty());
        self.queued_max.is_some_and(|queued_max| self.queued.commands > queued_max)
    }

    /// Fails or drops the calls at the front of the queue, until the first one still has a waiting caller and more than
    /// `time_needed` before its deadline.
    fn refuse_late(&mut self, window: &WriteAdmissionWindow, time_needed: Duration, now: Instant) {
        while let Some(mut late) =
            self.queue.pop_front_if(|next| now + time_needed >= next.deadline || !next.is_awaited())
        {
            self.queued.remove(&late);
            if late.is_awaited() {
                late.respond(Err(self.too_late(now)));
                if self.is_overloaded(now) {
                    // Limit the queue to half the length that it had when the late command arrived, which leaves a
                    // margin. But allow at least two batches' worth, so that the next batch is full even if some
                    // commands are late.
                    let queued_max = self.queued_max.unwrap_or(usize::MAX).min(late.behind / 2);
                    self.queued_max = Some(queued_max.max(2 * window.batch));
                }
            }
        }
    }

    /// Whether commands are delayed by the load of other commands, rather than by a missing leader or majority.
    fn is_overloaded(&self, now: Instant) -> bool {
        !self.is_leader_full && (self.admission.is_backlogged() || self.is_saturated && self.admission.is_moving(now))
    }

    /// The error of a command that has run out of time in the queue.
    fn too_late(&self, now: Instant) -> Error {
        if self.is_leader_full {
            ErrorKind::Unavailable.saying(LOG_FULL)
        } else if self.is_overloaded(now) {
            self.overloaded()
        } else {
            unavailable()
        }
    }

    fn overloaded(&self) -> Error {
        let backlog = self.admission.backlog();
        let latency = self.admission.latency(Instant::now());
        let cause = if backlog < latency / 4 {
            let latency = latency.as_millis();
            format!(
                "recent commands took {latency} ms, although `apply` keeps up now: check for a slow disk or network"
            )
        } else {
            format!("the backlog of `apply` is {} ms", backlog.as_millis())
        };
        ErrorKind::Unavailable.saying(format_args!(
            "the group is overloaded, and can't apply the command within the request timeout ({cause}; {} more commands \
             wait at this member): the command had no effect, so repeat it later",
            self.queued.commands
        ))
    }
}

impl WriteQueueLoad {
    fn add<R>(&mut self, command: &QueuedCommand<R>) {
        self.commands += command.count();
        self.bytes += command.size();
    }

    fn remove<R>(&mut self, command: &QueuedCommand<R>) {
        self.commands -= command.count();
        self.bytes -= command.size();
    }
}

impl<R> OpenBatch<R> {
    fn is_awaited(&self) -> bool {
        self.commands.iter().any(QueuedCommand::is_awaited)
    }
}

impl<R> QueuedCommand<R> {
    /// The number of the application's commands in the call.
    fn count(&self) -> usize {
        self.call.splits().len() + 1
    }

    /// The approximate memory, in bytes, that this queued call takes.
    fn size(&self) -> usize {
        self.call.size() + CALL_BYTES
    }

    fn is_awaited(&self) -> bool {
        self.caller.as_ref().is_some_and(|caller| !caller.is_closed())
    }

    fn respond(&mut self, result: Result<CallReplies<R>, Error>) {
        if let Some(caller) = self.caller.take() {
            let _caller_is_gone = caller.send(result);
        }
    }
}

/// The approximate memory that a queued call takes in addition to its commands.
const CALL_BYTES: usize = 128;

/// The maximum total size of the queued commands. Further callers wait for space.
const QUEUED_BYTES_MAX: usize = 16 << 20;

const LOG_FULL: &str = "the leader accepts no commands, because its log or that of a voter that it needs is full: look \
    for the warning `log_full`, and fix a slow `apply` or failing snapshots, free disk space, or raise `max_log_bytes`";

const UNKNOWN: &str = "the command was sent, but this member stopped, lost touch with the majority, or was too far \
    behind in `apply` to reply in time: the command may have taken effect or may still do so, and a repetition would be a second command";
