//! Searches and counts pins.

use blockraft_blocks::store::LIST_LIMIT_MAX;
use blockraft_table::table::{Table, View};

use crate::lists::backlog::PinIndexBacklog;
use crate::lists::entry::{PinListEntry, named, pin_at};
use crate::lists::query::{PinListPosition, PinQuery, QueryPosition};
use crate::lists::timeline::{PinAgeRange, PinTimeline, age_of, ranks};
use crate::owners::owner::Owner;
use crate::pins::pin_id::PinCursor;
use crate::pins::pin_reader::{ListedPin, PinPage, pins_in};
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::storage::consistent_view::ReadRowError;
use crate::storage::keys::KeySpace;
use crate::storage::record::decode;

impl<T: Table> CatalogReader<T> {
    /// Lists up to `limit` (1 to [`LIST_LIMIT_MAX`]) pins that match `query`, newest first. If `owner` is set, only
    /// that owner's pins are searched.
    ///
    /// A search that begins before the index is complete is ordered like [`pins`](Self::pins) instead, and never splits
    /// a block's immediate pins across pages. MFS pins, and pins that are being released, are left out.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn search_pins(
        &self,
        owner: Option<&Owner>,
        query: &PinQuery,
        after: Option<PinListPosition>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinPage<ListedPin, PinListPosition>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let search = PinSearch { view: view.as_ref(), keys, owner, query, limit: limit.clamp(1, LIST_LIMIT_MAX) };
        let value = match after {
            Some(PinListPosition(QueryPosition::Scan(after))) => search.scan(after),
            Some(PinListPosition(QueryPosition::Index(from))) => search.look_up(from),
            None if PinIndexBacklog::load(search.view, keys)?.is_some() => search.scan(None),
            None => search.look_up(Vec::new()),
        }?;
        Ok(ValueAtLogPosition { position, value })
    }

    /// Counts the pins that a [search](Self::search_pins) would find, using the index's counters. `None` for a query
    /// with a name, and before the index is complete.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn count_pins(
        &self,
        owner: Option<&Owner>,
        query: &PinQuery,
    ) -> Result<ValueAtLogPosition<Option<u64>>, ReadRowError> {
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        if query.name.is_some() || PinIndexBacklog::load(view.as_ref(), keys)?.is_some() {
            return Ok(ValueAtLogPosition { position, value: None });
        }
        let mut sum = 0_u64;
        if let Some((first, last)) = query.ages() {
            for timeline in query.classes().map(|class| PinTimeline::new(keys, owner, class)) {
                let from = |age| timeline.count(view.as_ref(), PinAgeRange::ROOT, age);
                sum = sum.saturating_add(from(first)?.saturating_sub(last.checked_add(1).map_or(Ok(0), from)?));
            }
        }
        Ok(ValueAtLogPosition { position, value: Some(sum) })
    }
}

struct PinSearch<'a> {
    view: &'a dyn View,
    keys: KeySpace,
    owner: Option<&'a Owner>,
    query: &'a PinQuery,
    limit: usize,
}

impl PinSearch<'_> {
    fn look_up(&self, from: Vec<u8>) -> Result<PinPage<ListedPin, PinListPosition>, ReadRowError> {
        let Self { view, keys, owner, query, limit } = *self;
        let mut page = PinPage { items: Vec::new(), next: None };
        let Some((first, last)) = query.ages().filter(|(_, last)| age_of(&from) <= *last) else { return Ok(page) };
        let from = from.max(first.to_be_bytes().to_vec());
        let mut found = Vec::new();
        let mut looks = limit;
        // With or without the name index, read one index entry more than the page examines, to learn whether another
        // page follows.
        if let Some(name) = query.indexed_name() {
            found = ranks(view, &named(keys, owner, name), &from, last, looks + 1)?;
        } else {
            looks = if query.name.is_some() { LIST_LIMIT_MAX } else { limit };
            for class in query.classes() {
                found.extend(PinTimeline::new(keys, owner, class).page(view, PinAgeRange::ROOT, &from, looks + 1)?);
            }
            found.sort();
        }
        for (seen, (rank, name)) in found.into_iter().take_while(|(rank, _)| age_of(rank) <= last).enumerate() {
            if seen == looks || page.items.len() == limit {
                page.next = Some(PinListPosition(QueryPosition::Index(rank)));
                break;
            }
            if query.takes_name(&decode::<String>(&name).map_err(|source| ReadRowError::Pin { source })?) {
                page.items.extend(pin_at(view, keys, &rank)?.filter(|pin| self.takes(pin)));
            }
        }
        Ok(page)
    }

    fn scan(&self, after: Option<PinCursor>) -> Result<PinPage<ListedPin, PinListPosition>, ReadRowError> {
        let PinPage { mut items, mut next } = pins_in(self.view, self.keys, after, LIST_LIMIT_MAX)?;
        items.retain(|pin| self.takes(pin));
        if let Some(surplus) = items.get(self.limit).map(ListedPin::cursor) {
            let first = items.first().map(ListedPin::cursor);
            items.retain(|pin| pin.cursor() < surplus || Some(pin.cursor()) == first);
            next = items.last().map(ListedPin::cursor);
        }
        let PinQuery { only_pin_requests, is_complete, .. } = *self.query;
        let takes_immediate =
            self.owner.is_none() && !only_pin_requests && is_complete != Some(false) && self.query.takes_name("");
        let next = next.filter(|next| takes_immediate || matches!(next, PinCursor::Gradual(_)));
        Ok(PinPage { items, next: next.map(|next| PinListPosition(QueryPosition::Scan(Some(next)))) })
    }

    fn takes(&self, pin: &ListedPin) -> bool {
        let is_seen = |entry: &PinListEntry| self.owner.is_none() || self.owner == entry.owner.as_ref();
        PinListEntry::of(pin).is_some_and(|entry| is_seen(&entry) && self.query.takes(&entry))
    }
}
