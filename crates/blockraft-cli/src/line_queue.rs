//! A bounded queue of lines in front of an output that may block.
//!
//! A caller waits briefly for its line, so with a working reader the line is visible before the caller's next action, and
//! survives SIGKILL. `tracing-appender` has no such wait, and limits the number of lines instead of their size.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::{Condvar, Mutex};

/// Writes lines in order. Bytes that the caller can't write without blocking are passed to a thread that lives as long
/// as the process.
pub(crate) struct LineQueue {
    state: Mutex<QueueState>,
    has_lines: Condvar,
    has_written: Condvar,
    bytes_max: usize,
    try_write: TryWrite,
    losses: DroppedLineReporting,
}

/// Writes as many bytes to the output as it accepts without blocking, and returns their number.
pub(crate) type TryWrite = Box<dyn Fn(&[u8]) -> usize + Send + Sync>;

/// How a queue reports lines that it drops or fails to write.
pub(crate) struct DroppedLineReporting {
    /// Called once for each line that is dropped or can't be written.
    pub(crate) count: Box<dyn Fn() + Send + Sync>,
    /// Called with the number of lines lost, once the output works again. It may push a line.
    pub(crate) report: Box<dyn Fn(u64) + Send + Sync>,
}

struct QueueState {
    lines: VecDeque<Vec<u8>>,
    /// The total size of the queued lines, including the line that is being written.
    bytes: usize,
    /// Whether new lines are dropped. Set when the queue reaches its size limit and cleared at half the limit, so that
    /// a slow reader sees a few gaps instead of many.
    is_full: bool,
    unreported: u64,
    pushed: u64,
    written: u64,
    /// When the writer thread last made progress: it finished a line, or received one while idle.
    moved_at: Instant,
    /// The remaining time that all callers together may wait for their lines to be written. `wait_reset_at` is when
    /// this budget was last reset.
    wait_left: Duration,
    wait_reset_at: Instant,
}

impl LineQueue {
    /// Creates the queue and starts its writer thread. The queue holds at most `bytes_max` bytes plus one line.
    pub(crate) fn start(
        output: impl Write + Send + 'static,
        try_write: TryWrite,
        bytes_max: usize,
        losses: DroppedLineReporting,
    ) -> io::Result<Arc<Self>> {
        let now = Instant::now();
        let state = Mutex::new(QueueState {
            lines: VecDeque::new(),
            bytes: 0,
            is_full: false,
            unreported: 0,
            pushed: 0,
            written: 0,
            moved_at: now,
            wait_left: WAIT_MAX,
            wait_reset_at: now,
        });
        let has_lines = Condvar::new();
        let has_written = Condvar::new();
        let queue = Arc::new(Self { state, has_lines, has_written, bytes_max, try_write, losses });
        let writer = Arc::clone(&queue);
        thread::Builder::new().name("output".into()).spawn(move || writer.write_to(output))?;
        Ok(queue)
    }

    /// Writes or queues a line, or drops it if the queue is full. All callers together wait at most [`WAIT_MAX`] per
    /// [`WAIT_PERIOD`], and once that is used up, not again until the queue is empty.
    pub(crate) fn push(&self, mut line: &[u8]) {
        let mut state = self.state.lock();
        let now = Instant::now();
        state.is_full |= state.bytes >= self.bytes_max;
        if state.is_full {
            state.unreported += 1;
            return (self.losses.count)();
        }
        if state.written == state.pushed {
            // The queue is empty, so try to write directly, which saves two thread switches per line. Skip this if lost
            // lines are unreported, because only the writer thread reports them.
            if state.unreported == 0 {
                line = line.get((self.try_write)(line)..).unwrap_or_default();
            }
            if line.is_empty() {
                return;
            }
            state.moved_at = now;
            if state.wait_reset_at + WAIT_PERIOD <= now {
                state.wait_left = WAIT_MAX;
                state.wait_reset_at = now;
            }
        }
        state.lines.push_back(line.to_vec());
        state.bytes += line.len();
        state.pushed += 1;
        self.has_lines.notify_one();
        let number = state.pushed;
        let wait = state.wait_left;
        if !wait.is_zero() {
            self.has_written.wait_while_for(&mut state, |state| state.written < number, wait);
            state.wait_left = state.wait_left.saturating_sub(now.elapsed());
        }
    }

    /// Waits until the queue is empty, at most `time_max`. Gives up on an output that has been blocked for
    /// [`BLOCKED_AFTER`].
    pub(crate) fn drain(&self, time_max: Duration) {
        let mut state = self.state.lock();
        let deadline = Instant::now() + time_max;
        while state.written < state.pushed {
            let until = deadline.min(state.moved_at + BLOCKED_AFTER);
            if until <= Instant::now() {
                return;
            }
            self.has_written.wait_until(&mut state, until);
        }
    }

    fn write_to(&self, mut output: impl Write) {
        loop {
            let line = self.next_line();
            let is_written = output.write_all(&line).and_then(|()| output.flush()).is_ok();
            // Report lost lines before marking this line as written, so that `drain` also waits for the report.
            if let lost @ 1.. = self.release(line.len(), is_written) {
                (self.losses.report)(lost);
            }
            let mut state = self.state.lock();
            state.written += 1;
            state.moved_at = Instant::now();
            self.has_written.notify_all();
        }
    }

    fn next_line(&self) -> Vec<u8> {
        let mut state = self.state.lock();
        loop {
            match state.lines.pop_front() {
                Some(line) => return line,
                None => self.has_lines.wait(&mut state),
            }
        }
    }

    /// Subtracts a processed line's `bytes` from the queue's size, and counts the line as lost unless `is_written`.
    /// Returns the number of lost lines to report now.
    fn release(&self, bytes: usize, is_written: bool) -> u64 {
        let mut state = self.state.lock();
        state.bytes -= bytes;
        state.is_full &= state.bytes > self.bytes_max / 2;
        if !is_written {
            state.unreported += 1;
            (self.losses.count)();
        }
        if is_written && !state.is_full { core::mem::take(&mut state.unreported) } else { 0 }
    }
}

/// The maximum total time that callers wait for their lines per `WAIT_PERIOD`. Well below an election timeout, since
/// the consensus loop logs too.
const WAIT_MAX: Duration = Duration::from_millis(50);

const WAIT_PERIOD: Duration = Duration::from_secs(1);

const BLOCKED_AFTER: Duration = Duration::from_secs(2);

#[cfg(test)]
mod tests;
