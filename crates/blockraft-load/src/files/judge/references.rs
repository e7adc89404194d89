//! Judges whether a reference is linearizable.
//!
//! Each move names the target before, and no two moves have the same new target. So the moves that happened form a
//! single chain, and no search is needed: each move is placed at its earliest possible time.

use std::collections::BTreeMap;

use crate::files::judge::violation::{Kind, Violation};
use crate::files::operation::{Action, Operation, Outcome};

/// The operations that found or expected one target.
#[derive(Default)]
struct Link<'a> {
    reads: Vec<&'a Operation>,
    /// Acknowledged and unknown moves, each with the new target.
    moves: Vec<(&'a Operation, &'a str)>,
    /// Moves that found another target. The client had seen this target before, so the other is a later target.
    refusals: Vec<&'a Operation>,
}

/// The first contradiction among the operations on the reference `name`.
pub(crate) fn judge<'a>(history: &'a [Operation], name: &str) -> Option<Violation<'a>> {
    let mut links = links(history, name);
    let (mut target, mut since, mut cause) = (None, 0, None);
    let violation = |cause: Option<&'a Operation>, culprit| {
        Some(Kind::ReferenceNotLinearizable.shown_by(cause.into_iter().chain([culprit])))
    };
    while let Some(Link { reads, moves, refusals }) = links.remove(&target) {
        if let Some(early) = reads.iter().find(|read| read.returned < since) {
            return violation(cause, *early);
        }
        let mut sure =
            moves.iter().filter(|(moved, to)| moved.outcome == Outcome::Yes || links.contains_key(&Some(*to)));
        // An unknown move whose target was never seen may end the chain.
        let Some(&(moved, to)) = sure.next().or_else(|| moves.iter().min_by_key(|(moved, _)| moved.invoked)) else {
            if let Some(refusal) = refusals.first() {
                return violation(cause, *refusal);
            }
            break;
        };
        if let Some((second, _)) = sure.next() {
            return violation(Some(moved), *second);
        }
        cause = reads.into_iter().chain(cause).chain([moved]).max_by_key(|before| before.invoked);
        (target, since) = (Some(to), cause.map_or(0, |cause| cause.invoked));
        let mut after = refusals.into_iter().chain((moved.outcome == Outcome::Yes).then_some(moved));
        if let Some(early) = after.find(|after| after.returned < since) {
            return violation(cause, early);
        }
    }
    let mut rest =
        links.into_values().flat_map(|link| link.moves.into_iter().map(|(moved, _)| moved).chain(link.reads));
    violation(None, rest.find(|outside| outside.outcome.is_answer())?)
}

fn links<'a>(history: &'a [Operation], name: &str) -> BTreeMap<Option<&'a str>, Link<'a>> {
    let mut links = BTreeMap::<_, Link<'a>>::new();
    for operation in history {
        match (&operation.action, &operation.outcome) {
            (Action::Resolve { reference }, Outcome::Target(target)) if reference == name => {
                links.entry(target.as_deref()).or_default().reads.push(operation);
            }
            (Action::Move { reference, from, to }, Outcome::Yes | Outcome::Unknown(_)) if reference == name => {
                links.entry(from.as_deref()).or_default().moves.push((operation, to));
            }
            (Action::Move { reference, from, .. }, Outcome::No) if reference == name => {
                links.entry(from.as_deref()).or_default().refusals.push(operation);
            }
            _ => {}
        }
    }
    links
}
