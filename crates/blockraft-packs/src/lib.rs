//! The object formats that blockraft uses for backups and tiered storage.
//!
//! Layer 2. `docs/design/backups.md` describes the formats, which every later release reads.

pub mod chunk;
#[doc(hidden)]
pub mod forks;
pub mod index;
pub mod layout;
pub mod manifest;
pub mod pack;
