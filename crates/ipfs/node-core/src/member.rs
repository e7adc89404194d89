//! The logic of a blockraft node, as state machines without threads, tasks, clocks or sockets.
//!
//! This module decides which entries may be appended, what a committed entry does, and the next step of each read or
//! write. Each request has its own state machine, such as `ReadMachine` or `WriteMachine`. `blockraft-node` adds the
//! runtime, and the simulator runs the same code in virtual time to test the handling of lost writes, stale reads and
//! rolled-back disks.
//!
//! # Modules
//!
//! ```text
//!   components          builds a member from its log, catalog and block store at startup
//!     gate              the payload gate in front of the core: an entry enters the log after its blocks
//!     decoded           the body of an entry, decoded once and shared
//!     machine           the catalog as the driver's state machine
//!     applied_feed      the results of applied entries, in order, for the data plane
//!     export_reader     the chunks of a snapshot, with their share of the records of gradual pins
//!     replay            reports the log's blocks to the data plane before it may reclaim anything
//!   write_machine       one write: when to replicate payloads, submit, back off and respond
//!   write_batch         which commands go into one entry together
//!   forwarding          where a batch goes, and what the response means
//!   read_machine        one read: when to take a read index, read the copy, repair it and respond
//!   batch_read_machine  the same for a batch of blocks
//!   freshness           how long a replica may serve reads without contacting another member
//!   lost_tail           whether a node may start after losing its last log entries
//! ```
//!
//! # Examples
//!
//! Once a read index is confirmed, the replica counts as fresh for one election timeout from the time of the request:
//!
//! ```
//! use core::time::Duration;
//!
//! use blockraft_node_core::member::freshness::{ReadFreshness, MonotonicTime};
//!
//! let at = |millis| MonotonicTime(Duration::from_millis(millis));
//! let freshness = ReadFreshness::new(Duration::from_millis(100));
//! freshness.prove(at(20));
//! assert!(freshness.proof(at(119)).is_some());
//! assert!(freshness.proof(at(120)).is_none());
//! ```
//!
//! # The contract
//!
//! 1. Perform each step that a request's state machine asks for, then report the result to it. The machine returns its
//!    response once.
//! 2. Perform data plane effects in the order they are emitted, and pass the results of applied entries to the append
//!    gate (`DataPlaneAppendGate`) in log order.
//! 3. Take all timestamps from one monotonic clock in this process.

pub mod config;
pub mod consistency;
pub mod payload;
pub mod start_error;
pub mod write_error;

pub mod applied_feed;
pub mod components;
pub mod decoded;
pub mod export_reader;
pub mod gate;
pub mod inline_pending;
pub mod machine;
pub mod replay;
pub mod snapshot;

pub mod batch_read_machine;
pub mod entry_ages;
pub mod forwarding;
pub mod freshness;
pub mod import_watch;
pub mod mfs_commit_machine;
pub mod pacing;
pub mod pin_machine;
pub mod read_machine;
pub mod settings_store;
#[cfg(test)]
mod testing;
pub mod write_batch;
pub mod write_machine;

pub mod forced_recovery;
pub mod lost_tail;

mod chunk_extras;
mod marker_row;
