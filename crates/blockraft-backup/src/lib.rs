//! Incremental backups of a blockraft cluster in an object store.
//!
//! A [`Repository`] holds any number of backups, which share their blocks. A backup is one state of the catalog, and
//! exists once its manifest does. `docs/design/backups.md` has the formats and the reasons.
//!
//! # Where it stands
//!
//! Floor 3, above the seam `blockraft-objects`. `blockraft-objects-s3` opens buckets and folders. The module `backup` of
//! `blockraft-server` reads a cluster as a [`Source`], and restores into a new data directory.
//!
//! # Example
//!
//! ```
//! use blockraft_backup::{BackupError, Repository, Retention, Source};
//!
//! async fn nightly(repository: &Repository, cluster: &mut dyn Source) -> Result<(), BackupError> {
//!     let created = repository.create(cluster).await?;
//!     println!("{}: {} new blocks", created.backup.id, created.new_blocks);
//!     repository.prune(&Retention::default().keep_last(7)).await?;
//!     Ok(())
//! }
//! ```
//!
//! # Limits
//!
//! Lists of blocks are sorted in temporary files, so memory grows by less than a byte per block. Calls block their thread
//! while they sort: don't share a runtime with a node.

mod bucket;
mod catalog_chunks;
mod clock;
mod create;
mod entries;
mod error;
mod formation;
mod inventory;
mod lock;
mod named_blocks;
mod pack_reader;
mod pack_writer;
mod patience;
mod points;
mod prune;
mod repository;
mod restore;
mod retention;
mod source;
mod verify;

pub use blockraft_packs::manifest::Backup;
pub use create::Created;
pub use error::{BackupError, Cause};
pub use formation::FORMATION_REFERENCE;
pub use patience::Patience;
pub use prune::Pruned;
pub use repository::{Listing, Repository};
pub use restore::{Lack, OnLack};
pub use retention::Retention;
pub use source::{Source, SourcePage};
pub use verify::{Depth, Verified};

#[cfg(test)]
mod tests;
