//! Converts callers' pin options into catalog requests.

use core::fmt::Display;
use std::collections::BTreeMap;

use blockraft_catalog::{Label, NewPin, Notes, PinMode, PinRoot, PinSelection, UnpinModeFilter, UnpinNameFilter};
use blockraft_protocol::client::dag::{PinExtent, PinMetadataEntry};
use blockraft_protocol::client::{PinOptions, UnpinExtentFilter, UnpinNames, UnpinOptions};

use crate::pins::dag::PinError;

pub(crate) fn new_pin(root: PinRoot, options: &PinOptions) -> Result<NewPin, PinError> {
    let notes = notes_of(&options.meta)?;
    let mut request = NewPin::new(root, mode_of(options.extent), label(&options.name)?, notes);
    request.is_exact = options.is_exact;
    request.is_exclusive = options.is_exclusive;
    Ok(request)
}

pub(crate) fn notes_of(meta: &[PinMetadataEntry]) -> Result<Notes, PinError> {
    let mut notes = BTreeMap::new();
    for PinMetadataEntry { key, value } in meta {
        if key == PIN_REQUEST_NOTE {
            return Err(invalid(format_args!("the key {PIN_REQUEST_NOTE} is reserved; use another")));
        }
        notes.insert(label(key)?, label(value)?);
    }
    Notes::new(notes).map_err(invalid)
}

pub(crate) fn selection(root: PinRoot, options: &UnpinOptions) -> Result<PinSelection, PinError> {
    let modes = match options.extents {
        UnpinExtentFilter::Widest => UnpinModeFilter::Widest,
        UnpinExtentFilter::Only(extent) => UnpinModeFilter::Only(mode_of(extent)),
        UnpinExtentFilter::Both => UnpinModeFilter::Both,
        UnpinExtentFilter::DirectUnlessRecursive => UnpinModeFilter::DirectUnlessRecursive,
        other => return Err(invalid(format_args!("this release doesn't support the pin types {other:?}"))),
    };
    let names = match &options.names {
        UnpinNames::All => UnpinNameFilter::All,
        UnpinNames::Named => UnpinNameFilter::Named,
        UnpinNames::Only(name) => UnpinNameFilter::Only(label(name)?),
        other => return Err(invalid(format_args!("this release doesn't support the name filter {other:?}"))),
    };
    let scope = |root: PinRoot| if options.is_exact { root } else { PinRoot::any(root.dag_node()) };
    let mut selection = PinSelection::new(scope(root), modes, names);
    selection.successor = options.successor.as_ref().map(PinRoot::for_cid).map(scope);
    Ok(selection)
}

pub(crate) const fn mode_of(extent: PinExtent) -> PinMode {
    match extent {
        PinExtent::Direct => PinMode::Direct,
        PinExtent::Recursive => PinMode::Recursive,
    }
}

pub(crate) const fn extent_of(mode: PinMode) -> PinExtent {
    match mode {
        PinMode::Direct => PinExtent::Direct,
        PinMode::Recursive => PinExtent::Recursive,
    }
}

fn label(text: &str) -> Result<Label, PinError> {
    Label::new(text).map_err(invalid)
}

pub(crate) fn invalid(reason: impl Display) -> PinError {
    PinError::Options { reason: reason.to_string() }
}

/// The key of the note that a pinning service keeps about a [pin request](crate::PinSet::pin_request). Metadata can't
/// use the key.
pub const PIN_REQUEST_NOTE: &str = blockraft_catalog::PIN_REQUEST_NOTE;
