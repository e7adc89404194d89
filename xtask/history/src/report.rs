//! The events that a command reports to its caller: one line of JSON each, on standard output.

use std::io::{self, Write};

use serde::Serialize;

use crate::checker::Verdict;
use crate::clock::Clock;
use crate::gaps::Gap;
use crate::history::{Operation, Outcome};

/// A progress report or a result of a command.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum Event {
    /// Clients are connected and at work.
    Started {
        /// The total work in bytes; 0 if only time limits the run.
        bytes: u64,
    },
    /// Progress so far.
    Progress {
        /// Blocks that were acknowledged, read or checked.
        blocks: u64,
        /// The total size of the blocks.
        bytes: u64,
    },
    /// A gap in writes.
    Gap {
        /// The client without acknowledgements, or `None` for all clients.
        client: Option<u32>,
        /// The last acknowledgement before the gap, in milliseconds since 1970.
        from_unix_ms: u64,
        /// The duration of the gap, in milliseconds.
        ms: u64,
    },
    /// A write without acknowledgement: refused, or with an unknown outcome.
    Unwritten {
        /// The time of the request, in milliseconds since 1970.
        from_unix_ms: u64,
        /// The time until the client gave up, in milliseconds.
        ms: u64,
        /// `refused` or `unknown`, as in the history.
        result: &'static str,
    },
    /// The command has ended.
    Done {
        /// Operations that happened.
        done: u64,
        /// Operations that did not happen.
        refused: u64,
        /// Operations with an unknown outcome.
        unknown: u64,
        /// The total size of the created or compared blocks.
        bytes: u64,
        /// The duration of the run, in milliseconds.
        ms: u64,
    },
    /// A node was checked against a history.
    Verified {
        /// The node.
        node: u64,
        /// Blocks that must be present, and were, with the right bytes.
        present: u64,
        /// Blocks that must be absent, and were.
        absent: u64,
        /// Blocks that may be present or absent.
        either: u64,
        /// Blocks that must be present, but were absent.
        lost: u64,
        /// Blocks that must be absent, but were present.
        resurrected: u64,
        /// Blocks with wrong bytes.
        wrong: u64,
        /// Blocks that could not be read.
        unreadable: u64,
    },
    /// A history was checked.
    Checked(Verdict),
    /// The status of a node.
    Node {
        /// The node.
        node: u64,
        /// The node's role; `None` if the node does not respond.
        role: Option<String>,
        /// The node's term.
        term: u64,
        /// The leader according to the node.
        leader: Option<u64>,
        /// The last applied index.
        applied: u64,
        /// Blocks visible at the node.
        blocks: u64,
    },
    /// A measured value.
    Measured {
        /// A description in plain words.
        name: String,
        /// The value.
        value: f64,
        /// The unit.
        unit: String,
    },
}

impl Event {
    /// Converts a gap to Unix time.
    #[must_use]
    pub fn gap(gap: Gap, clock: Clock) -> Self {
        Self::Gap {
            client: gap.client,
            from_unix_ms: clock.unix_ms(gap.from_ns),
            ms: gap.to_ns.saturating_sub(gap.from_ns) / 1_000_000,
        }
    }

    /// Converts a failed write to an event with Unix time; `None` for other operations.
    #[must_use]
    pub fn unwritten(operation: &Operation, clock: Clock) -> Option<Self> {
        let result = match &operation.outcome {
            Outcome::Refused { .. } => "refused",
            Outcome::Unknown { .. } => "unknown",
            Outcome::Done { .. } => return None,
        };
        let is_write = operation.action.consistency().is_none();
        let ms = operation.returned.saturating_sub(operation.invoked) / 1_000_000;
        is_write.then(|| Self::Unwritten { from_unix_ms: clock.unix_ms(operation.invoked), ms, result })
    }

    /// Prints the event on a line of its own.
    ///
    /// Write errors are ignored: a parent process that has ended needs no report.
    pub fn tell(&self) {
        let mut output = io::stdout().lock();
        if serde_json::to_writer(&mut output, self).is_ok() {
            let _ = output.write_all(b"\n").and_then(|()| output.flush());
        }
    }
}
