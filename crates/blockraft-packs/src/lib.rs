//! The objects that blockraft keeps in an object store, for backups and for the cold blocks of a cluster.
//!
//! Floor 2. `docs/design/backups.md` describes the formats, which every later release reads.

pub mod chunk;
pub mod index;
pub mod layout;
pub mod manifest;
pub mod pack;
