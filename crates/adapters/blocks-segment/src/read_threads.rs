//! The reader threads, which start on demand, and the jobs that they accept.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread::{self, Scope};

use blockraft_blocks::{Lookup, Multihash, ReadError, VouchedBlock};
use parking_lot::Mutex;
use tokio::sync::{mpsc, oneshot};

use crate::rebuilder::SegmentReaderSlot;

/// The state that the threads `blocks-read-0` and so on share. Each takes one job at a time from the queue.
pub(crate) struct ReadThreads {
    reader: SegmentReaderSlot,
    received: Mutex<mpsc::Receiver<ReadJob>>,
    /// The number of threads that wait for a job.
    idle: AtomicUsize,
    started: AtomicUsize,
    threads_max: usize,
}

pub(crate) enum ReadJob {
    Hashed { multihashes: Vec<Multihash>, reply: oneshot::Sender<Result<Vec<Lookup>, ReadError>> },
    Vouched { multihash: Multihash, reply: oneshot::Sender<Result<Option<VouchedBlock>, ReadError>> },
    Intact { multihash: Multihash, reply: oneshot::Sender<Result<bool, ReadError>> },
    Missing { reply: oneshot::Sender<Result<Vec<u64>, ReadError>> },
    FreeBytes { reply: oneshot::Sender<Result<Option<u64>, ReadError>> },
}

impl ReadThreads {
    pub(crate) fn new(reader: SegmentReaderSlot, received: mpsc::Receiver<ReadJob>) -> Self {
        let cores = thread::available_parallelism().map_or(1, usize::from);
        let threads_max = cores.clamp(READ_THREADS_MIN, READ_THREADS_MAX);
        Self { reader, received: Mutex::new(received), idle: 0.into(), started: 1.into(), threads_max }
    }

    /// Runs the first reader thread. Returns once the queue is closed and all other threads have exited.
    pub(crate) fn run(self) {
        thread::scope(|scope| self.serve(scope));
    }

    fn serve<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        loop {
            self.idle.fetch_add(1, Ordering::Relaxed);
            let job = self.received.lock().blocking_recv();
            let Some(job) = job else { return };
            if self.idle.fetch_sub(1, Ordering::Relaxed) == 1 {
                self.start_another(scope);
            }
            job.run(&self.reader);
        }
    }

    fn start_another<'scope>(&'scope self, scope: &'scope Scope<'scope, '_>) {
        let one_more = |started| (started < self.threads_max).then_some(started + 1);
        let Ok(number) = self.started.try_update(Ordering::Relaxed, Ordering::Relaxed, one_more) else { return };
        let thread = thread::Builder::new().name(format!("blocks-read-{number}"));
        if thread.spawn_scoped(scope, || self.serve(scope)).is_err() {
            // The running threads do the work, and a later job tries again.
            self.started.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl ReadJob {
    fn run(self, reader: &SegmentReaderSlot) {
        // Errors from sending the reply are ignored, since the caller may have stopped waiting.
        match self {
            Self::Hashed { multihashes, reply } => {
                drop(reply.send(reader.with(|reader| reader.get_many(&multihashes))));
            }
            Self::Vouched { multihash, reply } => {
                drop(reply.send(reader.with(|reader| reader.get_vouched(&multihash))));
            }
            Self::Intact { multihash, reply } => {
                drop(reply.send(reader.with(|reader| reader.is_intact(&multihash))));
            }
            Self::Missing { reply } => {
                let failed =
                    |error| ReadError::Failed { attempt: "list the segments".to_owned(), source: Arc::new(error) };
                drop(reply.send(reader.with(|reader| reader.files().missing().map_err(failed))));
            }
            Self::FreeBytes { reply } => {
                drop(reply.send(reader.with(|reader| Ok(reader.files().free_bytes().ok()))));
            }
        }
    }
}

/// The range of the limit on reader threads; in between, the limit is one per core. Even a machine with few cores needs
/// several, because readers also wait for the disk.
pub(crate) const READ_THREADS_MIN: usize = 4;
pub(crate) const READ_THREADS_MAX: usize = 16;
