//! Lists pins by root, both immediate and gradual ones.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_blocks::store::LIST_LIMIT_MAX;

use crate::dag::node_id::DagNodeId;
use crate::pins::gradual_pin::PinPhase;
use crate::pins::pin::PinMode;
use crate::pins::pin_reader::{ListedPin, PinPage};
use crate::reader::{CatalogReader, ValueAtLogPosition};
use crate::storage::consistent_view::{ReadRowError, pin_in, scan, scan_block_refs};
use crate::storage::keys::{KeySpace, RecordKind};
use crate::storage::overlay::{after_prefix, behind};
use crate::storage::record::{DecodeRecordError, decode};
use blockraft_table::table::{Table, View};

/// One page of a listing of pinned roots.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PinRootPage {
    /// The roots of pins, in the order of their multihashes.
    pub pins: Vec<(DagNodeId, PinMode)>,
    /// The cursor to pass as `after` to get the next page; `None` on the last page.
    pub next: Option<Multihash>,
}

impl<T: Table> CatalogReader<T> {
    /// Lists pins by the multihash of their root, from the first root after `after`: immediate pins, and complete
    /// gradual pins without a name.
    ///
    /// The call reads `limit` records of links and pins, clamped to 1 to [`LIST_LIMIT_MAX`]. A page may therefore be
    /// empty without being the last.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn pinned_roots(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinRootPage>, ReadRowError> {
        let ValueAtLogPosition { position, value: PinPage { items, next } } = self.pins_by_root(after, limit)?;
        let nameless = |listed| match listed {
            ListedPin::Immediate { root, mode } => Some((root, mode)),
            ListedPin::Gradual { pin, .. } => {
                (pin.name.as_str().is_empty() && pin.phase == PinPhase::Complete).then_some((pin.root, pin.mode))
            }
        };
        let pins: BTreeSet<(DagNodeId, PinMode)> = items.into_iter().filter_map(nameless).collect();
        Ok(ValueAtLogPosition { position, value: PinRootPage { pins: pins.into_iter().collect(), next } })
    }

    /// Lists all pins of the roots on a page of [`pinned_roots`](Self::pinned_roots), without pins that are being
    /// released. The pins of one root are never split across pages.
    ///
    /// # Errors
    /// As [`visible`](Self::visible).
    pub fn pins_by_root(
        &self,
        after: Option<Multihash>,
        limit: usize,
    ) -> Result<ValueAtLogPosition<PinPage<ListedPin, Multihash>>, ReadRowError> {
        let limit = limit.clamp(1, LIST_LIMIT_MAX);
        let view = self.view();
        let (position, keys) = self.moment(view.as_ref())?;
        let refs_records = scan_block_refs(view.as_ref(), keys, after, None, limit)?;
        let last = refs_records.last().map(|(multihash, _)| *multihash).filter(|_| refs_records.len() == limit);
        let PinPage { items: gradual, next: cut } = gradual_pins(view.as_ref(), keys, (after, last), limit)?;
        let next = cut.or(last);
        let immediate = refs_records.into_iter().flat_map(|(multihash, block_refs)| {
            block_refs.pins.into_iter().map(move |(codec, mode)| (DagNodeId { multihash, codec }, mode))
        });
        let immediate = immediate.filter(|(root, _)| next.is_none_or(|next| root.multihash <= next));
        let items = immediate.map(|(root, mode)| ListedPin::Immediate { root, mode }).chain(gradual).collect();
        Ok(ValueAtLogPosition { position, value: PinPage { items, next } })
    }
}

/// Lists about `limit` gradual pins whose roots sort after `after`, up to and including `last`.
fn gradual_pins(
    view: &dyn View,
    keys: KeySpace,
    (after, last): (Option<Multihash>, Option<Multihash>),
    limit: usize,
) -> Result<PinPage<ListedPin, Multihash>, ReadRowError> {
    let behind_root = |root: Multihash| after_prefix(keys.roots_of(&root));
    let mut first = after.map_or_else(|| keys.first(RecordKind::Roots), behind_root);
    let end = last.map_or_else(|| keys.end(RecordKind::Roots), behind_root);
    let mut pins = Vec::new();
    let mut seen = 0;
    let mut root = None;
    loop {
        let pairs = scan(view, &first, &end, limit)?;
        let is_last = pairs.len() < limit;
        for (key, id) in pairs {
            let id = decode(&id).map_err(|source| ReadRowError::Pin { source })?;
            let pin = pin_in(view, keys, &id)?;
            let pin = pin.ok_or(ReadRowError::Pin { source: DecodeRecordError::Pin })?;
            // End the page only when the root changes, so that the pins of one root are never split across pages.
            if seen >= limit && root != Some(pin.root.multihash) {
                return Ok(PinPage { items: pins, next: root });
            }
            (seen, root) = (seen + 1, Some(pin.root.multihash));
            pins.push(ListedPin::Gradual { id, pin: Box::new(pin) });
            first = behind(key);
        }
        if is_last {
            return Ok(PinPage { items: pins, next: None });
        }
    }
}
