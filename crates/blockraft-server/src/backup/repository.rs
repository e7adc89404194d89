//! Incremental backups of a blockraft cluster in an object store.
//!
//! A [`Repository`] stores any number of backups and deduplicates their blocks. Each backup captures one state of the
//! catalog, and is complete once its manifest is written. The module `packs` of `blockraft-node-core` describes the
//! formats. Backups are made by a client, so nodes need neither credentials for the target nor a special log command.
//!
//! The object store is any implementation of the trait in `blockraft-objects`; `blockraft-objects-s3` has them for
//! buckets and directories. The parent module reads a cluster as a [`BackupSource`] and restores into a new data
//! directory.
//!
//! # Steps of a backup
//!
//! 1. The client writes a lock, and reads all pack indexes into a temporary file that is sorted by multihash. It
//!    rereads a fraction of the packs, and drops damaged copies from their indexes.
//! 2. A node gets a read index, suspends log compaction, and opens a fixed view of its catalog. The client copies this
//!    *dump* to a temporary file.
//! 3. The client fetches the missing blocks in log order, verifies their hashes, and uploads them as packs. The node
//!    retains deleted blocks meanwhile, for up to an hour, unless its disk is full.
//! 4. If the node fails, or a deleted block is no longer available, the client finishes its packs and starts again.
//! 5. The client uploads the whole catalog and finally the manifest, checking its lock before and after.
//!
//! A restore installs the dump as the snapshot of a new cluster, without the old members, sessions and open imports.
//! The new log starts at the backup's position, because block ages and pin ids are log indexes.
//!
//! # Lost blocks
//!
//! A block is *lost* if no member has it in two passes, on disk or in the bucket, and its record is the same in both
//! dumps. While a member or the bucket is down, an unreadable block makes the backup fail instead. The backup keeps the
//! record, and the manifest counts the block. Once the block is uploaded again, the next backup also completes the
//! earlier ones.
//!
//! # Example
//!
//! ```
//! use blockraft_server::backup::repository::{BackupError, Repository, RetentionPolicy, BackupSource};
//!
//! async fn nightly(repository: &Repository, cluster: &mut dyn BackupSource) -> Result<(), BackupError> {
//!     let created = repository.create(cluster).await?;
//!     println!("{}: {} new blocks", created.backup.id, created.new_blocks);
//!     repository.prune(&RetentionPolicy::default().keep_last(7)).await?;
//!     Ok(())
//! }
//! ```
//!
//! # Limits
//!
//! Lists of blocks are sorted in temporary files, so memory use grows by less than a byte per block. Sorting blocks the
//! calling thread, so don't run backups on a node's runtime.
//!
//! In S3, a key with control characters, `//` or `..` under one of the backup's own prefixes makes a listing fail.

mod bootstrap_id;
mod bucket;
mod catalog_chunks;
mod clock;
mod create;
mod dry_import;
mod encryption;
mod entries;
mod error;
mod histories;
mod intact;
mod inventory;
mod lineage;
mod lock;
mod named_blocks;
mod omitted_keys;
mod opened;
mod outage_retry;
mod pack_reader;
mod pack_writer;
mod points;
mod prune;
mod recheck;
mod restore;
mod retention;
pub(crate) mod source;
mod swarm_keys;
mod verify;

pub use blockraft_node_core::packs::manifest::BackupManifest;
pub use blockraft_objects_age::EncryptionKey;
pub use bootstrap_id::BOOTSTRAP_ID_REFERENCE;
pub use create::CreatedBackup;
pub use error::{BackupError, ErrorSource};
pub use histories::HistoryForks;
pub use intact::{IntactBackupSearchOptions, NewestIntactState};
pub(crate) use lineage::ANCESTOR_REFERENCES;
pub use opened::{Listing, Repository};
pub use outage_retry::OutageRetry;
pub use prune::PruneReport;
pub use restore::{MissingBlocks, OnMissingBlocks};
pub use retention::RetentionPolicy;
pub use source::{BackupSource, BackupSourcePage};
pub use verify::{VerifyDepth, VerifyReport};

#[cfg(test)]
mod tests;
