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
/// Don't automatically retry a request that deletes blocks if its outcome is unknown: a late execution would undo
/// changes made in between.
///
/// The `Retired…` variants made changes outside a session. They keep their positions and fields, so that a node can
/// recognise them and tell the client to upgrade.
///
/// The order of the variants is part of the wire format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagOperation {
    /// No longer supported: open an import outside a session.
    RetiredOpenImport,
    /// Renew an import's lease, so that the import stays open.
    KeepImport {
        /// The id of the import to renew.
        import: ImportId,
    },
    /// No longer supported: end an import outside a session.
    RetiredEndImport(ImportId),
    /// No longer supported: add a pin outside a session.
    RetiredPin(DagNodeId, PinExtent),
    /// No longer supported: remove a pin outside a session.
    RetiredUnpin(DagNodeId, PinExtent),
    /// List pins, in the order of their roots' multihashes.
    Pins {
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<Multihash>,
    },
    /// Garbage-collect one page of unpinned blocks, or only count them.
    Collect {
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<Multihash>,
        /// The maximum number of blocks to process for this page; the node may process fewer.
        limit: u32,
        /// Whether the blocks are deleted or only counted.
        purpose: GcRunMode,
    },
    /// Read a reference.
    Reference {
        /// The reference's name, at most [`NAME_BYTES_MAX`] bytes.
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
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<String>,
        /// The maximum number of references on the page; the node may list fewer.
        limit: u32,
        /// How recent the response must be.
        consistency: Consistency,
    },
    /// No longer supported: change a reference outside a session.
    RetiredChangeReference(ReferenceChange),
    /// No longer supported: publish an import under a reference, outside a session.
    RetiredPublish(ImportId, ReferenceChange),
    /// No longer supported: add a named pin outside a session.
    RetiredPinNamed(DagNodeId, PinExtent, String),
    /// No longer supported: remove pins by name outside a session.
    RetiredUnpinNamed(DagNodeId, PinExtent, Option<String>),
    /// List the pins that are named or incomplete, oldest first.
    NamedPins {
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<PinId>,
    },
    /// Count unpinned blocks, and those that continuous GC would delete.
    Survey {
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<Multihash>,
        /// The maximum number of blocks to process for this page; the node may process fewer.
        limit: u32,
    },
    /// List the pins that protect a block from garbage collection.
    Cover {
        /// The multihash of the block to look up.
        multihash: Multihash,
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<PinId>,
    },
    /// No longer supported: add a pin with metadata outside a session.
    RetiredPinNoted(
        DagNodeId,
        PinExtent,
        String,
        #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")] Vec<PinMetadataEntry>,
    ),
    /// Apply a change within a client session, so that retries with the same request id take effect only once.
    InSession {
        /// The request id, by which the cluster recognizes a retry.
        turn: RequestId,
        /// The change to apply.
        change: Box<DagChange>,
    },
    /// List the open imports.
    Imports,
    /// Garbage-collect one page of unpinned blocks, and count those that can't be deleted yet.
    Sweep {
        /// The pagination cursor: `next` from the previous page, or `None` for the first page.
        after: Option<Multihash>,
    },
    /// List owners, in the order of their names. An empty page is the last.
    Owners {
        /// The pagination cursor: the last owner name on the previous page, or `None` for the first page.
        after: Option<String>,
    },
    /// Search the pins of an owner, or all pins.
    SearchPins(PinSearch, Option<String>),
    /// Read how many versions of the named reference stay pinned.
    KeptVersions(#[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")] String),
    /// Read the size of each named owner's garbage: the blocks left behind by its failed uploads and former pins. At
    /// most [`OWNERS_MAX`] owners.
    OwnerGarbage(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<String>),
    /// Require cluster version 9, which supports stored denylists. The response is `ReferenceChanged`. Clients of
    /// release 0.7.0 send this before they store a denylist.
    RequireDenylistsVersion,
}

impl DagOperation {
    /// Whether this is one of the `Retired…` requests, which nodes no longer support.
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

/// Identifies a DAG node by the two parts of its CID that matter: the block's multihash and the codec.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct DagNodeId {
    /// The multihash of the block.
    pub multihash: Multihash,
    /// The codec with which the block is decoded.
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

/// When a node runs garbage collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum GcMode {
    /// Garbage collection runs only on demand.
    Off,
    /// Continuously, while the node is the leader.
    Continuous,
}

/// Totals for one page of unpinned blocks, and the GC settings of the node that counted them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnpinnedBlockSummary {
    /// The number of unpinned blocks.
    pub blocks: u64,
    /// The total size of the unpinned blocks, in bytes.
    pub bytes: u64,
    /// The number of unpinned blocks that are old enough for continuous GC.
    pub old_blocks: u64,
    /// The total size of the blocks counted in `old_blocks`, in bytes.
    pub old_bytes: u64,
    /// The cursor to pass as `after` for the next page; `None` on the last page.
    pub next: Option<Multihash>,
    /// When the node runs garbage collection.
    pub mode: GcMode,
    /// The GC grace period: the minimum age, in seconds, at which continuous GC may delete an unpinned block.
    pub grace_seconds: u64,
    /// How long the node has been tracking the age of blocks, in seconds. No block is known to be older than this.
    pub known_seconds: u64,
}

/// The response to a [`DagOperation`].
///
/// The order of the variants is part of the wire format: add new variants at the end.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DagResult {
    /// The import is open.
    ImportOpened {
        /// The id of the new import.
        import: ImportId,
    },
    /// Too many imports are open.
    ImportsFull,
    /// The import was open, and has been renewed or ended as requested.
    ImportFound,
    /// The import has already expired, so blocks that it relied on may have been garbage-collected.
    ImportExpired,
    /// The pin is set.
    Pinned {
        /// Whether the pin already existed.
        already: bool,
    },
    /// The pin isn't set yet: the request timed out while the node was walking the DAG. Repeat the request to resume
    /// the walk.
    PinGoesOn,
    /// Blocks of the DAG are absent, so no block was pinned.
    PinIncomplete {
        /// Absent blocks, nearest to the root first; at most [`MISSING_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, MISSING_MAX>")]
        missing: Vec<DagNodeId>,
    },
    /// The pin can't be set.
    PinRefused {
        /// A human-readable reason; at most [`REASON_BYTES_MAX`] bytes.
        #[serde(deserialize_with = "bounded::text::<_, REASON_BYTES_MAX>")]
        reason: String,
    },
    /// Never sent. This placeholder preserves the wire numbers of the variants after it.
    #[doc(hidden)]
    RetiredUnpinned,
    /// A page of pins. It may be empty although further pages follow.
    Pins {
        /// The pins; at most [`PINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, PINS_MAX>")]
        pins: Vec<Pin>,
        /// The cursor to pass as `after` for the next page; `None` on the last page.
        next: Option<Multihash>,
    },
    /// One page of unpinned blocks was garbage-collected, or only counted.
    Collected {
        /// The number of blocks deleted or counted.
        blocks: u64,
        /// The total size of the blocks deleted or counted, in bytes.
        bytes: u64,
        /// The cursor to pass as `after` for the next page; `None` on the last page.
        next: Option<Multihash>,
    },
    /// Garbage collection is paused, so nothing was deleted: an open import may need any block, or a DAG is being
    /// pinned.
    HeldByImport,
    /// The reference, if it exists.
    Reference {
        /// The reference and its history; `None` if it doesn't exist.
        reference: Option<Reference>,
    },
    /// A page of references.
    References {
        /// The references; at most [`REFERENCES_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, REFERENCES_MAX>")]
        references: Vec<ListedReference>,
        /// The cursor to pass as `after` for the next page; `None` on the last page.
        next: Option<String>,
    },
    /// The reference was changed.
    ReferenceChanged,
    /// The reference was not changed, because its current CID isn't the expected one.
    ReferenceDiffers,
    /// Nothing was done, because a member isn't known to support the request: it must first be upgraded or connected.
    MemberTooOld {
        /// The member that must be upgraded or connected.
        node: NodeId,
    },
    /// A page of pins with names. It may be empty although further pages follow.
    NamedPins {
        /// The pins; at most [`NAMED_PINS_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, NAMED_PINS_MAX>")]
        pins: Vec<NamedPin>,
        /// The cursor to pass as `after` for the next page; `None` on the last page.
        next: Option<PinId>,
    },
    /// The counts of unpinned blocks for one page of a `Survey` request.
    Surveyed(UnpinnedBlockSummary),
    /// A page of the pins that protect a block from garbage collection.
    Cover {
        /// The pins that protect the block; at most [`COVER_MAX`].
        #[serde(deserialize_with = "bounded::vec::<_, _, COVER_MAX>")]
        pins: Vec<CoveringPin>,
        /// The number of pins that protect the block but aren't listed in `pins`, because their roots could only be
        /// identified by walking their DAGs. Counted only if all pins fit on one page.
        untraced: u64,
        /// The cursor to pass as `after` for the next page; `None` on the last page.
        next: Option<PinId>,
    },
    /// The selected pins don't exist any more.
    PinsRemoved {
        /// `Recursive` if any removed pin was recursive, otherwise `Direct`; `None` if no pin matched.
        widest: Option<PinExtent>,
    },
    /// The open imports, the oldest first.
    Imports(#[serde(deserialize_with = "bounded::vec::<_, _, IMPORTS_MAX>")] Vec<OpenImport>),
    /// One page of unpinned blocks was garbage-collected.
    Swept(GcPageResult),
    /// A page of owners.
    Owners(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<ListedOwner>),
    /// The owner was created, updated or removed.
    OwnerChanged,
    /// The owner doesn't exist.
    OwnerAbsent,
    /// The result of a pin removal that was limited to one owner's pins, or to pins without an owner.
    OwnPinsRemoved(OwnerRemovalOutcome),
    /// A page of pin search results.
    PinRows(PinRows),
    /// How many versions of the reference stay pinned.
    KeptVersions(VersionRetention),
    /// The pin was updated, if it exists.
    ExpirySet {
        /// Whether the pin exists.
        existed: bool,
    },
    /// The size of each owner's garbage in bytes, in the order of the names in the request.
    OwnerGarbage(#[serde(deserialize_with = "bounded::vec::<_, _, OWNERS_MAX>")] Vec<u64>),
}

/// The result of one garbage collection request, which processes one page of blocks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GcPageResult {
    /// The number of removed blocks.
    pub blocks: u64,
    /// The total size of the removed blocks, in bytes.
    pub bytes: u64,
    /// The number of unpinned blocks that were not deleted, because an open import may need them, or they were just put
    /// or pinned.
    pub spared_blocks: u64,
    /// The total size of the blocks counted in `spared_blocks`, in bytes.
    pub spared_bytes: u64,
    /// The cursor to pass as `after` for the next page; `None` on the last page.
    pub next: Option<Multihash>,
}

/// A pin, identified by its root and by whether it is direct or recursive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Pin {
    /// The root of the pinned DAG.
    pub root: DagNodeId,
    /// Whether the pin is direct or recursive.
    pub extent: PinExtent,
}

/// A pin that is named or incomplete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamedPin {
    /// The root of the pinned DAG.
    pub root: DagNodeId,
    /// Whether the pin is direct or recursive.
    pub extent: PinExtent,
    /// The pin's name; empty if it has none.
    #[serde(deserialize_with = "bounded::text::<_, NAME_BYTES_MAX>")]
    pub name: String,
    /// Whether the pin protects all blocks of its DAG. Until then, the remaining blocks may be absent or be
    /// garbage-collected.
    pub is_complete: bool,
}

/// A pin that protects a given block from garbage collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CoveringPin {
    /// The pin that protects the block.
    pub pin: NamedPin,
    /// The pin's metadata; at most [`NOTES_MAX`] key-value pairs.
    #[serde(deserialize_with = "bounded::vec::<_, _, NOTES_MAX>")]
    pub notes: Vec<PinMetadataEntry>,
    /// The pin's progress; `None` for a pin that was set in a single step.
    pub progress: Option<PinProgress>,
}

/// How much of its DAG a pin protects so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinProgress {
    /// The number of blocks that the pin protects so far.
    pub blocks: u64,
    /// The total size of the protected blocks, in bytes.
    pub bytes: u64,
    /// The number of blocks that are known to be in the DAG, but aren't protected by the pin yet.
    pub wanted: u64,
}

/// The id of a pin, which is also its position in the listing of named pins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct PinId {
    /// The index of the log entry that created the pin.
    pub opened: LogIndex,
    /// The zero-based position of the pin's command within that log entry.
    pub number: u32,
}

/// The maximum number of pins with names in a response.
pub const NAMED_PINS_MAX: usize = 100;

/// The maximum number of pins in one response to `DagOperation::Cover`.
pub const COVER_MAX: usize = 64;

/// The maximum number of missing blocks listed in a `PinIncomplete` response.
pub const MISSING_MAX: usize = 500;

/// The maximum number of pins in a response.
pub const PINS_MAX: usize = 500;

/// The maximum length of the reason in a `PinRefused` response, in bytes.
pub const REASON_BYTES_MAX: usize = 1_024;
