//! Searches for an order of a block's operations that explains every response.
//!
//! The order must be consistent with time, so the block is linearizable if an order exists. A block's presence is a
//! register of one bit. The search goes through invocations and returns in the order of time. It keeps every possible
//! state of the register, together with the open operations that have taken effect (the search of Wing and Gong, with
//! Lowe's change to forget operations once they return). Operations without a response never return. Unknown puts are
//! interchangeable once invoked, so the search keeps only the number of used ones, and likewise for deletes.

use std::collections::HashSet;

/// How an operation changed or observed a block's presence, according to its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Transition {
    /// Absent before, present after.
    Create,
    /// Present before, absent after.
    Remove,
    /// Present before and after.
    SeePresent,
    /// Absent before and after.
    SeeAbsent,
    /// Possibly present after: a put without a response.
    MaybePut,
    /// Possibly absent after: a delete without a response.
    MaybeDelete,
}

/// An operation on the block.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Step {
    /// The time of the invocation.
    pub invoked: u64,
    /// The time of the return; ignored for operations without a response.
    pub returned: u64,
    /// The change or observation.
    pub transition: Transition,
}

/// The result of a search.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Search {
    /// An order exists.
    Explained {
        /// The possible state of the block afterwards.
        end: FinalState,
    },
    /// No order exists: the response of this step can't be explained.
    Unexplained {
        /// The index in the given steps, from 0.
        step: usize,
    },
    /// Too many operations overlap for a search of bounded size. No verdict.
    Undecided,
}

/// The state of a block after all operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FinalState {
    /// Certainly present.
    Present,
    /// Certainly absent.
    Absent,
    /// Present or absent, depending on operations without a response.
    Either,
}

/// Searches for an order of `steps` on a block that is absent at first.
///
/// If an operation returned in the same nanosecond in which another was invoked, the two count as concurrent.
#[must_use]
pub fn search(steps: &[Step]) -> Search {
    let mut frontier = Frontier::new();
    for (_, event) in events(steps) {
        let fits = match event {
            Event::Invoked(step) => frontier.invoke(step, steps),
            Event::Returned(step) => frontier.settle(step),
        };
        match fits {
            Ok(()) => {}
            Err(Stuck::TooMany) => return Search::Undecided,
            Err(Stuck::Unexplained) => return Search::Unexplained { step: event.step() },
        }
    }
    Search::Explained { end: frontier.end() }
}

#[derive(Clone, Copy)]
enum Event {
    Invoked(usize),
    Returned(usize),
}

impl Event {
    const fn step(self) -> usize {
        match self {
            Self::Invoked(step) | Self::Returned(step) => step,
        }
    }
}

/// All invocations and returns in order. At equal times invocations come first, so that the operations count as
/// concurrent.
fn events(steps: &[Step]) -> Vec<((u64, u8), Event)> {
    let mut events = Vec::with_capacity(steps.len() * 2);
    for (number, step) in steps.iter().enumerate() {
        events.push(((step.invoked, 0), Event::Invoked(number)));
        if !matches!(step.transition, Transition::MaybePut | Transition::MaybeDelete) {
            events.push(((step.returned.max(step.invoked), 1), Event::Returned(number)));
        }
    }
    events.sort_by_key(|(time, _)| *time);
    events
}

enum Stuck {
    Unexplained,
    TooMany,
}

/// A possible state after the events so far.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct CandidateState {
    present: bool,
    /// The open operations that have taken effect, one bit per slot.
    effective: u64,
    puts_used: u32,
    deletes_used: u32,
}

struct Frontier {
    candidates: HashSet<CandidateState>,
    /// The open operations; a slot is free again once its operation has returned.
    slots: [Option<(usize, Transition)>; SLOTS],
    puts_open: u32,
    deletes_open: u32,
}

impl Frontier {
    fn new() -> Self {
        let start = CandidateState { present: false, effective: 0, puts_used: 0, deletes_used: 0 };
        Self { candidates: HashSet::from([start]), slots: [None; SLOTS], puts_open: 0, deletes_open: 0 }
    }

    fn invoke(&mut self, step: usize, steps: &[Step]) -> Result<(), Stuck> {
        match steps[step].transition {
            Transition::MaybePut => self.puts_open += 1,
            Transition::MaybeDelete => self.deletes_open += 1,
            transition => {
                let free = self.slots.iter_mut().find(|slot| slot.is_none()).ok_or(Stuck::TooMany)?;
                *free = Some((step, transition));
            }
        }
        Ok(())
    }

    /// Keeps only the candidate states in which the operation has taken effect by now.
    fn settle(&mut self, step: usize) -> Result<(), Stuck> {
        let slot = self.slots.iter().position(|slot| slot.is_some_and(|(open, _)| open == step));
        let slot = slot.expect("an operation returns once, after its invocation");
        let bit = 1 << slot;
        let mut settled = HashSet::new();
        let mut seen: HashSet<CandidateState> =
            self.candidates.iter().map(|&candidate| self.observed(candidate)).collect();
        let mut unsettled: Vec<CandidateState> = seen.iter().copied().collect();
        while let Some(candidate) = unsettled.pop() {
            if candidate.effective & bit != 0 {
                settled.insert(CandidateState { effective: candidate.effective & !bit, ..candidate });
                continue;
            }
            for next in self.successors(candidate) {
                if seen.insert(next) {
                    unsettled.push(next);
                }
            }
            if seen.len() > CANDIDATES_MAX {
                return Err(Stuck::TooMany);
            }
        }
        self.slots[slot] = None;
        self.candidates = settled;
        if self.candidates.is_empty() { Err(Stuck::Unexplained) } else { Ok(()) }
    }

    /// Lets open reads take effect as soon as they fit: a read changes no state, and waiting could only miss the
    /// chance.
    fn observed(&self, mut candidate: CandidateState) -> CandidateState {
        for (slot, open) in self.slots.iter().enumerate() {
            match open {
                Some((_, Transition::SeePresent)) if candidate.present => candidate.effective |= 1 << slot,
                Some((_, Transition::SeeAbsent)) if !candidate.present => candidate.effective |= 1 << slot,
                _ => {}
            }
        }
        candidate
    }

    fn successors(&self, candidate: CandidateState) -> Vec<CandidateState> {
        let flipped = CandidateState { present: !candidate.present, ..candidate };
        let mut next = Vec::new();
        for (slot, open) in self.slots.iter().enumerate() {
            let bit = 1 << slot;
            let flips = match open {
                Some((_, Transition::Create)) => !candidate.present,
                Some((_, Transition::Remove)) => candidate.present,
                _ => false,
            };
            if flips && candidate.effective & bit == 0 {
                next.push(CandidateState { effective: candidate.effective | bit, ..flipped });
            }
        }
        if !candidate.present && candidate.puts_used < self.puts_open {
            next.push(CandidateState { puts_used: candidate.puts_used + 1, ..flipped });
        }
        if candidate.present && candidate.deletes_used < self.deletes_open {
            next.push(CandidateState { deletes_used: candidate.deletes_used + 1, ..flipped });
        }
        next.into_iter().map(|candidate| self.observed(candidate)).collect()
    }

    fn end(&self) -> FinalState {
        let may_be = |present: bool| {
            self.candidates.iter().any(|candidate| {
                let unused = if present {
                    candidate.puts_used < self.puts_open
                } else {
                    candidate.deletes_used < self.deletes_open
                };
                candidate.present == present || unused
            })
        };
        match (may_be(true), may_be(false)) {
            (true, false) => FinalState::Present,
            (false, _) => FinalState::Absent,
            (true, true) => FinalState::Either,
        }
    }
}

/// How many operations on a block may be open at once.
const SLOTS: usize = 64;

/// How many candidate states a single step may visit.
const CANDIDATES_MAX: usize = 200_000;

#[cfg(test)]
mod tests;
