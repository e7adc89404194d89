//! A request for a pin as a state machine without I/O.
//!
//! Requests with the same root, mode and name share one pin. A request may act on old knowledge, so it never releases
//! that pin itself: the catalog decides whether the pin of a failed request goes.

use blockraft_catalog::{GraphCommand, GraphOutcome, NewPin, Notes, PinId, RequestCommand};

/// The progress of one attempt to pin.
#[derive(Clone, Debug)]
pub struct PinCourse {
    notes: Notes,
    was_pinned: bool,
}

/// The next step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Carry the command out in the turn of the request, and call [`added`](PinCourse::added).
    Add(RequestCommand),
    /// Advance the pin, record the links that the pin lacks, and call [`filled`](PinCourse::filled).
    Fill(PinId),
    /// Carry the command out, and call [`abandoned`](PinCourse::abandoned).
    Abandon(PinId, GraphCommand),
    /// The attempt is finished.
    Answer(PinAnswer),
}

/// The result of the steps of a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Filled {
    /// The pin holds all its blocks.
    Complete,
    /// The time of the attempt is over.
    InPart,
    /// The pin was removed, or another request has abandoned it.
    Gone,
    /// Blocks are absent, or their links can't be read.
    Failed,
}

/// The end of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinAnswer {
    /// The pin is set.
    Pinned {
        /// Whether the root had such a pin before.
        already: bool,
    },
    /// The client has to ask again, in a new turn. Only the client knows whether another node has answered meanwhile.
    Again,
    /// The request fails for the reason that the steps found.
    Failed,
    /// The catalog has refused the request with this outcome.
    Refused(GraphOutcome),
}

impl PinCourse {
    /// Begins an attempt.
    #[must_use]
    pub fn begin(request: NewPin) -> (Self, Step) {
        (Self { notes: request.notes.clone(), was_pinned: false }, Step::Add(RequestCommand::AddPin(request)))
    }

    /// Reports the outcome of the first command.
    pub const fn added(&mut self, outcome: GraphOutcome) -> Step {
        self.was_pinned = matches!(outcome, GraphOutcome::AlreadyPinned { .. });
        match outcome {
            GraphOutcome::PinOpened { pin } | GraphOutcome::PinExists { pin } | GraphOutcome::AlreadyPinned { pin } => {
                Step::Fill(pin)
            }
            GraphOutcome::PinAbsent => Step::Answer(PinAnswer::Again),
            refusal => Step::Answer(PinAnswer::Refused(refusal)),
        }
    }

    /// Reports how far the pin has come.
    #[must_use]
    pub fn filled(&self, pin: PinId, filled: Filled) -> Step {
        match filled {
            Filled::Complete => Step::Answer(PinAnswer::Pinned { already: self.was_pinned }),
            Filled::InPart | Filled::Gone => Step::Answer(PinAnswer::Again),
            Filled::Failed => {
                let notes = self.notes.clone();
                Step::Abandon(pin, GraphCommand::Request(RequestCommand::AbandonPin { pin, notes }))
            }
        }
    }

    /// Reports the outcome of the last command. Another request may have brought the blocks and completed the pin.
    #[must_use]
    pub const fn abandoned(&self, outcome: GraphOutcome) -> Step {
        Step::Answer(match outcome {
            GraphOutcome::PinComplete => PinAnswer::Pinned { already: self.was_pinned },
            _ => PinAnswer::Failed,
        })
    }
}
