//! The newest pins that pass a filter.
//!
//! With the filter `cid`, a listing reads the pins of these roots alone. Any other listing reads all pins with names: the
//! API wants the number of all matches, and the catalog has no index by name, time or metadata. Memory holds one page.

use std::collections::BTreeMap;

use blockraft_catalog::{GradualPin, ListedPin, PinCursor, PinId, PinPhase};
use blockraft_node::{Consistency, Node};
use serde_json::{Value, json};

use crate::pinning::entry::{Entry, is_told};
use crate::pinning::filter::Filter;
use crate::pinning::order::Noted;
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
    entries: BTreeMap<When, Entry>,
}

pub(crate) async fn list(node: &Node, filter: &Filter) -> Result<Listing, Refusal> {
    let mut newest = Newest { node, filter, count: 0, entries: BTreeMap::new() };
    if let Some(roots) = &filter.roots {
        for root in roots {
            for (id, pin) in node.gradual_pins_of(*root).await? {
                newest.look_at(id, pin).await?;
            }
        }
    } else {
        let (mut after, mut consistency) = (None, Consistency::Linearizable);
        loop {
            let page = node.all_pins(after, PAGE, consistency).await?.value;
            for listed in page.items {
                if let ListedPin::Gradual { id, pin } = listed {
                    newest.look_at(id, *pin).await?;
                }
            }
            // Pins without a record come last.
            after = page.next;
            if !matches!(after, Some(PinCursor::Gradual(_))) {
                break;
            }
            consistency = Consistency::default();
        }
    }
    let Newest { count, entries, .. } = newest;
    Ok(Listing { count, entries: entries.into_values().rev().collect() })
}

impl Newest<'_> {
    async fn look_at(&mut self, id: PinId, pin: GradualPin) -> Result<(), Refusal> {
        let noted = Noted::of(&pin);
        let created = When::of(id, noted.milliseconds);
        if !is_told(&pin) || !self.filter.takes(&pin, &noted, created) {
            return Ok(());
        }
        let wants = |status: &str| self.filter.statuses.iter().any(|wanted| wanted == status);
        if pin.phase == PinPhase::Filling && !["queued", "pinning", "failed"].into_iter().any(wants) {
            return Ok(());
        }
        let entry = Entry::with_status(self.node, id, pin, noted).await?;
        if wants(entry.status.name()) {
            self.count += 1;
            self.entries.insert(created, entry);
            if self.filter.limit < self.entries.len() {
                self.entries.pop_first();
            }
        }
        Ok(())
    }
}

impl Listing {
    pub(crate) fn to_json(&self) -> Value {
        json!({ "count": self.count, "results": self.entries.iter().map(Entry::to_json).collect::<Vec<_>>() })
    }
}

const PAGE: usize = 1_000;
