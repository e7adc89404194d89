//! Files, directories and CAR files over any store of IPLD blocks, as streams with bounded memory.
//!
//! `blockraft-graph` decides which blocks make a file, and which blocks a read needs. This crate performs the reads and
//! writes: many blocks per request, and several requests at a time.
//!
//! ```text
//!   add · import                 cat · list · resolve · missing · export
//!        │                                      │
//!   writing: batches under way          fetch, walk: blocks ahead
//!        │                                      │
//!        └────────▶ BlockAccess: put · get · has ◀────────┘
//! ```
//!
//! # Where it stands
//!
//! Floor 2, on `blockraft-graph`. A client of a cluster implements [`BlockAccess`]; a block store on this machine takes part
//! through [`StoreAccess`].
//!
//! # Example
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_blocks::MemoryStore;
//! use blockraft_files::{StoreAccess, add, cat};
//! use blockraft_graph::profile::Profile;
//! use futures::TryStreamExt;
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let access = StoreAccess(Arc::new(MemoryStore::new()));
//! let file = add(&access, &b"hello world"[..], Profile::default(), &|_| {}).await?;
//! assert_eq!(file.cid.to_string(), "bafkreifzjut3te2nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e");
//!
//! let pieces: Vec<_> = cat(&access, file.cid, 6..11).try_collect().await?;
//! assert_eq!(pieces.concat(), b"world");
//! # Ok(())
//! # }
//! ```
//!
//! The module [`disk`] adds and restores whole folders. [`TreeBuilder`] makes folders from any other source.
//!
//! # Guarantees
//!
//! 1. *Stored when done.* [`add()`] and [`import()`] succeed only after the store confirmed every block.
//! 2. *No wrong bytes.* Every block from outside is hashed before a put, and every read gives verified blocks in order.
//! 3. *Bounded memory.* Neither long files nor hostile graphs fill the memory.
//! 4. *No half results in silence.* A missing block ends a read with an error that names the block.
//! 5. *Roots last.* [`import()`] puts the first 16 roots of a file after all its other blocks.
//! 6. *Other tasks keep running.* Inside a Tokio runtime, long files and large folders are hashed on blocking threads.

pub mod access;
pub mod add;
pub mod cat;
#[cfg(unix)]
pub mod disk;
pub mod export;
pub mod fetch;
mod held_roots;
pub mod import;
pub mod inline_root;
mod keeping;
pub mod list;
pub mod missing;
pub mod mutable;
mod offload;
pub mod resolve;
mod tree;
pub mod walk;
pub mod writing;

pub use access::{AccessError, BlockAccess, HashOnly, StoreAccess};
pub use add::{AddError, AddedFile, add, add_file, add_file_with};
pub use cat::{CatError, cat};
pub use export::{BlockRecord, ExportError, Exported, export, export_large};
pub use fetch::{AbsentBlock, FetchError};
pub use import::{ImportError, Imported, import};
pub use inline_root::{InlineRootError, check_inline_root};
pub use keeping::{Keeper, Keeping, keep};
pub use list::{ListError, list};
pub use missing::{Completeness, MissingError, MissingLimits, missing};
pub use resolve::{Content, OpenError, ResolvePathError, open, open_with_metadata, resolve};
pub use tree::{AddedEntry, AddedTree, EntryKind, TreeBuilder, TreeError, TreeOptions};
pub use walk::{VisitError, visits};
pub use writing::{BlockSink, Progress, Written, write};

#[cfg(test)]
mod tests;
