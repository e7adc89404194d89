//! MFS (the Mutable File System, `ipfs files`). Each change produces a new root, and rewrites only the blocks along its
//! path.
//!
//! The module doesn't depend on a cluster. An [`MfsDraft`] turns a root and a [`Change`] into a new root, and the
//! caller publishes that root.
//!
//! ```
//! use std::sync::Arc;
//!
//! use blockraft_blocks::MemoryStore;
//! use blockraft_files::StoreAccess;
//! use blockraft_files::mfs::{Change, MfsDraft, WriteOptions};
//!
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! let access = StoreAccess(Arc::new(MemoryStore::new()));
//! let mut draft = MfsDraft::new(&access, None);
//! let mut options = WriteOptions::default();
//! (options.create, options.parents) = (true, true);
//! let written = draft.write("/notes/today".parse()?, options, &b"hello"[..]).await?;
//! draft.apply(&Change::Write(written)).await?;
//! let root = draft.store().await?.root;
//!
//! let file = MfsDraft::new(&access, Some(root)).stat(&"/notes/today".parse()?).await?;
//! assert_eq!(file.size, 5);
//! # Ok(())
//! # }
//! ```

mod change;
mod cid_format;
mod draft;
pub(crate) mod error;
mod file_writer;
mod overlay;
pub(crate) mod path;
mod stat;
mod tree;

pub use change::{Change, CopySource, WriteOptions, WrittenFile};
pub use cid_format::CidFormat;
pub use draft::{MfsDraft, StoredMfsDraft, checked_root};
pub use error::MfsError;
pub use path::{MfsPath, ParseMfsPathError};
pub use stat::MfsStat;
