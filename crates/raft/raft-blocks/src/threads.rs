//! Waits for a store that may hang.
//!
//! A call that blocks its thread can't be cancelled. So a member makes its calls on threads that it can abandon: once
//! it is stopping, it waits for them for the request timeout, and then gives up on the store. That is as safe as a
//! crash.

use core::future::poll_fn;
use core::pin::pin;
use core::sync::atomic::Ordering;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::task::Wake;

use blockraft_raft::{Error, Snapshot};
use futures::FutureExt;
use futures::executor::block_on;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio::task::{block_in_place, unconstrained, yield_now};
use tracing::warn;

use crate::backend::BlockStoreBackend;
use crate::owner::ListChange;
use crate::parking::ParkingTicket;
use crate::replica::BlockStoreReplica;
use crate::thread_pool::RunningThreadGuard;

/// Receives the result of a worker thread.
pub(crate) type WorkResult<T> = mpsc::Receiver<io::Result<T>>;

/// A reference to the replica for a worker thread, which counts that thread as running. The fields are dropped in
/// order, so the store is released before the count is decremented.
struct WorkerReplica<B: BlockStoreBackend> {
    replica: Arc<BlockStoreReplica<B>>,
    _counted: RunningThreadGuard,
}

impl<B: BlockStoreBackend> WorkerReplica<B> {
    fn new(replica: &Arc<BlockStoreReplica<B>>) -> Self {
        Self { replica: Arc::clone(replica), _counted: RunningThreadGuard::new(&replica.threads) }
    }

    fn run<T>(self, work: impl FnOnce(&BlockStoreReplica<B>) -> T) -> T {
        work(&self.replica)
    }
}

impl<B: BlockStoreBackend> BlockStoreReplica<B> {
    /// Blocks until a call of the store has finished.
    pub(crate) fn wait<T>(&self, call: impl Future<Output = T>) -> T {
        let _context = self.runtime.as_ref().map(Handle::enter);
        // Disable tokio's cooperative budget: this thread blocks instead of yielding, so the budget would never be
        // refilled.
        let mut call = pin!(unconstrained(call));
        call.as_mut().now_or_never().unwrap_or_else(|| block_in_place(|| block_on(call)))
    }

    /// As [`wait`](Self::wait), for a read. `None` if it makes no progress for the request timeout.
    pub(crate) fn wait_for_read<T>(&self, read: impl Future<Output = T>) -> Option<T> {
        let Some(timeout) = self.member.get().map(|member| member.request_timeout) else {
            return Some(self.wait(read));
        };
        let _context = self.runtime.as_ref().map(Handle::enter);
        let mut read = pin!(unconstrained(read));
        read.as_mut().now_or_never().or_else(|| block_in_place(|| block_on_with_timeout(read, timeout)))
    }

    /// Runs `work` in the background. A member without threads runs it when the result is awaited.
    pub(crate) fn spawn<T, F>(self: &Arc<Self>, work: F) -> impl Future<Output = io::Result<T>> + Send + use<B, T, F>
    where
        T: Send + 'static,
        F: FnOnce(&Self) -> io::Result<T> + Send + 'static,
    {
        let replica = Arc::downgrade(self);
        async move {
            if let Some(worker) =
                replica.upgrade().filter(|it| it.thread_timeout().is_some()).map(|it| WorkerReplica::new(&it))
            {
                let (sender, result) = oneshot::channel();
                Arc::clone(&worker.replica.threads).run(move || drop(sender.send(worker.run(work))))?;
                return result.await.map_err(|_| io::Error::other(PANICKED))?;
            }
            // Yield first: without worker threads, a long series of store calls would otherwise starve the other tasks.
            yield_now().await;
            work(&*replica.upgrade().ok_or_else(stopped)?)
        }
    }

    /// Runs `work` on a worker thread, and blocks until it finishes or a stopping member gives up on the store. Use it
    /// on threads that a shutdown waits for, so that a hanging store can't block the shutdown.
    pub(crate) fn offload<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let Some(timeout) = self.thread_timeout() else { return work(self) };
        let result = self.start(work)?;
        while !self.threads.is_given_up.load(Ordering::Relaxed) {
            let is_stopping = self.threads.is_stopping.load(Ordering::Relaxed);
            match result.recv_timeout(if is_stopping { timeout } else { STOP_CHECK_INTERVAL }) {
                Ok(result) => return result,
                Err(RecvTimeoutError::Disconnected) => return Err(io::Error::other(PANICKED)),
                Err(RecvTimeoutError::Timeout) if is_stopping => self.give_up(),
                Err(RecvTimeoutError::Timeout) => {}
            }
        }
        Err(io::Error::new(io::ErrorKind::TimedOut, GIVEN_UP))
    }

    /// Runs `work` on a worker thread, and blocks until it finishes or `time` has passed. Unfinished work continues, and is
    /// left in `running`. The next call then waits for that instead of starting its own.
    pub(crate) fn offload_for(
        self: &Arc<Self>,
        time: Duration,
        running: &mut Option<WorkResult<()>>,
        work: impl FnOnce(&Self) -> io::Result<()> + Send + 'static,
    ) -> io::Result<()> {
        if let Some(Ok(ended)) = running.as_ref().map(WorkResult::try_recv) {
            *running = None;
            ended?;
        }
        let result = running.take().map_or_else(|| self.start(work), Ok)?;
        match result.recv_timeout(time) {
            Ok(ended) => ended,
            Err(RecvTimeoutError::Disconnected) => Err(io::Error::other(PANICKED)),
            Err(RecvTimeoutError::Timeout) => {
                *running = Some(result);
                Ok(())
            }
        }
    }

    fn start<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> io::Result<T> + Send + 'static,
    ) -> io::Result<WorkResult<T>> {
        self.check_failure()?;
        let (sender, result) = mpsc::channel();
        let worker = WorkerReplica::new(self);
        self.threads.run(move || drop(sender.send(worker.run(work)))).map(|()| result)
    }

    /// Runs a read for a caller, who may stop polling it at any point. It doesn't keep the store open after [`close`](Self::close).
    ///
    /// A stopping member repairs nothing, so a read that has no block by then fails with `Stopped`.
    pub(crate) fn read_until_closed<T, R, F>(
        self: &Arc<Self>,
        start: R,
    ) -> impl Future<Output = io::Result<Option<T>>> + Send + use<B, T, R, F>
    where
        R: FnOnce(Arc<Self>) -> F + Send,
        F: Future<Output = io::Result<Option<T>>> + Send + 'static,
    {
        let threads = Arc::clone(&self.threads);
        let mut unstarted = Some((Arc::downgrade(self), start));
        let mut parked: Option<ParkingTicket<(_, WakeOnDrop)>> = None;
        poll_fn(move |context| {
            let _counted = RunningThreadGuard::new(&threads);
            let read = match unstarted.take() {
                Some((replica, start)) => replica.upgrade().map(|replica| Box::pin(start(replica))),
                None => parked.take().and_then(ParkingTicket::redeem).map(|(read, mut waker)| {
                    waker.0 = None;
                    read
                }),
            };
            let Some(mut read) = read else { return Poll::Ready(Err(stopped())) };
            let Poll::Ready(result) = read.as_mut().poll(context) else {
                parked = Some(threads.parking.park((read, WakeOnDrop(Some(context.waker().clone())))));
                return Poll::Pending;
            };
            let is_cut_short = !matches!(result, Ok(Some(_))) && threads.is_stopping.load(Ordering::Relaxed);
            Poll::Ready(if is_cut_short { Err(stopped()) } else { result })
        })
    }

    /// Creates a snapshot that a caller may keep after the member has stopped. If the member closes before the writing
    /// begins, the snapshot releases the store, and writing it fails.
    pub(crate) fn snapshot_until_closed(
        &self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<()> + Send + 'static,
    ) -> Snapshot {
        if self.member.get().is_none() {
            return Snapshot::of_bytes(write);
        }
        let ticket = self.threads.parking.park(write);
        Snapshot::of_bytes(move |out| ticket.redeem().ok_or_else(stopped)?(out))
    }

    /// The member's request timeout; `None` if the replica isn't attached to a member, or the member runs without
    /// threads.
    pub(crate) fn thread_timeout(&self) -> Option<Duration> {
        self.member.get().filter(|member| member.has_threads).map(|member| member.request_timeout)
    }

    pub(crate) fn begin_stop(&self) {
        self.threads.is_stopping.store(true, Ordering::Relaxed);
    }

    /// Waits for the running threads, so that the store and the table can be opened again.
    pub(crate) fn close(&self) {
        self.threads.parking.close();
        let Some(timeout) = self.thread_timeout().filter(|_| !self.threads.is_given_up.load(Ordering::Relaxed)) else {
            return;
        };
        let mut running = self.threads.running.lock();
        let is_late = self.threads.ended.wait_while_for(&mut running, |running| *running > 0, timeout).timed_out();
        drop(running);
        if is_late {
            self.give_up();
        }
    }

    /// Gives up on a store that hangs: fails all further writes, and closes the table of the replicated block list. The
    /// hanging call then keeps only the store open.
    fn give_up(&self) {
        if !self.threads.is_given_up.swap(true, Ordering::Relaxed) {
            warn!("block_store_hangs");
        }
        self.failure.get_or_init(|| blockraft_raft::ErrorKind::Failed.saying(GIVEN_UP));
        let _closing_never_fails = self.owner.change_list(ListChange::Close);
    }
}

/// Wakes the task that awaits a suspended read when the read is dropped, so that the task notices that the member has
/// stopped.
struct WakeOnDrop(Option<Waker>);

impl Drop for WakeOnDrop {
    fn drop(&mut self) {
        if let Some(waker) = self.0.take() {
            waker.wake();
        }
    }
}

/// The I/O error for a stopped member. [`BlockError`](crate::BlockError) unwraps it.
pub(crate) fn stopped() -> io::Error {
    io::Error::other(Error::stopped())
}

/// Blocks on `future`, and returns `None` if it isn't woken for the duration `timeout`. Doesn't use the Tokio runtime,
/// which may be shutting down.
fn block_on_with_timeout<T>(future: impl Future<Output = T>, timeout: Duration) -> Option<T> {
    struct ThreadWaker(mpsc::SyncSender<()>);

    impl Wake for ThreadWaker {
        fn wake(self: Arc<Self>) {
            let _already_woken = self.0.try_send(());
        }
    }

    let (sender, woken) = mpsc::sync_channel(1);
    let waker = Waker::from(Arc::new(ThreadWaker(sender)));
    let mut future = pin!(future);
    loop {
        if let Poll::Ready(output) = future.as_mut().poll(&mut Context::from_waker(&waker)) {
            return Some(output);
        }
        woken.recv_timeout(timeout).ok()?;
    }
}

const PANICKED: &str = "the block store panicked";
const GIVEN_UP: &str = "the block store didn't respond while its member was stopping";

const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(100);
