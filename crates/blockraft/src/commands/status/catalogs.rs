//! The signs that the members' catalogs differ.

use std::collections::BTreeMap;

use blockraft_client::CatalogAudit;
use blockraft_client::status::furthest;
use blockraft_types::{LogIndex, NodeId};

use crate::commands::status::asked::{Asked, group};

/// The alarm at the node that is furthest ahead, or else totals that differ at one position.
pub(crate) fn fault(nodes: &[Asked], audits: &BTreeMap<NodeId, CatalogAudit>) -> Option<String> {
    let newest = furthest(nodes).and_then(|status| audits.get(&status.node));
    let alarm = newest.or(audits.values().max_by_key(|audit| audit.index)).and_then(|audit| audit.alarm.as_ref());
    let totals = nodes.iter().filter_map(|(member, status)| {
        let group = group(status.as_ref().ok()?)?;
        Some((member.node, group.last_applied.index, [group.blocks, group.block_bytes]))
    });
    alarm.map(ToString::to_string).or_else(|| unequal_totals(totals))
}

fn unequal_totals(totals: impl IntoIterator<Item = (NodeId, LogIndex, [u64; 2])>) -> Option<String> {
    let mut seen = BTreeMap::new();
    totals.into_iter().find_map(|(node, index, totals)| {
        let (first, expected) = *seen.entry(index).or_insert((node, totals));
        (expected != totals).then(|| {
            format!(
                "node {first} and node {node} have different blocks after entry {index}: run `blockraft scrub --holds`, \
                 which stops the collection and names the member to rebuild"
            )
        })
    })
}

#[cfg(test)]
mod tests {
    use blockraft_types::{LogIndex, NodeId};

    use super::unequal_totals;

    #[test]
    fn totals_must_be_equal_at_equal_positions_only() {
        let beside =
            |index, totals| unequal_totals([(NodeId(1), LogIndex(9), [1, 5]), (NodeId(3), LogIndex(index), totals)]);
        assert_eq!((beside(9, [1, 5]), beside(8, [0, 0])), (None, None));
        assert!(beside(9, [1, 4]).unwrap().starts_with("node 1 and node 3"));
    }
}
