//! The trace of a run: a hash over all events, equal only for equal runs.

use core::fmt;
use core::fmt::Arguments;

use xxhash_rust::xxh3::Xxh3;

use crate::time::Time;

/// Folds events into a hash, and keeps a text of them on request.
#[derive(Clone)]
pub struct Trace {
    hash: Xxh3,
    lines: Option<Vec<String>>,
    events: u64,
}

impl Trace {
    /// A trace with a hash, and with a text if `lines` asks for it.
    #[must_use]
    pub fn new(lines: Lines) -> Self {
        let lines = match lines {
            Lines::Dropped => None,
            Lines::Kept => Some(Vec::new()),
        };
        Self { hash: Xxh3::new(), lines, events: 0 }
    }

    /// Adds an event, given as numbers.
    pub fn take(&mut self, numbers: &[u64]) {
        self.events += 1;
        for number in numbers {
            self.hash.update(&number.to_le_bytes());
        }
    }

    /// Adds a line to the text; the hash doesn't change.
    pub fn say(&mut self, now: Time, text: Arguments<'_>) {
        if let Some(lines) = &mut self.lines {
            lines.push(format!("{now} {text}"));
        }
    }

    /// The hash so far.
    #[must_use]
    pub fn hash(&self) -> u64 {
        self.hash.digest()
    }

    /// The number of events so far.
    #[must_use]
    pub const fn events(&self) -> u64 {
        self.events
    }

    /// The text.
    #[must_use]
    pub fn into_lines(self) -> Vec<String> {
        self.lines.unwrap_or_default()
    }
}

/// Whether a trace keeps its text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lines {
    /// The text is kept, at the cost of time and memory.
    Kept,
    /// The text is dropped.
    Dropped,
}

impl fmt::Debug for Trace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Trace").field("hash", &self.hash()).field("events", &self.events).finish_non_exhaustive()
    }
}
