//! Runs the tasks of real nodes between the events of the stage.

use core::cell::RefCell;
use core::fmt;
use core::future::{pending, poll_fn};
use core::pin::Pin;
use core::task::Poll;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use blockraft_node::internal::simulation;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::time::{Instant, Sleep, sleep_until};

use crate::environment::Environment;
use crate::time::Time;
use crate::trace::Lines;

/// The tasks of all nodes, on a runtime with a paused clock.
pub(crate) struct Executor {
    tasks: LocalBoxFuture<'static, ()>,
    timer: Pin<Box<Sleep>>,
    began: Instant,
    /// Is swapped with the run's stage while the tasks borrow that.
    spare: Option<Box<Environment>>,
    runtime: Runtime,
}

thread_local! {
    /// The stage, while tasks are polled.
    static LENT: RefCell<Option<Box<Environment>>> = const { RefCell::new(None) };
}

impl Executor {
    pub(crate) fn new(seed: u64, env: &mut Box<Environment>) -> Self {
        let runtime = Builder::new_current_thread().enable_time().start_paused(true).build();
        let runtime = runtime.expect("a runtime without I/O needs no resources");
        let _entered = runtime.enter();
        let tasks = simulation::run(seed, pending()).boxed_local();
        let began = Instant::now();
        let spare = Some(Box::new(Environment::new(seed, env.parameters.clone(), Lines::Dropped)));
        let mut executor = Self { tasks, timer: Box::pin(sleep_until(began)), began, spare, runtime };
        executor.advance(env, Time::default());
        executor
    }

    /// A caller outside of the tasks has to enter this handle to see virtual time.
    pub(crate) fn handle(&self) -> Handle {
        self.runtime.handle().clone()
    }

    /// Runs the tasks until `end`, a due event, a response or a violation.
    pub(crate) fn advance(&mut self, env: &mut Box<Environment>, end: Time) {
        let Self { tasks, timer, began, spare, runtime } = self;
        let speed = u64::from(env.speed());
        let steps = poll_fn(|context| {
            env.now = Time(began.elapsed().as_micros() as u64 / speed);
            lend(env, spare, || _ = tasks.poll_unpin(context));
            let next = env.queue.next().map_or(end, |next| next.min(end));
            let has_rejoined = env.forked().is_some_and(|node_index| env.is_taken_back(node_index));
            if next <= env.now || has_rejoined || !env.heard.is_empty() || env.broken().is_some() {
                return Poll::Ready(());
            }
            timer.as_mut().reset(*began + env.duration(next.0));
            timer.poll_unpin(context)
        });
        // Tokio defers the wake-up of a task that yields, and would lose it if `block_on` returned at once.
        runtime.block_on(steps.then(|()| tokio::task::yield_now()));
    }
}

/// Gives a task the stage. Returns `None` outside of a poll, as in the destructors of a crashed node.
pub(crate) fn with_env<T>(act: impl FnOnce(&mut Environment) -> T) -> Option<T> {
    LENT.with_borrow_mut(|env| env.as_deref_mut().map(act))
}

fn lend(env: &mut Box<Environment>, spare: &mut Option<Box<Environment>>, poll: impl FnOnce()) {
    LENT.set(spare.take().map(|spare| core::mem::replace(env, spare)));
    let polled = catch_unwind(AssertUnwindSafe(poll));
    *spare = LENT.take().map(|lent| core::mem::replace(env, lent));
    polled.unwrap_or_else(|panic| resume_unwind(panic));
}

impl fmt::Debug for Executor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Executor").finish_non_exhaustive()
    }
}
