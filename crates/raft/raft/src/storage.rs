//! What a member stores beside its log: its identity, its newest snapshot, and the high-water marks of its peers.
//!
//! `identity` records the group only after the log is created, so a missing log means data loss. `snapshot` has the library's
//! metadata, followed by the application's bytes. The metadata consists of the log position, the chain digest, the configuration
//! and the executed sequence numbers. A `Database` stores it as its position.
//!
//! `identity` and `snapshot` end with an XXH3-128 checksum, and are replaced by atomic rename. They have a version byte, as do
//! batches and a database's position. The empty file `lock` locks out a second process, and `reserve` sets space aside
//! for a start on a full volume.

pub(crate) mod backup_file;
pub(crate) mod checked_file;
pub(crate) mod delays;
pub(crate) mod directory;
pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod inspection;
pub(crate) mod memory;
pub(crate) mod volume;
