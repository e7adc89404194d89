//! A client that requests and removes the same pins as other clients.
//!
//! Production's `PinMachine` chooses the steps of a request.

use std::collections::VecDeque;

use blockraft_catalog::{
    Command, DagCommand, DagOutcome, ImportHolder, NewPin, PinId, PinPhase, ReferenceTarget, RequestCommand,
};
use blockraft_node_core::member::pin_machine::{GradualPinStepsOutcome, PinAttemptOutcome, PinMachine, PinStep};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{RequestSequencer, SessionId};

use crate::client_operation::ClientOperation;
use crate::environment::End;
use crate::invariant::Verdict;
use crate::oracle::{Oracle, Presence};
use crate::rng::SeededRng;
use crate::shared_dag::SharedDag;

/// The state of a client that requests pins.
#[derive(Clone, Debug)]
pub(crate) struct Requester {
    rng: SeededRng,
    sequencer: Option<RequestSequencer>,
    /// Writes that come before the next step of the attempt.
    tasks: VecDeque<ClientOperation>,
    attempt: Option<Attempt>,
    /// The write that is repeated, with the same request id, until its outcome is known.
    sent: Option<ClientOperation>,
}

#[derive(Clone, Debug)]
struct Attempt {
    dag: SharedDag,
    request: NewPin,
    machine: PinMachine,
    step: PinStep,
}

impl Requester {
    pub(crate) fn new(rng: SeededRng) -> Self {
        let tasks = VecDeque::from([ClientOperation::Dag(DagCommand::Request(RequestCommand::Enable))]);
        Self { rng, sequencer: None, tasks, attempt: None, sent: None }
    }

    /// The microseconds before the next write, where other clients take `usual`. A pin takes many writes, so most
    /// come sooner. Repetitions and the last steps of failed requests are often late.
    pub(crate) fn delay(&mut self, usual: u64) -> u64 {
        let is_repeating = matches!(self.sent, Some(ClientOperation::Request(..)));
        let has_failed = matches!(self.attempt, Some(Attempt { step: PinStep::Abandon(..), .. }));
        if (is_repeating || has_failed) && self.rng.permille(600) { self.rng.below(LATE_MICROS) } else { usual / 3 }
    }

    /// The next write.
    pub(crate) fn ask(&mut self, oracle: &Oracle) -> ClientOperation {
        if let Some(sent) = &self.sent {
            return sent.clone();
        }
        let wanted = match (self.next(oracle), &mut self.sequencer) {
            (ClientOperation::Request(..), None) => ClientOperation::OpenSession,
            (wanted @ ClientOperation::Request(..), Some(sequencer)) => {
                let sequence = sequencer.begin(1).expect("no other turn is open");
                wanted.with_request_id(sequencer.request_id(sequence))
            }
            (wanted, _) => wanted,
        };
        self.sent.insert(wanted).clone()
    }

    /// Takes the end of a write, and checks a pin that is acknowledged by it.
    pub(crate) fn hear(&mut self, end: End, oracle: &mut Oracle) -> Verdict {
        let is_lost = matches!(self.sent, Some(ClientOperation::Request(..))) && self.rng.permille(150);
        if is_lost || matches!(end, End::Unknown | End::NothingHappened) {
            return Ok(());
        }
        let sent = self.sent.take();
        if let (Some(ClientOperation::Request(_, Some(request_id))), Some(sequencer)) = (&sent, &mut self.sequencer) {
            sequencer.end(request_id.sequence);
        }
        match (sent, end) {
            (_, End::Expired) => self.sequencer = None,
            (Some(ClientOperation::OpenSession), End::Written(CompletedWrite { settled, number, .. })) => {
                self.sequencer = Some(RequestSequencer::new(SessionId { opened: settled.position.index, number }));
            }
            (_, End::Written(CompletedWrite { dag: Some(outcome), .. })) if self.tasks.is_empty() => {
                return self.go_on(outcome, oracle);
            }
            _ => drop(self.tasks.pop_front()),
        }
        Ok(())
    }

    fn next(&mut self, oracle: &Oracle) -> ClientOperation {
        loop {
            match (self.tasks.front(), self.attempt.as_ref().map(|attempt| attempt.step.clone())) {
                (Some(task), _) => return task.clone(),
                (None, Some(PinStep::Add(command))) => return ClientOperation::Request(command, None),
                (None, Some(PinStep::Fill(pin))) => return ClientOperation::Dag(DagCommand::AdvancePin { pin }),
                (None, Some(PinStep::Abandon(_, command))) => return ClientOperation::Dag(command),
                (None, Some(PinStep::Respond(_)) | None) => self.plan(oracle),
            }
        }
    }

    /// Tells the pin machine the outcome of its step.
    fn go_on(&mut self, outcome: DagOutcome, oracle: &mut Oracle) -> Verdict {
        let Some(Attempt { dag, request, machine, step }) = &mut self.attempt else { return Ok(()) };
        let (pin, next) = match *step {
            PinStep::Add(_) => (None, machine.added(outcome)),
            PinStep::Fill(pin) => {
                let has_root = oracle.presence(dag.root.multihash()) == Presence::Present;
                let filled = match outcome {
                    DagOutcome::PinComplete => GradualPinStepsOutcome::Complete,
                    DagOutcome::PinGoesOn { .. } if self.rng.permille(100) => GradualPinStepsOutcome::Partial,
                    DagOutcome::PinGoesOn { .. } => return Ok(()),
                    DagOutcome::PinStuck { .. } if has_root && oracle.lacks(dag.dag_node(), request.mode) => {
                        self.tasks.push_back(ClientOperation::Command(dag.link()));
                        return Ok(());
                    }
                    DagOutcome::PinStuck { .. } => GradualPinStepsOutcome::Failed,
                    _ => GradualPinStepsOutcome::Gone,
                };
                (Some(pin), machine.filled(pin, filled))
            }
            PinStep::Abandon(pin, _) => (Some(pin), machine.abandoned(outcome)),
            PinStep::Respond(_) => return Ok(()),
        };
        *step = next;
        if *step == PinStep::Respond(PinAttemptOutcome::Again) {
            (*machine, *step) = PinMachine::begin(request.clone());
        }
        let is_pinned = matches!(step, PinStep::Respond(PinAttemptOutcome::Pinned { .. }));
        pin.filter(|_| is_pinned).map_or(Ok(()), |pin| oracle.acknowledge_pin(pin))
    }

    /// Draws a request for a pin, with all, some or none of its blocks; or another write.
    fn plan(&mut self, oracle: &Oracle) {
        let dag = SharedDag::after(oracle.len());
        let mut pins = oracle.pins().all().values();
        let filling = pins.find(|pin| pin.phase == PinPhase::Filling && pin.request.root.dag_node() == dag.dag_node());
        // The race: all blocks come for a pin whose first request may have failed already.
        let rival = filling.filter(|_| self.rng.permille(500)).map(|pin| pin.request.clone());
        if rival.is_none() && self.rng.permille(550) {
            let task = self.draw_task(oracle, &dag);
            return self.tasks.extend(task);
        }
        let blocks = if rival.is_some() { 2 } else { self.rng.below(2) as usize };
        let brought = [&dag.root, &dag.leaf].into_iter().take(blocks);
        let absent = brought.filter(|block| oracle.presence(block.multihash()) == Presence::Absent);
        self.tasks.extend(absent.map(|block| ClientOperation::Put(block.clone(), None)));
        let request = match rival {
            Some(pin) => NewPin::new(pin.root, pin.mode, pin.name, pin.notes),
            None => dag.draw_pin(&mut self.rng),
        };
        let (machine, step) = PinMachine::begin(request.clone());
        self.attempt = Some(Attempt { dag, request, machine, step });
    }

    fn draw_task(&mut self, oracle: &Oracle, dag: &SharedDag) -> Option<ClientOperation> {
        let rng = &mut self.rng;
        let mut pins: Vec<PinId> = oracle.pins().all().keys().copied().collect();
        let NewPin { root, mode, name, notes, .. } = dag.draw_pin(rng);
        Some(match rng.below(20) {
            // Earlier releases set pins without a CID version.
            0 => ClientOperation::Command(Command::Pin { root: root.dag_node(), mode }),
            1 => ClientOperation::Dag(DagCommand::OpenPin { root: root.dag_node(), mode, name, notes }),
            2 => {
                // The checker takes the command for the keeper's if a pin request has named the old pin.
                pins.retain(|pin| oracle.pins().all()[pin].request.notes.replaced_pin().is_none());
                ClientOperation::Request(
                    RequestCommand::ReplacePin { old: rng.pick(&pins)?, new: rng.pick(&pins)? },
                    None,
                )
            }
            3 | 4 => {
                let mut change = oracle.references.draw(rng, root.dag_node().multihash);
                change.target = change.target.map(|_| ReferenceTarget(root.cid()));
                match oracle.oldest_import() {
                    Some((import, _)) => ClientOperation::Request(RequestCommand::Publish { import, change }, None),
                    None if rng.permille(500) => {
                        ClientOperation::Request(RequestCommand::OpenImport(ImportHolder::Node), None)
                    }
                    None => ClientOperation::Request(RequestCommand::ChangeReference(change), None),
                }
            }
            5 | 6 => ClientOperation::Dag(dag.gc()),
            7..=12 => ClientOperation::Request(RequestCommand::RemovePins(dag.draw_removal(rng)), None),
            13 => ClientOperation::Request(RequestCommand::PinLeaf(NewPin::new(root, mode, name, notes)), None),
            // A real leader takes these steps.
            _ => {
                pins.retain(|pin| oracle.pins().phase(*pin) != Some(PinPhase::Complete));
                ClientOperation::Dag(DagCommand::AdvancePin { pin: rng.pick(&pins)? })
            }
        })
    }
}

/// The longest delay of a late write: enough for another client's whole request, or for an election.
const LATE_MICROS: u64 = 1_200_000;
