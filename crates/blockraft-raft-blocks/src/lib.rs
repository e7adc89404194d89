//! Replicates your own block store through a [`RaftNode`](blockraft_raft::RaftNode).
//!
//! | your store implements | state machine | commands |
//! |---|---|---|
//! | [`CidStore`], five calls by CID | [`CidBlocks`] | [`CidCommand`] |
//! | the `blockstore` crate's trait | [`CidBlocks`] with [`BlockstoreAdapter`] | [`CidCommand`] |
//! | [`BlockStore`], by multihash | [`Blocks`] | [`Command`] |
//!
//! Every block is verified before it is stored and after it is read. A damaged or missing block is repaired from another
//! member.
//!
//! # Guides
//!
//! [Replicate your own block store](manual::block_store) builds a durable member, and covers failures of the store.
//!
//! # Dependencies
//!
//! Layer 5, built on `blockraft-raft` and `blockraft-blocks`.
//!
//! # Example
//!
//! ```
#![doc = include_str!("../examples/block_store.rs")]
//! ```
//!
//! # Limits
//!
//! Blocks pass through the log, so a block and its CID must fit into
//! [`COMMAND_BYTES_MAX`](blockraft_raft::COMMAND_BYTES_MAX). All CIDs stay in memory. While a new or lagging member
//! receives a snapshot, it and the leader need disk space for a copy of all blocks.

mod backend;
mod blocks;
mod blockstore_adapter;
mod cid_blocks;
mod cid_command;
mod cid_store;
mod command;
mod index;
mod key;
#[cfg(any(doc, doctest))]
pub mod manual;
mod repair;
mod replica;
mod snapshot;
#[cfg(test)]
mod tests;

pub use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};
pub use bytes::Bytes;
pub use cid::Cid;

pub use blocks::Blocks;
pub use blockstore_adapter::BlockstoreAdapter;
pub use cid_blocks::CidBlocks;
pub use cid_command::{CidCommand, InvalidBlock};
pub use cid_store::{CidStore, StoreResult};
pub use command::Command;
