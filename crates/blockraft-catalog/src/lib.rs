//! The replicated state machine of visible blocks and of the pins that hold them.
//!
//! Committed log entries go in, one after the other. Out come the outcome of each command and the changes that concern
//! the bytes of blocks. All replicas that applied the same entries hold the same catalog.
//!
//! A block is visible from its put to its delete. Besides, the catalog keeps three things:
//!
//! - the links between blocks, as reported by clients that can read the blocks;
//! - pins: a pin holds one block or the whole graph below a root;
//! - imports: blocks that are put or found while an import is open are not collected.
//!
//! There are two kinds of pins. One [command](Command::Pin) sets an immediate pin, and walks through the whole graph. A
//! [gradual pin](GradualPin) takes hold of a graph of any size in many steps, each at a bounded cost, and gives the
//! blocks back in the same way.
//!
//! Applying the command for an immediate pin decides whether the pin is complete: the catalog walks the links and
//! refuses the pin if a block or its links are missing ([`CatalogReader::reach`] names the missing parts). For each
//! block the catalog counts the pins that cover the block. A collector therefore asks for [the blocks without a pin](CatalogReader::collectable)
//! and has no mark phase.
//!
//! The catalog is not a block store: it knows names, lengths and positions, and with a bucket the [packs](cold), but
//! never where a member keeps the bytes. It reads no clock, draws no random number and keeps no map whose order could
//! differ between replicas.
//!
//! # Place in the workspace
//!
//! Floor 1, on `blockraft-types` and `blockraft-blocks`. The catalog needs an ordered table ([`Table`]): this crate has
//! one in memory, and `blockraft-catalog-rocksdb` has one on disk. `blockraft-node` applies the entries that
//! `blockraft-driver` reports as committed.
//!
//! # Example
//!
//! ```
//! use blockraft_blocks::{Block, HashCode};
//! use blockraft_catalog::{BatchLimits, Catalog, Command, PayloadChange, MemoryTable, Outcome, Settled, batch};
//! use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryHead, EntryKind, GroupId, LogIndex, Position, Term};
//!
//! let genesis = ChainDigest::from_bytes([7; 16]);
//! let mut catalog = Catalog::open(MemoryTable::new(), GroupId(0), genesis)?;
//!
//! let block = Block::hash(HashCode::Sha2_256, "hello");
//! let put = Command::Put { multihash: *block.multihash(), length: 5, inline: None };
//! let body = batch::encode([put], BatchLimits::default())?;
//! let position = Position { term: Term(1), index: LogIndex(1) };
//! let digest = BodyDigest::of(&body);
//! let head = EntryHead::chained(genesis, position, EntryKind::Command, body.len() as u32, digest);
//! let applied = catalog.apply(&Entry { head, body })?;
//!
//! assert_eq!(applied.outcomes, [Settled { outcome: Outcome::Created, position }]);
//! assert!(matches!(applied.effects[..], [PayloadChange::Live { length: 5, .. }]));
//! let row = catalog.reader().visible(block.multihash())?;
//! assert_eq!((row.position, row.value.map(|row| row.created)), (position, Some(position)));
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```
//!
//! # The owner's duties
//!
//! 1. Apply every committed entry, also entries without a command, in the order of the log, from [`Catalog::state`] on.
//! 2. Stop the member at any [`ApplyError`]: an entry is never skipped.
//! 3. Perform the effects, in order. After a restart, entries after the catalog's position are applied again and give
//!    their effects again. Effects of entries at or before the position do not come back, so state derived from them
//!    must be rebuilt from the rows and the log.
//! 4. Compact the log only up to the position that a [`CatalogFlusher`] returned.
//! 5. If a member needs entries that were compacted, copy the state of another member: read the state there
//!    through an [`Export`], rebuild the state here with a [`SnapshotImporter`], and [install](Catalog::install) it between
//!    two entries. A catalog that is ahead of its log at a start was installed before a crash, and the log wasn't reset
//!    to the snapshot yet.
//!
//! # Errors
//!
//! One enum per operation. [`batch::PushError`] is for makers of batches. Every other error is a reason to stop, since
//! committed bytes and the local table can't be corrected by a retry.
//!
//! # Limits
//!
//! - Per batch: 4,096 commands, 4 MiB, 16 recursive pins set or removed, and 64 KiB per inlined block ([`BatchLimits`]
//!   can be lower).
//! - Per page of a listing: 1,000 rows.
//! - Sessions: 4,096, with 4,096 outcomes in each and 131,072 in all. Beyond a limit the least recently used session
//!   expires.
//! - Imports: 1,024. Beyond the limit no import is opened.
//! - Links: 4,032 KiB per vertex (before version 5 of batches, 10,000 links and 512 KiB), and 4 codecs per block.
//! - Steps of gradual pins: 1,024 vertices, and 10,000 links before the last vertex. A batch has at most 16 steps. The
//!   number of steps and pins is not limited.
//! - Immediate recursive pins: 65,536 vertices with 1,048,576 links. Setting or removing a pin of this size reads and writes as
//!   much when the command is applied.

pub mod audit;
pub mod catalog;
pub mod cold;
pub mod reader;

mod callers;
mod commands;
mod copies;
mod graph;
mod lifetimes;
mod lists;
mod outcomes;
mod owners;
mod pins;
mod references;
mod request_run;
mod run;
mod sharing;
mod storage;

pub use callers::{clients, imports, session, sessions};
#[doc(hidden)]
pub use commands::batch_version;
pub use commands::{batch, command, graph_command, names};
pub use copies::{dump, pin_records, snapshot};
pub use graph::{bond, cover, links, reach, vertex};
pub use outcomes::{answers, applied, graph_outcome, outcome};
pub use pins::{gradual, gradual_pin, label, notes, pin, pin_changes, pin_id, pin_reader, root_reader};
pub use references::{inline_record, reference, reference_reader};
pub use storage::{flusher, moment, record, row, row_names};

pub use blockraft_table::{Change, KeyRange, MemoryTable, Table, View, WriteBatch, memory, suite, table};

pub use callers::clients::Clients;
pub use callers::import_holder::ImportHolder;
pub use callers::imports::{ImportLimits, Imports};
pub use callers::session::Session;
pub use callers::sessions::{SessionLimits, Sessions};
pub use catalog::{Catalog, OpenError};
pub use commands::author::Author;
pub use commands::batch::{BatchBuilder, BatchLimits};
pub use commands::cluster_version::ClusterVersion;
pub use commands::command::{Command, Request};
pub use commands::graph_command::{AnyCommand, AnyRequest, GraphCommand};
pub use commands::names::Names;
pub use commands::request_command::{Authored, NewPin, PinModes, PinNames, PinSelection, RequestCommand};
pub use copies::pin_records::{PinRecord, PinRecordPage};
pub use copies::snapshot::{
    Export, ExportPage, ExportRow, InstallError, Manifest, SnapshotImportError, SnapshotImporter,
};
pub use graph::bond::{Bond, CarriedBond};
pub use graph::cover::Cover;
pub use graph::links::{Links, LinksError};
pub use graph::reach::{Lack, Missing};
pub use graph::vertex::Vertex;
pub use lifetimes::clocks::Clocks;
pub use lifetimes::command::LifetimeCommand;
pub use lifetimes::retention::{Retention, VERSION_PINS, VERSIONS_MAX};
pub use lists::query::{PinPlace, PinQuery};
pub use outcomes::answers::{
    CollectOutcome, DeleteOutcome, EndImportOutcome, ExpireImportOutcome, ForeignOutcome, KeepImportOutcome,
    LinkOutcome, NoopOutcome, OpenImportOutcome, OpenSessionOutcome, PinOutcome, PutOutcome, TurnRefusal, UnpinOutcome,
};
#[doc(hidden)]
pub use outcomes::applied::PayloadChange as Effect;
pub use outcomes::applied::{Applied, ApplyError, PayloadChange};
pub use outcomes::graph_outcome::{AnyOutcome, AppliedAny, GraphOutcome};
pub use outcomes::outcome::{Outcome, Settled};
pub use owners::change::{OwnerChange, OwnerUpdate, Uploads};
pub use owners::owner::{InvalidOwner, Owner};
pub use owners::record::{GRANTS_MAX, OwnerRecord, OwnerUsage};
pub use pins::gradual::StepLimits;
pub use pins::gradual_pin::{GradualPin, PinPhase, PinSize};
pub use pins::label::Label;
pub use pins::notes::{Notes, ORDER_NOTE};
pub use pins::pin::{PinLimits, PinMode};
pub use pins::pin_changes::ChangedPins;
pub use pins::pin_id::PinId;
pub use pins::pin_reader::{Hold, ListedPin, PinCursor, PinPage};
pub use pins::pin_root::PinRoot;
pub use pins::root_reader::RootPage;
pub use reader::{AsOf, CatalogReader, Completeness, RowPage};
pub use references::folders::{FOLDERS_PIN, FOLDERS_REFERENCE, FoldersCommit};
pub use references::inline_record::{ForeignRecord, RecordTooLong};
pub use references::reference::{Reference, ReferenceChange, Target};
pub use references::reference_reader::ReferencePage;
pub use sharing::public::PublicBlocks;
pub use storage::flusher::{CatalogFlushError, CatalogFlusher};
pub use storage::moment::RowError;
pub use storage::row::{CatalogState, Row};
pub use storage::row_names::RowNames;

/// The released name of [`SnapshotImportError`].
pub use copies::snapshot::SnapshotImportError as ImportError;
/// The released name of [`SnapshotImporter`].
pub use copies::snapshot::SnapshotImporter as Importer;

#[cfg(test)]
mod tests;
