//! Runs a part of a test while no timeout of the server can expire.

use std::sync::mpsc;

use tokio::net::UdpSocket;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, pause, resume, sleep};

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
async fn waiting_for_a_socket_moves_a_paused_clock_but_not_a_stopped_one() {
    let time_of_a_wait = async || {
        let begun = Instant::now();
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        tokio::select! {
            ready = socket.writable() => ready.unwrap(),
            () = sleep(WATCHDOG) => {}
        }
        begun.elapsed()
    };
    assert!(with_stopped_clock(time_of_a_wait()).await.is_zero());
    pause();
    assert!(!time_of_a_wait().await.is_zero());
}
