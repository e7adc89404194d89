//! The directories, stores and backups of `CidBlocks` members.

mod release_0_5;
mod release_0_6;
pub(super) mod sample;
