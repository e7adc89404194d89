//! The decisions of a blockraft node as plain values, without threads, tasks, clocks or sockets.
//!
//! The crate decides which entries may enter the log, what a committed entry does, and how a read or a write continues
//! after each step. No code here waits: `blockraft-node` adds the runtime, and the simulator runs the same code in
//! virtual time. The rules about lost writes, stale reads and rolled-back disks are therefore tested where they are
//! defined.
//!
//! # Modules
//!
//! ```text
//!   assembly        a member over its disks: log, catalog and block store brought together at a start
//!     gate          the payload gate in front of the core: an entry enters the log after its blocks
//!     decoded       the body of an entry, decoded once for all of them
//!     machine       the catalog as the driver's state machine
//!     applied_feed  what applying did, in order, for the data plane
//!     export_reader the chunks of a snapshot, with their share of the records of gradual pins
//!     replay        what the log names, told to the data plane before it may reclaim anything
//!   write_course    one write: when to spread bytes, submit, pause and answer
//!   write_batch     which commands go into one entry together
//!   forwarding      where a batch goes, and what the answer to it means
//!   read_course     one read: when to take a read index, read the copy, repair it and answer
//!   batch_course    the same for blocks that are asked for together
//!   freshness       how long a replica may serve without asking anybody
//!   lost_tail       whether a node may go on whose log lost its end
//! ```
//!
//! # Examples
//!
//! A proof of freshness holds for one election timeout from the moment at which the read index was requested:
//!
//! ```
//! use core::time::Duration;
//!
//! use blockraft_member::freshness::{Freshness, Moment};
//!
//! let at = |millis| Moment(Duration::from_millis(millis));
//! let freshness = Freshness::new(Duration::from_millis(100));
//! freshness.prove(at(20));
//! assert!(freshness.proof(at(119)).is_some());
//! assert!(freshness.proof(at(120)).is_none());
//! ```
//!
//! # The contract
//!
//! 1. The driver of a course carries out each step, then reports the result to the course. A course gives its answer
//!    once.
//! 2. Effects of the data plane are performed in the order in which they are emitted, and the results of applying
//!    entries reach the gate in the order of the log.
//! 3. All moments come from one monotonic clock of this process.

pub mod config;
pub mod consistency;
pub mod payload;
pub mod start_error;
pub mod write_error;

pub mod applied_feed;
pub mod assembly;
pub mod decoded;
pub mod export_reader;
pub mod gate;
pub mod inline_pending;
pub mod machine;
pub mod replay;
pub mod snapshot;

pub mod ages;
pub mod batch_course;
pub mod folders_course;
pub mod forwarding;
pub mod freshness;
pub mod import_watch;
#[doc(hidden)]
pub mod pacing;
pub mod pin_course;
pub mod read_course;
#[doc(hidden)]
pub mod settings_records;
#[doc(hidden)]
pub mod settings_store;
pub mod write_batch;
pub mod write_course;

pub mod forced_recovery;
pub mod lost_tail;

mod chunk_extras;
mod marker_row;

pub use blockraft_driver::{high_water, high_water_format, rollback_check};
