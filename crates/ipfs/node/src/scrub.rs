//! The scrub: hashes the local copies of all blocks in the catalog, and repairs bad copies from peers.
//!
//! - A pass begins at startup if no completed pass is recorded, or if the store reports new damage, even if periodic passes
//!   are off. Repairs are not rate-limited.
//! - A block is *unrepairable* if no member supplies it within 10 s. The node keeps retrying up to 1,024 such blocks. Others
//!   are retried when that list has space, or in the next pass.
//! - After every start, the node compares its catalog with the store's index, and fetches the missing blocks that are in no
//!   intact pack. This search reads no block, ignores the scrub settings and doesn't delay readiness. Until its repairs are
//!   done, the node reports `lacks_copies`, and doesn't count as a full copy.
//! - Timeouts and transient errors aren't damage. A block is damaged if reading it fails again after another block was read.
//!   If no block is readable, a requested scrub fails with the store's error, and the background scrub tries again later.

pub(crate) mod background;
pub(crate) mod checkpoint;
pub(crate) mod control;
pub(crate) mod copies;
pub(crate) mod file_check;
mod packs;
pub(crate) mod state;

#[cfg(test)]
pub(crate) mod tests;
