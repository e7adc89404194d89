//! Shared holds as every replica must have them.
//!
//! The model searches all held links, where a catalog records the referrers of each DAG node.

use std::collections::{BTreeMap, BTreeSet};

use blockraft_catalog::{DagLinks, DagNodeId, PinId, PinPhase, PinStepLimits};

use crate::pins::pin::Pin;

/// The DAG nodes that the sharing pins hold together.
#[derive(Clone, Debug, Default)]
pub(super) struct Shares {
    pub(super) held: BTreeMap<DagNodeId, DagLinks>,
    /// The root of each sharing pin, until its release gives the root up.
    pub(super) roots: BTreeMap<PinId, DagNodeId>,
    /// The held DAG nodes that later pins skip.
    whole: BTreeSet<DagNodeId>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Work {
    Fill,
    Convert,
    Release,
}

type Below<'a> = &'a dyn Fn(DagNodeId) -> Option<DagLinks>;

impl Shares {
    /// The held DAG nodes that the root of a pin leads to.
    pub(super) fn of(&self, id: PinId) -> BTreeSet<DagNodeId> {
        let mut found = BTreeSet::new();
        let mut ahead = Vec::from_iter(self.roots.get(&id).copied());
        while let Some(dag_node) = ahead.pop() {
            if let Some(links) = self.held.get(&dag_node).filter(|_| found.insert(dag_node)) {
                ahead.extend(links.as_slice());
            }
        }
        found
    }

    pub(super) fn step(&mut self, id: PinId, pin: &mut Pin, mut left: PinStepLimits, below: Below<'_>) {
        if pin.is_converting {
            self.walk(pin, Work::Convert, None, &mut left, below);
            pin.is_converting = pin.has_work();
        }
        if pin.phase == PinPhase::Filling {
            self.walk(pin, Work::Fill, None, &mut left, below);
        } else if pin.phase == PinPhase::Releasing && !pin.is_converting {
            let root = self.roots.remove(&id).filter(|root| !self.is_needed(root) && !pin.wants(root));
            self.walk(pin, Work::Release, root, &mut left, below);
        }
    }

    fn walk(
        &mut self,
        pin: &mut Pin,
        work: Work,
        first: Option<DagNodeId>,
        left: &mut PinStepLimits,
        below: Below<'_>,
    ) {
        let (is_retry, due) = pin.begin_step();
        let mut due = due.into_iter();
        let mut stack = Vec::from_iter(first);
        while left.dag_nodes_max > 0 && left.links_max > 0 {
            let is_due = stack.is_empty();
            let Some(dag_node) = stack.pop().or_else(|| due.next()) else { break };
            if is_due {
                let round = if is_retry { &mut pin.lacking } else { &mut pin.ahead };
                round.pass(dag_node);
            }
            left.dag_nodes_max -= 1;
            let Some(links) = self.examine(pin, work, dag_node, below) else {
                pin.missed += usize::from((is_due && is_retry) || pin.has_missed_all());
                pin.lacking.dag_nodes.insert(dag_node);
                continue;
            };
            pin.missed = 0;
            left.links_max = left.links_max.saturating_sub(links.as_slice().len());
            for link in links.as_slice() {
                let is_next = match work {
                    Work::Fill => !self.whole.contains(link) && !pin.visited.dag_nodes.contains(link),
                    Work::Convert => pin.held.contains(link),
                    Work::Release => !self.is_needed(link),
                };
                if is_next && !pin.wants(link) && !stack.contains(link) {
                    stack.push(*link);
                }
            }
        }
        pin.ahead.dag_nodes.extend(stack);
        if pin.wanted().count() == 0 {
            for dag_node in pin.visited.in_turn().into_iter().take(left.dag_nodes_max) {
                left.dag_nodes_max -= 1;
                pin.visited.pass(dag_node);
                self.whole.extend((work != Work::Release).then_some(dag_node));
            }
        }
    }

    /// Holds a DAG node or gives it back. Returns the links to follow, or `None` if block or links are missing.
    fn examine(&mut self, pin: &mut Pin, work: Work, dag_node: DagNodeId, below: Below<'_>) -> Option<DagLinks> {
        match work {
            Work::Fill if self.whole.contains(&dag_node) => Some(DagLinks::default()),
            Work::Release if self.is_needed(&dag_node) => Some(DagLinks::default()),
            Work::Release => {
                self.whole.remove(&dag_node);
                Some(self.held.remove(&dag_node).unwrap_or_default())
            }
            Work::Fill | Work::Convert => {
                let links = below(dag_node)?;
                pin.held.remove(&dag_node);
                self.held.insert(dag_node, links.clone());
                if links.as_slice().is_empty() {
                    self.whole.insert(dag_node);
                } else if !self.whole.contains(&dag_node) {
                    pin.visited.dag_nodes.insert(dag_node);
                }
                Some(links)
            }
        }
    }

    fn is_needed(&self, dag_node: &DagNodeId) -> bool {
        self.roots.values().chain(self.held.values().flat_map(DagLinks::as_slice)).any(|needed| needed == dag_node)
    }
}
