//! Stops a command on SIGINT, SIGTERM or SIGHUP, after the command has cleaned up.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, OnceLock};
use std::time::Duration;
use std::{fs, io, thread};

use blockraft_client::Client;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::flag::{register_conditional_default, register_conditional_shutdown};
use signal_hook::low_level::{emulate_default_handler, exit, raise};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::sleep;
use tracing::info;

use crate::exit::{CliExitCode, CommandError};

/// Makes `signals` terminate the process even if it is PID 1 in a container, where the kernel skips their default
/// action.
pub(crate) fn exit_first_process_at(signals: &[i32]) -> Result<(), CommandError> {
    if std::process::id() == 1 {
        for &number in signals {
            register_conditional_shutdown(number, 128 + number, Arc::clone(&IS_FATAL))
                .map_err(|error| CommandError::failed("listening for signals", &error))?;
        }
    }
    Ok(())
}

/// Runs a command. A signal drops the command's future, so that its destructors clean up, and then terminates the
/// process as that signal would.
///
/// A second signal terminates the process immediately.
pub(crate) async fn interruptible(
    command: impl Future<Output = Result<CliExitCode, CommandError>>,
) -> Result<CliExitCode, CommandError> {
    let signalled = listen().map_err(|error| CommandError::failed("listening for signals", &error))?;
    let signal = tokio::select! {
        biased;
        Ok(signal) = signalled => signal,
        ended = Box::pin(command) => {
            IS_FATAL.store(true, Ordering::SeqCst);
            return ended;
        }
    };
    if let Some(client) = IMPORTER.get() {
        client.close().await;
    }
    die(signal)
}

/// Delays the exit on a signal until the client has ended its imports.
pub(crate) fn await_imports_of(client: &Client) {
    IMPORTER.get_or_init(|| client.clone());
}

/// Lets SIGHUP stop a node as SIGTERM does, unless SIGHUP has no effect: under `nohup`, or on a container's first process.
pub(crate) fn terminate_at_hang_up() -> Result<(), CommandError> {
    if ignored_signals() & (1 << (SIGHUP - 1)) != 0 || std::process::id() == 1 {
        return Ok(());
    }
    let mut hang_ups =
        signal(SignalKind::hangup()).map_err(|error| CommandError::failed("listening for signals", &error))?;
    tokio::spawn(async move {
        if hang_ups.recv().await.is_some() {
            info!("received_sighup");
            let _unknown_signal = raise(SIGTERM);
        }
    });
    Ok(())
}

/// Stops a node as SIGTERM does when its standard input closes.
pub(crate) fn terminate_at_end_of_input() {
    thread::spawn(|| {
        let _closed_or_unreadable = io::copy(&mut io::stdin(), &mut io::sink());
        let _unknown_signal = raise(SIGTERM);
    });
}

fn listen() -> io::Result<oneshot::Receiver<i32>> {
    let ignored = ignored_signals();
    let mut signals = FuturesUnordered::new();
    for number in [SIGHUP, SIGINT, SIGTERM].into_iter().filter(|number| ignored & (1 << (number - 1)) == 0) {
        // Make the signal terminate the process whenever `IS_FATAL` is set. Register this handler first, so that it
        // checks the flag before the task below is notified of the first signal and sets it.
        register_conditional_default(number, Arc::clone(&IS_FATAL))?;
        let mut arrivals = signal(SignalKind::from_raw(number))?;
        signals.push(async move { arrivals.recv().await.map(|()| number) });
    }
    IS_FATAL.store(false, Ordering::SeqCst);
    let (tell, signalled) = oneshot::channel();
    tokio::spawn(async move {
        let Some(signal) = signals.next().await.flatten() else { return };
        if tell.send(signal).is_ok() {
            // Wait briefly before making a second signal fatal: the `timeout` command and some shells send one
            // interruption twice, to the process and to its group.
            sleep(DUPLICATE_SIGNAL_WINDOW).await;
            IS_FATAL.store(true, Ordering::SeqCst);
            // Limit the time for cleanup, then exit anyway: the command may be blocked, for example on a full pipe.
            sleep(CLEAN_UP_TIME_MAX).await;
        }
        die(signal)
    });
    Ok(signalled)
}

/// Returns the bit mask of signals that the process must keep ignoring, as under `nohup` or in a script's background
/// job. Linux only.
fn ignored_signals() -> u64 {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // If the mask of ignored signals can't be read, assume that SIGHUP is ignored. No handler is then installed for it,
    // so `nohup` keeps working.
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).unwrap_or(1 << (SIGHUP - 1))
}

fn die(signal: i32) -> ! {
    // Terminate the process with the signal's default action. PID 1 in a container can't kill itself with a signal, so
    // it exits with the equivalent code instead.
    if std::process::id() != 1 {
        let _unknown_signal = emulate_default_handler(signal);
    }
    exit(128 + signal)
}

/// Whether a signal terminates the process immediately, because no command needs to clean up.
static IS_FATAL: LazyLock<Arc<AtomicBool>> = LazyLock::new(|| Arc::new(AtomicBool::new(true)));

/// The client through which the current command opens imports. A signal waits for those imports to end.
static IMPORTER: OnceLock<Client> = OnceLock::new();

/// A second signal within this time is treated as a duplicate of the first.
const DUPLICATE_SIGNAL_WINDOW: Duration = Duration::from_millis(200);

/// The maximum time for cleanup after a signal. Slightly longer than a client waits for its imports to end.
const CLEAN_UP_TIME_MAX: Duration = Duration::from_secs(6);
