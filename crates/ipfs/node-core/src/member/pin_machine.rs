//! A pin request as a state machine without I/O.
//!
//! Requests with the same root, mode and name share one pin. A request may act on stale state, so it never releases
//! that pin itself: the catalog decides whether the pin of a failed request is removed.

use blockraft_catalog::{DagCommand, DagOutcome, NewPin, Notes, PinId, RequestCommand};

/// The progress of one attempt to pin.
#[derive(Clone, Debug)]
pub struct PinMachine {
    notes: Notes,
    was_pinned: bool,
}

/// What the caller of `PinMachine` must do next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PinStep {
    /// Execute the command under the client's request id, and call [`added`](PinMachine::added).
    Add(RequestCommand),
    /// Extend the pin over its DAG, recording any block links that the catalog doesn't know yet, and call
    /// [`filled`](PinMachine::filled).
    Fill(PinId),
    /// Execute the command, and call [`abandoned`](PinMachine::abandoned).
    Abandon(PinId, DagCommand),
    /// The attempt is finished.
    Respond(PinAttemptOutcome),
}

/// The result of extending a pin over its DAG, step by step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GradualPinStepsOutcome {
    /// The pin covers every block of its DAG.
    Complete,
    /// The attempt ran out of time before the pin was complete.
    Partial,
    /// The pin was removed, or another request has abandoned it.
    Gone,
    /// Blocks are absent, or their links can't be read.
    Failed,
}

/// The outcome of an attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PinAttemptOutcome {
    /// The pin is set.
    Pinned {
        /// Whether the root already had a pin with the same mode and name before this request.
        already: bool,
    },
    /// The attempt ended without a complete pin. The client has to retry with a new request id, since only the client
    /// knows whether another node has responded to its request in the meantime.
    Again,
    /// The request fails with the error that occurred during the `Fill` step.
    Failed,
    /// The catalog has refused the request with this outcome.
    Refused(DagOutcome),
}

impl PinMachine {
    /// Begins an attempt.
    #[must_use]
    pub fn begin(request: NewPin) -> (Self, PinStep) {
        (Self { notes: request.notes.clone(), was_pinned: false }, PinStep::Add(RequestCommand::AddPin(request)))
    }

    /// Reports the outcome of the `Add` step's command.
    pub const fn added(&mut self, outcome: DagOutcome) -> PinStep {
        self.was_pinned = matches!(outcome, DagOutcome::AlreadyPinned { .. });
        match outcome {
            DagOutcome::PinOpened { pin } | DagOutcome::PinExists { pin } | DagOutcome::AlreadyPinned { pin } => {
                PinStep::Fill(pin)
            }
            DagOutcome::PinAbsent => PinStep::Respond(PinAttemptOutcome::Again),
            refusal => PinStep::Respond(PinAttemptOutcome::Refused(refusal)),
        }
    }

    /// Reports the result of the `Fill` step.
    #[must_use]
    pub fn filled(&self, pin: PinId, filled: GradualPinStepsOutcome) -> PinStep {
        match filled {
            GradualPinStepsOutcome::Complete => {
                PinStep::Respond(PinAttemptOutcome::Pinned { already: self.was_pinned })
            }
            GradualPinStepsOutcome::Partial | GradualPinStepsOutcome::Gone => {
                PinStep::Respond(PinAttemptOutcome::Again)
            }
            GradualPinStepsOutcome::Failed => {
                let notes = self.notes.clone();
                PinStep::Abandon(pin, DagCommand::Request(RequestCommand::AbandonPin { pin, notes }))
            }
        }
    }

    /// Reports the outcome of the `Abandon` step's command. The attempt still succeeds if another request has supplied
    /// the missing blocks and completed the pin.
    #[must_use]
    pub const fn abandoned(&self, outcome: DagOutcome) -> PinStep {
        PinStep::Respond(match outcome {
            DagOutcome::PinComplete => PinAttemptOutcome::Pinned { already: self.was_pinned },
            _ => PinAttemptOutcome::Failed,
        })
    }
}
