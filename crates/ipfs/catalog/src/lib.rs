//! The catalog: the replicated state machine that records which blocks exist and which pins protect them.
//!
//! This crate is internal to blockraft and has no stable API, except for [`MemoryTable`].
//!
//! The catalog applies committed log entries in order. It returns each command's outcome and the effects on stored
//! block data. Replicas that have applied the same entries have identical catalogs.
//!
//! A block is visible from the time it is put until it is deleted. The catalog also records:
//!
//! - links between blocks, reported by clients that can decode the blocks;
//! - pins, each of which protects one block or the whole DAG below a root;
//! - imports, which protect blocks from garbage collection if they are put or looked up while the import is open.
//!
//! There are two kinds of pins. An immediate pin is created by one [command](Command::Pin), which traverses the whole
//! DAG. A [gradual pin](GradualPin) pins and unpins a DAG of any size in many steps of limited cost.
//!
//! An immediate pin is rejected if the traversal finds that a block or its links are missing; [`CatalogReader::reach`]
//! lists what is missing. The catalog keeps a pin count for each block, so garbage collection needs no mark phase and
//! simply lists [the unpinned blocks](CatalogReader::collectable).
//!
//! The catalog stores metadata only: multihashes, sizes, log positions and, with tiered storage, [packs](tiering). It
//! doesn't know where a member stores block data. It is deterministic, and uses no clock, randomness or unordered map.
//!
//! # Dependencies
//!
//! Built on `blockraft-types`, `blockraft-blocks` and `blockraft-table`. The catalog needs an ordered table
//! ([`Table`]): this crate exports one in memory, and `blockraft-catalog-rocksdb` has one on disk. `blockraft-node`
//! applies the entries that `blockraft-driver` reports as committed.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::{Block, HashCode};
//! use blockraft_catalog::{AnyOutcome, BatchLimits, Catalog, Command, MemoryTable, Outcome, PayloadChange, RecordedOutcome, batch};
//! use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryMetadata, EntryKind, GroupId, LogIndex, Position, Term};
//!
//! let genesis = ChainDigest::from_bytes([7; 16]);
//! let mut catalog = Catalog::open(MemoryTable::new(), GroupId(0), genesis)?;
//!
//! let block = Block::hash(HashCode::Sha2_256, "hello");
//! let put = Command::Put { multihash: *block.multihash(), length: 5, inline: None };
//! let body = batch::encode([put], BatchLimits::default())?;
//! let position = Position { term: Term(1), index: LogIndex(1) };
//! let digest = BodyDigest::of(&body);
//! let head = EntryMetadata::chained(genesis, position, EntryKind::Command, body.len() as u32, digest);
//! let applied = catalog.apply(&[Entry { head, body }], |_| None)?.remove(0);
//!
//! assert_eq!(applied.outcomes, [AnyOutcome::Basic(RecordedOutcome { outcome: Outcome::Created, position })]);
//! assert!(matches!(applied.effects[..], [PayloadChange::Live { length: 5, .. }]));
//! let row = catalog.reader().visible(block.multihash())?;
//! assert_eq!((row.position, row.value.map(|row| row.created)), (position, Some(position)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # Caller requirements
//!
//! 1. Apply every committed entry in log order, including entries without a command, starting from [`Catalog::state`].
//! 2. Stop the member on any [`ApplyError`]. Never skip an entry.
//! 3. Perform the effects in order. After a restart, entries after the catalog's position are reapplied and produce
//!    their effects again. Earlier effects are not repeated, so rebuild any state derived from them from the block
//!    records and the log.
//! 4. Compact the log only up to a position returned by a [`CatalogFlusher`].
//! 5. If a member needs compacted entries, transfer a snapshot: read it from another member with a [`CatalogExport`],
//!    receive it with a [`SnapshotImporter`], and [install](Catalog::install) it between two entries. If the catalog is
//!    ahead of the log at startup, the member crashed after installing a snapshot and before resetting the log.
//!
//! # Invariants
//!
//! - A pin is complete only if its whole DAG is present, and garbage collection never removes a block that an open
//!   import has put or found. The catalog decides both when it applies the command, from replicated state alone.
//! - A tenant can't change another tenant's pins, and the MFS root always has a complete pin. That holds for every
//!   front end and command.
//!
//! # Errors
//!
//! Each operation has its own error enum. [`batch::BatchPushError`] occurs while building a batch. All other errors are
//! fatal, because a retry can't fix committed data or the local table.
//!
//! # Limits
//!
//! - Per batch: 4,096 commands, 4 MiB, 16 recursive pins set or removed, and 64 KiB per inlined block ([`BatchLimits`]
//!   can be lower).
//! - Per page of a listing: 1,000 items.
//! - Sessions: 4,096, with 4,096 outcomes in each and 131,072 in all. Beyond a limit the least recently used session
//!   expires.
//! - Imports: 1,024. Further imports are rejected.
//! - Links: 4,032 KiB per DAG node, and 4 codecs per block.
//! - Steps of gradual pins: 1,024 DAG nodes, and 10,000 links before the last DAG node. A batch has at most 16 steps.
//!   The number of steps and pins is not limited.
//! - Immediate recursive pins: 65,536 DAG nodes with 1,048,576 links. The I/O needed to add or remove such a pin is
//!   proportional to its size.

pub mod audit;
pub mod catalog;
pub mod reader;
pub mod tiering;

mod apply;
mod apply_request;
mod callers;
mod commands;
mod dag;
mod lifetimes;
mod lists;
mod outcomes;
mod owners;
mod pins;
mod references;
mod sharing;
mod storage;
mod transfer;

pub use callers::{clients, imports, session, sessions};
pub use commands::{batch, command, dag_command, names};
pub use dag::{block_refs, covering_pins, links, node_id, walk};
pub use outcomes::{applied, dag_outcome, outcome, per_command};
pub use pins::{gradual, gradual_pin, label, notes, pin, pin_changes, pin_id, pin_reader, root_reader};
pub use references::settings_records;
pub use references::{inline_record, reference, reference_reader};
pub use storage::{consistent_view, flusher, record, row, row_names};
pub use transfer::{dump, pin_records, snapshot};

pub use blockraft_table::{MemoryTable, Table};

pub use callers::clients::Clients;
pub use callers::import_holder::ImportHolder;
pub use callers::imports::{ImportLimits, OpenImports};
pub use callers::session::Session;
pub use callers::sessions::{SessionLimits, Sessions};
pub use catalog::{Catalog, OpenError};
pub use commands::author::CommandAuthor;
pub use commands::batch::{BatchBuilder, BatchLimits};
pub use commands::cluster_version::ClusterVersion;
pub use commands::command::Command;
pub use commands::dag_command::{AnyCommand, DagCommand, Request};
pub use commands::names::Names;
pub use commands::pin_update::PinUpdate;
pub use commands::request_command::{
    AuthoredCommand, NewPin, PinSelection, RequestCommand, UnpinModeFilter, UnpinNameFilter,
};
pub use dag::block_refs::{BlockRefs, SnapshotBlockRefs};
pub use dag::covering_pins::CoveringPinPage;
pub use dag::links::{DagLinks, TooManyLinksError};
pub use dag::node_id::DagNodeId;
pub use dag::walk::{MissingDagNode, MissingDagNodePart};
pub use lifetimes::clocks::ClockReports;
pub use lifetimes::command::LifetimeCommand;
pub use lifetimes::retention::{ReferenceRetention, VERSION_PINS, VERSIONS_MAX};
pub use lists::query::{PinListPosition, PinQuery};
pub use outcomes::applied::{AppliedEntry, ApplyError, PayloadChange};
pub use outcomes::dag_outcome::{AnyOutcome, DagOutcome};
pub use outcomes::outcome::{Outcome, RecordedOutcome};
pub use outcomes::per_command::{
    CollectOutcome, DeleteOutcome, EndImportOutcome, ExpireImportOutcome, KeepImportOutcome, LinkOutcome,
    MismatchedCommandOutcome, NoopOutcome, OpenImportOutcome, OpenSessionOutcome, PinOutcome, PutOutcome,
    SessionRejection, UnpinOutcome,
};
pub use owners::change::{OwnerChange, OwnerUpdate, Uploads};
pub use owners::owner::{InvalidOwner, Owner};
pub use owners::record::{GRANTS_MAX, OwnerRecord, OwnerUsage};
pub use owners::uncharged_bytes::BytesOutsideQuota;
pub use pins::gradual_pin::{GradualPin, PinPhase, PinSize};
pub use pins::label::Label;
pub use pins::notes::{Notes, PIN_REQUEST_NOTE};
pub use pins::pin::{PinLimits, PinMode, PinStepLimits};
pub use pins::pin_changes::ChangedPins;
pub use pins::pin_id::{PinCursor, PinId};
pub use pins::pin_reader::{ListedPin, PinHold, PinPage};
pub use pins::pin_root::PinRoot;
pub use pins::root_reader::PinRootPage;
pub use reader::{BlockRowPage, CatalogReader, DagCompleteness, ValueAtLogPosition};
pub use references::inline_record::{RecordTooLong, UnrecognizedRecordError};
pub use references::mfs::{MFS_PIN, MFS_REFERENCE, MfsCommit};
pub use references::reference::{Reference, ReferenceChange, ReferenceTarget};
pub use references::reference_reader::ReferencePage;
pub use references::reserved::{ReferenceRestorePolicy, ReservedReferenceKind};
pub use sharing::public::PublicBlocks;
pub use storage::consistent_view::ReadRowError;
pub use storage::flusher::{CatalogFlushError, CatalogFlusher};
pub use storage::row::{BlockRecord, CatalogState};
pub use storage::row_names::CatalogMultihashView;
pub use transfer::pin_records::{PinRecord, PinRecordPage};
pub use transfer::snapshot::{
    CatalogExport, SnapshotExportPage, SnapshotExportRow, SnapshotImportError, SnapshotImporter, SnapshotInstallError,
    SnapshotManifest,
};

#[cfg(test)]
mod tests;
