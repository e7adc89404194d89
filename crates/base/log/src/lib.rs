//! The interface of a durable Raft log.
//!
//! A log stores a Raft member's persistent state: its term, vote and entries. The crate provides the [`LogStore`]
//! trait, its types ([`LogWriteBatch`], [`Anchor`], [`LogState`]), an in-memory log ([`MemoryDisk`]), a fault-injecting wrapper
//! ([`FaultyLog`]) and a conformance [suite].
//!
//! A log treats entry bodies as opaque bytes, and doesn't track the leader or peers.
//!
//! # Dependencies
//!
//! This crate builds on `blockraft-types` and `blockraft-platform`. `blockraft-driver` owns a log;
//! `blockraft-log-file`, `-redb` and `-rocksdb` are the durable implementations.
//!
//! # Example
//!
//! ```
//! use blockraft_log::{Anchor, LogWriteBatch, LogStore, MemoryDisk};
//! use blockraft_types::{BodyDigest, ChainDigest, Entry, EntryMetadata, EntryKind, GroupId, HardState, LogIndex};
//! use blockraft_types::{NodeId, PersistBatchNumber, PersistTicket, Position, Term};
//!
//! let group = GroupId(0);
//! let birth = Anchor { position: Position::ZERO, chain: ChainDigest::from_bytes([7; 16]) };
//! let disk = MemoryDisk::new();
//! let mut log = disk.open();
//! log.create_group(group, birth)?;
//!
//! let position = Position { term: Term(1), index: LogIndex(1) };
//! let head = EntryMetadata::chained(birth.chain, position, EntryKind::Command, 3, BodyDigest::of(b"put"));
//! let batch = LogWriteBatch {
//!     ticket: PersistTicket::new(group, PersistBatchNumber(1)),
//!     hard_state: Some(HardState { term: Term(1), voted_for: Some(NodeId(1)) }),
//!     truncate_from: None,
//!     entries: vec![Entry { head, body: "put".into() }],
//! };
//! let receipts = log.persist(vec![batch])?;
//! assert_eq!(receipts[0].number(), PersistBatchNumber(1));
//!
//! disk.cut_power();
//! let log = disk.open();
//! assert_eq!(log.load(group)?.expect("it was created").last.position, position);
//! assert_eq!(log.reader().entries(group, LogIndex(1), LogIndex(9), 1024)?.len(), 1);
//! # Ok::<(), Box<dyn std::error::Error + Send + Sync>>(())
//! ```
//!
//! # Caller requirements
//!
//! 1. Use the store from one thread. Pass the pending batches of all groups to one [`persist`](LogStore::persist) call.
//! 2. Wait for a batch's receipt before sending any message that depends on it.
//! 3. Stop the node if a call returns `Failed` or `Poisoned`, and don't reopen the log in the same process.
//! 4. Compact only entries that the state machine has applied and flushed.
//!
//! # Errors
//!
//! Each operation has its own error enum. `InvalidLogChange`, `UnknownGroup`, `Exists` and `BeyondEnd` indicate bugs in the
//! caller and leave the log unchanged. `Damaged` means that the log needs repair from a peer. `Failed` and `Poisoned`
//! are fatal.
//!
//! # Limits
//!
//! The state of a log is held in memory: a position per term, and the configurations in entries that are not compacted.

pub mod admission;
pub mod batch;
pub mod cause;
#[doc(hidden)]
pub mod directory;
pub mod faulty;
pub mod memory;
pub mod reader;
mod rng;
pub mod state;
pub mod store;
pub mod suite;

pub use admission::BatchValidator;
pub use batch::LogWriteBatch;
pub use cause::{Cause, DataDamageError};
pub use faulty::{FailingWrite, FaultyLog, LogFaults, PersistedWritePart, WriteStallGuard};
pub use memory::{MemoryDisk, MemoryLog, SyncBehavior};
pub use reader::{ENTRY_OVERHEAD_BYTES, LogReader, ReadError};
pub use state::{Anchor, InvalidLogChange, LogState};
pub use store::{CompactError, CreateGroupError, LoadError, LogStore, PersistError, ResetError, WriteTotals};

#[cfg(test)]
mod tests;
