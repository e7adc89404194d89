//! A minimal executor that runs many futures within a single task.
//!
//! A member's background tasks thus stop together, and pass work to each other without waking another thread. Woken
//! futures are polled in the order in which they were spawned. A simulation depends on that order, because tokio's
//! `watch` wakes in random order.

use core::fmt;
use core::future::poll_fn;
use core::pin::{Pin, pin};
use core::task::{Context, Poll, Waker};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::task::Wake;

use parking_lot::Mutex;

/// A handle that spawns futures into a running call of [`run`](Self::run).
#[derive(Clone)]
pub struct ScopedTasks(Weak<Mutex<RunQueue>>);

#[derive(Default)]
struct RunQueue {
    woken: Vec<u64>,
    spawned: Vec<(u64, Task)>,
    newest: u64,
    /// The waker of the task that runs this executor. It is set only while none of the executor's futures is being
    /// polled.
    idle: Option<Waker>,
}

type Task = Pin<Box<dyn Future<Output = ()> + Send>>;

impl ScopedTasks {
    /// Runs `main` together with all futures that it spawns. When `main` finishes, the other futures are dropped.
    pub async fn run<F: Future>(main: impl FnOnce(Self) -> F) -> F::Output {
        let schedule = Arc::new(Mutex::new(RunQueue { woken: vec![MAIN], ..RunQueue::default() }));
        let tasks = Self(Arc::downgrade(&schedule));
        let waker_of = |id| Waker::from(Arc::new(TaskWaker { tasks: tasks.clone(), id }));
        let mut main = pin!(main(tasks.clone()));
        let main_waker = waker_of(MAIN);
        let mut running = BTreeMap::new();
        let mut due = Vec::new();
        poll_fn(|context| {
            for _ in 0..ROUNDS_PER_POLL {
                let mut schedule = schedule.lock();
                if schedule.woken.is_empty() {
                    schedule.idle = Some(context.waker().clone());
                    return Poll::Pending;
                }
                core::mem::swap(&mut due, &mut schedule.woken);
                running.extend(schedule.spawned.drain(..).map(|(id, task)| (id, (task, waker_of(id)))));
                drop(schedule);
                due.sort_unstable();
                due.dedup();
                for id in due.drain(..) {
                    if let Some((task, waker)) = running.get_mut(&id) {
                        if task.as_mut().poll(&mut Context::from_waker(waker)).is_ready() {
                            running.remove(&id);
                        }
                    } else if id == MAIN
                        && let Poll::Ready(output) = main.as_mut().poll(&mut Context::from_waker(&main_waker))
                    {
                        return Poll::Ready(output);
                    }
                }
            }
            context.waker().wake_by_ref();
            Poll::Pending
        })
        .await
    }

    /// Starts `task`, unless the main future has ended.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.wake(|schedule| {
            schedule.newest += 1;
            schedule.spawned.push((schedule.newest, Box::pin(task)));
            schedule.newest
        });
    }

    fn wake(&self, id: impl FnOnce(&mut RunQueue) -> u64) {
        let Some(schedule) = self.0.upgrade() else { return };
        let mut schedule = schedule.lock();
        let id = id(&mut schedule);
        schedule.woken.push(id);
        let idle = schedule.idle.take();
        drop(schedule);
        if let Some(idle) = idle {
            idle.wake();
        }
    }
}

impl fmt::Debug for ScopedTasks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ScopedTasks").finish_non_exhaustive()
    }
}

/// The waker of one of the executor's futures.
struct TaskWaker {
    tasks: ScopedTasks,
    id: u64,
}

impl Wake for TaskWaker {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        self.tasks.wake(|_| self.id);
    }
}

const MAIN: u64 = 0;

/// After this many rounds of polling its woken futures, the executor yields to the runtime's other tasks.
const ROUNDS_PER_POLL: usize = 16;
