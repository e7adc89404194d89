//! Compares the owners, versions and lists of a replica with the committed history.

use std::collections::BTreeMap;

use blockraft_catalog::{Label, ListedPin, Owner, PinPhase, PinQuery};
use blockraft_node_core::keeper::KeeperCatalog;

use crate::accounts::pinned;
use crate::invariant::{Invariant, Verdict, demand};
use crate::oracle::Oracle;
use crate::pin_audit::unreadable;

/// Checks a catalog that has applied all entries.
pub(crate) fn check_owners(oracle: &Oracle, rows: &KeeperCatalog) -> Verdict {
    for (id, pin) in oracle.pins().all() {
        let found = rows.gradual_pin(id).map_err(unreadable)?.value.map(|it| (it.owner, it.phase, it.expires));
        let expected = Some((pin.request.owner.clone(), pin.phase, pin.terms.expires));
        demand(found == expected, Invariant::PinsKeepTerms, || format!("{id} has {found:?}, not {expected:?}"))?;
    }
    for (name, (_, versions)) in &oracle.pins().kept {
        let found = rows.retention(name).map_err(unreadable)?.value.map(|retention| retention.pins);
        demand(found.as_ref() == Some(versions), Invariant::PinsKeepTerms, || {
            format!("{name} keeps {found:?}, not {versions:?}")
        })?;
    }
    for owner in oracle.accounts().rights.keys() {
        check_usage(oracle, rows, owner)?;
        check_lists(oracle, rows, Some(owner))?;
    }
    check_lists(oracle, rows, None)
}

fn check_usage(oracle: &Oracle, rows: &KeeperCatalog, owner: &Owner) -> Verdict {
    let mut sizes = BTreeMap::new();
    for (id, _) in oracle.pins().visible_to(Some(owner)) {
        sizes.insert(id, rows.gradual_pin(&id).map_err(unreadable)?.value.map_or(0, |pin| pin.bytes));
    }
    let recorded = oracle.accounts().uploaded(owner) + pinned(owner, oracle.pins(), None, |id| sizes[&id]);
    // Without a quota, sizes are exact only after their measurement, which the end of a run demands.
    let expected = Some((sizes.len() as u64, oracle.tenancy.usage.get(owner).copied().unwrap_or(recorded)));
    let found = rows.owner(owner).map_err(unreadable)?.value.map(|it| (it.usage.pins, it.usage.bytes()));
    demand(found == expected, Invariant::UsageIsTrue, || {
        format!("{owner} has {found:?} pins and bytes, not {expected:?}")
    })
}

/// The kinds of query take turns.
fn check_lists(oracle: &Oracle, rows: &KeeperCatalog, owner: Option<&Owner>) -> Verdict {
    let mut query = PinQuery::default();
    query.is_complete = [None, Some(false), Some(true)][oracle.len() % 3];
    query.name = oracle.len().is_multiple_of(4).then(|| "order".to_owned());
    let scan = oracle.pins().visible_to(owner).filter(|(_, pin)| {
        pin.request.name != Label::mfs_pin()
            && query.is_complete != Some(pin.phase != PinPhase::Complete)
            && query.name.as_ref().is_none_or(|name| name == pin.request.name.as_str())
    });
    let expected = Vec::from_iter(scan.map(|(id, _)| id));
    let mut found = Vec::new();
    let mut listed = 0;
    let mut after = None;
    loop {
        let page = rows.search_pins(owner, &query, after, 2 + expected.len() / 2).map_err(unreadable)?.value;
        for pin in page.items {
            listed += 1;
            if let ListedPin::Gradual { id, .. } = pin {
                found.push(id);
            }
        }
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    found.sort();
    let count = rows.count_pins(owner, &query).map_err(unreadable)?.value;
    demand(found == expected && count.is_none_or(|count| count == listed), Invariant::IndexEqualsScan, || {
        format!("{query:?} of {owner:?} counts {count:?} and finds {found:?}, not {expected:?}")
    })
}
