//! Visits every state once, breadth first, so that the trace to a broken rule is a shortest one.

use core::fmt;
use core::hash::{BuildHasherDefault, Hash, Hasher};
use std::collections::{HashMap, VecDeque};

use crate::tests::explore::bounds::Bounds;
use crate::tests::explore::invariants::{Rule, Situation};
use crate::tests::explore::model::Model;
use crate::tests::explore::steps::Step;

/// The result of a search that has visited every state.
pub(super) struct Census {
    pub(super) states: usize,
    situations: u64,
}

impl Census {
    pub(super) const fn has_reached(&self, situation: Situation) -> bool {
        self.situations >> situation as u32 & 1 == 1
    }
}

pub(super) struct Counterexample {
    pub(super) rule: Rule,
    /// Each step, and the state after it.
    trace: Vec<String>,
}

impl fmt::Display for Counterexample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "these steps break the rule {:?}:\n{}", self.rule, self.trace.join("\n"))
    }
}

/// Visits every state within `bounds`. Panics if there are more than [`STATES_MAX`], so a result is always exhaustive.
pub(super) fn explore(bounds: Bounds) -> Result<Census, Counterexample> {
    let start = Model::new(bounds);
    let mut numbers = HashMap::<u128, usize, BuildHasherDefault<Fingerprint>>::default();
    numbers.insert(fingerprint(&start), 0);
    let mut visits = vec![Visit { origin: None, next_own: None }];
    let mut queue = VecDeque::from([(0, Box::new(start))]);
    let mut situations = 0;
    while let Some((number, mut model)) = queue.pop_front() {
        let mut steps = model.own_steps();
        let own_steps = steps.len();
        steps.append(&mut model.outside_steps());
        for (index, step) in steps.into_iter().enumerate() {
            let next = model.after(step);
            situations |= next.notes.situations;
            if let Some(rule) = next.notes.broken {
                return Err(counterexample(bounds, rule, path_to(&visits, number).into_iter().chain([step])));
            }
            let reached = *numbers.entry(fingerprint(&next)).or_insert(visits.len());
            if reached == visits.len() {
                assert!(reached < STATES_MAX, "the bounds allow too many states for an exhaustive search");
                visits.push(Visit { origin: Some((number, step)), next_own: None });
                queue.push_back((reached, Box::new(next)));
            }
            if index < own_steps && reached != number {
                visits[number].next_own.get_or_insert((reached, step));
            }
        }
        if visits[number].next_own.is_none() {
            model.check_idle();
            if let Some(rule) = model.notes.broken {
                return Err(counterexample(bounds, rule, path_to(&visits, number)));
            }
        }
    }
    match endless_work(&visits) {
        Some(steps) => Err(counterexample(bounds, Rule::WorkGetsDone, steps)),
        None => Ok(Census { states: visits.len(), situations }),
    }
}

struct Visit {
    /// The state and the step by which the search has first reached this state.
    origin: Option<(usize, Step)>,
    /// The first of the member's own steps that changes this state, and the state that it leads to.
    next_own: Option<(usize, Step)>,
}

fn path_to(visits: &[Visit], number: usize) -> Vec<Step> {
    let origins = core::iter::successors(visits[number].origin, |(earlier, _)| visits[*earlier].origin);
    let mut steps = Vec::from_iter(origins.map(|(_, step)| step));
    steps.reverse();
    steps
}

/// Follows the member's own steps from every state. They must end in an idle state, which the search has checked.
/// Otherwise returns the steps into a cycle, and once around it.
fn endless_work(visits: &[Visit]) -> Option<Vec<Step>> {
    let mut walked_from = vec![None; visits.len()];
    for start in 0..visits.len() {
        let mut number = start;
        let mut steps = Vec::new();
        while walked_from[number].is_none() {
            let Some((next, step)) = visits[number].next_own else { break };
            walked_from[number] = Some(start);
            steps.push(step);
            number = next;
        }
        if walked_from[number] == Some(start) {
            return Some([path_to(visits, start), steps].concat());
        }
    }
    None
}

fn counterexample(bounds: Bounds, rule: Rule, steps: impl IntoIterator<Item = Step>) -> Counterexample {
    let mut model = Model::new(bounds);
    let mut trace = vec![format!("{:<36}{}", "Start", model.describe())];
    for step in steps {
        model = model.after(step);
        trace.push(format!("{:<36}{}", format!("{step:?}"), model.describe()));
    }
    Counterexample { rule, trace }
}

fn fingerprint(model: &Model) -> u128 {
    let mut hasher = Fingerprint::default();
    model.hash(&mut hasher);
    hasher.0
}

/// A hash of 128 bits, so that no two states collide. Without optimisation, it is much faster than the standard hasher.
#[derive(Default)]
struct Fingerprint(u128);

impl Hasher for Fingerprint {
    fn finish(&self) -> u64 {
        self.0 as u64
    }

    fn write(&mut self, mut bytes: &[u8]) {
        while let [a, b, c, d, e, f, g, h, rest @ ..] = bytes {
            self.write_u64(u64::from_le_bytes([*a, *b, *c, *d, *e, *f, *g, *h]));
            bytes = rest;
        }
        while let [byte, rest @ ..] = bytes {
            self.write_u8(*byte);
            bytes = rest;
        }
    }

    fn write_u8(&mut self, value: u8) {
        self.write_u64(value as u64);
    }

    fn write_usize(&mut self, value: usize) {
        self.write_u64(value as u64);
    }

    fn write_u64(&mut self, value: u64) {
        let mixed = (self.0 ^ value as u128 ^ 1 << 64).wrapping_mul(0x2360_ed05_1fc6_5da4_4385_df64_9fcc_f645);
        self.0 = mixed ^ mixed >> 64;
    }
}

const STATES_MAX: usize = 2_000_000;
