//! What a member stores beside its log: its identity, its newest snapshot, and the high-water marks of its peers.

pub(crate) mod checked_file;
pub(crate) mod directory;
pub(crate) mod files;
pub(crate) mod identity;
pub(crate) mod memory;
