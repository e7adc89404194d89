//! The threads of a node's log: one writes for all groups, one reads for all groups.
//!
//! The writer takes the waiting batches of all groups and makes them durable with one sync; meanwhile the next batches
//! accumulate. There is no timer: a single batch is written at once.

use core::fmt;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, SendError, Sender};
use std::thread::{Builder, JoinHandle};

use blockraft_log::{Anchor, CompactError, LoadError, LogReader, LogState, LogStore, LogWriteBatch};
use blockraft_types::{GroupId, LogIndex};
use parking_lot::{Mutex, MutexGuard};
use thiserror::Error;
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tracing::{error, trace};

use crate::effect::LogReadId;
use crate::inbox::LogReportReceiver;
use crate::stop::StopReason;

/// The log of one node on the threads `log` and `log-read`, shared by the drivers of all groups.
///
/// Clones share the threads. The threads exit when the last clone is dropped, drivers included; [`join`](Self::join)
/// waits for that.
#[derive(Clone)]
pub struct LogThread {
    jobs: LogJobRunner,
    /// The queue of the `log-read` thread; `None` if each driver's loop reads its own entries.
    reads: Option<Sender<ReadJob>>,
    reader: Arc<dyn LogReader>,
    states: Arc<Mutex<BTreeMap<GroupId, LogState>>>,
    threads: Arc<Mutex<Vec<JoinHandle<()>>>>,
}

/// Why the threads of a log didn't start.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StartLogError {
    /// A group's log can't be loaded.
    #[error("the log of group {group} can't be loaded")]
    Load {
        /// The group.
        group: GroupId,
        /// The error of the store.
        source: LoadError,
    },
    /// The operating system refused to start a thread.
    #[error("the log's threads can't be started")]
    Spawn {
        /// The error of the operating system.
        source: io::Error,
    },
}

impl LogThread {
    /// Loads the logs of all groups and hands the store to its thread.
    ///
    /// Blocks while loading. Create the logs of new groups on the store before: a driver refuses a group without a log.
    ///
    /// # Errors
    ///
    /// See [`StartLogError`].
    pub fn start(store: Box<dyn LogStore>) -> Result<Self, StartLogError> {
        Self::with_writer(store, |writer| {
            let (jobs, waiting_jobs) = mpsc::channel();
            let thread = Builder::new().name("log".into()).spawn(move || writer.run(&waiting_jobs))?;
            Ok((LogJobRunner::Queued(jobs), Some(thread)))
        })
    }

    /// As [`start`](Self::start), but each driver's loop writes and reads its own entries: no thread is started.
    ///
    /// Saves two thread switches for each batch. Suits a store that never waits for a disk, such as a log in memory:
    /// while a batch is written, the driver sends no heartbeat.
    ///
    /// # Errors
    ///
    /// See [`StartLogError`].
    pub fn start_in_loop(store: Box<dyn LogStore>) -> Result<Self, StartLogError> {
        Self::with_writer(store, |writer| Ok((LogJobRunner::InLoop(Arc::new(Mutex::new(writer))), None)))
    }

    /// As [`start`](Self::start), but for virtual time: the returned future writes, and awaits `delay` before each write.
    ///
    /// # Errors
    ///
    /// See [`StartLogError`].
    #[doc(hidden)]
    pub fn start_as_future<D: Future + Send>(
        store: Box<dyn LogStore>,
        mut delay: impl FnMut() -> D + Send,
    ) -> Result<(Self, impl Future<Output = ()> + Send), StartLogError> {
        let (jobs, mut waiting) = unbounded_channel();
        let mut writer = None;
        let log = Self::with_writer(store, |made| {
            writer = Some(made);
            Ok((LogJobRunner::Polled(jobs), None))
        })?;
        Ok((log, async move {
            let mut jobs = Vec::new();
            while let Some(writer) = &mut writer
                && waiting.recv_many(&mut jobs, usize::MAX).await > 0
            {
                delay().await;
                writer.carry_out(jobs.drain(..));
            }
        }))
    }

    fn with_writer(
        store: Box<dyn LogStore>,
        start: impl FnOnce(LogWriter) -> io::Result<(LogJobRunner, Option<JoinHandle<()>>)>,
    ) -> Result<Self, StartLogError> {
        let mut states = BTreeMap::new();
        for group in store.groups() {
            let state = store.load(group).map_err(|source| StartLogError::Load { group, source })?;
            states.extend(state.map(|state| (group, state)));
        }
        let reader = store.reader();
        let spawned = |source| StartLogError::Spawn { source };
        let (jobs, log) = start(LogWriter { store, clients: BTreeMap::new(), failure: None }).map_err(spawned)?;
        let mut threads = Vec::from_iter(log);
        let reads = match jobs {
            LogJobRunner::InLoop(_) | LogJobRunner::Polled(_) => None,
            LogJobRunner::Queued(_) => {
                let (reads, waiting) = mpsc::channel();
                let source = Arc::clone(&reader);
                let log_read = Builder::new().name("log-read".into()).spawn(move || read(&*source, &waiting));
                threads.push(log_read.map_err(spawned)?);
                Some(reads)
            }
        };
        let threads = Arc::new(Mutex::new(threads));
        Ok(Self { jobs, reads, reader, states: Arc::new(Mutex::new(states)), threads })
    }

    /// Returns a reader that reads log entries on the caller's own thread.
    #[must_use]
    pub fn reader(&self) -> Arc<dyn LogReader> {
        Arc::clone(&self.reader)
    }

    /// Waits until the threads have exited and the store is closed.
    ///
    /// Shut the drivers down and drop all other clones first: the threads live as long as any clone.
    pub fn join(self) {
        let Self { jobs, reads, reader, states, threads } = self;
        drop((jobs, reads, reader, states));
        let handles = core::mem::take(&mut *threads.lock());
        for handle in handles {
            // Ignore a panic of the thread: it was already reported to every driver.
            let _ = handle.join();
        }
    }

    /// Returns the state of a group's log, as loaded from the store. Later calls return `None`, since a group has only
    /// one driver.
    pub(crate) fn take_state(&self, group: GroupId) -> Option<LogState> {
        self.states.lock().remove(&group)
    }

    /// Registers `client` to receive all reports about the log of `group`. If the log has already failed, the first
    /// report is the failure.
    pub(crate) fn register(&self, group: GroupId, client: Arc<dyn LogReportReceiver>) {
        self.send(LogJob::Register { group, client });
    }

    /// Stops sending reports about the log of `group`. Called when the group's driver stops.
    pub(crate) fn unregister(&self, group: GroupId) {
        self.send(LogJob::Unregister { group });
    }

    /// Queues a batch for writing. The group's driver gets a receipt when it is durable. The core limits the number of
    /// batches in flight.
    pub(crate) fn persist(&self, batch: LogWriteBatch) {
        self.send(LogJob::Persist(batch));
    }

    /// Queues a reset of the log behind all earlier batches. The receipt of the next batch also confirms the reset.
    pub(crate) fn reset(&self, group: GroupId, anchor: Anchor) {
        self.send(LogJob::Reset { group, anchor });
    }

    /// Queues a compaction. The group's driver is told the log's new start when it is done. A driver has at most one
    /// compaction in progress.
    pub(crate) fn compact(&self, group: GroupId, through: LogIndex) {
        self.send(LogJob::Compact { group, through });
    }

    /// Queues a read of entries. A driver has at most one read under way for each follower, and one for a check of the
    /// log.
    pub(crate) fn read(&self, job: ReadJob) {
        let Some(reads) = &self.reads else { return read(&*self.reader, [job]) };
        // Sending fails only if the `log-read` thread has panicked, so report that to the driver.
        if let Err(SendError(job)) = reads.send(job) {
            job.client.failed(READ_PANICKED);
        }
    }

    fn send(&self, job: LogJob) {
        match &self.jobs {
            // Sending fails only after a panic of the thread, which was reported to every driver.
            LogJobRunner::Queued(jobs) => drop(jobs.send(job)),
            LogJobRunner::Polled(jobs) => drop(jobs.send(job)),
            LogJobRunner::InLoop(writer) => InlineWriteJob(writer.lock()).0.carry_out([job]),
        }
    }
}

impl fmt::Debug for LogThread {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogThread").field("reader", &self.reader).finish_non_exhaustive()
    }
}

/// Where the log's write jobs run.
#[derive(Clone)]
enum LogJobRunner {
    /// On the thread `log`.
    Queued(Sender<LogJob>),
    /// In the future that `LogThread::start_as_future` returns.
    Polled(UnboundedSender<LogJob>),
    /// On the thread that submits the job.
    InLoop(Arc<Mutex<LogWriter>>),
}

/// Locks the log writer while a job runs on the caller's thread. If the job panics, dropping this guard marks the log
/// as failed, so that the store is never written again.
struct InlineWriteJob<'a>(MutexGuard<'a, LogWriter>);

impl Drop for InlineWriteJob<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.fail(PANICKED);
        }
    }
}

enum LogJob {
    Register { group: GroupId, client: Arc<dyn LogReportReceiver> },
    Unregister { group: GroupId },
    Persist(LogWriteBatch),
    Reset { group: GroupId, anchor: Anchor },
    Compact { group: GroupId, through: LogIndex },
}

/// A read of entries, for a follower or for a check of the log.
pub(crate) struct ReadJob {
    pub(crate) group: GroupId,
    pub(crate) request: LogReadId,
    pub(crate) first: LogIndex,
    pub(crate) last: LogIndex,
    pub(crate) bytes_max: u64,
    pub(crate) client: Arc<dyn LogReportReceiver>,
}

struct LogWriter {
    store: Box<dyn LogStore>,
    clients: BTreeMap<GroupId, Arc<dyn LogReportReceiver>>,
    /// The log's first failure. It is never cleared, because a failed write is never retried.
    failure: Option<StopReason>,
}

impl LogWriter {
    fn run(mut self, jobs: &Receiver<LogJob>) {
        while let Ok(first) = jobs.recv() {
            self.carry_out(core::iter::once(first).chain(jobs.try_iter()));
        }
    }

    /// Runs `jobs`. Their batches are written with a single sync, except that a reset first writes the batches queued
    /// before it.
    fn carry_out(&mut self, jobs: impl IntoIterator<Item = LogJob>) {
        let mut batches = Vec::new();
        let mut compactions = Vec::new();
        for job in jobs {
            match job {
                LogJob::Register { group, client } => self.register(group, client),
                LogJob::Unregister { group } => drop(self.clients.remove(&group)),
                LogJob::Persist(batch) => batches.push(batch),
                LogJob::Reset { group, anchor } => {
                    self.persist(core::mem::take(&mut batches));
                    self.reset(group, anchor);
                }
                LogJob::Compact { group, through } => compactions.push((group, through)),
            }
        }
        self.persist(batches);
        for (group, through) in compactions {
            self.compact(group, through);
        }
    }

    fn register(&mut self, group: GroupId, client: Arc<dyn LogReportReceiver>) {
        if let Some(reason) = &self.failure {
            client.failed(reason.clone());
        }
        self.clients.insert(group, client);
    }

    fn persist(&mut self, batches: Vec<LogWriteBatch>) {
        if batches.is_empty() || self.failure.is_some() {
            return;
        }
        let count = batches.len();
        match self.store.persist(batches) {
            Ok(receipts) => {
                trace!(batches = count, "persisted");
                for receipt in receipts {
                    if let Some(client) = self.clients.get(&receipt.group()) {
                        client.persisted(receipt);
                    }
                }
            }
            Err(source) => self.fail(StopReason::LogFailed { source: Arc::new(source) }),
        }
    }

    fn reset(&mut self, group: GroupId, anchor: Anchor) {
        if self.failure.is_some() {
            return;
        }
        if let Err(source) = self.store.reset(group, anchor) {
            self.fail(StopReason::ResetFailed { source: Arc::new(source) });
        }
    }

    fn compact(&mut self, group: GroupId, through: LogIndex) {
        if self.failure.is_some() {
            return;
        }
        match self.store.compact(group, through) {
            Ok(anchor) => {
                if let Some(client) = self.clients.get(&group) {
                    client.compacted(anchor);
                }
            }
            // A damaged entry isn't fatal here: the log is unchanged, and a compaction that ends at another entry can
            // succeed.
            Err(error @ CompactError::Damaged { index, .. }) => {
                if let Some(client) = self.clients.get(&group) {
                    client.compaction_refused(index, error.to_string());
                }
            }
            Err(source) => self.fail(StopReason::CompactFailed { source: Arc::new(source) }),
        }
    }

    /// Reports the failure to every registered driver, and stops all further writes to the log.
    fn fail(&mut self, reason: StopReason) {
        self.clients.values().for_each(|client| client.failed(reason.clone()));
        error!(error = &reason as &dyn core::error::Error, "log_failed");
        self.failure = Some(reason);
    }
}

impl Drop for LogWriter {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.clients.values().for_each(|client| client.failed(PANICKED));
        }
    }
}

pub(crate) fn read(reader: &dyn LogReader, jobs: impl IntoIterator<Item = ReadJob>) {
    for job in jobs {
        let ReadJob { group, request, first, last, bytes_max, .. } = job;
        let requester = ReadRequester(job.client);
        requester.0.entries_read(request, reader.entries(group, first, last, bytes_max));
    }
}

/// A guard that notifies the requesting driver if a log read panics. Other drivers are notified at their next read.
struct ReadRequester(Arc<dyn LogReportReceiver>);

impl Drop for ReadRequester {
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.0.failed(READ_PANICKED);
        }
    }
}

const PANICKED: StopReason = StopReason::Panicked { thread: "log" };

const READ_PANICKED: StopReason = StopReason::Panicked { thread: "log-read" };
