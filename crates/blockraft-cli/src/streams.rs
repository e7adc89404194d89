//! Standard output and standard error. A node writes to them through queues, so that a blocked reader doesn't stop it.

use std::fmt::Arguments;
use std::io::{self, Write};
#[cfg(target_os = "linux")]
use std::os::fd::AsFd;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tracing::warn;

use crate::line_queue::{DroppedLineReporting, LineQueue, TryWrite};

/// A standard stream. Writes block as usual unless [`start_queues`] was called.
#[derive(Clone, Copy, Debug)]
pub(crate) enum StandardStream {
    Stdout,
    Stderr,
}

/// Makes all later writes to a [`StandardStream`] non-blocking. Call [`drain`] before the process exits.
pub(crate) fn start_queues() -> io::Result<()> {
    let ignored = DroppedLineReporting { count: Box::new(|| ()), report: Box::new(|_| ()) };
    let logged = DroppedLineReporting {
        count: Box::new(blockraft_http::count_dropped_log_line),
        report: Box::new(|lines| warn!(lines, "log_lines_dropped")),
    };
    let stdout = LineQueue::start(io::stdout(), try_write(io::stdout()), QUEUE_BYTES_MAX, ignored)?;
    let stderr = LineQueue::start(io::stderr(), try_write(io::stderr()), QUEUE_BYTES_MAX, logged)?;
    QUEUES.get_or_init(|| OutputQueues { stdout, stderr });
    Ok(())
}

/// Returns a function that writes to `output` without blocking. It works for sockets and, since Linux 6.4, for pipes.
/// `O_NONBLOCK` can't be used, because it would also affect other processes that share the output.
#[cfg(target_os = "linux")]
fn try_write(output: impl AsFd + Send + Sync + 'static) -> TryWrite {
    use rustix::fs::{FileType, fstat};
    use rustix::io::{ReadWriteFlags, pwritev2};

    const CURRENT_OFFSET: u64 = u64::MAX;
    // Write directly only to pipes and sockets: even a non-blocking write to a file waits for other writers of the
    // descriptor, and for a frozen file system.
    let is_stream = |kind| matches!(kind, FileType::Fifo | FileType::Socket | FileType::CharacterDevice);
    if !fstat(&output).is_ok_and(|stat| is_stream(FileType::from_raw_mode(stat.st_mode))) {
        return Box::new(|_| 0);
    }
    Box::new(move |bytes| {
        pwritev2(&output, &[io::IoSlice::new(bytes)], CURRENT_OFFSET, ReadWriteFlags::NOWAIT).unwrap_or(0)
    })
}

#[cfg(not(target_os = "linux"))]
fn try_write(_output: impl Write) -> TryWrite {
    Box::new(|_| 0)
}

/// Waits a limited time until the queued lines are written.
pub(crate) fn drain() {
    if let Some(OutputQueues { stdout, stderr }) = QUEUES.get() {
        stderr.drain(DRAIN_TIME_MAX);
        stdout.drain(DRAIN_TIME_MAX);
    }
}

/// As [`drain`], but only for standard error, and with a timeout short enough not to stall a running node.
pub(crate) fn drain_briefly() {
    if let Some(queues) = QUEUES.get() {
        queues.stderr.drain(BRIEF_DRAIN_TIME_MAX);
    }
}

impl Write for StandardStream {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match (*self, QUEUES.get()) {
            (Self::Stdout, None) => return io::stdout().write(bytes),
            (Self::Stderr, None) => return io::stderr().write(bytes),
            (Self::Stdout, Some(queues)) => queues.stdout.push(bytes),
            (Self::Stderr, Some(queues)) => queues.stderr.push(bytes),
        }
        Ok(bytes.len())
    }

    /// One write for the whole text, so that no other thread's line lands inside it.
    fn write_fmt(&mut self, text: Arguments<'_>) -> io::Result<()> {
        self.write_all(text.to_string().as_bytes())
    }

    fn flush(&mut self) -> io::Result<()> {
        match (*self, QUEUES.get()) {
            (Self::Stdout, None) => io::stdout().flush(),
            (Self::Stderr, None) | (_, Some(_)) => Ok(()),
        }
    }
}

struct OutputQueues {
    stdout: Arc<LineQueue>,
    stderr: Arc<LineQueue>,
}

static QUEUES: OnceLock<OutputQueues> = OnceLock::new();

const QUEUE_BYTES_MAX: usize = 4 << 20;

const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

const BRIEF_DRAIN_TIME_MAX: Duration = Duration::from_millis(250);
