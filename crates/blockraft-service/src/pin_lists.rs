//! Requests about pins with names and metadata.

use std::collections::BTreeMap;

use blockraft_blocks::Multihash;
use blockraft_catalog::{self as catalog, ListedPin, Notes, PinCursor, PinPhase};
use blockraft_node::Consistency;
use blockraft_types::Position;
use blockraft_wire::client::graph::{
    CoveringPin, NAMED_PINS_MAX, NamedPin, Note, PinExtent, PinId, PinProgress, Vertex,
};
use blockraft_wire::client::{GraphAnswer, Refusal};

use crate::operations::unread;
use crate::pinning::{PIN_TIME_MAX, extent_of, mode_of, pinned, told, undone, vertex};
use crate::references::label;
use crate::served::Served;

type Done = Result<(Position, GraphAnswer), Refusal>;

pub(crate) async fn pin(served: &Served, root: Vertex, extent: PinExtent, name: String) -> Done {
    pinned(served, served.node.pin_named(vertex(root), mode_of(extent), label(name)?, PIN_TIME_MAX).await)
}

pub(crate) async fn unpin(served: &Served, root: Vertex, extent: PinExtent, name: Option<String>) -> Done {
    let name = name.map(label).transpose()?;
    match served.node.unpin_named(vertex(root), mode_of(extent), name.as_ref()).await {
        Ok((existed, position)) => Ok((position, GraphAnswer::Unpinned { existed })),
        Err(error) => undone(served, &error),
    }
}

pub(crate) async fn list(served: &Served, after: Option<PinId>, seen: Position) -> Done {
    let after = after.map(|PinId { opened, number }| PinCursor::Gradual(catalog::PinId { opened, number }));
    let page = served.node.all_pins(after, NAMED_PINS_MAX, Consistency::Confirmed { at_least: seen }).await;
    let page = page.map_err(|error| unread(served, &error))?;
    let named = |listed| {
        let ListedPin::Gradual { pin, .. } = listed else { return None };
        let is_complete = match pin.phase {
            PinPhase::Releasing => return None,
            // The other complete pins have a listing of their own.
            PinPhase::Complete if pin.name.as_str().is_empty() => return None,
            PinPhase::Complete => true,
            PinPhase::Filling => false,
        };
        Some(NamedPin { root: told(pin.root), extent: extent_of(pin.mode), name: pin.name.into(), is_complete })
    };
    let next = match page.value.next {
        Some(PinCursor::Gradual(catalog::PinId { opened, number })) => Some(PinId { opened, number }),
        Some(PinCursor::Immediate(_)) | None => None,
    };
    let pins = page.value.items.into_iter().filter_map(named).collect();
    Ok((page.position, GraphAnswer::NamedPins { pins, next }))
}

pub(crate) async fn pin_noted(
    served: &Served,
    root: Vertex,
    extent: PinExtent,
    name: String,
    notes: Vec<Note>,
) -> Done {
    let refused = |reason: String| (served.node.status().last_applied(), GraphAnswer::PinRefused { reason });
    let mut labels = BTreeMap::new();
    for Note { key, value } in notes {
        if key == ORDER_NOTE {
            return Ok(refused(format!("the key {ORDER_NOTE} is taken; use another")));
        }
        labels.insert(label(key)?, label(value)?);
    }
    let notes = match Notes::new(labels) {
        Ok(notes) => notes,
        Err(error) => return Ok(refused(error.to_string())),
    };
    pinned(served, served.node.pin_noted(vertex(root), mode_of(extent), label(name)?, notes, PIN_TIME_MAX).await)
}

pub(crate) async fn cover(served: &Served, multihash: Multihash, after: Option<PinId>) -> Done {
    let after = after.map(|PinId { opened, number }| catalog::PinId { opened, number });
    let page = served.node.cover(multihash, after, COVER_PAGE, Consistency::Linearizable).await;
    let page = page.map_err(|error| unread(served, &error))?;
    let catalog::Cover { immediate, gradual, untraced, next } = page.value;
    let mut pins = Vec::new();
    for (codec, mode) in immediate {
        let root = Vertex { multihash, codec };
        let pin = NamedPin { root, extent: extent_of(mode), name: String::new(), is_complete: true };
        pins.push(CoveringPin { pin, notes: Vec::new(), progress: None });
    }
    pins.extend(gradual.iter().map(covering));
    let next = next.map(|catalog::PinId { opened, number }| PinId { opened, number });
    Ok((page.position, GraphAnswer::Cover { pins, untraced, next }))
}

fn covering(pin: &catalog::GradualPin) -> CoveringPin {
    let notes = pin.notes.as_map().iter().filter(|(key, _)| key.as_str() != ORDER_NOTE);
    let is_complete = pin.phase == PinPhase::Complete;
    CoveringPin {
        pin: NamedPin { root: told(pin.root), extent: extent_of(pin.mode), name: pin.name.to_string(), is_complete },
        notes: notes.map(|(key, value)| Note { key: key.to_string(), value: value.to_string() }).collect(),
        progress: Some(PinProgress { blocks: pin.blocks, bytes: pin.bytes, wanted: pin.wanted() }),
    }
}

/// The note in which the Pinning Service API keeps the time and the CID of an order. All other notes are metadata.
const ORDER_NOTE: &str = "blockraft.order";

/// Gradual pins in an answer about one block: with their metadata, less than 30 KiB.
const COVER_PAGE: usize = 20;
