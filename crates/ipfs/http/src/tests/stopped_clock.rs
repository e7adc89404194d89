//! Runs a part of a test while no timeout of the server can expire.

use std::sync::{Arc, mpsc};
use std::time::Duration;

use tokio::runtime::Builder;
use tokio::sync::Semaphore;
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

#[test]
fn a_timeout_expires_while_the_runtime_is_idle_only_if_the_clock_is_not_stopped() {
    let idle_times = Arc::new(Semaphore::new(0));
    let counter = Arc::clone(&idle_times);
    let runtime = Builder::new_current_thread().enable_time().on_thread_park(move || counter.add_permits(1)).build();
    let ends_in_time = async || {
        idle_times.forget_permits(usize::MAX);
        timeout(Duration::from_millis(1), idle_times.acquire_many(10)).await.is_ok()
    };
    runtime.unwrap().block_on(async {
        assert!(with_stopped_clock(ends_in_time()).await);
        pause();
        assert!(!ends_in_time().await);
    });
}
