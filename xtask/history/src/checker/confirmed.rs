//! Checks the promises of `Confirmed` reads.
//!
//! Presence may be out of date only with regard to deletes, and never behind the client's or the node's earlier
//! responses. "Absent" must be up to date, and is checked together with the linearizable responses. "Present" is
//! checked against the log: the block must have been present at the response's position or later. Positions must never
//! go back for a client or for a node, not even after a restart of the node. `Local` reads promise neither.

use std::collections::BTreeMap;

use blockraft_types::Position;

use crate::checker::finding::{Fault, Finding};
use crate::history::{Action, Consistency, Key, Observation, Operation};

/// Finds responses older than the client's or node's earlier responses, and blocks that were absent at the response's
/// position and ever since.
#[must_use]
pub fn check(history: &[Operation]) -> Vec<Finding> {
    let blocks = blocks(history);
    let mut findings = taken_back(history);
    findings.extend(restarted_in_the_past(history));
    for operation in history {
        let Some((position, effect)) = operation.done() else { continue };
        let shown = match (effect, operation.action.key()) {
            (Observation::Present, Some(key)) => core::slice::from_ref(key),
            (Observation::Listed { keys, .. }, _) => keys,
            _ => continue,
        };
        for key in shown {
            findings.extend(ghost(key, blocks.get(key), operation, position));
        }
    }
    findings
}

/// The writes of one block.
#[derive(Debug, Default)]
struct Block<'a> {
    /// Puts that made the block visible, by position.
    created: Vec<(Position, &'a Operation)>,
    /// Deletes that made the block invisible, by position.
    deleted: Vec<(Position, &'a Operation)>,
    /// Puts with an unknown outcome.
    unknown: Vec<&'a Operation>,
}

fn blocks(history: &[Operation]) -> BTreeMap<&Key, Block<'_>> {
    let mut blocks: BTreeMap<&Key, Block<'_>> = BTreeMap::new();
    for operation in history {
        let Some(key) = operation.action.key() else { continue };
        let block = blocks.entry(key).or_default();
        match (operation.done(), &operation.action) {
            (Some((position, Observation::Created)), _) => block.created.push((position, operation)),
            (Some((position, Observation::Deleted)), _) => block.deleted.push((position, operation)),
            (None, Action::Put { .. }) if operation.is_unknown() => block.unknown.push(operation),
            _ => {}
        }
    }
    for block in blocks.values_mut() {
        block.created.sort_by_key(|(position, _)| *position);
        block.deleted.sort_by_key(|(position, _)| *position);
    }
    blocks
}

/// Finds a block that was shown although it was deleted at the response's position, and not put again before the
/// response returned.
///
/// Without a delete at or before the position, any earlier put explains the response, for each kind of read.
fn ghost(key: &Key, block: Option<&Block<'_>>, shown: &Operation, position: Position) -> Option<Finding> {
    let before = |put: &&Operation| put.invoked <= shown.returned;
    let is_unknown = block.is_some_and(|block| block.unknown.iter().any(before));
    let last_delete = block.and_then(|block| block.deleted.iter().rev().find(|(at, _)| *at <= position));
    let not_before = last_delete.map_or(Position::ZERO, |(at, _)| *at);
    let put = |(at, put): &(Position, &Operation)| not_before <= *at && put.invoked <= shown.returned;
    if is_unknown || block.is_some_and(|block| block.created.iter().any(put)) {
        return None;
    }
    let what = match last_delete {
        Some((at, _)) => format!("shown as of {position}, though the delete at {at} was the last write before it"),
        None => "shown, though nobody had put it".to_owned(),
    };
    let evidence = last_delete.map(|(_, delete)| *delete).into_iter().chain([shown]).cloned().collect();
    Some(Finding { fault: Fault::Resurrected, key: Some(key.clone()), what, evidence })
}

/// Finds responses at a position below the highest that the client had seen.
fn taken_back(history: &[Operation]) -> Vec<Finding> {
    let mut clients: BTreeMap<u32, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        clients.entry(operation.client).or_default().push(operation);
    }
    let mut findings = Vec::new();
    for operations in clients.values_mut() {
        operations.sort_by_key(|operation| operation.invoked);
        let mut highest: Option<(Position, &Operation)> = None;
        for operation in operations {
            let Some((position, _)) = operation.done() else { continue };
            let seen = highest.filter(|(seen, _)| position < *seen);
            let is_checked = operation.action.consistency() != Some(Consistency::Local);
            match seen {
                Some((seen, earlier)) if is_checked => findings.push(Finding {
                    fault: Fault::Confirmed,
                    key: operation.action.key().cloned(),
                    what: format!("answered as of {position} to client {}, who had seen {seen}", operation.client),
                    evidence: vec![earlier.clone(), (*operation).clone()],
                }),
                Some(_) => {}
                None => highest = Some((position, operation)),
            }
        }
    }
    findings
}

/// Finds reads at a position below one that the same node had returned before the read was invoked.
fn restarted_in_the_past(history: &[Operation]) -> Vec<Finding> {
    let mut nodes: BTreeMap<u64, Vec<&Operation>> = BTreeMap::new();
    for operation in history {
        if let (Some(node), Some(_)) = (operation.node, operation.done()) {
            nodes.entry(node).or_default().push(operation);
        }
    }
    let mut findings = Vec::new();
    for (node, mut operations) in nodes {
        let mut returns = operations.clone();
        returns.sort_by_key(|operation| operation.returned);
        let mut returns = returns.into_iter().peekable();
        operations.sort_by_key(|operation| operation.invoked);
        let mut highest: Option<(Position, &Operation)> = None;
        for operation in operations {
            while let Some(said) = returns.next_if(|said| said.returned < operation.invoked) {
                let Some((position, _)) = said.done() else { continue };
                if highest.is_none_or(|(highest, _)| highest < position) {
                    highest = Some((position, said));
                }
            }
            let (Some((highest, earlier)), Some((position, _))) = (highest, operation.done()) else { continue };
            let is_checked =
                matches!(operation.action.consistency(), Some(Consistency::Confirmed | Consistency::Linearizable));
            if is_checked && position < highest {
                findings.push(Finding {
                    fault: Fault::Confirmed,
                    key: operation.action.key().cloned(),
                    what: format!("node {node} answered as of {position}, and had said {highest} before it was asked"),
                    evidence: vec![earlier.clone(), operation.clone()],
                });
            }
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::check;
    use crate::checker::Fault;
    use crate::history::story::HistoryBuilder;
    use crate::history::{Consistency, Observation};

    fn faults(story: &HistoryBuilder) -> Vec<Fault> {
        check(&story.operations).into_iter().map(|finding| finding.fault).collect()
    }

    fn deleted() -> HistoryBuilder {
        HistoryBuilder::default().put("a", Observation::Created).delete("a", Observation::Deleted)
    }

    #[test]
    fn a_stale_present_from_before_the_delete_is_within_the_promise() {
        assert_eq!(faults(&deleted().get("a", Consistency::Confirmed, Observation::Present).at(1).by(2)), []);
    }

    #[test]
    fn a_resurrected_block_is_flagged() {
        for consistency in [Consistency::Local, Consistency::Confirmed, Consistency::Linearizable] {
            let back = deleted().get("a", consistency, Observation::Present).by(2);
            assert_eq!(faults(&back), [Fault::Resurrected], "{consistency:?}");
        }
        assert_eq!(faults(&deleted().list(&["a"])), [Fault::Resurrected]);
    }

    #[test]
    fn a_block_that_was_put_again_is_no_ghost() {
        let again = deleted().put("a", Observation::Created).get("a", Consistency::Confirmed, Observation::Present);
        assert_eq!(faults(&again), []);
        let perhaps =
            deleted().put("a", Observation::Created).unknown().get("a", Consistency::Confirmed, Observation::Present);
        assert_eq!(faults(&perhaps), []);
    }

    #[test]
    fn a_block_that_nobody_put_is_flagged() {
        let story = HistoryBuilder::default().get("a", Consistency::Local, Observation::Present);
        assert_eq!(faults(&story.put("a", Observation::Created)), [Fault::Resurrected]);
    }

    #[test]
    fn a_node_that_goes_back_in_time_is_flagged_even_for_another_client() {
        let back = |consistency, node| {
            let told =
                HistoryBuilder::default().put("a", Observation::Created).from(1).put("b", Observation::Created).from(1);
            faults(&told.get("a", consistency, Observation::Present).by(2).from(node).at(1))
        };
        assert_eq!(back(Consistency::Confirmed, 1), [Fault::Confirmed]);
        assert_eq!(back(Consistency::Confirmed, 2), [], "another node may be behind");
        assert_eq!(back(Consistency::Local, 1), []);
    }

    #[test]
    fn a_read_sent_before_the_node_reported_a_position_may_see_an_earlier_one() {
        let told =
            HistoryBuilder::default().put("a", Observation::Created).from(1).put("b", Observation::Created).from(1);
        let early = told.get("a", Consistency::Confirmed, Observation::Present).by(2).from(1).at(1).during(105, 300);
        assert_eq!(faults(&early), []);
    }

    #[test]
    fn a_client_that_saw_the_delete_may_not_be_taken_back() {
        let back = |consistency| faults(&deleted().get("a", consistency, Observation::Present).at(1));
        assert_eq!(back(Consistency::Confirmed), [Fault::Confirmed]);
        assert_eq!(back(Consistency::Local), []);
    }
}
