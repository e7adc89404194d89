//! Ends a command at SIGINT or SIGTERM, after the command has cleaned up.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use blockraft_client::Client;
use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::flag::register_conditional_default;
use signal_hook::low_level::{emulate_default_handler, exit};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::oneshot;
use tokio::time::sleep;

use crate::exit::{Exit, Failure};

/// Runs a command. A signal drops the command, whose values clean up, and then ends the process as that signal does.
///
/// A second signal ends the process at once.
pub(crate) async fn interruptible(command: impl Future<Output = Result<Exit, Failure>>) -> Result<Exit, Failure> {
    let is_fatal = Arc::new(AtomicBool::new(false));
    let signalled = listen(Arc::clone(&is_fatal)).map_err(|error| Failure::failed("listening for signals", &error))?;
    let signal = tokio::select! {
        biased;
        Ok(signal) = signalled => signal,
        ended = Box::pin(command) => {
            is_fatal.store(true, Ordering::SeqCst);
            return ended;
        }
    };
    if let Some(client) = IMPORTER.get() {
        client.close().await;
    }
    die(signal)
}

/// Lets a signal wait until the client has ended its imports.
pub(crate) fn await_imports_of(client: &Client) {
    IMPORTER.get_or_init(|| client.clone());
}

fn listen(is_fatal: Arc<AtomicBool>) -> io::Result<oneshot::Receiver<i32>> {
    // Handlers run in the order of their registration: the first signal is judged before the task below hears of it.
    register_conditional_default(SIGINT, Arc::clone(&is_fatal))?;
    register_conditional_default(SIGTERM, Arc::clone(&is_fatal))?;
    let (mut interrupt, mut terminate) = (signal(SignalKind::interrupt())?, signal(SignalKind::terminate())?);
    let (tell, signalled) = oneshot::channel();
    tokio::spawn(async move {
        let signal = tokio::select! {
            Some(()) = interrupt.recv() => SIGINT,
            Some(()) = terminate.recv() => SIGTERM,
            else => return,
        };
        if tell.send(signal).is_ok() {
            // `timeout` and some shells send one interruption twice: to the process, and to its group.
            sleep(ECHO_TIME).await;
            is_fatal.store(true, Ordering::SeqCst);
            // The command may be blocked, for example by a full pipe.
            sleep(CLEAN_UP_TIME_MAX).await;
        }
        die(signal)
    });
    Ok(signalled)
}

fn die(signal: i32) -> ! {
    // The first process of a container is immune to its own signals.
    if std::process::id() != 1 {
        let _unknown_signal = emulate_default_handler(signal);
    }
    exit(128 + signal)
}

/// The one client of a command that opens imports.
static IMPORTER: OnceLock<Client> = OnceLock::new();

/// A second signal within this time is taken for the first.
const ECHO_TIME: Duration = Duration::from_millis(200);

/// A little longer than a client waits for the end of its imports.
const CLEAN_UP_TIME_MAX: Duration = Duration::from_secs(6);
