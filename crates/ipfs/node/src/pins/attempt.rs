//! Performs the steps of setting and removing a pin.

use core::time::Duration;

use blockraft_catalog::{DagCommand, DagOutcome, NewPin, Outcome, PinId, PinMode, RequestCommand, UnpinNameFilter};
use blockraft_node_core::member::pin_machine::{GradualPinStepsOutcome, PinAttemptOutcome, PinMachine, PinStep};
use blockraft_types::{Position, RequestId};
use futures::future::BoxFuture;
use tokio::time::{Instant, timeout};

use crate::node::blocks::foreign_outcome;
use crate::pins::dag::PinError;
use crate::pins::gradual_pins::PinProgress;
use crate::pins::options::extent_of;
use crate::pins::pin_set::{PinSet, Pinning};
use crate::read_response::{ReadResponse, Written};

impl PinSet {
    /// Drives a [`PinMachine`] until it returns an outcome.
    pub(crate) fn attempt_pin(
        &self,
        request_id: Option<RequestId>,
        request: NewPin,
        deadline: Instant,
    ) -> BoxFuture<'_, Result<Pinning, PinError>> {
        Box::pin(async move {
            let root = request.root;
            let mode = request.mode;
            // Check for lost blocks before creating the pin, so that a failure leaves no pin behind. Later attempts
            // find the pin and skip this DAG walk. If the walk times out on a large DAG, the check after pinning
            // decides.
            if self.node.has_lost_blocks()
                && !self.has_pin(&request).await?
                && let Ok(checked) = timeout(FIRST_CHECK_TIME_MAX, self.node.check_none_lost(root, mode)).await
            {
                checked?;
            }
            let (mut machine, mut step) = PinMachine::begin(request);
            let mut position = Position::ZERO;
            let mut failure = foreign_outcome().into();
            let mut filled = None;
            loop {
                (step, position) = match step {
                    PinStep::Add(command) => {
                        let (outcome, position) = self.request(request_id, command).await?;
                        (machine.added(outcome), position)
                    }
                    PinStep::Fill(pin) => {
                        filled = Some(pin);
                        match self.node.advance_pin(pin, deadline.saturating_duration_since(Instant::now())).await {
                            Ok(PinProgress::Complete { position }) => {
                                (machine.filled(pin, GradualPinStepsOutcome::Complete), position)
                            }
                            Ok(PinProgress::GoesOn { position, .. }) => {
                                (machine.filled(pin, GradualPinStepsOutcome::Partial), position)
                            }
                            Err(PinError::Gone { .. }) => (machine.filled(pin, GradualPinStepsOutcome::Gone), position),
                            Err(error @ (PinError::Write(_) | PinError::Read(_))) => {
                                return Err(error.after_first_step());
                            }
                            Err(error) => {
                                failure = error;
                                (machine.filled(pin, GradualPinStepsOutcome::Failed), position)
                            }
                        }
                    }
                    PinStep::Abandon(pin, command) => {
                        let command = match command {
                            DagCommand::Request(request) => DagCommand::Request(self.authored(request)),
                            command => command,
                        };
                        let abandoned = self.node.dag_command(command).await.map_err(PinError::from);
                        let (outcome, position) = abandoned.map_err(PinError::after_first_step)?;
                        self.node.give_back(vec![pin], position).await;
                        (machine.abandoned(outcome), position)
                    }
                    PinStep::Respond(PinAttemptOutcome::Pinned { already }) => {
                        if let Some(pin) = filled {
                            self.node.check_pin_intact(pin, position).await.map_err(PinError::after_first_step)?;
                        }
                        let outcome = if already { Outcome::AlreadyPinned } else { Outcome::Pinned };
                        return Ok(Pinning::Done(Written { outcome, position }));
                    }
                    PinStep::Respond(PinAttemptOutcome::Again) => return Ok(Pinning::GoesOn { position }),
                    PinStep::Respond(PinAttemptOutcome::Failed) => return Err(failure),
                    PinStep::Respond(PinAttemptOutcome::Refused(outcome)) => return Err(refusal(outcome)),
                };
            }
        })
    }

    /// Whether the requested pin exists, complete or not.
    async fn has_pin(&self, request: &NewPin) -> Result<bool, PinError> {
        let pins = self.pins_named(request.root, UnpinNameFilter::Only(request.name.clone())).await?.value;
        Ok(pins.iter().any(|pin| pin.extent == extent_of(request.mode)))
    }

    /// Removes pins with one command. `known` lists the matching pins that the caller found beforehand; their blocks
    /// are released right away.
    pub(crate) async fn remove_pins(
        &self,
        request_id: Option<RequestId>,
        removal: RequestCommand,
        known: Vec<PinId>,
    ) -> Result<ReadResponse<Option<PinMode>>, PinError> {
        match self.request(request_id, removal).await? {
            (DagOutcome::PinsRemoved { widest }, position) => {
                Ok(ReadResponse { value: widest, position: self.node.give_back(known, position).await })
            }
            (outcome, _) => Err(refusal(outcome)),
        }
    }
}

pub(crate) fn refusal(outcome: DagOutcome) -> PinError {
    match outcome {
        DagOutcome::PinKept => PinError::Kept,
        DagOutcome::OtherNotes => PinError::OtherNotes,
        DagOutcome::PinnedRecursively => PinError::PinnedRecursively,
        DagOutcome::PinIncomplete => PinError::NoSuccessor,
        DagOutcome::OverQuota => PinError::OverQuota,
        DagOutcome::OwnerAbsent => PinError::OwnerAbsent,
        DagOutcome::NotAllowed => PinError::NotAllowed,
        _ => foreign_outcome().into(),
    }
}

/// The timeout of the check for lost blocks that runs before a pin is created. It is longer than the time that the
/// check waits for a repair.
const FIRST_CHECK_TIME_MAX: Duration = Duration::from_secs(4);
