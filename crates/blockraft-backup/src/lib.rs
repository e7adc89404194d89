//! Incremental backups of a blockraft cluster in an object store.
//!
//! A [`Repository`] stores any number of backups and deduplicates their blocks. Each backup captures one state of the
//! catalog, and is complete once its manifest is written. See `docs/design/backups.md` for the formats and the design.
//!
//! # Dependencies
//!
//! Layer 3, built on the interface in `blockraft-objects`, which `blockraft-objects-s3` implements for buckets and
//! directories. The `backup` module of `blockraft-server` reads a cluster as a [`Source`] and restores into a new data
//! directory.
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
//! Block lists are sorted in temporary files, so memory use grows by less than a byte per block. Sorting blocks the
//! calling thread, so don't run backups on a node's runtime.

mod bucket;
mod catalog_chunks;
mod clock;
mod create;
mod dry_import;
mod encryption;
mod entries;
mod error;
mod formation;
mod histories;
mod intact;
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
mod swarm_keys;
mod verify;

pub use blockraft_objects_age::EncryptionKey;
pub use blockraft_packs::manifest::Backup;
pub use create::Created;
pub use error::{BackupError, Cause};
pub use formation::FORMATION_REFERENCE;
pub use histories::Histories;
pub use intact::{Intact, Search};
pub use patience::Patience;
pub use prune::Pruned;
pub use repository::{Listing, Repository};
pub use restore::{Lack, OnLack};
pub use retention::Retention;
pub use source::{Source, SourcePage, SwarmKey};
pub use verify::{Depth, Verified};

#[cfg(test)]
mod tests;
