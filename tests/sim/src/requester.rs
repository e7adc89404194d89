//! A client that requests and removes the same pins as other clients.
//!
//! Production's course chooses the steps of a request.

use std::collections::VecDeque;

use blockraft_catalog::{
    Command, DagCommand, DagOutcome, ImportHolder, NewPin, PinId, PinPhase, RequestCommand, ReferenceTarget,
};
use blockraft_node_core::member::pin_machine::{PinFillOutcome, PinAttemptOutcome, PinMachine, PinStep};
use blockraft_node_core::member::write_machine::CompletedWrite;
use blockraft_types::{SessionId, RequestSequencer};

use crate::rng::SeededRng;
use crate::invariant::Verdict;
use crate::oracle::{Oracle, Presence};
use crate::shared_dag::SharedDag;
use crate::environment::End;
use crate::client_operation::ClientOperation;

/// The state of a client that requests pins.
#[derive(Clone, Debug)]
pub(crate) struct Requester {
    chance: SeededRng,
    turns: Option<RequestSequencer>,
    /// Writes that come before the next step of the attempt.
    chores: VecDeque<ClientOperation>,
    attempt: Option<Attempt>,
    /// The write that is repeated, in the same turn, until its outcome is known.
    sent: Option<ClientOperation>,
}

#[derive(Clone, Debug)]
struct Attempt {
    graph: SharedDag,
    request: NewPin,
    course: PinMachine,
    step: PinStep,
}

impl Requester {
    pub(crate) fn new(chance: SeededRng) -> Self {
        let chores = VecDeque::from([ClientOperation::Graph(DagCommand::Request(RequestCommand::Enable))]);
        Self { chance, turns: None, chores, attempt: None, sent: None }
    }

    /// The microseconds before the next write, where other clients take `usual`. A pin takes many writes, so most
    /// come sooner. Repetitions and the last steps of failed requests are often late.
    pub(crate) fn delay(&mut self, usual: u64) -> u64 {
        let is_repeating = matches!(self.sent, Some(ClientOperation::Request(..)));
        let has_failed = matches!(self.attempt, Some(Attempt { step: PinStep::Abandon(..), .. }));
        if (is_repeating || has_failed) && self.chance.permille(600) {
            self.chance.below(LATE_MICROS)
        } else {
            usual / 3
        }
    }

    /// The next write.
    pub(crate) fn ask(&mut self, oracle: &Oracle) -> ClientOperation {
        if let Some(sent) = &self.sent {
            return sent.clone();
        }
        let wanted = match (self.next(oracle), &mut self.turns) {
            (ClientOperation::Request(..), None) => ClientOperation::OpenSession,
            (wanted @ ClientOperation::Request(..), Some(turns)) => {
                let sequence = turns.begin(1).expect("no other turn is open");
                wanted.in_turn(turns.turn(sequence))
            }
            (wanted, _) => wanted,
        };
        self.sent.insert(wanted).clone()
    }

    /// Takes the end of a write, and judges a pin that is acknowledged by it.
    pub(crate) fn hear(&mut self, end: End, oracle: &mut Oracle) -> Verdict {
        let is_lost = matches!(self.sent, Some(ClientOperation::Request(..))) && self.chance.permille(150);
        if is_lost || matches!(end, End::Unknown | End::NothingHappened) {
            return Ok(());
        }
        let sent = self.sent.take();
        if let (Some(ClientOperation::Request(_, Some(turn))), Some(turns)) = (&sent, &mut self.turns) {
            turns.end(turn.sequence);
        }
        match (sent, end) {
            (_, End::Expired) => self.turns = None,
            (Some(ClientOperation::OpenSession), End::Written(CompletedWrite { settled, number, .. })) => {
                self.turns = Some(RequestSequencer::new(SessionId { opened: settled.position.index, number }));
            }
            (_, End::Written(CompletedWrite { graph: Some(outcome), .. })) if self.chores.is_empty() => {
                return self.go_on(outcome, oracle);
            }
            _ => drop(self.chores.pop_front()),
        }
        Ok(())
    }

    fn next(&mut self, oracle: &Oracle) -> ClientOperation {
        loop {
            match (self.chores.front(), self.attempt.as_ref().map(|attempt| attempt.step.clone())) {
                (Some(chore), _) => return chore.clone(),
                (None, Some(PinStep::Add(command))) => return ClientOperation::Request(command, None),
                (None, Some(PinStep::Fill(pin))) => return ClientOperation::Graph(DagCommand::AdvancePin { pin }),
                (None, Some(PinStep::Abandon(_, command))) => return ClientOperation::Graph(command),
                (None, Some(PinStep::Answer(_)) | None) => self.plan(oracle),
            }
        }
    }

    /// Tells the course the outcome of its step.
    fn go_on(&mut self, outcome: DagOutcome, oracle: &mut Oracle) -> Verdict {
        let Some(Attempt { graph, request, course, step }) = &mut self.attempt else { return Ok(()) };
        let (pin, next) = match *step {
            PinStep::Add(_) => (None, course.added(outcome)),
            PinStep::Fill(pin) => {
                let has_root = oracle.presence(graph.root.multihash()) == Presence::Present;
                let filled = match outcome {
                    DagOutcome::PinComplete => PinFillOutcome::Complete,
                    DagOutcome::PinGoesOn { .. } if self.chance.permille(100) => PinFillOutcome::InPart,
                    DagOutcome::PinGoesOn { .. } => return Ok(()),
                    DagOutcome::PinStuck { .. } if has_root && oracle.lacks(graph.vertex(), request.mode) => {
                        self.chores.push_back(ClientOperation::Command(graph.link()));
                        return Ok(());
                    }
                    DagOutcome::PinStuck { .. } => PinFillOutcome::Failed,
                    _ => PinFillOutcome::Gone,
                };
                (Some(pin), course.filled(pin, filled))
            }
            PinStep::Abandon(pin, _) => (Some(pin), course.abandoned(outcome)),
            PinStep::Answer(_) => return Ok(()),
        };
        *step = next;
        if *step == PinStep::Answer(PinAttemptOutcome::Again) {
            (*course, *step) = PinMachine::begin(request.clone());
        }
        let is_pinned = matches!(step, PinStep::Answer(PinAttemptOutcome::Pinned { .. }));
        pin.filter(|_| is_pinned).map_or(Ok(()), |pin| oracle.acknowledge_pin(pin))
    }

    /// Draws a request for a pin, with all, some or none of its blocks; or another write.
    fn plan(&mut self, oracle: &Oracle) {
        let graph = SharedDag::after(oracle.len());
        let mut pins = oracle.pins().all().values();
        let filling = pins.find(|pin| pin.phase == PinPhase::Filling && pin.request.root.vertex() == graph.vertex());
        // The race: all blocks come for a pin whose first request may have failed already.
        let rival = filling.filter(|_| self.chance.permille(500)).map(|pin| pin.request.clone());
        if rival.is_none() && self.chance.permille(550) {
            let chore = self.draw_chore(oracle, &graph);
            return self.chores.extend(chore);
        }
        let blocks = if rival.is_some() { 2 } else { self.chance.below(2) as usize };
        let brought = [&graph.root, &graph.leaf].into_iter().take(blocks);
        let absent = brought.filter(|block| oracle.presence(block.multihash()) == Presence::Absent);
        self.chores.extend(absent.map(|block| ClientOperation::Put(block.clone(), None)));
        let request = match rival {
            Some(pin) => NewPin::new(pin.root, pin.mode, pin.name, pin.notes),
            None => graph.draw_pin(&mut self.chance),
        };
        let (course, step) = PinMachine::begin(request.clone());
        self.attempt = Some(Attempt { graph, request, course, step });
    }

    fn draw_chore(&mut self, oracle: &Oracle, graph: &SharedDag) -> Option<ClientOperation> {
        let chance = &mut self.chance;
        let mut pins: Vec<PinId> = oracle.pins().all().keys().copied().collect();
        let NewPin { root, mode, name, notes, .. } = graph.draw_pin(chance);
        Some(match chance.below(20) {
            // Earlier releases set pins without a spelling.
            0 => ClientOperation::Command(Command::Pin { root: root.vertex(), mode }),
            1 => ClientOperation::Graph(DagCommand::OpenPin { root: root.vertex(), mode, name, notes }),
            2 => {
                // The judge takes the command for the keeper's if an order has named the old pin.
                pins.retain(|pin| oracle.pins().all()[pin].request.notes.replaced_pin().is_none());
                ClientOperation::Request(RequestCommand::ReplacePin { old: chance.pick(&pins)?, new: chance.pick(&pins)? }, None)
            }
            3 | 4 => {
                let mut change = oracle.references.draw(chance, root.vertex().multihash);
                change.target = change.target.map(|_| ReferenceTarget(root.cid()));
                match oracle.oldest_import() {
                    Some((import, _)) => ClientOperation::Request(RequestCommand::Publish { import, change }, None),
                    None if chance.permille(500) => {
                        ClientOperation::Request(RequestCommand::OpenImport(ImportHolder::Node), None)
                    }
                    None => ClientOperation::Request(RequestCommand::ChangeReference(change), None),
                }
            }
            5 | 6 => ClientOperation::Graph(graph.collection()),
            7..=12 => ClientOperation::Request(RequestCommand::RemovePins(graph.draw_removal(chance)), None),
            13 => ClientOperation::Request(RequestCommand::PinLeaf(NewPin::new(root, mode, name, notes)), None),
            // A real leader takes these steps.
            _ => {
                pins.retain(|pin| oracle.pins().phase(*pin) != Some(PinPhase::Complete));
                ClientOperation::Graph(DagCommand::AdvancePin { pin: chance.pick(&pins)? })
            }
        })
    }
}

/// The longest delay of a late write: enough for another client's whole request, or for an election.
const LATE_MICROS: u64 = 1_200_000;
