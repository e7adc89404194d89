//! Checks writes and up-to-date responses.
//!
//! For each block, an order of the operations must explain all responses. Included are writes, `Linearizable` reads,
//! and "absent" from `Confirmed` reads, which is equally up to date. Operations on different blocks commute, so each
//! block is checked separately.

use std::collections::BTreeMap;

use crate::checker::finding::{Fault, Finding};
use crate::checker::register::{FinalState, Search, Step, Transition, search};
use crate::history::{Action, Consistency, Observation, Operation, Outcome};

/// The result of the search in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Searched<'a> {
    /// The possible final state of each block with a write or checked read; blocks with a finding or without a verdict
    /// are left out.
    pub ends: BTreeMap<&'a str, FinalState>,
    /// Blocks whose operations no order explains.
    pub findings: Vec<Finding>,
    /// Blocks with too many concurrent operations for a verdict.
    pub undecided: Vec<&'a str>,
}

/// Searches for an order of each block's operations.
#[must_use]
pub fn search_all(history: &[Operation]) -> Searched<'_> {
    let mut by_key: BTreeMap<&str, Vec<(&Operation, Transition)>> = BTreeMap::new();
    for operation in history {
        let Some(key) = operation.action.key() else { continue };
        if let Some(transition) = transition(operation) {
            by_key.entry(key).or_default().push((operation, transition));
        }
    }
    let mut searched = Searched::default();
    for (key, operations) in by_key {
        let steps: Vec<Step> = operations
            .iter()
            .map(|(operation, transition)| Step {
                invoked: operation.invoked,
                returned: operation.returned,
                transition: *transition,
            })
            .collect();
        match search(&steps) {
            Search::Explained { end } => drop(searched.ends.insert(key, end)),
            Search::Undecided => searched.undecided.push(key),
            Search::Unexplained { step } => searched.findings.push(unexplained(key, &operations, step)),
        }
    }
    searched
}

/// How an operation changed or observed a block's presence, or `None` for operations that are not checked here.
fn transition(operation: &Operation) -> Option<Transition> {
    let effect = match (&operation.outcome, &operation.action) {
        (Outcome::Done { effect, .. }, _) => effect,
        (Outcome::Unknown { .. }, Action::Put { .. }) => return Some(Transition::MaybePut),
        (Outcome::Unknown { .. }, Action::Delete { .. }) => return Some(Transition::MaybeDelete),
        (Outcome::Unknown { .. } | Outcome::Refused { .. }, _) => return None,
    };
    match (operation.action.consistency(), effect) {
        (Some(Consistency::Local), _) | (Some(Consistency::Confirmed), Observation::Present) => None,
        (_, Observation::Created) => Some(Transition::Create),
        (_, Observation::Deleted) => Some(Transition::Remove),
        (_, Observation::AlreadyPresent | Observation::Present) => Some(Transition::SeePresent),
        (_, Observation::Absent) => Some(Transition::SeeAbsent),
        (_, Observation::Wrong | Observation::Listed { .. }) => None,
    }
}

fn unexplained(key: &str, operations: &[(&Operation, Transition)], step: usize) -> Finding {
    let culprit = operations[step].0;
    let before = operations.iter().map(|(operation, _)| *operation);
    let mut evidence: Vec<Operation> =
        before.filter(|operation| operation.invoked <= culprit.returned).cloned().collect();
    evidence.sort_by_key(|operation| operation.invoked);
    let cut = evidence.len().saturating_sub(EVIDENCE_MAX);
    Finding {
        fault: Fault::NotLinearizable,
        key: Some(key.to_owned()),
        what: format!(
            "client {} was told {:?} at {} ns, which no order of the operations explains",
            culprit.client, culprit.outcome, culprit.returned
        ),
        evidence: evidence.split_off(cut),
    }
}

/// The maximum number of operations in the evidence: the last before the unexplained response.
const EVIDENCE_MAX: usize = 24;

#[cfg(test)]
mod tests;
