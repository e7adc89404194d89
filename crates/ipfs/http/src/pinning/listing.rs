//! The newest pins that pass a filter.
//!
//! With the filter `cid`, a listing reads the pins of these roots alone. The API wants the number of all
//! matches. Where counters know that number, a listing reads only its page; otherwise all candidates. Memory holds one page.
//!
//! Clients ask for the next page by the time of the oldest pin, and some keep only whole milliseconds. So a page takes
//! all pins of its oldest millisecond, also beyond the limit: the pins of one log entry, or simultaneous pin requests.
//! A shorter page would look like the last one.
//!
//! A filter by an exact name reads the pins with that name. A partial name, or `match=iexact` with non-ASCII letters,
//! reads all names. A filter by an incomplete status reads all incomplete pins, and one by `meta` reads all pins that
//! match the owner and name.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use blockraft_catalog::PinListPosition;
use blockraft_node::{Consistency, Node, PinInfo, PinSet};
use serde_json::{Value, json};

use crate::pinning::created_at::PinCreationTime;
use crate::pinning::entry::PinEntry;
use crate::pinning::error::PinningError;
use crate::pinning::filter::PinListFilter;
use crate::pinning::offer::FetchCapability;

/// A page of a listing.
#[derive(Debug)]
pub(crate) struct PinListPage {
    /// The number of all matches, including those beyond this page.
    count: u64,
    /// The newest first.
    pub(crate) entries: Vec<PinEntry>,
}

struct NewestPins<'a> {
    node: &'a Node,
    filter: &'a PinListFilter,
    count: u64,
    /// The pins by their creation time in milliseconds.
    entries: BTreeMap<u64, Vec<PinEntry>>,
    /// The number of pins in `entries`.
    kept: usize,
}

pub(crate) async fn list(node: &Node, pins: &PinSet, filter: &PinListFilter) -> Result<PinListPage, PinningError> {
    let mut newest = NewestPins { node, filter, count: 0, entries: BTreeMap::new(), kept: 0 };
    if let Some(roots) = &filter.roots {
        // A pin that doesn't record its root's CID version matches both the CIDv0 and the CIDv1. Remember the ids of
        // the pins found, so that none is listed twice if the filter has both.
        let mut met = BTreeSet::new();
        for root in roots {
            for pin in pins.of(root).await? {
                if met.insert(pin.id) {
                    newest.look_at(pin).await?;
                }
            }
        }
    } else {
        // Search unfinished pins before complete ones, so that a pin that completes in between isn't missed.
        if UNFINISHED.iter().any(|status| filter.wants(status)) {
            newest.search(pins, &UNFINISHED).await?;
        }
        // Search the complete pins for `failed` too: a complete pin with a lost block is reported as failed.
        if filter.wants(PINNED) || (filter.wants(FAILED) && node.has_lost_blocks()) {
            newest.search(pins, &[PINNED]).await?;
        }
    }
    let NewestPins { count, entries, .. } = newest;
    let mut entries: Vec<PinEntry> = entries.into_values().flatten().collect();
    entries.sort_unstable_by_key(|entry| Reverse((entry.created(), entry.id)));
    Ok(PinListPage { count, entries })
}

impl NewestPins<'_> {
    /// Collects the pins that may have one of `statuses`. One call searches either the complete pins (if `statuses` is
    /// only `pinned`) or the incomplete ones.
    async fn search(&mut self, pins: &PinSet, statuses: &[&str]) -> Result<(), PinningError> {
        let filter = self.filter;
        let earlier = self.count;
        let mut query = filter.query.clone();
        query.only_pin_requests = true;
        query.is_complete = Some(statuses == [PINNED]);
        let total = pins.count(&query, Consistency::Linearizable).await?;
        let total = total.filter(|_| filter.meta.is_empty() && statuses.iter().all(|status| filter.wants(status)));
        let reads_all =
            !filter.meta.is_empty() && query.name.is_none() && pins.owner().is_none() && statuses == [PINNED];
        let mut after = reads_all.then_some(PinListPosition::UNSORTED);
        let limit = if total.is_some() { filter.limit + SURPLUS } else { PAGE };
        loop {
            let page = pins.search(&query, after, limit, Consistency::Local).await?.value;
            for pin in page.items {
                if let Some(total) = total.filter(|_| self.ends_before(&pin)) {
                    // The page is full, so take the number of matches from the counters instead of reading on. Report
                    // at least one more pin than was seen: pins may have been added since they were counted, and
                    // clients rely on the count to decide whether to request another page.
                    self.count = earlier.saturating_add(total).max(self.count + 1);
                    return Ok(());
                }
                self.look_at(pin).await?;
            }
            after = page.next;
            if after.is_none() {
                return Ok(());
            }
        }
    }

    fn ends_before(&self, pin: &PinInfo) -> bool {
        let millisecond = pin.id.map(|id| PinCreationTime::of(id, pin.created).millisecond());
        self.kept >= self.filter.limit && millisecond < self.entries.keys().next().copied()
    }

    async fn look_at(&mut self, pin: PinInfo) -> Result<(), PinningError> {
        let Some(id) = pin.pin_request_id() else { return Ok(()) };
        let created = PinCreationTime::of(id, pin.created);
        let mut alike = self.entries.get(&created.millisecond()).into_iter().flatten();
        if !self.filter.takes(&pin, created) || alike.any(|entry| entry.id == id) {
            return Ok(());
        }
        if !pin.is_complete && !UNFINISHED.iter().any(|status| self.filter.wants(status)) {
            return Ok(());
        }
        let entry = PinEntry::with_status(self.node, id, pin).await?;
        if self.filter.wants(entry.status.name()) {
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

impl PinListPage {
    pub(crate) fn to_json(&self, offer: &FetchCapability) -> Value {
        json!({ "count": self.count, "results": self.entries.iter().map(|entry| entry.to_json(offer)).collect::<Vec<_>>() })
    }
}

const PINNED: &str = "pinned";
const FAILED: &str = "failed";
const UNFINISHED: [&str; 3] = ["queued", "pinning", FAILED];

const PAGE: usize = 1_000;

/// How many pins are read beyond the page limit, to find all pins created in the page's oldest millisecond.
const SURPLUS: usize = 16;
