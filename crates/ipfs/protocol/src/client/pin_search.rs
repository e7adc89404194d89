//! Pin search requests and their paginated results.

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
    /// Lists only the pins whose name contains this text, ignoring case.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub text: String,
    /// Whether to list only the pins with an [obstacle](PinRow::obstacle).
    pub is_stuck: bool,
    /// The pagination cursor: [`next`](PinRows::next) from the previous page.
    pub after: Option<String>,
}

/// A page of pin search results. A page may be short or empty even if more pages follow.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinRows {
    /// The pins, newest first. The order is oldest first while an upgraded cluster is still building its pin index.
    #[serde(deserialize_with = "bounded::vec::<_, _, { PinRows::MAX }>")]
    pub pins: Vec<PinRow>,
    /// The cursor for the next page; `None` at the end.
    pub next: Option<String>,
}

impl PinRows {
    /// The maximum number of pins on a page.
    pub const MAX: usize = 250;
}

/// One pin in the results of a pin search.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PinRow {
    /// The CID that was pinned.
    #[serde(with = "cid_bytes")]
    pub cid: Cid,
    /// Whether the pin is direct or recursive.
    pub extent: PinExtent,
    /// The id, as in the Pinning Service API. Some pins from earlier releases have none.
    pub id: Option<String>,
    /// The pin's name; empty if it has none.
    pub name: String,
    /// The name of the pin's owner, if any.
    pub owner: Option<String>,
    /// The name of the reference, if this pin retains one of a reference's versions. Unpinning never removes such a
    /// pin.
    pub reference: Option<String>,
    /// The total size of the pinned blocks in bytes, if known.
    pub bytes: Option<u64>,
    /// When the pin was set, in seconds since 1970, if known.
    pub created: Option<u64>,
    /// When the pin expires, in seconds since 1970.
    pub expires: Option<u64>,
    /// Whether the pin protects all blocks of its DAG.
    pub is_complete: bool,
    /// Why pinning is stuck and can't continue without intervention, if it is.
    pub obstacle: Option<String>,
}

impl PinRow {
    /// Creates the search result for a complete pin, with all optional fields empty.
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

    /// Returns the pin's state: `pinned`, `pinning` or `stuck`.
    #[must_use]
    pub const fn state(&self) -> &'static str {
        match (self.is_complete, &self.obstacle) {
            (true, _) => "pinned",
            (false, None) => "pinning",
            (false, Some(_)) => "stuck",
        }
    }
}
