//! Reports the first panic of any thread or task, so that the process can exit.
//!
//! A panic is a bug in the program. The panicked thread or task is gone, while other threads may be waiting for its
//! response. A node that kept running would look alive but do no work, so the first panic terminates the process.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::Write;
use std::panic;
use std::thread;

use parking_lot::Mutex;
use tokio::sync::oneshot;

use crate::streams::{self, StandardStream};

/// Installs a panic hook, and returns a receiver for the thread and the source location of the first panic from now on.
///
/// The hook writes the message itself, because the default hook would wait for a blocked standard error.
pub(crate) fn first() -> oneshot::Receiver<String> {
    let (teller, first) = oneshot::channel();
    let teller = Mutex::new(Some(teller));
    panic::set_hook(Box::new(move |panic| {
        let thread = thread::current();
        let backtrace = Backtrace::capture();
        let name = thread.name().unwrap_or("without a name");
        let frames =
            if backtrace.status() == BacktraceStatus::Captured { backtrace.to_string() } else { String::new() };
        let _nobody_reads = write!(StandardStream::Stderr, "thread '{name}' {panic}\n{frames}");
        // Flush the queued output now: a panic of the main thread, or an abort, ends the process without another chance
        // to write it.
        streams::drain();
        let Some(teller) = teller.lock().take() else { return };
        let location = panic.location().map_or_else(String::new, |location| format!(" at {location}"));
        // Ignore a send error: the receiver is dropped once the node has stopped.
        let _ = teller.send(format!("the thread {name} panicked{location}"));
    }));
    first
}

#[cfg(test)]
mod tests;
