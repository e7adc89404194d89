//! The options for setting and removing pins, shared by clients and nodes.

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
    /// Whether the pin is direct or recursive.
    pub extent: PinExtent,
    /// The pin's name; empty if it has none.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// The pin's metadata, as key-value pairs.
    #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")]
    pub meta: Vec<PinMetadataEntry>,
    /// See [`exact_cid`](Self::exact_cid).
    pub is_exact: bool,
    /// See [`exclusive`](Self::exclusive).
    pub is_exclusive: bool,
}

/// Which pins of a root to remove. By default: the [recursive pins, or else the direct
/// ones](UnpinExtentFilter::Widest), with any name and either CID version.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
#[must_use]
pub struct UnpinOptions {
    /// Whether to remove direct pins, recursive pins or both.
    pub extents: UnpinExtentFilter,
    /// Selects the pins to remove by their names.
    pub names: UnpinNames,
    /// See [`exact_cid`](Self::exact_cid).
    pub is_exact: bool,
    /// See [`if_pinned`](Self::if_pinned).
    #[serde(with = "cid_bytes::optional")]
    pub successor: Option<Cid>,
}

/// Selects whether direct pins, recursive pins or both are removed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinExtentFilter {
    /// Removes the recursive pins, or the direct pins if there is no recursive pin.
    #[default]
    Widest,
    /// Only the direct pins, or only the recursive pins.
    Only(PinExtent),
    /// Both direct and recursive pins, as with `ipfs pin rm`.
    Both,
    /// Removes the direct pins. As with `ipfs pin rm --recursive=false`, the removal fails if there is a recursive pin.
    DirectUnlessRecursive,
}

/// The names of the pins to remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum UnpinNames {
    /// All pins, whether or not they have a name.
    #[default]
    All,
    /// Pins with any name.
    Named,
    /// Pins with this name, or without a name if the text is empty.
    Only(#[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")] String),
}

/// Whether a pin is direct or recursive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum PinExtent {
    /// Pins only the root block.
    Direct,
    /// Pins the root block and every block reachable from it.
    Recursive,
}

/// One key-value pair of a pin's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinMetadataEntry {
    /// The key, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub key: String,
    /// The value, at most [`NAME_BYTES_MAX`] bytes.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub value: String,
}

/// The result of a successful pin request.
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
    /// Creates the options for an unnamed direct or recursive pin.
    pub const fn new(extent: PinExtent) -> Self {
        Self { extent, name: String::new(), meta: Vec::new(), is_exact: false, is_exclusive: false }
    }

    /// Sets the pin's name, of at most 255 bytes. Pins of the same root with different names are separate pins.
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

    /// Distinguishes CID versions as Kubo does: pins of the same root as CIDv0 and as CIDv1 are separate pins.
    pub fn exact_cid(self) -> Self {
        Self { is_exact: true, ..self }
    }

    /// Makes direct and recursive pins exclusive, as in Kubo: adding a direct pin fails if the root is pinned
    /// recursively, and a recursive pin replaces the unnamed direct pin.
    pub fn exclusive(self) -> Self {
        Self { is_exclusive: true, ..self }
    }
}

impl UnpinOptions {
    /// Creates options that remove direct pins, recursive pins or both, as selected by `extents`.
    pub fn new(extents: UnpinExtentFilter) -> Self {
        Self { extents, ..Self::default() }
    }

    /// Selects only the pins with this name. An empty name selects the pins without a name.
    pub fn named(self, name: impl Into<String>) -> Self {
        Self { names: UnpinNames::Only(name.into()), ..self }
    }

    /// Distinguishes CID versions as Kubo does: pins that were set with the other version of the CID aren't removed.
    pub fn exact_cid(self) -> Self {
        Self { is_exact: true, ..self }
    }

    /// Makes the removal fail unless `successor` has a complete recursive pin that still exists after the removal.
    pub fn if_pinned(self, successor: Cid) -> Self {
        Self { successor: Some(successor), ..self }
    }
}

/// The maximum number of key-value pairs in a pin's metadata.
pub const NOTES_MAX: usize = 8;
