//! Finds the pins that cover a DAG node through records shared between pins.
//!
//! Most DAG nodes have few ancestors, and a walk up through their parents is short. A block such as the empty file may
//! be covered by millions of pins: a walk down from the oldest pins then fills a page sooner. The two walks alternate
//! with growing budgets, so a page costs a small multiple of the cheaper walk.

use std::collections::BTreeSet;

use crate::dag::node_id::DagNodeId;
use crate::pins::pin_id::PinId;
use crate::sharing::share::DagNodeReferrer;
use crate::sharing::view::SharedHoldsView;
use crate::storage::consistent_view::ReadRowError;

/// A query for the oldest pins that cover a pinned DAG node.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CoveringPinQuery {
    pub(crate) dag_node: DagNodeId,
    /// The lowest pin id to return.
    pub(crate) first: PinId,
    pub(crate) limit: usize,
}

impl CoveringPinQuery {
    pub(crate) fn pins(self, shares: &SharedHoldsView<'_>) -> Result<Vec<PinId>, ReadRowError> {
        let mut budget = FIRST_BUDGET;
        loop {
            for walk in [Self::walk_up, Self::walk_down] {
                if let Some(pins) = walk(self, shares, shares.reads().saturating_add(budget))? {
                    return Ok(pins);
                }
            }
            budget = budget.saturating_mul(4);
        }
    }

    /// Finds the covering pins by walking up from the DAG node through its parents; `None` if the number of reads
    /// reaches `reads_max`.
    pub(crate) fn walk_up(
        self,
        shares: &SharedHoldsView<'_>,
        reads_max: usize,
    ) -> Result<Option<Vec<PinId>>, ReadRowError> {
        let mut pins = BTreeSet::new();
        let mut met = BTreeSet::new();
        let mut ahead = vec![self.dag_node];
        while let Some(dag_node) = ahead.pop() {
            let Some(referrers) = shares.all_referrers(&dag_node, reads_max)? else { return Ok(None) };
            for referrer in referrers {
                match referrer {
                    DagNodeReferrer::Pin(id) => pins.extend([id]),
                    DagNodeReferrer::Parent(parent) => ahead.extend(met.insert(parent).then_some(parent)),
                }
            }
        }
        Ok(Some(pins.range(self.first..).take(self.limit).copied().collect()))
    }

    /// Finds the pins that cover the DAG node by walking down from the root of each pin, oldest pin first. Returns
    /// `None` if the number of record reads reaches `reads_max`.
    pub(crate) fn walk_down(
        self,
        shares: &SharedHoldsView<'_>,
        reads_max: usize,
    ) -> Result<Option<Vec<PinId>>, ReadRowError> {
        let mut pins = Vec::new();
        let mut barren = BTreeSet::new();
        let mut first = Some(self.first);
        while let Some(from) = first {
            let page = shares.pins(&from, PINS_PER_PAGE + 1)?;
            first = page.get(PINS_PER_PAGE).map(|(id, _)| *id);
            for (id, pin) in page.into_iter().take(PINS_PER_PAGE) {
                if shares.has_referrer(&pin.root, DagNodeReferrer::Pin(id))?
                    && self.is_below(shares, pin.root, &mut barren, reads_max)?
                {
                    pins.push(id);
                }
                if shares.reads() >= reads_max {
                    return Ok(None);
                }
                if pins.len() == self.limit {
                    return Ok(Some(pins));
                }
            }
        }
        Ok(Some(pins))
    }

    /// Whether the queried DAG node is reachable from `root` through pinned DAG nodes. `barren` caches the DAG nodes
    /// from which it isn't reachable. The result is meaningless if the number of reads reaches `reads_max`.
    fn is_below(
        self,
        shares: &SharedHoldsView<'_>,
        root: DagNodeId,
        barren: &mut BTreeSet<DagNodeId>,
        reads_max: usize,
    ) -> Result<bool, ReadRowError> {
        if root == self.dag_node {
            return Ok(true);
        }
        let mut met = BTreeSet::new();
        let mut ahead = vec![root];
        while let Some(dag_node) = ahead.pop().filter(|_| shares.reads() < reads_max) {
            if !barren.contains(&dag_node) && shares.share(&dag_node)?.is_parent() && met.insert(dag_node) {
                let links = shares.links(&dag_node)?;
                if links.as_slice().contains(&self.dag_node) {
                    return Ok(true);
                }
                ahead.extend(links.as_slice().iter().filter(|link| !link.is_raw()));
            }
        }
        barren.extend(met);
        Ok(false)
    }
}

/// The maximum number of record reads in the first attempt of each walk. Later attempts get larger budgets.
const FIRST_BUDGET: usize = 1_024;

const PINS_PER_PAGE: usize = 64;
