//! The driver's loop as a future.

use core::future::{Future, poll_fn};
use core::ops::ControlFlow;
use core::pin::pin;
use core::task::{Poll, Waker};
use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::mpsc::{self, SendError};
use std::thread::Builder;
use std::time::Instant;

use crate::apply_thread::{ApplyQueue, ApplyThread};
use crate::config::DriverConfig;
use crate::driver::{Driver, DriverLoop, DriverParts, PANICKED, StartError, apply_in_loop, end};
use crate::gate::AppendGate;
use crate::handle::DriverHandle;
use crate::inbox::InboxItem;
use crate::state_machine::StateMachine;
use crate::stop::StopReason;

impl Driver {
    /// As [`start_in_loop`](Self::start_in_loop), but without any thread: the returned future is the loop.
    ///
    /// Spawn the future on any runtime, and pass the runtime's timer as `sleep_until`. With tokio, the timer is
    /// `|at| tokio::time::sleep_until(at.into())`. The future resolves when the driver has stopped. Dropping the future
    /// stops the driver at once, with [`StopReason::Cancelled`].
    ///
    /// Suits a state machine that never blocks, on a runtime whose tasks yield often: while all workers are busy, the
    /// driver sends no heartbeat.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub fn start_as_future<SM: StateMachine, G: AppendGate, S: Future + Send>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
        sleep_until: impl FnMut(Instant) -> S + Send,
    ) -> Result<(DriverHandle<SM, G>, impl Future<Output = ()> + Send), StartError> {
        Self::start_as_future_with(config, parts, DriverFutureOptions::new(ApplyMode::InLoop), sleep_until)
    }

    /// As [`start_as_future`](Self::start_as_future), with a choice of the clock and of where the state machine runs.
    ///
    /// # Errors
    ///
    /// See [`StartError`].
    pub fn start_as_future_with<SM: StateMachine, G: AppendGate, S: Future + Send>(
        config: DriverConfig,
        parts: DriverParts<SM, G>,
        options: DriverFutureOptions,
        mut sleep_until: impl FnMut(Instant) -> S + Send,
    ) -> Result<(DriverHandle<SM, G>, impl Future<Output = ()> + Send), StartError> {
        let (raft, apply) = match options.apply {
            ApplyMode::InLoop => Self::assemble(config, parts, options.now, apply_in_loop)?,
            ApplyMode::Thread => Self::assemble(config, parts, options.now, ApplyThread::start_for_slow_jobs)?,
            ApplyMode::Queue(queue) => {
                let (raft, apply) = Self::assemble(config, parts, options.now, apply_in_loop)?;
                (raft, queue.take_over(apply))
            }
        };
        let handle = DriverHandle::new(Arc::clone(&raft.shared));
        let first_tick = raft.clock.next();
        let mut polled = DriverLoopFuture { running: Some((raft, apply)), items: VecDeque::new() };
        let future = async move {
            let mut timer = pin!(sleep_until(first_tick));
            let turns = poll_fn(|context| {
                let has_rung = timer.as_mut().poll(context).is_ready();
                let Some(next_tick) = polled.run_interleaved(context.waker()) else { return Poll::Ready(()) };
                if has_rung {
                    timer.set(sleep_until(next_tick));
                    // Request another poll, because the new timer registers its waker only when it is first polled.
                    context.waker().wake_by_ref();
                }
                Poll::Pending
            });
            turns.await;
        };
        Ok((handle, future))
    }
}

/// The options of [`Driver::start_as_future_with`].
#[derive(Debug)]
pub struct DriverFutureOptions {
    apply: ApplyMode,
    now: fn() -> Instant,
}

/// Where the state machine runs while the driver's loop is a future.
#[derive(Debug)]
#[non_exhaustive]
pub enum ApplyMode {
    /// In the driver loop, so the state machine must never block.
    InLoop,
    /// The state machine runs on the thread `apply`, where it may block. The loop applies only entries that are
    /// [quick](StateMachine::is_quick).
    ///
    /// The future resolves after the last iteration of the loop. [`DriverHandle::stopped`] also waits for the state
    /// machine.
    Thread,
    /// For simulations: in [`ApplyQueue::run`], which stands in for the thread `apply`.
    #[doc(hidden)]
    Queue(Arc<ApplyQueue>),
}

impl DriverFutureOptions {
    /// Creates options that use the system clock.
    #[must_use]
    pub const fn new(apply: ApplyMode) -> Self {
        Self { apply, now: Instant::now }
    }

    /// Makes the loop read the time from `now` instead of the system clock, for example to run in virtual time.
    #[must_use]
    pub const fn with_clock(mut self, now: fn() -> Instant) -> Self {
        self.now = now;
        self
    }
}

/// A loop that runs while polled, and stops when dropped.
struct DriverLoopFuture<O: Send + 'static, G: AppendGate> {
    /// The driver loop and its handle to the state machine; `None` once the driver has stopped.
    running: Option<(DriverLoop<O, G>, ApplyThread)>,
    items: VecDeque<InboxItem<O, G::Event>>,
}

impl<O: Send + 'static, G: AppendGate> DriverLoopFuture<O, G> {
    /// Runs a few iterations of the loop, and registers `waker` for further items. Returns the time of the next tick,
    /// or `None` once the driver has stopped.
    fn run_interleaved(&mut self, waker: &Waker) -> Option<Instant> {
        let (raft, apply) = self.running.as_mut()?;
        let turned = catch_unwind(AssertUnwindSafe(|| {
            let _entered = raft.span.clone().entered();
            raft.tick_if_due();
            let mut taken = 0;
            for _ in 0..TURNS_PER_POLL {
                raft.shared.inbox.take_now(&mut self.items);
                taken += self.items.len();
                raft.turn(&mut self.items, apply)?;
                if taken <= 1 && raft.shared.inbox.wake_on_arrival(waker) {
                    return ControlFlow::Continue(());
                }
            }
            // The loop is busy, so request another poll and yield: other tasks can then queue several proposals, which
            // share one batch. If the loop waited for the next proposal to wake it instead, the runtime might run it
            // ahead of those tasks.
            waker.wake_by_ref();
            ControlFlow::Continue(())
        }));
        let ControlFlow::Break(reason) = turned.unwrap_or(ControlFlow::Break(PANICKED)) else {
            return Some(raft.clock.next());
        };
        self.end(reason);
        None
    }

    fn end(&mut self, reason: StopReason) {
        let Some((raft, apply)) = self.running.take() else { return };
        if !matches!(apply, ApplyThread::Own { .. }) {
            return end(raft, apply, reason);
        }
        // Stop on a new thread, because stopping blocks on the state machine's disk I/O. The channel returns the state
        // if that thread can't be started, and only then does stopping block the async runtime.
        let (sender, received) = mpsc::channel();
        drop(Builder::new().name("raft".into()).spawn(move || {
            if let Ok((raft, apply, reason)) = received.recv() {
                end(raft, apply, reason);
            }
        }));
        if let Err(SendError((raft, apply, reason))) = sender.send((raft, apply, reason)) {
            end(raft, apply, reason);
        }
    }
}

impl<O: Send + 'static, G: AppendGate> Drop for DriverLoopFuture<O, G> {
    fn drop(&mut self) {
        self.end(StopReason::Cancelled);
    }
}

/// Maximum loop iterations per poll: one for the queued items, and one for the resulting reports from the log and the
/// state machine.
const TURNS_PER_POLL: usize = 2;
