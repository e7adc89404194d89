//! Streams files, directories and CAR files to and from any IPLD block store, in bounded memory.
//!
//! The `dag` module determines which blocks make up a file and which blocks a read needs. The rest of this crate
//! performs the I/O, with batched and concurrent requests.
//!
//! ```text
//!   add · import                 cat · list · resolve · missing · export
//!        │                                      │
//!   writing: batches in flight          fetch, walk: blocks ahead
//!        │                                      │
//!        └────────▶ BlockAccess: put · get · has ◀────────┘
//! ```
//!
//! # Dependencies
//!
//! Built on `blockraft-blocks`. The cluster client implements [`BlockAccess`], and [`StoreAccess`] adapts a local block
//! store.
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_blocks::MemoryStore;
//! use blockraft_files::{StoreAccess, add, cat};
//! use blockraft_files::dag::profile::UnixFsProfile;
//! use futures::TryStreamExt;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let access = StoreAccess(Arc::new(MemoryStore::new()));
//! let file = add(&access, &b"hello world"[..], UnixFsProfile::default(), &|_| {}).await?;
//! assert_eq!(file.cid.to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
//!
//! let pieces: Vec<_> = cat(&access, file.cid, 6..11).try_collect().await?;
//! assert_eq!(pieces.concat(), b"world");
//! # Ok(())
//! # }
//! ```
//!
//! The [`disk`] module adds and restores directory trees. [`TreeBuilder`] builds directories from any other source.
//!
//! # Guarantees
//!
//! 1. [`add()`] and [`import()`] succeed only after the store has acknowledged every block.
//! 2. Every incoming block is hashed before it is stored, and reads return verified blocks in order.
//! 3. Memory use is bounded, even for large files and malicious DAGs.
//! 4. Results are never silently truncated: a read fails with an error that names the missing block.
//! 5. [`import()`] stores the first 16 roots of a CAR file after all its other blocks.
//! 6. In a Tokio runtime, large files and directories are hashed and decoded on blocking threads.
//!
//! # Memory
//!
//! - The transfers of clients and IPFS peers share one `MemoryBudget` per node. Consensus and replication never draw on
//!   it.
//! - A transfer waits only for the block that it needs next; read-ahead takes only spare memory. A transfer that waits
//!   for its client parks its blocks, and the budget takes them back if memory is short (`download.rs`).
//! - The DAG walks of the HTTP server and of `blockraft export` spill their state to temporary files (`CidMap` and
//!   `LinkStack`), and decode large blocks on blocking threads (`decode_offloaded`).

pub mod access;
pub mod add;
pub mod cat;
mod cid_map;
pub mod dag;
mod decoding;
#[cfg(unix)]
pub mod disk;
mod download;
mod error_kinds;
pub mod export;
pub mod fetch;
mod hashing;
mod held_roots;
pub mod import;
pub mod inline_root;
#[doc(hidden)]
pub mod internal;
mod link_stack;
pub mod list;
mod memory_budget;
pub mod mfs;
pub mod missing;
mod offload;
mod pinning_import;
pub mod resolve;
mod spill_file;
mod tree;
mod upload_reader;
pub mod walk;
pub mod writing;

pub use access::{BlockAccess, BlockAccessError, DiscardingBlockAccess, StoreAccess};
pub use add::{AddError, AddedFile, add, add_file, add_file_with};
pub use blockraft_blocks::error_kind::ErrorKind;
pub use cat::{CatError, cat};
pub use export::{ExportError, ExportSummary, ExportedCidSet, export, export_large};
pub use fetch::{AbsentBlock, FetchError};
pub use import::{ImportError, ImportSummary, import};
pub use inline_root::inlines_links;
pub use list::{ListError, list};
pub use missing::{BlockAvailability, MissingBlockSearchError, MissingBlockSearchLimits, missing};
pub use pinning_import::{PinningBackend, PinningImport, keep};
pub use resolve::{Content, OpenRootError, ResolvePathError, open, open_with_metadata, resolve};
pub use tree::{AddedEntry, AddedTree, EntryKind, TreeBuilder, TreeError, TreeOptions};
pub use walk::{DagVisitError, visits};
pub use writing::{BlockSink, WriteProgress, Written, write};

#[cfg(test)]
mod tests;
