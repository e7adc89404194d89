//! Handles requests that list pins. The protocol sends a pin's root without its CID version, and an identity CID as the
//! placeholder that the catalog stores for it.

use std::collections::BTreeSet;

use blockraft_blocks::Multihash;
use blockraft_catalog as catalog;
use blockraft_node::{Consistency, CoveringPinsPage, PinInfo};
use blockraft_protocol::client::dag::{CoveringPin, NAMED_PINS_MAX, NamedPin, PINS_MAX, Pin, PinId, PinMetadataEntry};
use blockraft_protocol::client::{DagResult, GiveUpReason, PinRows, PinSearch, Refusal};
use blockraft_types::Position;

use crate::native::operations::unread;
use crate::native::owners::pin_set;
use crate::native::pinning::{DagOperationOutcome, refused, told};
use crate::native::served_node::ServedNode;

pub(crate) async fn search(served: &ServedNode, search: &PinSearch, owner: Option<&str>) -> DagOperationOutcome {
    let pins = match pin_set(served, owner) {
        Ok(pins) => pins,
        Err(error) => return refused(served, error),
    };
    let page = Box::pin(pins.rows(search, PinRows::MAX)).await.map_err(|error| unread(served, &error))?;
    let page = page.ok_or(Refusal::GiveUp { reason: GiveUpReason::Malformed })?;
    Ok((page.position, DagResult::PinRows(page.value)))
}

/// Returns a page of the pins that are named, incomplete or damaged.
pub(crate) async fn named(served: &ServedNode, after: Option<PinId>, seen: Position) -> DagOperationOutcome {
    let set = served.node.pin_set();
    let unread = |error| unread(served, &error);
    let page = set.list_by_id(after.map(stored_id), NAMED_PINS_MAX, Consistency::Confirmed { at_least: seen }).await;
    let mut page = page.map_err(unread)?;
    let damaged = served.node.pins_with_lost_blocks().await.map_err(unread)?;
    page.value.items.retain(|pin| !is_plain(pin, &damaged));
    let merged = set.merge_cid_versions(page.value.items).await.map_err(unread)?;
    let pins = merged.iter().map(|pin| named_pin(pin, &damaged)).collect();
    Ok((page.position, DagResult::NamedPins { pins, next: page.value.next.map(told_id) }))
}

pub(crate) async fn cover(served: &ServedNode, multihash: Multihash, after: Option<PinId>) -> DagOperationOutcome {
    let set = served.node.pin_set();
    let unread = |error| unread(served, &error);
    let page = set.covering(multihash, after.map(stored_id), COVER_PAGE).await.map_err(unread)?;
    let CoveringPinsPage { pins, untraced, next, .. } = page.value;
    let merged = set.merge_cid_versions(pins).await.map_err(unread)?;
    let mut damaged = BTreeSet::new();
    for pin in &merged {
        if let Some(id) = pin.id
            && !served.node.lost_blocks_of_pin(id, 1).await.map_err(unread)?.is_empty()
        {
            damaged.insert(id);
        }
    }
    let covering = |pin: &PinInfo| CoveringPin {
        pin: named_pin(pin, &damaged),
        notes: pin
            .meta()
            .map(|(key, value)| PinMetadataEntry { key: key.to_owned(), value: value.to_owned() })
            .collect(),
        progress: pin.progress,
    };
    let pins = merged.iter().map(covering).collect();
    Ok((page.position, DagResult::Cover { pins, untraced, next: next.map(told_id) }))
}

/// Returns a page of the unnamed, complete pins. It may scan many catalog pages, because most blocks with recorded
/// links aren't the root of a pin.
pub(crate) async fn plain(served: &ServedNode, mut after: Option<Multihash>, seen: Position) -> DagOperationOutcome {
    let consistency = Consistency::Confirmed { at_least: seen };
    let mut pins: Vec<Pin> = Vec::new();
    let mut position = seen;
    let damaged = served.node.pins_with_lost_blocks().await.map_err(|error| unread(served, &error))?;
    for _ in 0..PIN_SCANS_MAX {
        let page = served.node.pin_set().list(after, consistency).await.map_err(|error| unread(served, &error))?;
        position = page.position;
        let plain =
            page.value.items.iter().filter(|pin| is_plain(pin, &damaged)).map(|pin| (pin.root.dag_node(), pin.extent));
        for (root, extent) in plain.collect::<BTreeSet<_>>() {
            // End the page only between two root blocks, never between two pins of the same block.
            let last = pins.last().map(|pin| pin.root.multihash);
            if pins.len() > PINS_MAX - PINS_PER_BLOCK && last != Some(root.multihash) {
                return Ok((position, DagResult::Pins { pins, next: last }));
            }
            pins.push(Pin { root: told(root), extent });
        }
        after = page.value.next;
        if after.is_none() {
            break;
        }
    }
    Ok((position, DagResult::Pins { pins, next: after }))
}

fn is_plain(pin: &PinInfo, damaged: &BTreeSet<catalog::PinId>) -> bool {
    is_intact(pin, damaged) && pin.name.as_str().is_empty()
}

/// Whether a pin is complete, and isn't among the `damaged` pins, which hold lost blocks.
fn is_intact(pin: &PinInfo, damaged: &BTreeSet<catalog::PinId>) -> bool {
    pin.is_complete && pin.id.is_none_or(|id| !damaged.contains(&id))
}

fn named_pin(pin: &PinInfo, damaged: &BTreeSet<catalog::PinId>) -> NamedPin {
    NamedPin {
        root: told(pin.root.dag_node()),
        extent: pin.extent,
        name: pin.name.to_string(),
        is_complete: is_intact(pin, damaged),
    }
}

pub(crate) const fn stored_id(PinId { opened, number }: PinId) -> catalog::PinId {
    catalog::PinId { opened, number }
}

pub(crate) const fn told_id(catalog::PinId { opened, number }: catalog::PinId) -> PinId {
    PinId { opened, number }
}

/// The maximum number of pins in one page of the pins that cover a block. With their metadata, they take less than 30
/// KiB.
const COVER_PAGE: usize = 20;

/// The maximum number of pages of the catalog's pin list that one listing request reads.
const PIN_SCANS_MAX: usize = 50;

/// The maximum number of unnamed pins that one root block can have in a listing: a direct and a recursive one for each
/// codec.
const PINS_PER_BLOCK: usize = 2 * catalog::block_refs::ALL_CODECS_MAX;
