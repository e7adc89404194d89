//! Runs all checkers and collects their findings.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::checker::finding::{Fault, Finding};
use crate::checker::{confirmed, linearizable, never_deleted, positions};
use crate::history::{Observation, Operation, Outcome};

/// The verdict of all checkers on a history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// Operations that happened.
    pub done: u64,
    /// Operations that did not happen.
    pub refused: u64,
    /// Operations with an unknown outcome.
    pub unknown: u64,
    /// Blocks with a completed search for an order.
    pub blocks: u64,
    /// The number of broken promises by kind; empty if all were kept.
    pub faults: BTreeMap<Fault, u64>,
    /// The first findings, with their evidence.
    pub findings: Vec<Finding>,
    /// Blocks with too many concurrent operations for a verdict: the history proves nothing about them.
    pub undecided: u64,
}

impl Verdict {
    /// Whether every promise was kept and every block could be checked.
    #[must_use]
    pub fn is_clean(&self) -> bool {
        self.faults.is_empty() && self.undecided == 0
    }

    /// Adds findings.
    pub fn add(&mut self, findings: impl IntoIterator<Item = Finding>) {
        for finding in findings {
            *self.faults.entry(finding.fault).or_default() += 1;
            if self.findings.len() < FINDINGS_MAX {
                self.findings.push(finding);
            }
        }
    }
}

/// Runs all checkers on `history`.
#[must_use]
pub fn check(history: &[Operation]) -> Verdict {
    let mut verdict = Verdict::default();
    for operation in history {
        match operation.outcome {
            Outcome::Done { .. } => verdict.done += 1,
            Outcome::Refused { .. } => verdict.refused += 1,
            Outcome::Unknown { .. } => verdict.unknown += 1,
        }
    }
    verdict.add(history.iter().filter_map(wrong));
    verdict.add(never_deleted::scan(history));
    let searched = linearizable::search_all(history);
    verdict.blocks = (searched.ends.len() + searched.findings.len()) as u64;
    verdict.undecided = searched.undecided.len() as u64;
    verdict.add(searched.findings);
    verdict.add(positions::replay(history));
    verdict.add(confirmed::check(history));
    verdict
}

fn wrong(operation: &Operation) -> Option<Finding> {
    let (_, effect) = operation.done()?;
    (*effect == Observation::Wrong).then(|| Finding {
        fault: Fault::Wrong,
        key: operation.action.key().cloned(),
        what: format!("client {} got bytes that are not the block's", operation.client),
        evidence: vec![operation.clone()],
    })
}

/// How many findings are kept with their evidence; further ones are only counted.
const FINDINGS_MAX: usize = 20;

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checker::Fault;
    use crate::history::story::HistoryBuilder;
    use crate::history::{Action, Consistency, Observation, Operation, Outcome};

    /// The responses of a correct cluster.
    fn honest() -> Vec<Operation> {
        HistoryBuilder::default()
            .put("a", Observation::Created)
            .put("b", Observation::Created)
            .get("a", Consistency::Linearizable, Observation::Present)
            .delete("b", Observation::Deleted)
            .get("b", Consistency::Linearizable, Observation::Absent)
            .get("a", Consistency::Confirmed, Observation::Present)
            .list(&["a"])
            .operations
    }

    fn edited(edit: impl FnOnce(&mut Vec<Operation>)) -> Vec<Fault> {
        let mut history = honest();
        edit(&mut history);
        check(&history).faults.into_keys().collect()
    }

    fn respond(operation: &mut Operation, told: Observation) {
        let Outcome::Done { effect, .. } = &mut operation.outcome else { panic!("it was done") };
        *effect = told;
    }

    #[test]
    fn an_honest_history_is_clean() {
        let verdict = check(&honest());
        assert!(verdict.is_clean(), "{verdict:#?}");
        assert_eq!((verdict.done, verdict.blocks), (7, 2));
    }

    #[test]
    fn each_edit_is_flagged_by_name() {
        let lost = edited(|history| respond(&mut history[2], Observation::Absent));
        assert_eq!(lost, [Fault::Lost, Fault::NotLinearizable]);
        let resurrected = edited(|history| respond(&mut history[4], Observation::Present));
        assert_eq!(resurrected, [Fault::Resurrected, Fault::NotLinearizable]);
        let wrong = edited(|history| respond(&mut history[5], Observation::Wrong));
        assert_eq!(wrong, [Fault::Wrong]);
        let unlisted = edited(|history| respond(&mut history[6], Observation::Listed { keys: Vec::new(), last: true }));
        assert_eq!(unlisted, [Fault::Lost]);
        let never_put = edited(|history| drop(history.remove(0)));
        assert_eq!(never_put, [Fault::Resurrected, Fault::NotLinearizable]);
    }

    #[test]
    fn each_position_that_was_moved_back_is_flagged_by_name() {
        let moved = |index: usize| {
            edited(|history| {
                let Outcome::Done { position, .. } = &mut history[index].outcome else { panic!("it was done") };
                position.index.0 -= 1;
            })
        };
        assert_eq!(moved(2), [Fault::Position, Fault::Confirmed], "a linearizable read");
        assert_eq!(moved(5), [Fault::Confirmed], "a confirmed read of a present block");
    }

    #[test]
    fn a_verdict_on_nothing_is_clean_and_empty() {
        assert!(check(&[]).is_clean());
        let unknown = Action::Put { key: "a".into(), bytes: 0 };
        let outcome = Outcome::Unknown { why: String::new() };
        let operation = Operation { client: 0, node: None, action: unknown, invoked: 0, returned: 0, outcome };
        assert_eq!(check(&[operation]).unknown, 1);
    }
}
