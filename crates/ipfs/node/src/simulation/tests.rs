//! Crashes, pauses, clocks and wake-up order in the executor.

use core::future::pending;
use core::time::Duration;
use std::rc::Rc;
use std::time::UNIX_EPOCH;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};

use super::{EPOCH, SimulatedProcess, TaskCancelled, run, spawn};
use crate::runtime;

const SECOND: Duration = Duration::from_secs(1);

#[tokio::test(start_paused = true)]
async fn a_crash_drops_the_tasks_of_one_process_at_once() {
    run(0, async {
        let process = SimulatedProcess::new(0);
        let held = Rc::new(());
        let other = spawn(sleep(2 * SECOND));
        let observer = Rc::downgrade(&held);
        let parent = process.spawn(async { spawn(async move { (held, pending::<()>().await).1 }).await });
        sleep(SECOND).await;
        assert_eq!(observer.strong_count(), 1);
        process.crash();
        assert_eq!(observer.strong_count(), 0);
        assert_eq!(
            (parent.await, process.spawn(async {}).await, other.await),
            (Err(TaskCancelled), Err(TaskCancelled), Ok(()))
        );
    })
    .await;
    assert!(!runtime::is_simulated());
}

#[tokio::test(start_paused = true)]
async fn a_process_has_its_own_clock_pauses_and_delays() {
    run(0, async {
        let process = SimulatedProcess::new(0);
        process.set_wall_clock(100 * SECOND);
        process.set_delays(|_| SECOND);
        process.pause();
        let mut read = process.spawn(async { runtime::spawn_blocking(runtime::wall_clock).await });
        timeout(5 * SECOND, &mut read).await.expect_err("the process is paused");
        process.resume();
        assert_eq!(read.await, Ok(Ok(UNIX_EPOCH + 106 * SECOND)));
        assert_eq!(runtime::wall_clock(), UNIX_EPOCH + EPOCH + 6 * SECOND);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn only_ordered_waits_for_a_watch_channel_end_in_order() {
    for is_requested in [true, false] {
        let (sender, receiver) = watch::channel(());
        let wait = async |number| {
            let mut receiver = receiver.clone();
            if is_requested { runtime::ordered(receiver.changed()).await } else { receiver.changed().await }.unwrap();
            number
        };
        let order: Vec<_> = run(0, async {
            spawn(async move { sender.send(()) });
            (0..50).map(wait).collect::<FuturesUnordered<_>>().collect().await
        })
        .await;
        assert_eq!(order.is_sorted(), is_requested);
    }
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "in a detached task")]
async fn a_panic_ends_the_run() {
    run(0, async {
        spawn(async { panic!("in a detached task") });
        sleep(SECOND).await;
    })
    .await;
}

#[tokio::test]
async fn outside_of_a_simulation_work_waits_on_its_own_thread() {
    let (ask, asked) = oneshot::channel();
    let (respond, response) = oneshot::channel();
    let work = || async {
        let (wake, woken) = oneshot::channel();
        ask.send(wake).unwrap();
        respond.send((woken.await, std::thread::current()))
    };
    runtime::spawn_thread("worker", work).unwrap();
    asked.await.unwrap().send(7).unwrap();
    let (number, thread) = response.await.unwrap();
    assert_eq!((number, thread.name()), (Ok(7), Some("worker")));
}
