//! The newest pins that pass a filter.
//!
//! With the filter `cid`, a listing reads the pins of these roots alone. Any other listing reads all pins with names: the
//! API wants the number of all matches, and the catalog has no index by name, time or metadata. Memory holds one page.
//!
//! Clients ask for the next page by the time of the oldest pin, and some keep only whole milliseconds. So a page takes all
//! pins of its oldest millisecond, also beyond the limit: the pins of one log entry, or simultaneous orders. A shorter page
//! would look like the last one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_node::{Consistency, Node, PinInfo};
use serde_json::{Value, json};

use crate::pinning::entry::Entry;
use crate::pinning::filter::Filter;
use crate::pinning::offer::Offer;
use crate::pinning::refusal::Refusal;
use crate::pinning::when::When;

/// A page of a listing.
#[derive(Debug)]
pub(crate) struct Listing {
    /// All matches, also behind the page.
    count: u64,
    /// The newest first.
    pub(crate) entries: Vec<Entry>,
}

struct Newest<'a> {
    node: &'a Node,
    filter: &'a Filter,
    count: u64,
    /// By the millisecond.
    entries: BTreeMap<u64, Vec<Entry>>,
    /// The number of pins in `entries`.
    kept: usize,
}

pub(crate) async fn list(node: &Node, filter: &Filter) -> Result<Listing, Refusal> {
    let mut newest = Newest { node, filter, count: 0, entries: BTreeMap::new(), kept: 0 };
    if let Some(roots) = &filter.roots {
        // An older pin answers to both spellings of its root.
        let mut met = BTreeSet::new();
        for root in roots {
            for pin in node.pin_set().of(root).await? {
                if met.insert(pin.id) {
                    newest.look_at(pin).await?;
                }
            }
        }
    } else {
        let (mut after, mut consistency) = (None, Consistency::Linearizable);
        loop {
            let page = node.pin_set().list_by_id(after, PAGE, consistency).await?.value;
            for pin in page.items {
                newest.look_at(pin).await?;
            }
            after = page.next;
            if after.is_none() {
                break;
            }
            consistency = Consistency::default();
        }
    }
    let Newest { count, entries, .. } = newest;
    let mut entries: Vec<Entry> = entries.into_values().flatten().collect();
    entries.sort_unstable_by_key(|entry| Reverse((entry.created(), entry.id)));
    Ok(Listing { count, entries })
}

impl Newest<'_> {
    async fn look_at(&mut self, pin: PinInfo) -> Result<(), Refusal> {
        let Some(id) = pin.order_id() else { return Ok(()) };
        let created = When::of(id, pin.ordered_at());
        if !self.filter.takes(&pin, created) {
            return Ok(());
        }
        let wants = |status: &str| self.filter.statuses.iter().any(|wanted| wanted == status);
        if !pin.is_complete && !["queued", "pinning", "failed"].into_iter().any(wants) {
            return Ok(());
        }
        let entry = Entry::with_status(self.node, id, pin).await?;
        if wants(entry.status.name()) {
            self.count += 1;
            self.entries.entry(created.millisecond()).or_default().push(entry);
            self.kept += 1;
            if let Some(oldest) = self.entries.first_entry()
                && self.filter.limit + oldest.get().len() <= self.kept
            {
                self.kept -= oldest.remove().len();
            }
        }
        Ok(())
    }
}

impl Listing {
    pub(crate) fn to_json(&self, offer: &Offer) -> Value {
        json!({ "count": self.count, "results": self.entries.iter().map(|entry| entry.to_json(offer)).collect::<Vec<_>>() })
    }
}

const PAGE: usize = 1_000;
