//! Writes results to standard output, and errors and remarks to standard error.

use std::error::Error;
use std::fmt::Display;
use std::io::{self, BufWriter, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

use blockraft_input::escape::{escaped, replace_hidden};
use serde_json::Value;

use crate::exit::{CliExitCode, CommandError, timeout_behind};
use crate::streams::StandardStream;

/// The format of results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutputFormat {
    /// Text for people.
    Text,
    /// One JSON object per line.
    Json,
}

/// Standard output and standard error.
#[derive(Debug)]
pub(crate) struct Output {
    format: OutputFormat,
    stdout: BufWriter<StandardStream>,
    has_reported_timeout: AtomicBool,
}

impl Output {
    pub(crate) fn new(format: OutputFormat) -> Self {
        Self { format, stdout: BufWriter::new(StandardStream::Stdout), has_reported_timeout: AtomicBool::new(false) }
    }

    pub(crate) const fn format(&self) -> OutputFormat {
        self.format
    }

    /// Prints a result in the requested format. On a terminal, the line appears immediately.
    pub(crate) fn line(&mut self, text: impl Display, json: impl FnOnce() -> Value) -> Result<(), CommandError> {
        let written = match self.format {
            OutputFormat::Text => writeln!(self.stdout, "{}", visible(text)),
            OutputFormat::Json if io::stdout().is_terminal() => {
                writeln!(self.stdout, "{}", visible_json(&json().to_string()))
            }
            OutputFormat::Json => writeln!(self.stdout, "{}", json()),
        };
        written.map_err(|error| unwritten(&error))?;
        if io::stdout().is_terminal() { self.flush() } else { Ok(()) }
    }

    /// Prints bytes unchanged.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Result<(), CommandError> {
        self.stdout.write_all(bytes).map_err(|error| unwritten(&error))
    }

    pub(crate) fn flush(&mut self) -> Result<(), CommandError> {
        self.stdout.flush().map_err(|error| unwritten(&error))
    }

    /// Reports the failure of one item among several to standard error.
    pub(crate) fn complain(&self, message: impl Display) {
        let _nobody_reads = writeln!(StandardStream::Stderr, "error: {}", visible(message));
    }

    /// Like [`complain`](Self::complain), and also records whether the failure was a timeout. The failure's hint isn't
    /// printed.
    pub(crate) fn complain_of(&self, failure: &CommandError) {
        self.has_reported_timeout.fetch_or(failure.timeout.is_some(), Ordering::Relaxed);
        self.complain(&failure.message);
    }

    /// Records whether an item failed because of a timeout, so that the command's final error can explain the timeout.
    pub(crate) fn note_cause(&self, error: &(dyn Error + 'static)) {
        self.has_reported_timeout.fetch_or(timeout_behind(error).is_some(), Ordering::Relaxed);
    }

    /// Whether an item has failed because no member carried out its request in time.
    pub(crate) fn has_reported_timeout(&self) -> bool {
        self.has_reported_timeout.load(Ordering::Relaxed)
    }

    /// Prints a remark for people to standard error, except with `--json`.
    pub(crate) fn remark(&self, message: impl Display) {
        if self.format == OutputFormat::Text {
            let _nobody_reads = writeln!(StandardStream::Stderr, "{}", visible(message));
        }
    }

    /// Prints a warning to standard error, even with `--json`, for example that a part of the input has no effect.
    pub(crate) fn warn(&self, message: impl Display) {
        let _nobody_reads = writeln!(StandardStream::Stderr, "warning: {}", visible(message));
    }

    /// Reports the failure of one item, and returns its exit code so that the command can continue. Returns the error
    /// instead if the remaining items would fail too.
    pub(crate) fn skip(&mut self, failure: CommandError) -> Result<CliExitCode, CommandError> {
        if matches!(failure.exit, CliExitCode::Unreachable | CliExitCode::ClosedPipe) {
            return Err(failure);
        }
        self.report(&failure);
        Ok(failure.exit)
    }

    /// Reports the failure that ends the command.
    pub(crate) fn report(&mut self, failure: &CommandError) {
        if failure.exit == CliExitCode::ClosedPipe {
            return;
        }
        let _nobody_reads = self.stdout.flush();
        self.complain_of(failure);
        if let Some(hint) = &failure.hint {
            let _nobody_reads = writeln!(StandardStream::Stderr, "hint: {}", visible(hint));
        }
    }
}

/// Replaces invisible characters in `json` with JSON escapes. The value stays the same, because in compact JSON only
/// strings can contain such characters.
pub(crate) fn visible_json(json: &str) -> String {
    replace_hidden(json, |letter| match *letter.encode_utf16(&mut [0; 2]) {
        [high, low] => format!("\\u{high:04x}\\u{low:04x}"),
        _ => format!("\\u{:04x}", u32::from(letter)),
    })
}

/// Escapes invisible characters, since error messages quote user input. Line breaks and tabs are kept, so names still
/// need [`escaped`].
fn visible(text: impl Display) -> String {
    let escape =
        |letter| if matches!(letter, '\n' | '\t') { String::from(letter) } else { escaped(letter).to_string() };
    replace_hidden(&text.to_string(), escape)
}

fn unwritten(error: &io::Error) -> CommandError {
    if error.kind() == io::ErrorKind::BrokenPipe {
        return CommandError::new(CliExitCode::ClosedPipe, "the output is closed");
    }
    CommandError::failed("writing to standard output", error)
}

#[cfg(test)]
mod tests;
