//! The writer thread, which owns a store's segments, and the requests that it accepts.

mod delay;

use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::thread;
use std::time::{Duration, Instant};

use blockraft_blocks::WriteError;
use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, oneshot};

use crate::compaction::CompactionThreshold;
use crate::rebuilder::{IndexRebuilder, SegmentReaderSlot};
use crate::segments::{Segments, VouchedWrite, Written};
use crate::size_limit::StoreSizeLimit;
use crate::status::Status;
use crate::writer::delay::CompactionDelay;

pub(crate) enum WriterRequest {
    Write {
        writes: Vec<VouchedWrite>,
        _permit: OwnedSemaphorePermit,
        reply: oneshot::Sender<Result<Vec<Written>, WriteError>>,
    },
    Flush {
        reply: ReplySender,
    },
    Reclaim {
        reply: ReplySender,
    },
    SizeLimit(Option<StoreSizeLimit>),
    Rescue {
        segment: u64,
        reply: ReplySender,
    },
    /// A request to rebuild the block index if it is damaged.
    Rebuild {
        reply: ReplySender,
    },
    Close {
        reply: ReplySender,
    },
}

pub(crate) type ReplySender = oneshot::Sender<Result<(), WriteError>>;

/// The thread `blocks-write`: writes all waiting requests with one sync, and compacts in between.
pub(crate) struct WriterThread {
    segments: Segments,
    reader: SegmentReaderSlot,
    /// `None` if the caller supplied the index's table, in which case the store can't rebuild the index.
    rebuilder: Option<IndexRebuilder>,
    received: Receiver<WriterRequest>,
    status: Arc<Mutex<Status>>,
    reclaiming: Vec<ReplySender>,
    delay: CompactionDelay,
    /// The number of upcoming batches before which this thread yields the CPU, so that concurrent callers can add their
    /// requests to the batch.
    yields_left: u8,
}

impl WriterThread {
    pub(crate) fn new(
        segments: Segments,
        reader: SegmentReaderSlot,
        rebuilder: Option<IndexRebuilder>,
        received: Receiver<WriterRequest>,
        status: Arc<Mutex<Status>>,
    ) -> Self {
        Self {
            segments,
            reader,
            rebuilder,
            received,
            status,
            reclaiming: Vec::new(),
            delay: CompactionDelay::default(),
            yields_left: 0,
        }
    }

    pub(crate) fn run(mut self) {
        loop {
            let first = if self.segments.has_compaction_due(self.threshold()) {
                match self.received.recv_timeout(self.delay_left()) {
                    Ok(request) => Some(request),
                    Err(RecvTimeoutError::Timeout) => None,
                    Err(RecvTimeoutError::Disconnected) => return self.abandon(),
                }
            } else {
                self.delay.caught_up();
                self.end_reclaiming();
                match self.received.recv() {
                    Ok(request) => Some(request),
                    Err(_) => return self.abandon(),
                }
            };
            let requests = self.gather(first);
            if let Some(closing) = self.serve(requests) {
                let flushed = self.segments.flush();
                // Release the writer's files before replying to the request to close the store. The reader threads
                // still have the directory open; they exit later, and `close` waits for them.
                drop(self);
                let _ = closing.send(flushed);
                return;
            }
            if self.segments.has_compaction_due(self.threshold()) && self.delay_left().is_zero() {
                // Compaction errors are ignored here: they poison the store, so the next write reports them.
                let threshold = self.threshold();
                let _ = self.with_intact_index(|segments| segments.compact(threshold));
                let _ = self.with_intact_index(Segments::remove_dead);
            }
            self.publish();
        }
    }

    /// Ends a store that was dropped without a close. Flushes the index if the store owns it, since its checkpoint lets the
    /// next recovery tell damage in the last commit from a torn write.
    fn abandon(mut self) {
        if self.rebuilder.is_some() {
            // Ignore an error: the next recovery then replays the records, as after a crash.
            let _ = self.segments.flush();
        }
    }

    /// Collects all queued requests into the next batch.
    ///
    /// Every sync costs processor time. So with concurrent callers, this thread first yields its core to waiting threads,
    /// which may add requests. If no thread waits, the batch begins at once.
    fn gather(&mut self, first: Option<WriterRequest>) -> Vec<WriterRequest> {
        if self.yields_left > 0 {
            thread::yield_now();
        }
        let requests: Vec<WriterRequest> = first.into_iter().chain(self.received.try_iter()).collect();
        self.yields_left = if requests.len() > 1 { YIELDS_MAX } else { self.yields_left.saturating_sub(1) };
        requests
    }

    /// Serves requests in order. At a close request, returns early with that request's reply channel.
    fn serve(&mut self, requests: Vec<WriterRequest>) -> Option<ReplySender> {
        let mut writes = Vec::new();
        let mut waiting = Vec::new();
        for request in requests {
            match request {
                WriterRequest::Write { writes: more, _permit: permit, reply } => {
                    waiting.push((more.len(), permit, reply));
                    if writes.is_empty() { writes = more } else { writes.extend(more) }
                }
                WriterRequest::Flush { reply } => {
                    self.commit(&mut writes, &mut waiting);
                    if self.segments.should_delay_put() && !self.segments.is_poisoned() {
                        self.reclaiming.push(reply);
                    } else {
                        let _ = reply.send(self.with_intact_index(Segments::flush));
                    }
                }
                WriterRequest::Reclaim { reply } => {
                    self.commit(&mut writes, &mut waiting);
                    self.reclaiming.push(reply);
                }
                WriterRequest::SizeLimit(size_limit) => {
                    self.commit(&mut writes, &mut waiting);
                    // Ignore an error here: it poisons the store, so the next write reports it.
                    let _ = self.segments.set_size_limit(size_limit);
                }
                WriterRequest::Rescue { segment, reply } => {
                    let rescued = self.with_intact_index(|segments| segments.rescue(segment));
                    self.publish();
                    let _ = reply.send(rescued);
                }
                WriterRequest::Rebuild { reply } => {
                    self.rebuild();
                    self.publish();
                    let _ = reply.send(Ok(()));
                }
                WriterRequest::Close { reply } => {
                    self.commit(&mut writes, &mut waiting);
                    return Some(reply);
                }
            }
        }
        self.commit(&mut writes, &mut waiting);
        None
    }

    fn commit(&mut self, writes: &mut Vec<VouchedWrite>, waiting: &mut Vec<WaitingWrite>) {
        if writes.is_empty() {
            return;
        }
        let written = self.with_intact_index(|segments| segments.write_vouched(writes));
        let deletes = writes.iter().filter(|write| matches!(write, VouchedWrite::Delete(_))).count();
        self.delay.written(Instant::now(), deletes);
        writes.clear();
        self.publish();
        match written {
            Ok(written) => {
                let mut written = written.into_iter();
                for (count, _permit, reply) in waiting.drain(..) {
                    // Ignore a send error: the caller may have stopped waiting.
                    let _ = reply.send(Ok(written.by_ref().take(count).collect()));
                }
            }
            Err(error) => {
                for (_, _permit, reply) in waiting.drain(..) {
                    let _ = reply.send(Err(error.clone()));
                }
            }
        }
    }

    /// Runs `work`. If it fails and the index is damaged, rebuilds the index and runs `work` once more.
    fn with_intact_index<T>(&mut self, work: impl Fn(&mut Segments) -> Result<T, WriteError>) -> Result<T, WriteError> {
        work(&mut self.segments).or_else(|error| if self.rebuild() { work(&mut self.segments) } else { Err(error) })
    }

    fn rebuild(&mut self) -> bool {
        self.rebuilder.as_mut().is_some_and(|rebuilder| rebuilder.rebuild(&mut self.segments, &self.reader))
    }

    fn threshold(&self) -> CompactionThreshold {
        if self.segments.should_delay_put() || !self.reclaiming.is_empty() {
            CompactionThreshold::Thorough
        } else {
            CompactionThreshold::Lazy
        }
    }

    fn delay_left(&self) -> Duration {
        match self.threshold() {
            CompactionThreshold::Lazy => self.delay.left(Instant::now(), &self.segments),
            CompactionThreshold::Thorough => Duration::ZERO,
        }
    }

    fn end_reclaiming(&mut self) {
        if !self.reclaiming.is_empty() {
            let flushed = self.with_intact_index(Segments::flush);
            self.publish();
            for reply in self.reclaiming.drain(..) {
                let _ = reply.send(flushed.clone());
            }
        }
    }

    fn publish(&self) {
        *self.status.lock() = self.segments.status();
    }
}

type WaitingWrite = (usize, OwnedSemaphorePermit, oneshot::Sender<Result<Vec<Written>, WriteError>>);

/// After this many consecutive batches with only one request, the writer thread stops yielding the CPU to wait for more
/// requests.
const YIELDS_MAX: u8 = 8;
