//! Runs a part of a test while no timeout of the server can expire.

use std::future::pending;
use std::sync::mpsc;
use std::thread;
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{pause, resume, timeout};

use crate::tests::settle::WATCHDOG;

/// Runs `work` with a clock that only [`tokio::time::advance`] moves. `work` must not wait for a timer.
///
/// A clock that is merely paused jumps to the next timer whenever all tasks wait for sockets or threads. It doesn't jump
/// while a blocking task runs, so one runs here, and serves as the watchdog too.
pub(crate) async fn with_stopped_clock<T>(work: impl Future<Output = T>) -> T {
    let (_running, ended) = mpsc::channel::<()>();
    pause();
    let watchdog = spawn_blocking(move || ended.recv_timeout(WATCHDOG));
    let output = tokio::select! {
        biased;
        _ = watchdog => panic!("not finished within {WATCHDOG:?}"),
        output = work => output,
    };
    resume();
    output
}

#[tokio::test]
async fn a_timeout_expires_only_when_the_clock_runs_again() {
    let short = Duration::from_millis(1);
    let (done, finished) = oneshot::channel();
    let slow_work = async {
        thread::spawn(move || {
            thread::park_timeout(50 * short);
            done.send(())
        });
        finished.await
    };
    assert_eq!(with_stopped_clock(async { timeout(short, slow_work).await }).await, Ok(Ok(())));
    timeout(short, pending::<()>()).await.expect_err("the clock runs");
}
