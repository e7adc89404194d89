//! Checks positions: the log must agree with the writes of each block, and with time.
//!
//! Only writes that changed a block's presence are replayed, because only their entries are surely in the log at the
//! reported position.

use std::collections::BTreeMap;

use blockraft_types::{LogIndex, Position, Term};

use crate::checker::finding::{Fault, Finding};
use crate::history::{Action, Consistency, Key, Observation, Operation};

/// Replays each block's writes in the order of the log, and compares the log with the clock.
#[must_use]
pub fn replay(history: &[Operation]) -> Vec<Finding> {
    let mut findings = Vec::new();
    let mut by_key: BTreeMap<&Key, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        if let Some(key) = operation.action.key() {
            by_key.entry(key).or_default().push(operation);
        }
    }
    for (key, operations) in by_key {
        findings.extend(replay_block(key, &operations));
    }
    findings.extend(one_term_per_index(history));
    findings.extend(compare_with_time(history));
    findings
}

/// The position of a write that is surely in the log.
fn logged(operation: &Operation) -> Option<Position> {
    match operation.done() {
        Some((position, Observation::Created | Observation::Deleted)) => Some(position),
        _ => None,
    }
}

fn replay_block(key: &Key, operations: &[&Operation]) -> Option<Finding> {
    let mut writes: Vec<(Position, &Operation)> =
        operations.iter().filter_map(|operation| Some((logged(operation)?, *operation))).collect();
    // Commands of one entry share its position, and may have been applied in any order, also alternating.
    writes.sort_by_key(|(position, _)| *position);
    let mut is_present = false;
    let mut last: Option<&Operation> = None;
    while !writes.is_empty() {
        let position = writes[0].0;
        let entry = writes.iter().take_while(|(of, _)| *of == position).count();
        let fits = |(_, write): &(Position, &Operation)| needs_presence(write) == is_present;
        let next = writes[..entry].iter().position(fits).unwrap_or(0);
        let (_, write) = writes.remove(next);
        if needs_presence(write) != is_present && !excused(write, operations) {
            let evidence = last.into_iter().chain([write]).cloned().collect();
            let before = if is_present { "present" } else { "absent" };
            let what = format!("the write at {position} can't have done that: the log leaves the block {before}");
            return Some(Finding { fault: Fault::Position, key: Some(key.clone()), what, evidence });
        }
        is_present = !needs_presence(write);
        last = Some(write);
    }
    None
}

fn needs_presence(write: &Operation) -> bool {
    matches!(write.action, Action::Delete { .. })
}

/// Whether an operation with an unknown outcome may have prepared the block's state for `write`.
fn excused(write: &Operation, operations: &[&Operation]) -> bool {
    operations.iter().any(|other| {
        other.is_unknown()
            && other.invoked <= write.returned
            && matches!(
                (&other.action, &write.action),
                (Action::Put { .. }, Action::Delete { .. }) | (Action::Delete { .. }, Action::Put { .. })
            )
    })
}

fn one_term_per_index(history: &[Operation]) -> Vec<Finding> {
    let mut terms: BTreeMap<LogIndex, (Term, &Operation)> = BTreeMap::new();
    let mut findings = Vec::new();
    for operation in history {
        let Some(position) = logged(operation) else { continue };
        let (term, first) = *terms.entry(position.index).or_insert((position.term, operation));
        if term != position.term {
            findings.push(Finding {
                fault: Fault::Position,
                key: operation.action.key().cloned(),
                what: format!(
                    "two acknowledged writes stand at index {}, in terms {term} and {}",
                    position.index, position.term
                ),
                evidence: vec![first.clone(), operation.clone()],
            });
        }
    }
    findings
}

/// Finds responses older than a write that was acknowledged before the request.
fn compare_with_time(history: &[Operation]) -> Vec<Finding> {
    let mut returns: Vec<(u64, Position, &Operation)> =
        history.iter().filter_map(|operation| Some((operation.returned, logged(operation)?, operation))).collect();
    returns.sort_by_key(|(returned, ..)| *returned);
    let mut asked: Vec<&Operation> = history.iter().collect();
    asked.sort_by_key(|operation| operation.invoked);
    let mut returns = returns.into_iter().peekable();
    let mut latest: Option<(Position, &Operation)> = None;
    let mut findings = Vec::new();
    for operation in asked {
        while let Some((_, position, write)) = returns.next_if(|(returned, ..)| *returned < operation.invoked) {
            if latest.is_none_or(|(highest, _)| highest < position) {
                latest = Some((position, write));
            }
        }
        let (Some((highest, write)), Some((position, effect))) = (latest, operation.done()) else { continue };
        let is_behind = match (operation.action.consistency(), effect) {
            (None, Observation::Created | Observation::Deleted) => position <= highest,
            (Some(Consistency::Confirmed), Observation::Absent | Observation::Listed { .. })
            | (Some(Consistency::Linearizable) | None, _) => position < highest,
            (Some(Consistency::Local | Consistency::Confirmed), _) => false,
        };
        if is_behind {
            findings.push(Finding {
                fault: Fault::Position,
                key: operation.action.key().cloned(),
                what: format!("answered as of {position}, though {highest} was acknowledged before it was asked"),
                evidence: vec![write.clone(), operation.clone()],
            });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::replay;
    use crate::checker::Fault;
    use crate::history::story::HistoryBuilder;
    use crate::history::{Consistency, Observation};

    fn faults(story: &HistoryBuilder) -> Vec<Fault> {
        replay(&story.operations).into_iter().map(|finding| finding.fault).collect()
    }

    #[test]
    fn writes_that_alternate_in_the_log_pass() {
        let story = HistoryBuilder::default()
            .put("a", Observation::Created)
            .delete("a", Observation::Deleted)
            .put("a", Observation::Created)
            .get("a", Consistency::Linearizable, Observation::Present);
        assert_eq!(faults(&story), []);
    }

    #[test]
    fn a_block_that_the_log_creates_twice_is_flagged_unless_a_delete_is_unknown() {
        let twice = |unknown: bool| {
            let story = HistoryBuilder::default().put("a", Observation::Created).delete("a", Observation::Deleted);
            let story = if unknown { story.unknown() } else { story.refused() };
            story.put("a", Observation::Created)
        };
        assert_eq!(faults(&twice(false)), [Fault::Position]);
        assert_eq!(faults(&twice(true)), []);
    }

    #[test]
    fn commands_of_one_entry_may_stand_in_either_order() {
        let story = HistoryBuilder::default().put("a", Observation::Created).delete("a", Observation::Deleted);
        let story = story.during(0, 50).at(1).put("a", Observation::Created).during(0, 50).at(1);
        assert_eq!(faults(&story), []);
    }

    #[test]
    fn a_response_from_before_an_acknowledged_write_is_flagged() {
        let late = |consistency| {
            HistoryBuilder::default()
                .put("a", Observation::Created)
                .put("b", Observation::Created)
                .get("a", consistency, Observation::Present)
                .at(1)
        };
        assert_eq!(faults(&late(Consistency::Linearizable)), [Fault::Position]);
        assert_eq!(faults(&late(Consistency::Confirmed)), []);
        assert_eq!(faults(&late(Consistency::Local)), []);
    }

    #[test]
    fn a_later_write_stands_later_in_the_log() {
        let story = HistoryBuilder::default().put("a", Observation::Created).at(7).put("b", Observation::Created).at(7);
        assert_eq!(faults(&story), [Fault::Position]);
    }
}
