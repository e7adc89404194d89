//! A progress bar on standard error.

use std::io::{self, IsTerminal};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use crate::output::OutputFormat;

/// The progress of a transfer.
#[derive(Clone, Debug)]
pub(crate) struct TransferProgress {
    bar: ProgressBar,
}

impl TransferProgress {
    /// Creates a bar that is visible only on a terminal, and never with JSON.
    pub(crate) fn new(bytes: Option<u64>, format: OutputFormat) -> Self {
        let target = if Self::is_visible(format) { ProgressDrawTarget::stderr() } else { ProgressDrawTarget::hidden() };
        let bar = ProgressBar::with_draw_target(bytes, target);
        let template = match bytes {
            Some(_) => "{wide_bar} {msg}{binary_bytes} of {binary_total_bytes}, {binary_bytes_per_sec}, {eta} to go",
            None => "{spinner} {msg}{binary_bytes}, {binary_bytes_per_sec}",
        };
        if let Ok(style) = ProgressStyle::with_template(template) {
            bar.set_style(style);
        }
        Self { bar }
    }

    pub(crate) fn is_visible(format: OutputFormat) -> bool {
        format == OutputFormat::Text && io::stderr().is_terminal()
    }

    /// As [`new`](Self::new), but the bar counts block copies (one per block and member) instead of bytes.
    pub(crate) fn of_copies(copies: u64, format: OutputFormat) -> Self {
        let progress = Self::new(Some(copies), format);
        if let Ok(style) = ProgressStyle::with_template("{wide_bar} {human_pos} of {human_len} copies, {eta} to go") {
            progress.bar.set_style(style);
        }
        progress.bar.tick();
        progress
    }

    pub(crate) fn advance(&self, bytes: u64) {
        self.bar.inc(bytes);
    }

    /// Sets the bar's position to `bytes`.
    pub(crate) fn reach(&self, bytes: u64) {
        self.bar.set_position(bytes);
    }

    /// Sets the bar's position to `bytes`, and its length to a `total` that wasn't known at first.
    pub(crate) fn reach_of(&self, bytes: u64, total: u64) {
        self.bar.set_length(total);
        self.reach(bytes);
    }

    /// Shows the total blocks and bytes in `done`.
    pub(crate) fn show(&self, done: blockraft_files::WriteProgress) {
        if !self.bar.is_hidden() {
            self.bar.set_message(format!("{} blocks, ", done.blocks));
        }
        self.reach(done.bytes);
    }

    /// Runs `print` while the bar is hidden.
    pub(crate) fn suspend<T>(&self, print: impl FnOnce() -> T) -> T {
        self.bar.suspend(print)
    }

    pub(crate) fn finish(&self) {
        self.bar.finish_and_clear();
    }
}
