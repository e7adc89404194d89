//! Replicates your own [`BlockStore`] through a [`RaftNode`](blockraft_raft::RaftNode).
//!
//! [`Blocks`] is the state machine, and [`Command`] changes it.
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
//! Blocks pass through the log, so a block and its multihash must fit into
//! [`COMMAND_BYTES_MAX`](blockraft_raft::COMMAND_BYTES_MAX). All multihashes stay in memory. A snapshot file holds a copy
//! of all blocks, and each start reads it. For large stores, use `Server` of `blockraft-server`.

mod blocks;
mod command;
#[cfg(doctest)]
mod manual;
mod payloads;
#[cfg(test)]
mod tests;

pub use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};

pub use blocks::Blocks;
pub use command::Command;
