//! A client that requests and removes the same pins as other clients.
//!
//! Production's course chooses the steps of a request.

use std::collections::VecDeque;

use blockraft_catalog::{
    Command, GraphCommand, GraphOutcome, ImportHolder, NewPin, PinId, PinPhase, RequestCommand, Target,
};
use blockraft_node_core::member::pin_course::{Filled, PinAnswer, PinCourse, Step};
use blockraft_node_core::member::write_course::Done;
use blockraft_types::{SessionId, Turns};

use crate::chance::Chance;
use crate::law::Verdict;
use crate::oracle::{Oracle, Presence};
use crate::shared_graph::SharedGraph;
use crate::stage::End;
use crate::wanted::Wanted;

/// The state of a client that requests pins.
#[derive(Clone, Debug)]
pub(crate) struct Requester {
    chance: Chance,
    turns: Option<Turns>,
    /// Writes that come before the next step of the attempt.
    chores: VecDeque<Wanted>,
    attempt: Option<Attempt>,
    /// The write that is repeated, in the same turn, until its outcome is known.
    sent: Option<Wanted>,
}

#[derive(Clone, Debug)]
struct Attempt {
    graph: SharedGraph,
    request: NewPin,
    course: PinCourse,
    step: Step,
}

impl Requester {
    pub(crate) fn new(chance: Chance) -> Self {
        let chores = VecDeque::from([Wanted::Graph(GraphCommand::Request(RequestCommand::Enable))]);
        Self { chance, turns: None, chores, attempt: None, sent: None }
    }

    /// The microseconds before the next write, where other clients take `usual`. A pin takes many writes, so most
    /// come sooner. Repetitions and the last steps of failed requests are often late.
    pub(crate) fn delay(&mut self, usual: u64) -> u64 {
        let is_repeating = matches!(self.sent, Some(Wanted::Request(..)));
        let has_failed = matches!(self.attempt, Some(Attempt { step: Step::Abandon(..), .. }));
        if (is_repeating || has_failed) && self.chance.permille(600) {
            self.chance.below(LATE_MICROS)
        } else {
            usual / 3
        }
    }

    /// The next write.
    pub(crate) fn ask(&mut self, oracle: &Oracle) -> Wanted {
        if let Some(sent) = &self.sent {
            return sent.clone();
        }
        let wanted = match (self.next(oracle), &mut self.turns) {
            (Wanted::Request(..), None) => Wanted::OpenSession,
            (wanted @ Wanted::Request(..), Some(turns)) => {
                let sequence = turns.begin(1).expect("no other turn is open");
                wanted.in_turn(turns.turn(sequence))
            }
            (wanted, _) => wanted,
        };
        self.sent.insert(wanted).clone()
    }

    /// Takes the end of a write, and judges a pin that is acknowledged by it.
    pub(crate) fn hear(&mut self, end: End, oracle: &mut Oracle) -> Verdict {
        let is_lost = matches!(self.sent, Some(Wanted::Request(..))) && self.chance.permille(150);
        if is_lost || matches!(end, End::Unknown | End::NothingHappened) {
            return Ok(());
        }
        let sent = self.sent.take();
        if let (Some(Wanted::Request(_, Some(turn))), Some(turns)) = (&sent, &mut self.turns) {
            turns.end(turn.sequence);
        }
        match (sent, end) {
            (_, End::Expired) => self.turns = None,
            (Some(Wanted::OpenSession), End::Written(Done { settled, number, .. })) => {
                self.turns = Some(Turns::new(SessionId { opened: settled.position.index, number }));
            }
            (_, End::Written(Done { graph: Some(outcome), .. })) if self.chores.is_empty() => {
                return self.go_on(outcome, oracle);
            }
            _ => drop(self.chores.pop_front()),
        }
        Ok(())
    }

    fn next(&mut self, oracle: &Oracle) -> Wanted {
        loop {
            match (self.chores.front(), self.attempt.as_ref().map(|attempt| attempt.step.clone())) {
                (Some(chore), _) => return chore.clone(),
                (None, Some(Step::Add(command))) => return Wanted::Request(command, None),
                (None, Some(Step::Fill(pin))) => return Wanted::Graph(GraphCommand::AdvancePin { pin }),
                (None, Some(Step::Abandon(_, command))) => return Wanted::Graph(command),
                (None, Some(Step::Answer(_)) | None) => self.plan(oracle),
            }
        }
    }

    /// Tells the course the outcome of its step.
    fn go_on(&mut self, outcome: GraphOutcome, oracle: &mut Oracle) -> Verdict {
        let Some(Attempt { graph, request, course, step }) = &mut self.attempt else { return Ok(()) };
        let (pin, next) = match *step {
            Step::Add(_) => (None, course.added(outcome)),
            Step::Fill(pin) => {
                let has_root = oracle.presence(graph.root.multihash()) == Presence::Present;
                let filled = match outcome {
                    GraphOutcome::PinComplete => Filled::Complete,
                    GraphOutcome::PinGoesOn { .. } if self.chance.permille(100) => Filled::InPart,
                    GraphOutcome::PinGoesOn { .. } => return Ok(()),
                    GraphOutcome::PinStuck { .. } if has_root && oracle.lacks(graph.vertex(), request.mode) => {
                        self.chores.push_back(Wanted::Command(graph.link()));
                        return Ok(());
                    }
                    GraphOutcome::PinStuck { .. } => Filled::Failed,
                    _ => Filled::Gone,
                };
                (Some(pin), course.filled(pin, filled))
            }
            Step::Abandon(pin, _) => (Some(pin), course.abandoned(outcome)),
            Step::Answer(_) => return Ok(()),
        };
        *step = next;
        if *step == Step::Answer(PinAnswer::Again) {
            (*course, *step) = PinCourse::begin(request.clone());
        }
        let is_pinned = matches!(step, Step::Answer(PinAnswer::Pinned { .. }));
        pin.filter(|_| is_pinned).map_or(Ok(()), |pin| oracle.acknowledge_pin(pin))
    }

    /// Draws a request for a pin, with all, some or none of its blocks; or another write.
    fn plan(&mut self, oracle: &Oracle) {
        let graph = SharedGraph::after(oracle.len());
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
        self.chores.extend(absent.map(|block| Wanted::Put(block.clone(), None)));
        let request = match rival {
            Some(pin) => NewPin::new(pin.root, pin.mode, pin.name, pin.notes),
            None => graph.draw_pin(&mut self.chance),
        };
        let (course, step) = PinCourse::begin(request.clone());
        self.attempt = Some(Attempt { graph, request, course, step });
    }

    fn draw_chore(&mut self, oracle: &Oracle, graph: &SharedGraph) -> Option<Wanted> {
        let chance = &mut self.chance;
        let mut pins: Vec<PinId> = oracle.pins().all().keys().copied().collect();
        let NewPin { root, mode, name, notes, .. } = graph.draw_pin(chance);
        Some(match chance.below(20) {
            // Earlier releases set pins without a spelling.
            0 => Wanted::Command(Command::Pin { root: root.vertex(), mode }),
            1 => Wanted::Graph(GraphCommand::OpenPin { root: root.vertex(), mode, name, notes }),
            2 => {
                // The judge takes the command for the keeper's if an order has named the old pin.
                pins.retain(|pin| oracle.pins().all()[pin].request.notes.replaced_pin().is_none());
                Wanted::Request(RequestCommand::ReplacePin { old: chance.pick(&pins)?, new: chance.pick(&pins)? }, None)
            }
            3 | 4 => {
                let mut change = oracle.references.draw(chance, root.vertex().multihash);
                change.target = change.target.map(|_| Target(root.cid()));
                match oracle.oldest_import() {
                    Some((import, _)) => Wanted::Request(RequestCommand::Publish { import, change }, None),
                    None if chance.permille(500) => {
                        Wanted::Request(RequestCommand::OpenImport(ImportHolder::Node), None)
                    }
                    None => Wanted::Request(RequestCommand::ChangeReference(change), None),
                }
            }
            5 | 6 => Wanted::Graph(graph.collection()),
            7..=12 => Wanted::Request(RequestCommand::RemovePins(graph.draw_removal(chance)), None),
            13 => Wanted::Request(RequestCommand::PinLeaf(NewPin::new(root, mode, name, notes)), None),
            // A real leader takes these steps.
            _ => {
                pins.retain(|pin| oracle.pins().phase(*pin) != Some(PinPhase::Complete));
                Wanted::Graph(GraphCommand::AdvancePin { pin: chance.pick(&pins)? })
            }
        })
    }
}

/// The longest delay of a late write: enough for another client's whole request, or for an election.
const LATE_MICROS: u64 = 1_200_000;
