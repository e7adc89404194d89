//! The scrub: hashes the copies of all blocks of the catalog, and repairs bad copies from peers.

pub(crate) mod background;
pub(crate) mod checkpoint;
pub(crate) mod control;
pub(crate) mod copies;
pub(crate) mod file_check;
mod packs;
pub(crate) mod state;

#[cfg(test)]
mod tests;
