//! Applies committed entries and responds to their callers, on a dedicated thread or on the driver loop's thread.

use core::cell::RefCell;
use core::fmt;
use core::ops::ControlFlow;
use std::collections::VecDeque;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Builder, JoinHandle};
use std::time::Instant;

use blockraft_log::{Anchor, LogReader, ReadError};
use blockraft_types::{Entry, Position};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tracing::error;

use crate::effect::ApplyRange;
use crate::handle::{ApplyProgress, SharedDriverState};
use crate::inbox::InboxItem;
use crate::proposals::ProposalResponder;
use crate::state_machine::{FlushError, StateMachine};
use crate::stop::StopReason;

/// The loop's handle to the state machine.
pub(crate) enum ApplyThread {
    /// The state machine runs on its own thread, `apply`.
    Own {
        jobs: Sender<StateMachineJob>,
        thread: JoinHandle<()>,
        /// Where the idle thread leaves the state machine, so that the driver loop can apply quick entries itself;
        /// `None` if only the thread applies entries.
        idle: Option<Arc<Mutex<IdleApplierSlot>>>,
    },
    /// The driver's loop applies the entries itself; `None` once the state machine has stopped.
    InLoop(RefCell<Option<Box<dyn ApplyWorker>>>),
    /// For simulations in virtual time: the future `ApplyQueue::run` applies the entries.
    Polled(Arc<ApplyQueue>),
}

/// A state machine and its queue of pending jobs, which [`run`](Self::run) executes.
#[derive(Default)]
pub struct ApplyQueue {
    /// The worker that runs the state machine; `None` once the state machine has stopped or failed.
    applier: Mutex<Option<Box<dyn ApplyWorker>>>,
    jobs: Mutex<VecDeque<StateMachineJob>>,
    changed: Notify,
}

impl fmt::Debug for ApplyQueue {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ApplyQueue").finish_non_exhaustive()
    }
}

impl ApplyQueue {
    /// Moves the state machine out of an `ApplyThread::InLoop` into this queue. Returns any other variant unchanged.
    pub(crate) fn take_over(self: &Arc<Self>, apply: ApplyThread) -> ApplyThread {
        let ApplyThread::InLoop(applier) = apply else { return apply };
        *self.applier.lock() = applier.into_inner();
        ApplyThread::Polled(Arc::clone(self))
    }

    /// Runs the queued jobs, awaiting `ready` before each, and resolves when the state machine stops. Poll this future
    /// only after the driver has started.
    pub async fn run<R: Future>(self: Arc<Self>, mut ready: impl FnMut(ApplyJob<'_>) -> R) {
        while self.applier.lock().as_deref().map(|applier| join_front(applier, &mut self.jobs.lock())).is_some() {
            let Some(ready) = self.jobs.lock().front().map(|job| ready(job.kind())) else {
                self.changed.notified().await;
                continue;
            };
            ready.await;
            self.carry_out_next();
        }
    }

    /// Queues `job`. A stop job is executed at once instead, because the driver loop can't wait for `run` to be polled.
    fn push(&self, job: StateMachineJob) {
        let is_end = matches!(job, StateMachineJob::End(_));
        if matches!(job, StateMachineJob::End(ApplyThreadExit::Abrupt)) {
            self.jobs.lock().clear();
        }
        self.jobs.lock().push_back(job);
        while is_end && self.carry_out_next() {}
        self.changed.notify_one();
    }

    fn carry_out_next(&self) -> bool {
        let Some(job) = self.jobs.lock().pop_front() else { return false };
        self.applier.lock().take_if(|applier| applier.carry_out(job).is_break());
        true
    }
}

/// Runs the state machine's jobs until it stops or fails.
pub(crate) trait ApplyWorker: Send {
    fn carry_out(&mut self, job: StateMachineJob) -> ControlFlow<()>;

    fn is_quick(&self, job: &StateMachineJob) -> bool;

    /// See [`StateMachine::ranges_to_join`].
    fn ranges_to_join(&self, waiting: &mut dyn Iterator<Item = &[Entry]>) -> usize;
}

/// Holds the state machine while the apply thread is idle, so that the driver loop can use it.
pub(crate) struct IdleApplierSlot {
    /// The worker that runs the state machine; `None` while the apply thread is using it, and once the state machine
    /// has stopped or failed.
    applier: Option<Box<dyn ApplyWorker>>,
    /// The number of unfinished jobs sent to the apply thread. The loop applies entries itself only while this is zero,
    /// to keep them in order.
    jobs: usize,
}

/// How an apply thread exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ApplyThreadExit {
    /// The thread applies the queued entries and flushes the state machine before it exits.
    Graceful,
    /// Queued entries are discarded, and applied after the next start.
    Abrupt,
}

/// A job of the state machine.
pub(crate) enum StateMachineJob {
    Apply(ApplyRange),
    Install(Anchor),
    Flush,
    End(ApplyThreadExit),
}

/// The next job of a simulated state machine.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum ApplyJob<'a> {
    /// Apply these entries to the state machine.
    Apply(&'a ApplyRange),
    /// Install a snapshot in the state machine.
    Install,
    /// Flush the state machine to disk.
    Flush,
}

impl StateMachineJob {
    const fn kind(&self) -> ApplyJob<'_> {
        match self {
            Self::Apply(range) => ApplyJob::Apply(range),
            Self::Install(_) => ApplyJob::Install,
            Self::Flush | Self::End(_) => ApplyJob::Flush,
        }
    }

    /// The entries to apply, if they are in memory.
    fn entries(&self) -> Option<&[Entry]> {
        if let Self::Apply(range) = self { range.entries.as_deref() } else { None }
    }
}

impl ApplyThread {
    pub(crate) fn start<SM: StateMachine, E: Send + 'static>(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<SharedDriverState<SM::Output, E>>,
    ) -> io::Result<Self> {
        let mut applier = EntryApplier::new(machine, reader, shared, FlushMode::InBackground);
        let (jobs, waiting) = mpsc::channel();
        let run = move || while next_jobs(&waiting).is_some_and(|jobs| carry_out_all(&mut applier, jobs)) {};
        Ok(Self::Own { jobs, thread: Builder::new().name("apply".into()).spawn(run)?, idle: None })
    }

    /// As [`start`](Self::start), but while the apply thread is idle, the caller's thread applies the entries that
    /// `StateMachine::is_quick` accepts.
    pub(crate) fn start_for_slow_jobs<SM: StateMachine, E: Send + 'static>(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<SharedDriverState<SM::Output, E>>,
    ) -> io::Result<Self> {
        let idle = Arc::new(Mutex::new(IdleApplierSlot {
            applier: Some(Box::new(EntryApplier::new(machine, reader, shared, FlushMode::InBackground))),
            jobs: 0,
        }));
        let (jobs, waiting) = mpsc::channel();
        let shared = Arc::clone(&idle);
        let thread = Builder::new().name("apply".into()).spawn(move || run_interleaved(&shared, &waiting))?;
        Ok(Self::Own { jobs, thread, idle: Some(idle) })
    }

    /// Creates a handle that runs the state machine on the caller's thread, without starting an apply thread.
    pub(crate) fn in_loop<SM: StateMachine, E: Send + 'static>(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<SharedDriverState<SM::Output, E>>,
    ) -> Self {
        Self::InLoop(RefCell::new(Some(Box::new(EntryApplier::new(machine, reader, shared, FlushMode::InPlace)))))
    }

    /// Applies `range`, either immediately or by queuing it for the apply thread.
    pub(crate) fn apply(&self, range: ApplyRange) {
        self.send(StateMachineJob::Apply(range));
    }

    pub(crate) fn install(&self, anchor: Anchor) {
        self.send(StateMachineJob::Install(anchor));
    }

    pub(crate) fn flush(&self) {
        self.send(StateMachineJob::Flush);
    }

    fn send(&self, job: StateMachineJob) {
        match self {
            Self::Own { jobs, idle, .. } => {
                if let Some(idle) = idle {
                    let mut idle = idle.lock();
                    if idle.jobs == 0
                        && let Some(mut applier) = idle.applier.take_if(|applier| applier.is_quick(&job))
                    {
                        idle.applier = applier.carry_out(job).is_continue().then_some(applier);
                        return;
                    }
                    idle.jobs += 1;
                }
                // Ignore a send error: if the apply thread has exited, it has already reported the reason to the loop.
                drop(jobs.send(job));
            }
            Self::Polled(queue) => queue.push(job),
            Self::InLoop(applier) => {
                let mut applier = applier.borrow_mut();
                if applier.as_mut().is_some_and(|applier| applier.carry_out(job).is_break()) {
                    *applier = None;
                }
            }
        }
    }

    /// Stops the state machine, and waits until it has stopped.
    pub(crate) fn end(self, ending: ApplyThreadExit) {
        self.send(StateMachineJob::End(ending));
        if let Self::Own { thread, .. } = self {
            // Ignore a panic of the thread: `EntryApplier` has already reported it to the loop when it was dropped.
            let _ = thread.join();
        }
    }
}

/// The main function of the thread `apply` when it shares the state machine with the loop.
fn run_interleaved(idle: &Mutex<IdleApplierSlot>, waiting: &Receiver<StateMachineJob>) {
    loop {
        let jobs = next_jobs(waiting);
        // Take the state machine out of the slot shared with the loop even if no more jobs will come, so that it is
        // dropped on this thread.
        let applier = idle.lock().applier.take();
        let (Some(jobs), Some(mut applier)) = (jobs, applier) else { return };
        let count = jobs.len();
        if !carry_out_all(applier.as_mut(), jobs) {
            return;
        }
        let mut idle = idle.lock();
        idle.applier = Some(applier);
        idle.jobs -= count;
    }
}

/// Waits for a job, and returns all queued jobs. Returns `None` if one of them is an abrupt exit, which skips the jobs
/// queued before it.
fn next_jobs(waiting: &Receiver<StateMachineJob>) -> Option<Vec<StateMachineJob>> {
    let jobs: Vec<StateMachineJob> = core::iter::once(waiting.recv().ok()?).chain(waiting.try_iter()).collect();
    (!jobs.iter().any(|job| matches!(job, StateMachineJob::End(ApplyThreadExit::Abrupt)))).then_some(jobs)
}

/// Runs `jobs`. Returns whether the state machine keeps running.
fn carry_out_all(applier: &mut dyn ApplyWorker, jobs: Vec<StateMachineJob>) -> bool {
    let mut jobs = VecDeque::from(jobs);
    loop {
        join_front(applier, &mut jobs);
        let Some(job) = jobs.pop_front() else { return true };
        if applier.carry_out(job).is_break() {
            return false;
        }
    }
}

/// Merges consecutive apply jobs at the front of `jobs` into one job, as far as `StateMachine::ranges_to_join` allows.
fn join_front(applier: &dyn ApplyWorker, jobs: &mut VecDeque<StateMachineJob>) {
    if jobs.len() < 2 {
        return;
    }
    let mut bytes = 0;
    let mut offered = 0;
    let fits = |entries: &&[Entry]| {
        bytes += entries.iter().map(|entry| entry.body.len() as u64).sum::<u64>();
        bytes <= READ_BYTES
    };
    let wanted = applier.ranges_to_join(
        &mut jobs.iter().map_while(StateMachineJob::entries).take_while(fits).inspect(|_| offered += 1),
    );
    for _ in 1..wanted.min(offered) {
        if let Some(StateMachineJob::Apply(ApplyRange { last, entries: Some(next), .. })) = jobs.remove(1)
            && let Some(StateMachineJob::Apply(front)) = jobs.front_mut()
        {
            front.last = last;
            front.entries.get_or_insert_default().extend(next);
        }
    }
}

struct EntryApplier<SM: StateMachine, E: Send + 'static> {
    machine: SM,
    reader: Arc<dyn LogReader>,
    shared: Arc<SharedDriverState<SM::Output, E>>,
    flushes: FlushMode,
    /// The background flush thread, if one was started. It reports its result directly to the loop, and returns whether
    /// the flush succeeded.
    flushing: Option<JoinHandle<bool>>,
}

/// Which thread flushes the state machine before a log compaction.
#[derive(Clone, Copy, PartialEq, Eq)]
enum FlushMode {
    InPlace,
    /// Flush on the background thread `flush`, if the state machine allows it.
    InBackground,
}

impl<SM: StateMachine, E: Send + 'static> EntryApplier<SM, E> {
    fn new(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<SharedDriverState<SM::Output, E>>,
        flushes: FlushMode,
    ) -> Self {
        Self { machine, reader, shared, flushes, flushing: None }
    }

    fn apply(&mut self, range: ApplyRange) -> Result<(), StopReason> {
        if let Some(entries) = range.entries {
            return self.apply_entries(&entries);
        }
        let mut next = range.first;
        while next <= range.last.index && !self.is_late() {
            let read = self.reader.entries(self.shared.group, next, range.last.index, READ_BYTES);
            let failed = |source| StopReason::ReadFailed { source: Arc::new(source) };
            let entries = read.map_err(failed)?;
            let missing =
                || failed(ReadError::Damaged { group: self.shared.group, index: next, what: "it is missing" });
            let last = entries.last().ok_or_else(missing)?.head.position.index;
            self.apply_entries(&entries)?;
            next = last.next();
        }
        Ok(())
    }

    fn apply_entries(&mut self, entries: &[Entry]) -> Result<(), StopReason> {
        let Some(last) = entries.last().map(|entry| entry.head.position.index) else { return Ok(()) };
        let applied = self.machine.apply(entries);
        let outputs = applied.map_err(|source| StopReason::ApplyFailed { source: Arc::new(source) })?;
        assert_eq!(outputs.len(), entries.len(), "a state machine gives one output for each entry");
        // Publish the applied index, but notify only if there are receivers: a notification takes several locks even
        // without any. A receiver that subscribes later reads the current value first.
        self.shared.applied.send_if_modified(|applied| {
            *applied = ApplyProgress::Running(last);
            self.shared.applied.receiver_count() > 0
        });
        let leader = self.shared.role.borrow().leader;
        let positions = entries.iter().map(|entry| entry.head.position);
        let applied: Vec<(Position, SM::Output)> = positions.zip(outputs).collect();
        let mut settled = self.shared.proposals.lock().resolve(applied, leader);
        ProposalResponder::give_back(settled.iter_mut().map(|(responder, _)| responder));
        for (responder, result) in settled {
            responder.respond(result);
        }
        self.tell(InboxItem::Applied(last));
        Ok(())
    }

    fn install(&mut self, anchor: Anchor) -> Result<(), StopReason> {
        let installed = self.machine.install(anchor);
        installed.map_err(|source| StopReason::InstallFailed { source: Arc::new(source) })?;
        let skipped = self.shared.proposals.lock().skip(anchor.position.index);
        for (responder, error) in skipped {
            responder.respond(Err(error));
        }
        self.shared.applied.send_replace(ApplyProgress::Running(anchor.position.index));
        self.tell(InboxItem::Installed(anchor));
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StopReason> {
        report_flush(&self.shared, self.machine.flush())
    }

    fn begin_flush(&mut self) -> Result<(), StopReason> {
        if self.flushes == FlushMode::InBackground
            && let Some(flush) = self.machine.background_flush()
        {
            let shared = Arc::clone(&self.shared);
            let run = move || {
                let done = catch_unwind(AssertUnwindSafe(|| report_flush(&shared, flush())));
                let done = done.unwrap_or(Err(StopReason::Panicked { thread: "flush" }));
                done.inspect_err(|reason| fail(&shared, reason)).is_ok()
            };
            self.flushing = Builder::new().name("flush".into()).spawn(run).ok();
        }
        if self.flushing.is_some() { Ok(()) } else { self.flush() }
    }

    /// Whether the shutdown deadline for queued jobs has passed. Once true, it stays true, so no job runs after an
    /// earlier one was skipped.
    fn is_late(&self) -> bool {
        self.shared.apply_deadline.get().is_some_and(|deadline| Instant::now() >= *deadline)
    }

    /// Waits for a background flush. Returns whether the state machine keeps running.
    fn join_flush(&mut self) -> bool {
        self.flushing.take().is_none_or(|thread| thread.join().unwrap_or(false))
    }

    /// Sends `item` to the driver loop. Does nothing if the loop has exited.
    fn tell(&self, item: InboxItem<SM::Output, E>) {
        let _ = self.shared.inbox.push(item);
    }
}

impl<SM: StateMachine, E: Send + 'static> ApplyWorker for EntryApplier<SM, E> {
    fn carry_out(&mut self, job: StateMachineJob) -> ControlFlow<()> {
        if !matches!(job, StateMachineJob::Apply(_)) && !self.join_flush() {
            return ControlFlow::Break(());
        }
        let done = match job {
            StateMachineJob::Apply(_) | StateMachineJob::Install(_) | StateMachineJob::Flush if self.is_late() => {
                Ok(())
            }
            StateMachineJob::Apply(range) => self.apply(range),
            StateMachineJob::Install(anchor) => self.install(anchor),
            StateMachineJob::Flush => self.begin_flush(),
            StateMachineJob::End(ApplyThreadExit::Abrupt) => return ControlFlow::Break(()),
            StateMachineJob::End(ApplyThreadExit::Graceful) => {
                if let Err(reason) = self.flush() {
                    fail(&self.shared, &reason);
                }
                return ControlFlow::Break(());
            }
        };
        match done {
            Ok(()) => ControlFlow::Continue(()),
            // Not a failure: a state machine may cancel a snapshot installation during shutdown. The next start finds
            // either the old state or the snapshot.
            Err(StopReason::InstallFailed { .. }) if self.shared.apply_deadline.get().is_some() => {
                ControlFlow::Break(())
            }
            Err(reason) => {
                fail(&self.shared, &reason);
                ControlFlow::Break(())
            }
        }
    }

    fn is_quick(&self, job: &StateMachineJob) -> bool {
        // During a background flush, no job may run on the driver loop's thread: the flush may lock the state at any
        // time, and the loop must not wait for disk I/O.
        self.flushing.as_ref().is_none_or(JoinHandle::is_finished)
            && matches!(job, StateMachineJob::Apply(ApplyRange { entries: Some(entries), .. }) if self.machine.is_quick(entries))
    }

    fn ranges_to_join(&self, waiting: &mut dyn Iterator<Item = &[Entry]>) -> usize {
        self.machine.ranges_to_join(waiting)
    }
}

impl<SM: StateMachine, E: Send + 'static> Drop for EntryApplier<SM, E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.tell(InboxItem::Failed(StopReason::Panicked { thread: "apply" }));
        }
        self.join_flush();
    }
}

fn report_flush<O, E>(shared: &SharedDriverState<O, E>, flushed: Result<Anchor, FlushError>) -> Result<(), StopReason> {
    let anchor = flushed.map_err(|source| StopReason::FlushFailed { source: Arc::new(source) })?;
    let _ = shared.inbox.push(InboxItem::Flushed(anchor.position.index));
    Ok(())
}

fn fail<O, E>(shared: &SharedDriverState<O, E>, reason: &StopReason) {
    let node = shared.node.0;
    let group = shared.group.0;
    let _ = shared.inbox.push(InboxItem::Failed(reason.clone()));
    error!(node, group, error = reason as &dyn core::error::Error, "apply_failed");
}

/// Maximum bytes of entries that are read from the log, or merged, for one call to the state machine.
const READ_BYTES: u64 = 4 << 20;

#[cfg(test)]
mod tests {
    use blockraft_types::LogIndex;

    use super::{
        ApplyRange, ApplyThread, ApplyWorker, Arc, ControlFlow, Entry, IdleApplierSlot, Mutex, Position,
        StateMachineJob, VecDeque, join_front, mpsc,
    };

    struct Unreached;

    impl ApplyWorker for Unreached {
        fn carry_out(&mut self, _job: StateMachineJob) -> ControlFlow<()> {
            panic!("a job overtook an earlier one")
        }

        fn is_quick(&self, job: &StateMachineJob) -> bool {
            matches!(job, StateMachineJob::Apply(_))
        }

        fn ranges_to_join(&self, waiting: &mut dyn Iterator<Item = &[Entry]>) -> usize {
            waiting.count() + 1
        }
    }

    #[test]
    fn only_adjacent_ranges_in_memory_are_joined() {
        let range = |index, entries| {
            let index = LogIndex(index);
            StateMachineJob::Apply(ApplyRange { first: index, last: Position { index, ..Position::ZERO }, entries })
        };
        let held = |index| range(index, Some(Vec::new()));
        for barrier in [StateMachineJob::Flush, range(4, None)] {
            let mut jobs = VecDeque::from([held(1), held(2), held(3), barrier, held(5)]);
            join_front(&Unreached, &mut jobs);
            assert_eq!(jobs.len(), 3);
            assert!(matches!(&jobs[0], StateMachineJob::Apply(range) if (range.first.0, range.last.index.0) == (1, 3)));
        }
    }

    #[test]
    fn a_quick_job_waits_behind_a_job_that_the_thread_has_not_taken_yet() {
        let (jobs, waiting) = mpsc::channel();
        let idle = Some(Arc::new(Mutex::new(IdleApplierSlot { applier: Some(Box::new(Unreached)), jobs: 0 })));
        let apply = ApplyThread::Own { jobs, thread: std::thread::spawn(|| {}), idle };
        apply.flush();
        apply.apply(ApplyRange { first: Position::ZERO.index, last: Position::ZERO, entries: Some(Vec::new()) });
        assert!(matches!(
            waiting.try_iter().collect::<Vec<_>>().as_slice(),
            [StateMachineJob::Flush, StateMachineJob::Apply(_)]
        ));
    }
}
