//! The options for setting and removing pins, alike for a client and for a node.

use blockraft_blocks::Cid;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::cid_bytes;
use crate::client::reference::NAME_BYTES_MAX;

/// How to pin. By default: recursively, without a name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct PinOptions {
    /// How much the pin covers.
    pub extent: PinExtent,
    /// The name; empty without a name.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The metadata.
    #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")]
    pub meta: Vec<PinMetadataEntry>,
    /// See [`exact_cid`](Self::exact_cid).
    pub is_exact: bool,
    /// See [`exclusive`](Self::exclusive).
    pub is_exclusive: bool,
}

/// Which pins of a root to remove. By default: the [widest](UnpinExtentFilter::Widest), under all names and both CID
/// versions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct UnpinOptions {
    /// The extents.
    pub extents: UnpinExtentFilter,
    /// The names.
    pub names: UnpinNames,
    /// See [`exact_cid`](Self::exact_cid).
    pub is_exact: bool,
    /// See [`if_pinned`](Self::if_pinned).
    #[serde(with = "cid_bytes::optional")]
    pub successor: Option<Cid>,
}

/// The extents of the pins to remove.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinExtentFilter {
    /// The recursive pins, or the direct pins if there is no recursive pin.
    #[default]
    Widest,
    /// Pins of this extent.
    Only(PinExtent),
    /// Pins of both extents, as `ipfs pin rm` removes them.
    Both,
    /// The direct pins. As with `ipfs pin rm --recursive=false`, the removal fails if there is a recursive pin.
    DirectUnlessRecursive,
}

/// The names of the pins to remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinNames {
    /// Pins with and without a name.
    #[default]
    All,
    /// Pins with any name.
    Named,
    /// Pins with this name, or without a name if the text is empty.
    Only(#[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")] String),
}

/// How much a pin covers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PinExtent {
    /// The root's block alone.
    Direct,
    /// The root's block and every block below it.
    Recursive,
}

/// A part of the metadata of a pin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinMetadataEntry {
    /// The key, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub key: String,
    /// The value, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub value: String,
}

/// The effect of a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum PinOutcome {
    /// The pin is new.
    Pinned,
    /// The pin existed before.
    AlreadyPinned,
}

impl Default for PinOptions {
    fn default() -> Self {
        Self::new(PinExtent::Recursive)
    }
}

impl PinOptions {
    /// A pin without a name.
    pub const fn new(extent: PinExtent) -> Self {
        Self { extent, name: String::new(), meta: Vec::new(), is_exact: false, is_exclusive: false }
    }

    /// Names the pin, in at most 255 bytes. Each name makes a pin of its own.
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { name: name.into(), ..self }
    }

    /// Adds metadata: at most 8 keys, 255 bytes per key or value, and 1,024 bytes in all.
    ///
    /// The request fails if the pin exists without this metadata.
    pub fn with_meta(mut self, key: impl Into<String>, value: impl Into<String>) -> Self {
        let note = PinMetadataEntry { key: key.into(), value: value.into() };
        self.meta.retain(|earlier| earlier.key != note.key);
        self.meta.push(note);
        self
    }

    /// Kubo's rule for CID versions: a pin of the same root under the other version of the CID counts as another pin.
    pub fn exact_cid(self) -> Self {
        Self { is_exact: true, ..self }
    }

    /// Kubo's rule for extents: a direct pin fails beside a recursive pin, and a recursive pin replaces the direct pin
    /// without a name.
    pub fn exclusive(self) -> Self {
        Self { is_exclusive: true, ..self }
    }
}

impl UnpinOptions {
    /// Selects pins of these extents.
    pub fn new(extents: UnpinExtentFilter) -> Self {
        Self { extents, ..Self::default() }
    }

    /// Selects only the pins with this name. An empty name selects the pins without a name.
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { names: UnpinNames::Only(name.into()), ..self }
    }

    /// Kubo's rule for CID versions: pins that were set under the other version of the CID stay.
    pub fn exact_cid(self) -> Self {
        Self { is_exact: true, ..self }
    }

    /// Lets the removal fail unless `successor` has a complete recursive pin that outlasts the removal.
    pub fn if_pinned(self, successor: Cid) -> Self {
        Self { successor: Some(successor), ..self }
    }
}

/// The maximum number of notes of a pin.
pub const NOTES_MAX: usize = 8;
