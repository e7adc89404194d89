//! Requests about DAGs: imports, pins and garbage collection.

use blockraft_blocks::{Codec, Multihash};
use blockraft_types::frames::bounded;
use blockraft_types::{ImportId, LogIndex, NodeId, RequestId};
use serde::{Deserialize, Serialize};

use crate::client::consistency::Consistency;
use crate::client::dag_change::DagChange;
use crate::client::open_import::{IMPORTS_MAX, OpenImport};
use crate::client::owner::{ListedOwner, OWNERS_MAX, OwnerRemovalOutcome};
pub use crate::client::pin_options::{NOTES_MAX, PinExtent, PinMetadataEntry};
use crate::client::pin_search::{PinRows, PinSearch};
use crate::client::reference::{
    ListedReference, NAME_BYTES_MAX, REFERENCES_MAX, Reference, ReferenceChange, VersionRetention,
};

/// A request about a DAG, or about references to DAGs.
///
/// After an unknown outcome, a removal of blocks must not be repeated automatically: a late execution would undo changes
/// made in between.
///
/// The `Retired…` variants made changes outside a session. They keep their positions and fields, so that a node can
/// recognise them and tell the client to upgrade.
///
/// The order of the variants belongs to the protocol: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagOperation {
    /// Retired: open an import.
    RetiredOpenImport,
    /// Keep an import open for another lease.
    KeepImport {
        /// The import.
        import: ImportId,
    },
    /// Retired: end an import.
    RetiredEndImport(ImportId),
    /// Retired: add a pin.
    RetiredPin(DagNodeId, PinExtent),
    /// Retired: remove a pin.
    RetiredUnpin(DagNodeId, PinExtent),
    /// List pins, in the order of their roots' multihashes.
    Pins {
        /// The `next` of the page before; `None` for the first page.
        after: Option<Multihash>,
    },
    /// Collect unpinned blocks, or count them.
    Collect {
        /// The `next` of the page before; `None` for the first page.
        after: Option<Multihash>,
        /// The maximum number of blocks on the page; the node may take fewer.
        limit: u32,
        /// Whether the blocks are deleted or only counted.
        purpose: GcRunMode,
    },
    /// Read a reference.
    Reference {
        /// The name, at most [`NAME_BYTES_MAX`] bytes.
        #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
        name: String,
        /// How recent the response must be.
        consistency: Consistency,
    },
    /// List references, in the order of the bytes of their names.
    References {
        /// The name prefix, at most [`NAME_BYTES_MAX`] bytes.
        #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
        prefix: String,
        /// The `next` of the page before; `None` for the first page.
        after: Option<String>,
        /// The maximum number of references on the page; the node may list fewer.
        limit: u32,
        /// How recent the response must be.
        consistency: Consistency,
    },
    /// Retired: change a reference.
    RetiredChangeReference(ReferenceChange),
    /// Retired: publish an import under a reference.
    RetiredPublish(ImportId, ReferenceChange),
    /// Retired: add a named pin.
    RetiredPinNamed(DagNodeId, PinExtent, String),
    /// Retired: remove pins by name.
    RetiredUnpinNamed(DagNodeId, PinExtent, Option<String>),
    /// List the pins that have names or lack blocks, the oldest first.
    NamedPins {
        /// The `next` of the page before; `None` for the first page.
        after: Option<PinId>,
    },
    /// Count unpinned blocks, and those that continuous GC would delete.
    Survey {
        /// The `next` of the page before; `None` for the first page.
        after: Option<Multihash>,
        /// The maximum number of blocks on the page; the node may take fewer.
        limit: u32,
    },
    /// List the pins that cover a block.
    Cover {
        /// The block.
        multihash: Multihash,
        /// The `next` of the page before; `None` for the first page.
        after: Option<PinId>,
    },
    /// Retired: add a pin with notes.
    RetiredPinNoted(
        DagNodeId,
        PinExtent,
        String,
        #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")] Vec<PinMetadataEntry>,
    ),
    /// Carry out a change once.
    InSession {
        /// The request id.
        turn: RequestId,
        /// The change.
        change: Box<DagChange>,
    },
    /// List the open imports.
    Imports,
    /// Collect a page of unpinned blocks, and count the spared ones.
    Sweep {
        /// The `next` of the page before; `None` for the first page.
        after: Option<Multihash>,
    },
    /// List owners, in the order of their names. An empty page is the last.
    Owners {
        /// The last name of the page before; `None` for the first page.
        after: Option<String>,
    },
    /// Search the pins of an owner, or all pins.
    SearchPins(PinSearch, Option<String>),
    /// Read how many versions the reference with this name keeps.
    KeptVersions(#[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")] String),
    /// Read the garbage of at most [`OWNERS_MAX`] owners.
    OwnerGarbage(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<String>),
    /// Wait until the cluster has version 9. The response is `ReferenceChanged`. Clients of release 0.7.0 send this.
    RequireDenylistsVersion,
}

impl DagOperation {
    /// Whether nodes no longer carry out this request.
    #[must_use]
    pub const fn is_retired(&self) -> bool {
        matches!(
            self,
            Self::RetiredOpenImport
                | Self::RetiredEndImport(_)
                | Self::RetiredPin(..)
                | Self::RetiredUnpin(..)
                | Self::RetiredChangeReference(_)
                | Self::RetiredPublish(..)
                | Self::RetiredPinNamed(..)
                | Self::RetiredUnpinNamed(..)
                | Self::RetiredPinNoted(..)
        )
    }
}

/// A block, read under one codec, as a CID names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DagNodeId {
    /// The name of the block.
    pub multihash: Multihash,
    /// The codec.
    pub codec: Codec,
}

/// Whether unpinned blocks are deleted or only counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GcRunMode {
    /// The blocks are only counted.
    Preview,
    /// The blocks are deleted.
    Remove,
}

/// When a node collects blocks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GcMode {
    /// Only on demand.
    Off,
    /// All the time, while the node leads.
    Continuous,
}

/// The unpinned blocks on a page, and the settings of the node that counted them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnpinnedBlockSummary {
    /// The number of unpinned blocks.
    pub blocks: u64,
    /// The length of these blocks in bytes.
    pub bytes: u64,
    /// The number of unpinned blocks that are old enough for continuous GC.
    pub old_blocks: u64,
    /// The length of the old blocks in bytes.
    pub old_bytes: u64,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<Multihash>,
    /// When the node collects blocks.
    pub mode: GcMode,
    /// The age in seconds from which on a block counts as old.
    pub grace_seconds: u64,
    /// For how many seconds the node has counted ages. No older block is known.
    pub known_seconds: u64,
}

/// The response to a [`DagOperation`].
///
/// The order of the variants belongs to the protocol: new variants come last.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagResult {
    /// The import is open.
    ImportOpened {
        /// The name of the import.
        import: ImportId,
    },
    /// Too many imports are open.
    ImportsFull,
    /// The import was renewed, or ended.
    ImportFound,
    /// The import had expired before: blocks that it found may be gone.
    ImportExpired,
    /// The pin is set.
    Pinned {
        /// Whether the pin was set before.
        already: bool,
    },
    /// The node has read links until the request timeout. Repeating the request continues from there.
    PinGoesOn,
    /// Blocks of the DAG are absent, so no block was pinned.
    PinIncomplete {
        /// Absent blocks, nearest to the root first; at most [`MISSING_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, MISSING_MAX>")]
        missing: Vec<DagNodeId>,
    },
    /// The pin can't be set.
    PinRefused {
        /// The reason, as a sentence for people; at most [`REASON_BYTES_MAX`] bytes.
        #[serde(deserialize_with = "bounded::text::<_, REASON_BYTES_MAX>")]
        reason: String,
    },
    /// Never sent; keeps the positions of the later variants.
    #[doc(hidden)]
    RetiredUnpinned,
    /// A page of pins. It may be empty although further pages follow.
    Pins {
        /// The pins; at most [`PINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, PINS_MAX>")]
        pins: Vec<Pin>,
        /// The `after` for the next page; `None` at the end.
        next: Option<Multihash>,
    },
    /// A page of unpinned blocks was collected, or counted.
    Collected {
        /// How many blocks.
        blocks: u64,
        /// The length of the blocks in bytes.
        bytes: u64,
        /// The `after` for the next page; `None` at the end.
        next: Option<Multihash>,
    },
    /// An import is open that may need any block, or a DAG is being pinned, so nothing is collected.
    HeldByImport,
    /// The reference, if it exists.
    Reference {
        /// The reference.
        reference: Option<Reference>,
    },
    /// A page of references.
    References {
        /// The references; at most [`REFERENCES_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, REFERENCES_MAX>")]
        references: Vec<ListedReference>,
        /// The `after` for the next page; `None` at the end.
        next: Option<String>,
    },
    /// The reference was changed.
    ReferenceChanged,
    /// The reference is not as expected, and was not changed.
    ReferenceDiffers,
    /// Nothing was done: a member must first be upgraded or connected.
    MemberTooOld {
        /// The member.
        node: NodeId,
    },
    /// A page of pins with names. It may be empty although further pages follow.
    NamedPins {
        /// The pins; at most [`NAMED_PINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, NAMED_PINS_MAX>")]
        pins: Vec<NamedPin>,
        /// The `after` for the next page; `None` at the end.
        next: Option<PinId>,
    },
    /// A page of unpinned blocks was counted.
    Surveyed(UnpinnedBlockSummary),
    /// A page of the pins that cover a block.
    Cover {
        /// The pins; at most [`COVER_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, COVER_MAX>")]
        pins: Vec<CoveringPin>,
        /// The number of further pins whose roots only a walk can name. Counted only if one page has all pins.
        untraced: u64,
        /// The `after` for the next page; `None` at the end.
        next: Option<PinId>,
    },
    /// The selected pins don't exist any more.
    PinsRemoved {
        /// The widest extent among the pins; `None` if there was no such pin.
        widest: Option<PinExtent>,
    },
    /// The open imports, the oldest first.
    Imports(#[serde(deserialize_with = "bounded::vec::<_, _, IMPORTS_MAX>")] Vec<OpenImport>),
    /// A page of unpinned blocks was collected.
    Swept(GcPageResult),
    /// A page of owners.
    Owners(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<ListedOwner>),
    /// The owner was made, changed or removed.
    OwnerChanged,
    /// The owner doesn't exist.
    OwnerAbsent,
    /// The selected pins of one owner, or without an owner, don't exist any more.
    OwnPinsRemoved(OwnerRemovalOutcome),
    /// A page of a search among pins.
    PinRows(PinRows),
    /// The versions that a reference keeps.
    KeptVersions(VersionRetention),
    /// The pin has the new expiry.
    ExpirySet {
        /// Whether there is such a pin.
        existed: bool,
    },
    /// The bytes of each owner's garbage, in the order of the request.
    OwnerGarbage(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<u64>),
}

/// The result of garbage collection on one page.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GcPageResult {
    /// The number of removed blocks.
    pub blocks: u64,
    /// The length of the removed blocks in bytes.
    pub bytes: u64,
    /// The number of blocks that had no pin and stay: an open import may need them, or they were just put or pinned.
    pub spared_blocks: u64,
    /// The length of the spared blocks in bytes.
    pub spared_bytes: u64,
    /// The `after` for the next page; `None` at the end.
    pub next: Option<Multihash>,
}

/// A pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Pin {
    /// The root.
    pub root: DagNodeId,
    /// How much the pin covers.
    pub extent: PinExtent,
}

/// A pin with a name, or a pin that lacks blocks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedPin {
    /// The root.
    pub root: DagNodeId,
    /// How much the pin covers.
    pub extent: PinExtent,
    /// The name; empty for a pin without a name.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// Whether the pin covers all its blocks. Blocks that aren't covered yet may be absent or collected.
    pub is_complete: bool,
}

/// A pin that covers a block.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveringPin {
    /// The pin.
    pub pin: NamedPin,
    /// The metadata; at most [`NOTES_MAX`] notes.
    #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")]
    pub notes: Vec<PinMetadataEntry>,
    /// The pin's progress; `None` for a pin that was set at once.
    pub progress: Option<PinProgress>,
}

/// The progress of a pin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinProgress {
    /// The number of covered blocks.
    pub blocks: u64,
    /// The length of these blocks in bytes.
    pub bytes: u64,
    /// The number of known blocks that the pin has yet to cover.
    pub wanted: u64,
}

/// The id of a pin, which is also its position in the listing of named pins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PinId {
    /// The entry of the log that opened the pin.
    pub opened: LogIndex,
    /// The position of the command in the entry, counted from 0.
    pub number: u32,
}

/// The maximum number of pins with names in a response.
pub const NAMED_PINS_MAX: usize = 100;

/// The maximum number of pins in a response about one block.
pub const COVER_MAX: usize = 64;

/// The maximum number of absent blocks that a response names.
pub const MISSING_MAX: usize = 500;

/// The maximum number of pins in a response.
pub const PINS_MAX: usize = 500;

/// The longest reason, in bytes.
pub const REASON_BYTES_MAX: usize = 1_024;
