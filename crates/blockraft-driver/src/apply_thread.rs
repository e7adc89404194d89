//! Applies committed entries and answers their callers, on a thread of its own or on the loop's.

use core::cell::RefCell;
use core::ops::ControlFlow;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, Sender};
use std::thread::{Builder, JoinHandle};

use blockraft_log::{Anchor, LogReader};
use blockraft_types::{Entry, Position};
use tracing::error;

use crate::effect::ApplyRange;
use crate::handle::{Applying, Shared};
use crate::inbox::Item;
use crate::proposals::Promise;
use crate::state_machine::StateMachine;
use crate::stop::StopReason;

/// The loop's handle to the state machine.
pub(crate) enum ApplyThread {
    /// The state machine has the thread `apply`.
    Own { jobs: Sender<Job>, thread: JoinHandle<()> },
    /// The loop itself applies; `None` after the end.
    InLoop(RefCell<Option<Box<dyn Apply>>>),
}

/// Carries out jobs until the end or a failure.
pub(crate) trait Apply: Send {
    fn carry_out(&mut self, job: Job) -> ControlFlow<()>;
}

/// How an apply thread ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Ending {
    /// Queued entries are applied and flushed.
    Graceful,
    /// Queued entries are left to the next start.
    Abrupt,
}

/// A job of the state machine.
pub(crate) enum Job {
    Apply(ApplyRange),
    Install(Anchor),
    Flush,
    End(Ending),
}

impl ApplyThread {
    pub(crate) fn start<SM: StateMachine, E: Send + 'static>(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<Shared<SM::Output, E>>,
    ) -> io::Result<Self> {
        let (jobs, waiting) = mpsc::channel();
        let applier = Applier { machine, reader, shared };
        let thread = Builder::new().name("apply".into()).spawn(move || applier.run(&waiting))?;
        Ok(Self::Own { jobs, thread })
    }

    /// Without a thread of its own: the caller's thread does the work.
    pub(crate) fn in_loop<SM: StateMachine, E: Send + 'static>(
        machine: SM,
        reader: Arc<dyn LogReader>,
        shared: Arc<Shared<SM::Output, E>>,
    ) -> Self {
        Self::InLoop(RefCell::new(Some(Box::new(Applier { machine, reader, shared }))))
    }

    /// Applies entries, now or soon.
    pub(crate) fn apply(&self, range: ApplyRange) {
        self.send(Job::Apply(range));
    }

    pub(crate) fn install(&self, anchor: Anchor) {
        self.send(Job::Install(anchor));
    }

    pub(crate) fn flush(&self) {
        self.send(Job::Flush);
    }

    fn send(&self, job: Job) {
        match self {
            // If the thread has ended, the loop already has the reason.
            Self::Own { jobs, .. } => drop(jobs.send(job)),
            Self::InLoop(applier) => {
                let mut applier = applier.borrow_mut();
                if applier.as_mut().is_some_and(|applier| applier.carry_out(job).is_break()) {
                    *applier = None;
                }
            }
        }
    }

    /// Waits until the state machine has ended.
    pub(crate) fn end(self, ending: Ending) {
        self.send(Job::End(ending));
        if let Self::Own { thread, .. } = self {
            // The applier reports a panic when dropped.
            let _ = thread.join();
        }
    }
}

struct Applier<SM: StateMachine, E: Send + 'static> {
    machine: SM,
    reader: Arc<dyn LogReader>,
    shared: Arc<Shared<SM::Output, E>>,
}

impl<SM: StateMachine, E: Send + 'static> Applier<SM, E> {
    fn run(mut self, jobs: &Receiver<Job>) {
        let mut jobs_taken = Vec::new();
        while let Ok(first) = jobs.recv() {
            jobs_taken.extend(core::iter::once(first).chain(jobs.try_iter()));
            // An abrupt end doesn't wait for jobs queued earlier.
            if jobs_taken.iter().any(|job| matches!(job, Job::End(Ending::Abrupt))) {
                return;
            }
            for job in jobs_taken.drain(..) {
                if self.carry_out(job).is_break() {
                    return;
                }
            }
        }
    }

    fn apply(&mut self, range: ApplyRange) -> Result<(), StopReason> {
        if let Some(entries) = range.entries {
            return self.apply_entries(&entries);
        }
        let mut next = range.first;
        while next <= range.last.index {
            let read = self.reader.entries(self.shared.group, next, range.last.index, READ_BYTES);
            let entries = read.map_err(|source| StopReason::ReadFailed { source: Arc::new(source) })?;
            let last = entries.last().expect("a log holds what is committed and not compacted").head.position.index;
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
        // A notice takes several locks, even without receivers. A later receiver begins by reading the value.
        self.shared.applied.send_if_modified(|applied| {
            *applied = Applying::Running(last);
            0 < self.shared.applied.receiver_count()
        });
        let leader = self.shared.role.borrow().leader;
        let positions = entries.iter().map(|entry| entry.head.position);
        let applied: Vec<(Position, SM::Output)> = positions.zip(outputs).collect();
        let mut settled = self.shared.proposals.lock().resolve(applied, leader);
        Promise::give_back(settled.iter_mut().map(|(promise, _)| promise));
        for (promise, result) in settled {
            promise.keep(result);
        }
        self.tell(Item::Applied(last));
        Ok(())
    }

    fn install(&mut self, anchor: Anchor) -> Result<(), StopReason> {
        let installed = self.machine.install(anchor);
        installed.map_err(|source| StopReason::InstallFailed { source: Arc::new(source) })?;
        let skipped = self.shared.proposals.lock().skip(anchor.position.index);
        for (promise, error) in skipped {
            promise.keep(Err(error));
        }
        self.shared.applied.send_replace(Applying::Running(anchor.position.index));
        self.tell(Item::Installed(anchor));
        Ok(())
    }

    fn flush(&mut self) -> Result<(), StopReason> {
        let flushed = self.machine.flush();
        let anchor = flushed.map_err(|source| StopReason::FlushFailed { source: Arc::new(source) })?;
        self.tell(Item::Flushed(anchor.position.index));
        Ok(())
    }

    fn fail(&self, reason: StopReason) {
        let (node, group) = (self.shared.node.0, self.shared.group.0);
        self.tell(Item::Failed(reason.clone()));
        error!(node, group, error = &reason as &dyn core::error::Error, "apply_failed");
    }

    /// Reports to the loop. A loop that has ended needs no report.
    fn tell(&self, item: Item<SM::Output, E>) {
        let _ = self.shared.inbox.push(item);
    }
}

impl<SM: StateMachine, E: Send + 'static> Apply for Applier<SM, E> {
    fn carry_out(&mut self, job: Job) -> ControlFlow<()> {
        let done = match job {
            Job::Apply(range) => self.apply(range),
            Job::Install(anchor) => self.install(anchor),
            Job::Flush => self.flush(),
            Job::End(Ending::Abrupt) => return ControlFlow::Break(()),
            Job::End(Ending::Graceful) => {
                if let Err(reason) = self.flush() {
                    self.fail(reason);
                }
                return ControlFlow::Break(());
            }
        };
        match done {
            Ok(()) => ControlFlow::Continue(()),
            Err(reason) => {
                self.fail(reason);
                ControlFlow::Break(())
            }
        }
    }
}

impl<SM: StateMachine, E: Send + 'static> Drop for Applier<SM, E> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.tell(Item::Failed(StopReason::Panicked { thread: "apply" }));
        }
    }
}

/// How much is read and applied at once.
const READ_BYTES: u64 = 4 << 20;
