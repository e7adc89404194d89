//! A search among pins, and its pages.

use blockraft_blocks::Cid;
use blockraft_types::frames::bounded;
use serde::{Deserialize, Serialize};

use crate::client::cid_bytes;
use crate::client::pin_options::PinExtent;
use crate::client::reference::NAME_BYTES_MAX;

/// A request for a page of pins. The default asks for the first page of all pins.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinSearch {
    /// A substring of the name, matched case-insensitively.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub text: String,
    /// Whether to list only the pins with an [obstacle](PinRow::obstacle).
    pub is_stuck: bool,
    /// The [`next`](PinRows::next) of the page before.
    pub after: Option<String>,
}

/// A page of a search. A page may be short, or empty, before the end.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinRows {
    /// The pins, the newest first. While an upgraded cluster builds its index, the oldest first.
    #[serde(deserialize_with = "bounded::vec::<_, _, { PinRows::MAX }>")]
    pub pins: Vec<PinRow>,
    /// The cursor for the next page; `None` at the end.
    pub next: Option<String>,
}

impl PinRows {
    /// The maximum number of pins on a page.
    pub const MAX: usize = 250;
}

/// A pin in a search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinRow {
    /// The CID that was pinned.
    #[serde(with = "cid_bytes")]
    pub cid: Cid,
    /// How much the pin covers.
    pub extent: PinExtent,
    /// The id, as in the Pinning Service API. Some pins from earlier releases have none.
    pub id: Option<String>,
    /// The name; empty without a name.
    pub name: String,
    /// The owner.
    pub owner: Option<String>,
    /// The reference whose version the pin keeps. Unpinning never removes such a pin.
    pub reference: Option<String>,
    /// The length of the blocks that the pin holds, if known.
    pub bytes: Option<u64>,
    /// When the pin was set, in seconds since 1970, if known.
    pub created: Option<u64>,
    /// When the pin expires, in seconds since 1970.
    pub expires: Option<u64>,
    /// Whether the pin covers all its blocks.
    pub is_complete: bool,
    /// Why the pin can't continue by itself.
    pub obstacle: Option<String>,
}

impl PinRow {
    /// A complete pin without further facts.
    #[must_use]
    pub const fn new(cid: Cid, extent: PinExtent) -> Self {
        Self {
            cid,
            extent,
            id: None,
            name: String::new(),
            owner: None,
            reference: None,
            bytes: None,
            created: None,
            expires: None,
            is_complete: true,
            obstacle: None,
        }
    }

    /// `pinned`, `pinning` or `stuck`.
    #[must_use]
    pub const fn state(&self) -> &'static str {
        match (self.is_complete, &self.obstacle) {
            (true, _) => "pinned",
            (false, None) => "pinning",
            (false, Some(_)) => "stuck",
        }
    }
}
