//! A pin as callers see it, whatever its kind.

use blockraft_blocks::Cid;
use blockraft_catalog::{DagNodeId, GradualPin, Label, ListedPin, Notes, Owner, PinId, PinMode, PinPhase, PinRoot};
use blockraft_protocol::client::dag::{PinExtent, PinProgress};

use crate::pins::options::{PIN_REQUEST_NOTE, extent_of};

/// A pin that hasn't been removed.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PinInfo {
    /// The root, with its CID version.
    pub root: PinRoot,
    /// The CID that was pinned. For an identity CID whose placeholder block is absent, the CID of the placeholder.
    pub cid: Cid,
    /// Whether the pin is direct or recursive.
    pub extent: PinExtent,
    /// The pin's name; empty for an unnamed pin.
    pub name: Label,
    /// The user's [metadata](Self::meta), plus an internal entry if the pin came from a pin request.
    pub notes: Notes,
    /// Whether the pin covers all its blocks.
    pub is_complete: bool,
    /// Whether the pin is complete, and its [`progress`](Self::progress) counts each block exactly once.
    pub is_measured: bool,
    /// The pin's id; newer pins have higher ids. `None` for some unnamed pins that earlier releases created.
    pub id: Option<PinId>,
    /// The pin's progress, if the pin has an id.
    pub progress: Option<PinProgress>,
    /// The owner of the pin, if it has one.
    pub owner: Option<Owner>,
    /// When the pin was requested or set, in milliseconds since 1970. Pins from earlier releases may have no time.
    pub created: Option<u64>,
    /// When the pin expires, in milliseconds since 1970.
    pub expires: Option<u64>,
}

impl PinInfo {
    /// Returns the pin's metadata: the keys and values that the user gave.
    pub fn meta(&self) -> impl Iterator<Item = (&str, &str)> {
        let notes = self.notes.as_map().iter().map(|(key, value)| (key.as_str(), value.as_str()));
        notes.filter(|(key, _)| *key != PIN_REQUEST_NOTE)
    }

    /// Whether the pin is recursive and complete.
    #[must_use]
    pub fn keeps_dag(&self) -> bool {
        self.is_complete && self.extent == PinExtent::Recursive
    }

    /// Converts an entry of the catalog's pin list; `None` for a pin that is being released, or is internal.
    pub(crate) fn listed(listed: ListedPin) -> Option<Self> {
        match listed {
            ListedPin::Gradual { id, pin } => Self::gradual((id, *pin)),
            ListedPin::Immediate { root, mode } => Some(Self::immediate(root, mode)),
        }
    }

    /// Converts a gradual pin's catalog record; `None` for a pin that is being released, or is internal.
    pub(crate) fn gradual((id, pin): (PinId, GradualPin)) -> Option<Self> {
        if pin.is_internal() { None } else { Self::by_name((id, pin)) }
    }

    /// Converts a gradual pin's catalog record for a caller that asked for the pin by name, and so may see internal
    /// pins. `None` for a pin that is being released, or belongs to MFS.
    pub(crate) fn by_name((id, pin): (PinId, GradualPin)) -> Option<Self> {
        (pin.phase != PinPhase::Releasing && !pin.is_mfs_pin()).then(|| Self {
            root: pin.root_with_cid_version(),
            cid: pin.root_with_cid_version().cid(),
            extent: extent_of(pin.mode),
            is_complete: pin.phase == PinPhase::Complete,
            is_measured: pin.phase == PinPhase::Complete && !pin.needs_measuring(),
            id: Some(id),
            progress: Some(PinProgress { blocks: pin.blocks, bytes: pin.bytes, wanted: pin.wanted() }),
            owner: pin.owner,
            created: pin.notes.requested_at().or(pin.created),
            expires: pin.expires,
            name: pin.name,
            notes: pin.notes,
        })
    }

    pub(crate) fn immediate(root: DagNodeId, mode: PinMode) -> Self {
        let root = PinRoot::any(root);
        let extent = extent_of(mode);
        let name = Label::default();
        let notes = Notes::default();
        Self {
            root,
            cid: root.cid(),
            extent,
            name,
            notes,
            is_complete: true,
            is_measured: true,
            id: None,
            progress: None,
            owner: None,
            created: None,
            expires: None,
        }
    }
}
