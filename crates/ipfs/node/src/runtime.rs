//! The node's only access to tasks, threads, the wall clock and randomness. `cargo xtask tidy` checks this.
//!
//! Each function uses the caller's simulated [`SimulatedProcess`] if there is one, and otherwise tokio and the operating system.
//! Monotonic time comes from `tokio::time`, which a simulation pauses.
//!
//! In a simulation, threads and blocking work become tasks, which a test can delay, pause or crash. To keep runs
//! reproducible, follow these rules in this crate, in `blockraft-peers`, and in the modules `member`, `keeper` and
//! `tiering` of `blockraft-node-core`:
//!
//! - Don't spawn, read the system clocks or draw random numbers directly.
//! - Make every `select!` `biased`. Put stop signals first and the busiest branch last, so that none starves.
//! - Don't let the iteration order of a hash map affect behaviour.
//! - Wrap a wait for a `watch` channel in `ordered` if it can run inside `FuturesUnordered`, `buffered` or `join_all`.
//!   Tokio wakes such waiters in random order.

use core::future::poll_fn;
use core::num::NonZero;
use core::pin::pin;
use core::task::{Context, Waker};
use core::time::Duration;
use std::hash::{BuildHasher, RandomState};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::task::Wake;
use std::time::{SystemTime, UNIX_EPOCH};
use std::{io, thread};

use blockraft_driver::status::RoleStatus;
use futures::FutureExt;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use crate::simulation::{BlockingWork, SimulatedProcess, TaskEvent};
use crate::task_handle::TaskHandle;

pub(crate) fn is_simulated() -> bool {
    SimulatedProcess::current().is_some()
}

/// Whether [`spawn`] can be called. A destructor may run outside of any runtime.
pub(crate) fn can_spawn() -> bool {
    Handle::try_current().is_ok()
}

pub(crate) fn spawn<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> TaskHandle<T> {
    match SimulatedProcess::current() {
        Some(process) => process.spawn(task),
        None => TaskHandle::on_tokio(tokio::spawn(task)),
    }
}

/// Runs `work` on the blocking pool. It must not wait for a task: use [`spawn_blocking_async`] for that.
pub(crate) fn spawn_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> TaskHandle<T> {
    match SimulatedProcess::current() {
        Some(process) => process.spawn(delay(BlockingWork::Blocking).map(|()| work())),
        None => TaskHandle::on_tokio(tokio::task::spawn_blocking(work)),
    }
}

/// As [`spawn_thread`], but on the blocking pool.
pub(crate) fn spawn_blocking_async<F: Future + 'static>(work: impl FnOnce() -> F + Send + 'static) {
    spawn_blocking(|| run_here(work()));
}

/// Runs `work` on a new thread. The future may block, hold a catalog view and await channels, but not timers.
///
/// In a simulation, it runs up to its first wait before this call returns.
pub(crate) fn spawn_thread<F: Future + 'static>(
    name: &str,
    work: impl FnOnce() -> F + Send + 'static,
) -> io::Result<()> {
    if is_simulated() {
        run_here(work());
        return Ok(());
    }
    thread::Builder::new().name(name.to_owned()).spawn(|| run_here(work())).map(drop)
}

/// Blocks the thread until `work` ends. In a simulation, work that has to wait becomes a task.
fn run_here(work: impl Future + 'static) {
    let mut work = Box::pin(work);
    let waker = Waker::from(Arc::new(ThreadWaker(thread::current())));
    while work.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
        match SimulatedProcess::current() {
            Some(process) => return drop(process.spawn(work)),
            None => thread::park(),
        }
    }
}

struct ThreadWaker(thread::Thread);

impl Wake for ThreadWaker {
    fn wake(self: Arc<Self>) {
        self.0.unpark();
    }
}

/// Receives from a channel with a timeout. Blocks the thread in production, so call it only within [`spawn_thread`].
pub(crate) async fn recv_timeout<T>(receiver: &Receiver<T>, timeout: Duration) -> Result<T, RecvTimeoutError> {
    if !is_simulated() {
        return receiver.recv_timeout(timeout);
    }
    let begun = Instant::now();
    loop {
        match receiver.recv_timeout(Duration::ZERO) {
            Err(RecvTimeoutError::Timeout) if begun.elapsed() < timeout => sleep(POLL_PERIOD).await,
            received => return received,
        }
    }
}

/// Waits for the simulated duration of `work`. Does nothing in production.
pub(crate) async fn delay(work: BlockingWork) {
    if let Some(time) = SimulatedProcess::current().map(|process| process.delay(work)).filter(|time| !time.is_zero()) {
        sleep(time).await;
    }
}

/// Wraps a wait for a `watch` channel that may run in a `FuturesUnordered`, `buffered` or `join_all`. Those poll in the
/// order of wake-ups, which `watch` randomizes. Does nothing in production.
pub(crate) async fn ordered<F: Future>(wait: F) -> F::Output {
    let mut wait = pin!(wait);
    poll_fn(|context| match SimulatedProcess::current() {
        Some(process) => wait.as_mut().poll(&mut Context::from_waker(&process.ordered(context.waker()))),
        None => wait.as_mut().poll(context),
    })
    .await
}

/// Tells a simulation's [observer](SimulatedProcess::set_observer) of an event. Does nothing in production.
pub(crate) fn report<'a>(event: impl FnOnce() -> TaskEvent<'a>) {
    if let Some(observer) = SimulatedProcess::current().and_then(|process| process.observer()) {
        observer(event());
    }
}

/// Returns `time`, unless a simulation [shortens](SimulatedProcess::set_keeper_wait_max) it.
pub(crate) fn keeper_wait(time: Duration) -> Duration {
    SimulatedProcess::current().map_or(time, |process| time.min(process.keeper_wait_max()))
}

/// Returns `roles`, unless a simulation [replaces](SimulatedProcess::set_task_roles) them for the leader's background tasks.
pub(crate) fn task_roles(roles: watch::Receiver<RoleStatus>) -> watch::Receiver<RoleStatus> {
    SimulatedProcess::current().and_then(|process| process.task_roles()).unwrap_or(roles)
}

/// The factor by which write pacing multiplies the load: 1, unless a simulation
/// [exaggerates](SimulatedProcess::set_load_factor) the load.
pub(crate) fn load_factor() -> usize {
    SimulatedProcess::current().map_or(1, |process| process.load_factor())
}

pub(crate) fn wall_clock() -> SystemTime {
    SimulatedProcess::current().map_or_else(SystemTime::now, |process| UNIX_EPOCH + process.wall_clock())
}

/// The time since the machine booted, including time in which it slept. `None` on systems other than Linux, and in a
/// simulation.
pub(crate) fn since_boot() -> Option<Duration> {
    #[cfg(target_os = "linux")]
    if !is_simulated() {
        let time = rustix::time::clock_gettime(rustix::time::ClockId::Boottime);
        return Some(Duration::new(u64::try_from(time.tv_sec).ok()?, u32::try_from(time.tv_nsec).ok()?));
    }
    None
}

/// A random number, which differs between processes. Not suitable for secrets.
pub(crate) fn random() -> u64 {
    SimulatedProcess::current()
        .map_or_else(|| RandomState::new().hash_one(SystemTime::now()), |process| process.random())
}

pub(crate) fn cores() -> usize {
    if is_simulated() { SIMULATED_CORES } else { thread::available_parallelism().map_or(1, NonZero::get) }
}

const SIMULATED_CORES: usize = 4;

/// How often a simulation checks a condition that blocks a thread in production.
pub(crate) const POLL_PERIOD: Duration = Duration::from_millis(5);
