//! Checks blocks without any attempted delete: once present, always present.
//!
//! A single pass over the history.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::finding::{Fault, Finding};
use crate::history::{Action, Consistency, Key, Observation, Operation};

/// Finds "absent" responses, and listings without the block, that were requested after the block was known to be
/// present.
///
/// `Local` responses may be arbitrarily old, and are skipped.
#[must_use]
pub fn scan(history: &[Operation]) -> Vec<Finding> {
    let deleted: BTreeSet<&Key> = history
        .iter()
        .filter(|operation| matches!(operation.action, Action::Delete { .. }))
        .filter_map(|operation| operation.action.key())
        .collect();
    let mut seen: BTreeMap<&Key, &Operation> = BTreeMap::new();
    for operation in history {
        for key in shown_present(operation).into_iter().filter(|key| !deleted.contains(key)) {
            let first = seen.entry(key).or_insert(operation);
            if operation.returned < first.returned {
                *first = operation;
            }
        }
    }
    let mut findings = Vec::new();
    for operation in history.iter().filter(|operation| operation.action.consistency() != Some(Consistency::Local)) {
        match (&operation.action, operation.done()) {
            (action, Some((_, Observation::Absent))) => {
                let Some(key) = action.key() else { continue };
                let there = seen.get(key).filter(|earlier| earlier.returned < operation.invoked);
                findings.extend(there.map(|earlier| lost(key, earlier, operation)));
            }
            (Action::List { after, .. }, Some((_, Observation::Listed { keys, last }))) => {
                let listed: BTreeSet<&Key> = keys.iter().collect();
                let begins = |key: &Key| after.as_ref().is_none_or(|after| after < key);
                let ends = |key: &Key| *last || keys.last().is_some_and(|end| key <= end);
                let missing = seen.iter().filter(|(key, earlier)| {
                    earlier.returned < operation.invoked && begins(key) && ends(key) && !listed.contains(*key)
                });
                findings.extend(missing.map(|(key, earlier)| lost(key, earlier, operation)));
            }
            _ => {}
        }
    }
    findings
}

/// The blocks that were present at some moment before the operation returned.
fn shown_present(operation: &Operation) -> Vec<&Key> {
    match operation.done() {
        Some((_, Observation::Created | Observation::AlreadyPresent | Observation::Present)) => {
            operation.action.key().into_iter().collect()
        }
        Some((_, Observation::Listed { keys, .. })) => keys.iter().collect(),
        _ => Vec::new(),
    }
}

fn lost(key: &Key, earlier: &Operation, absent: &Operation) -> Finding {
    Finding {
        fault: Fault::Lost,
        key: Some(key.clone()),
        what: format!(
            "client {} was told absent at {} ns, though client {} knew it present at {} ns and nobody deleted it",
            absent.client, absent.returned, earlier.client, earlier.returned
        ),
        evidence: vec![earlier.clone(), absent.clone()],
    }
}

#[cfg(test)]
mod tests {
    use super::scan;
    use crate::history::story::HistoryBuilder;
    use crate::history::{Consistency, Observation};

    #[test]
    fn a_lost_put_is_flagged_for_every_reader_but_a_local_one() {
        for (consistency, findings) in
            [(Consistency::Local, 0), (Consistency::Confirmed, 1), (Consistency::Linearizable, 1)]
        {
            let story =
                HistoryBuilder::default().put("a", Observation::Created).get("a", consistency, Observation::Absent);
            assert_eq!(scan(&story.operations).len(), findings, "{consistency:?}");
        }
    }

    #[test]
    fn an_unknown_put_that_was_seen_once_must_stay() {
        let story = HistoryBuilder::default().put("a", Observation::Created).unknown();
        let story = story.get("a", Consistency::Linearizable, Observation::Absent);
        assert_eq!(scan(&story.operations), []);
        let story = story.get("a", Consistency::Local, Observation::Present).put("b", Observation::Created);
        let story = story.get("a", Consistency::Confirmed, Observation::Absent);
        assert_eq!(scan(&story.operations).len(), 1);
    }

    #[test]
    fn a_listing_that_leaves_a_block_out_is_flagged() {
        let told = || HistoryBuilder::default().put("a", Observation::Created).put("b", Observation::Created);
        assert_eq!(scan(&told().list(&["a", "b"]).operations), []);
        assert_eq!(scan(&told().list(&["b"]).operations).len(), 1);
    }

    #[test]
    fn a_read_sent_before_the_acknowledgement_may_report_absent() {
        let story = HistoryBuilder::default().put("a", Observation::Created).during(0, 50);
        let story = story.get("a", Consistency::Confirmed, Observation::Absent).during(40, 60);
        assert_eq!(scan(&story.operations), []);
    }

    #[test]
    fn a_block_that_anybody_tried_to_delete_is_not_checked_here() {
        let story =
            HistoryBuilder::default().put("a", Observation::Created).delete("a", Observation::Deleted).refused();
        assert_eq!(scan(&story.get("a", Consistency::Confirmed, Observation::Absent).operations), []);
    }
}
