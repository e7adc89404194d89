//! Backups of a running cluster, and restores into a new data directory. The module `repository` stores the backups.

mod denylists;
mod left_out_keys;
mod names;
mod new_bucket;
mod offline_host;
mod packer;
pub mod repository;
mod restore;
mod root;
mod source;
mod unfinished;

pub use left_out_keys::last_backup_lacks_keys;
pub use new_bucket::BucketTakeover;
#[cfg(test)]
pub(crate) use restore::restore_through;
pub use restore::{RestoreOptions, RestoreOutcome, restore};
pub use root::{RestoredPin, RootRestore, RootRestoreError};
pub use source::ClusterBackupSource;

pub use crate::bucket::key_file::s3_settings;
pub use crate::bucket::opener::s3_opener;
