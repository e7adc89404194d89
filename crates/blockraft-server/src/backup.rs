//! Backups of a running cluster, and restores into a new data directory. The crate `blockraft-backup` keeps the backups.

mod restore;
mod source;

pub use restore::{RestoreOptions, restore};
pub use source::ClusterSource;
