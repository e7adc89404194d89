//! Runs nodes deterministically, in one thread, on tokio's paused clock. For this project's tests; not a stable API.
//!
//! Inside [`run`], a node starts no thread, and takes tasks, wall clock and randomness from the current [`SimulatedProcess`]. Woken
//! tasks are polled in the order of their start, because tokio's `watch` wakes them in random order.

use core::cell::{Cell, RefCell};
use core::fmt;
use core::future::poll_fn;
use core::pin::pin;
use core::task::{Context, Poll, Waker};
use core::time::Duration;
use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;
use std::task::Wake;

use blockraft_driver::status::RoleStatus;
use blockraft_types::{Entry, LogIndex};
use bytes::Bytes;
use futures::future::LocalBoxFuture;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::coop::has_budget_remaining;
use tokio::time::Instant;

pub use crate::task_handle::{TaskCancelled, TaskHandle};

/// The simulated wall clock time at the start of a run, as a duration since 1970.
pub const EPOCH: Duration = Duration::from_secs(1_800_000_000);

/// Work that has its own thread in production, and can be [delayed](SimulatedProcess::set_delays).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BlockingWork {
    /// A write to the log.
    Log,
    /// Applying entries, flushing the catalog, or installing a snapshot.
    Apply,
    /// Hashing, catalog scans and other blocking work.
    Blocking,
}

/// An internal step of the [current task](TaskId::current) that a test can't observe through the node's disks or
/// messages.
#[derive(Debug)]
pub enum TaskEvent<'a> {
    /// The task begins to select blocks for GC, after the node has applied this log index.
    SelectsGarbage(LogIndex),
    /// The task is about to propose or forward a batch.
    Proposes {
        /// The encoded commands.
        body: &'a Bytes,
        /// The task that submitted each command.
        submitters: Vec<TaskId>,
    },
    /// The node has appended entries, and has not yet written or sent them.
    Appended(&'a [Entry]),
}

/// Identifies a task within a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TaskId(pub u64);

/// A simulated process: a group of tasks that share a wall clock, and crash and pause together. A spawned task belongs
/// to the same process as its parent.
#[derive(Clone)]
pub struct SimulatedProcess(Arc<Mutex<SimulationState>>);

struct SimulationState {
    queue: Arc<Mutex<WakeQueue>>,
    /// The seed of the random number generator, and how many random numbers have been drawn.
    random: (u64, u64),
    /// The instant at which the simulated wall clock was last set, and the time since 1970 that it was set to.
    clock: (Instant, Duration),
    delay: Option<Box<dyn FnMut(BlockingWork) -> Duration + Send>>,
    /// The wakers of the tasks that were woken during a pause; `None` if the process isn't paused.
    paused: Option<Vec<Waker>>,
    has_crashed: bool,
    load_factor: usize,
    label: Option<usize>,
    observer: Option<TaskObserver>,
    keeper_wait_max: Duration,
    task_roles: Option<watch::Receiver<RoleStatus>>,
}

type TaskObserver = Arc<dyn Fn(TaskEvent<'_>) + Send + Sync>;

struct WakeQueue {
    started: Instant,
    woken: Vec<Arc<QueueWaker>>,
    newest: u64,
    /// The waker of the executor, while it has nothing to poll.
    idle: Option<Waker>,
}

struct QueueWaker {
    queue: std::sync::Weak<Mutex<WakeQueue>>,
    id: u64,
    /// If set, this waker is woken instead of a task.
    forward: Option<Waker>,
}

thread_local! {
    static CURRENT: RefCell<Option<SimulatedProcess>> = const { RefCell::new(None) };
    static POLLED: Cell<u64> = const { Cell::new(MAIN) };
    /// All tasks but the one being polled.
    static TASKS: RefCell<BTreeMap<u64, (SimulatedProcess, LocalBoxFuture<'static, ()>)>> = const { RefCell::new(BTreeMap::new()) };
}

/// Runs `main` in a root process, and drops all tasks at its end. Needs a current-thread runtime with a paused clock.
///
/// # Panics
/// If a task panics, if tasks never let time advance, or inside another run.
pub async fn run<T>(seed: u64, main: impl Future<Output = T>) -> T {
    assert!(SimulatedProcess::current().is_none(), "simulations can't be nested");
    let queue = Arc::new(Mutex::new(WakeQueue { started: Instant::now(), woken: Vec::new(), newest: 0, idle: None }));
    let root = SimulatedProcess::with_queue(Arc::clone(&queue), seed);
    root.waker(None).wake();
    let _running = RunGuard::begin(root);
    let mut main = pin!(main);
    let mut due = Vec::new();
    let mut polls = (Instant::now(), 0);
    poll_fn(|context| {
        if polls.0 != Instant::now() {
            polls = (Instant::now(), 0);
        }
        // Take the woken tasks only once per poll, so that tokio's own tasks and deferred wake-ups aren't starved.
        if due.is_empty() {
            core::mem::swap(&mut due, &mut queue.lock().woken);
            due.sort_unstable_by_key(|woken| core::cmp::Reverse(woken.id));
            due.dedup_by_key(|woken| woken.id);
        }
        while let Some(woken) = due.pop_if(|_| has_budget_remaining()) {
            polls.1 += 1;
            assert!(polls.1 < POLLS_MAX, "a task is in a loop that never waits");
            POLLED.set(woken.id);
            if woken.id != MAIN {
                woken.run();
            } else if let Poll::Ready(output) = main.as_mut().poll(&mut Context::from_waker(&woken.into())) {
                return Poll::Ready(output);
            }
        }
        let mut queue = queue.lock();
        if due.is_empty() && queue.woken.is_empty() {
            queue.idle = Some(context.waker().clone());
        } else {
            context.waker().wake_by_ref();
        }
        Poll::Pending
    })
    .await
}

/// Spawns a task in the current process.
///
/// # Panics
/// Outside of [`run`].
pub fn spawn<T: 'static>(task: impl Future<Output = T> + 'static) -> TaskHandle<T> {
    SimulatedProcess::current().expect("a simulation is running").spawn(task)
}

impl TaskId {
    /// The calling task. Has no meaning outside of [`run`].
    #[must_use]
    pub fn current() -> Self {
        Self(POLLED.get())
    }
}

impl SimulatedProcess {
    /// A process without tasks or delays, whose wall clock is correct.
    ///
    /// # Panics
    /// Outside of [`run`].
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self::with_queue(Arc::clone(&Self::current().expect("a simulation is running").0.lock().queue), seed)
    }

    fn with_queue(queue: Arc<Mutex<WakeQueue>>, seed: u64) -> Self {
        let clock = (queue.lock().started, EPOCH);
        let state = SimulationState {
            queue,
            random: (seed, 0),
            clock,
            delay: None,
            paused: None,
            has_crashed: false,
            load_factor: 1,
            label: None,
            observer: None,
            keeper_wait_max: Duration::MAX,
            task_roles: None,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// The process of the calling task; `None` outside of [`run`].
    #[must_use]
    pub fn current() -> Option<Self> {
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }

    /// Spawns a task in this process. If the process has crashed, the task is dropped instead.
    pub fn spawn<T: 'static>(&self, task: impl Future<Output = T> + 'static) -> TaskHandle<T> {
        let (handle, task) = TaskHandle::simulated(Box::pin(task));
        let waker = self.waker(None);
        self.keep(waker.id, Box::pin(task));
        waker.wake();
        handle
    }

    /// Drops all tasks of the process. If the caller is one of them, it runs until it next waits.
    pub fn crash(&self) {
        self.0.lock().has_crashed = true;
        let _entered = self.enter();
        let tasks: Vec<_> = TASKS
            .with_borrow_mut(|tasks| tasks.extract_if(.., |_, (owner, _)| Arc::ptr_eq(&owner.0, &self.0)).collect());
        drop(tasks);
    }

    /// Polls no task of the process until [`resume`](Self::resume). Its clocks keep running.
    pub fn pause(&self) {
        self.0.lock().paused.get_or_insert_default();
    }

    /// Ends a pause.
    pub fn resume(&self) {
        self.0.lock().paused.take().into_iter().flatten().for_each(Waker::wake);
    }

    /// The process's wall clock time, as a duration since 1970.
    #[must_use]
    pub fn wall_clock(&self) -> Duration {
        let (set_at, time) = self.0.lock().clock;
        time + set_at.elapsed()
    }

    /// Makes the wall clock jump. Timers are not affected.
    pub fn set_wall_clock(&self, now: Duration) {
        self.0.lock().clock = (Instant::now(), now);
    }

    /// Sets the function that decides how long each piece of blocking work takes in simulated time.
    pub fn set_delays(&self, delay: impl FnMut(BlockingWork) -> Duration + Send + 'static) {
        self.0.lock().delay = Some(Box::new(delay));
    }

    /// Sets the function that sees each [`TaskEvent`] of the process. It must not call the node.
    pub fn set_observer(&self, observer: impl Fn(TaskEvent<'_>) + Send + Sync + 'static) {
        self.0.lock().observer = Some(Arc::new(observer));
    }

    pub(crate) fn observer(&self) -> Option<TaskObserver> {
        self.0.lock().observer.clone()
    }

    /// Sets a number by which a log subscriber can identify the process that emitted an event.
    pub fn set_label(&self, label: usize) {
        self.0.lock().label = Some(label);
    }

    /// Returns the number that [`set_label`](Self::set_label) has set, if any.
    #[must_use]
    pub fn label(&self) -> Option<usize> {
        self.0.lock().label
    }

    /// Caps the keeper's waits, which normally take minutes or hours, so that quota refunds and clock reports happen
    /// while a run injects faults.
    pub fn set_keeper_wait_max(&self, time: Duration) {
        self.0.lock().keeper_wait_max = time;
    }

    pub(crate) fn keeper_wait_max(&self) -> Duration {
        self.0.lock().keeper_wait_max
    }

    /// Makes the leader's background tasks watch `roles` instead of the driver's real role. Call this before the tasks
    /// first run.
    pub fn set_task_roles(&self, roles: watch::Receiver<RoleStatus>) {
        self.0.lock().task_roles = Some(roles);
    }

    /// Returns the roles that [`set_task_roles`](Self::set_task_roles) has set, if any.
    #[must_use]
    pub fn task_roles(&self) -> Option<watch::Receiver<RoleStatus>> {
        self.0.lock().task_roles.clone()
    }

    /// Makes write pacing treat each write as `factor` writes, each `factor` times as large. Call this before the node
    /// starts.
    pub fn set_load_factor(&self, factor: usize) {
        self.0.lock().load_factor = factor.max(1);
    }

    pub(crate) fn load_factor(&self) -> usize {
        self.0.lock().load_factor
    }

    pub(crate) fn delay(&self, work: BlockingWork) -> Duration {
        // Take the delay function out instead of calling it under the lock: it may call this process, for example to
        // crash it.
        let Some(mut delay) = self.0.lock().delay.take() else { return Duration::ZERO };
        let time = delay(work);
        self.0.lock().delay.get_or_insert(delay);
        time
    }

    pub(crate) fn random(&self) -> u64 {
        let mut state = self.0.lock();
        state.random.1 += 1;
        BuildHasherDefault::<DefaultHasher>::new().hash_one(state.random)
    }

    /// Wraps `waker` to make its wake-ups deterministic: wrapped wakers that are woken together run in the order in
    /// which they were wrapped.
    pub(crate) fn ordered(&self, waker: &Waker) -> Waker {
        self.waker(Some(waker.clone())).into()
    }

    fn waker(&self, forward: Option<Waker>) -> Arc<QueueWaker> {
        let state = self.0.lock();
        let mut queue = state.queue.lock();
        queue.newest += 1;
        Arc::new(QueueWaker { queue: Arc::downgrade(&state.queue), id: queue.newest, forward })
    }

    fn keep(&self, id: u64, task: LocalBoxFuture<'static, ()>) {
        if !self.0.lock().has_crashed {
            TASKS.with_borrow_mut(|tasks| tasks.insert(id, (self.clone(), task)));
        }
    }

    fn enter(&self) -> ProcessGuard {
        ProcessGuard(CURRENT.replace(Some(self.clone())))
    }
}

impl fmt::Debug for SimulatedProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SimulatedProcess").finish_non_exhaustive()
    }
}

impl QueueWaker {
    fn run(self: Arc<Self>) {
        if let Some(waker) = &self.forward {
            return waker.wake_by_ref();
        }
        let id = self.id;
        let waker = Waker::from(self);
        let Some((process, mut task)) = TASKS.with_borrow_mut(|tasks| tasks.remove(&id)) else { return };
        let _entered = process.enter();
        let is_paused = process.0.lock().paused.as_mut().map(|woken| woken.push(waker.clone())).is_some();
        if is_paused || task.as_mut().poll(&mut Context::from_waker(&waker)).is_pending() {
            process.keep(id, task);
        }
    }
}

impl Wake for QueueWaker {
    fn wake(self: Arc<Self>) {
        let Some(queue) = self.queue.upgrade() else { return };
        let mut queue = queue.lock();
        queue.woken.push(self);
        queue.idle.take().into_iter().for_each(Waker::wake);
    }
}

/// Restores the previous process when dropped.
struct ProcessGuard(Option<SimulatedProcess>);

impl Drop for ProcessGuard {
    fn drop(&mut self) {
        CURRENT.set(self.0.take());
    }
}

/// Cleans up the thread after a run, even after a panic. Not `Send`, so that the run stays on its thread.
struct RunGuard(core::marker::PhantomData<*const ()>);

impl RunGuard {
    fn begin(root: SimulatedProcess) -> Self {
        CURRENT.set(Some(root));
        blockraft_files::internal::set_works_in_place(true);
        Self(core::marker::PhantomData)
    }
}

impl Drop for RunGuard {
    fn drop(&mut self) {
        while let Some(process) = TASKS.with_borrow(|tasks| tasks.values().next().map(|(owner, _)| owner.clone())) {
            process.crash();
        }
        blockraft_files::internal::set_works_in_place(false);
        CURRENT.take();
    }
}

const MAIN: u64 = 1;

/// The maximum number of polls without virtual time advancing.
const POLLS_MAX: u32 = 1_000_000;

#[cfg(test)]
mod tests;
