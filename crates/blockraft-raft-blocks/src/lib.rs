//! Replicates your own block store through a [`RaftNode`](blockraft_raft::RaftNode).
//!
//! | your store implements | state machine | commands |
//! |---|---|---|
//! | [`CidStore`], five calls by CID | [`CidBlocks`] | [`CidCommand`] |
//! | the `blockstore` crate's trait | [`CidBlocks`] with [`BlockstoreAdapter`] | [`CidCommand`] |
//! | [`BlockStore`], by multihash | [`Blocks`] | [`Command`] |
//!
//! Every block is verified before it is stored and after it is read. A damaged or missing block is repaired from another
//! member. [`BlockNode`] puts, reads, deletes and adopts blocks in one call each.
//!
//! # Guides
//!
//! [Replicate your own block store](manual::block_store) builds a durable member.
//! [Operate a replicated block store](manual::block_groups) covers existing data, membership changes and failures.
//!
//! # Dependencies
//!
//! Layer 5, built on `blockraft-raft`, `blockraft-blocks` and `blockraft-table`.
//!
//! # Example
//!
//! ```
#![doc = include_str!("../examples/block_store.rs")]
//! ```
//!
//! # Why no block is lost
//!
//! A snapshot for a durable member has only the list of blocks, and the member fetches what it lacks afterwards. So a member may
//! vote without having every block. These rules keep a copy of each acknowledged block on a majority of the voters:
//!
//! 1. **A put is acknowledged once a majority has it in the log**, and an adoption once a majority of the voters is complete.
//! 2. **No member gives a copy up.** It compacts its log only after it has flushed the store, and not at all while a put waits
//!    for space. Before a snapshot replaces its log, it stores and flushes the logged puts that the new list names. A copy that
//!    several CIDs share stays until the last of them is deleted. An adopted block counts only once no restart can replay an
//!    earlier delete of it. A repair deletes a copy only after reading wrong bytes, and doesn't count one that it can't read. A
//!    put also replaces an unreadable copy, since the log has the block until the new one is flushed.
//! 3. **A learner is promoted only when it is complete**: it has verified and flushed every listed block, except the lost ones.
//! 4. **A member is demoted or removed only when a majority of the remaining voters is complete.** Only
//!    [`force_remove_member`](blockraft_raft::RaftNode::force_remove_member) and a forced recovery skip this rule.
//! 5. **A block is lost only if every member lists it and has no copy.** A member that is down, still replays its log, or gets a
//!    read error says nothing about a block. Each check of rule 3 or 4 makes the members ask for lost blocks again.
//!
//! Rules 3 and 4 use fresh reports from members that have applied all entries committed before the call. Later puts reach a
//! majority of the old voters by rule 1. A new voter that misses them and needs another snapshot has fewer copies until it has
//! fetched them, but rule 4 stops the removal of their holders. Complete doesn't mean that no copy has rotted since it was
//! verified, or that no power cut has torn the repair that a read started:
//! [`compare_replicas`](blockraft_raft::RaftNode::compare_replicas) reads them all.
//!
//! # Limits
//!
//! Blocks pass through the log, so a block and its CID must fit into [`COMMAND_BYTES_MAX`](blockraft_raft::COMMAND_BYTES_MAX).
//!
//! A snapshot has all blocks if its sender or receiver is volatile, if a connected member runs blockraft 0.5 or earlier, or if an
//! `App` other than [`Deduplicated`](blockraft_raft::Deduplicated) wraps the blocks. Both ends then need disk space for a copy,
//! and a lost block fails the transfer. Such a wrapper also doesn't refuse puts when the store is full.

// The tests include an example that names this crate.
#[cfg(test)]
extern crate self as blockraft_raft_blocks;

mod adoption;
mod backend;
mod blocks;
mod blockstore_adapter;
mod calls;
mod cid_blocks;
mod cid_command;
mod cid_store;
mod command;
mod decode;
mod exchange;
mod flush;
mod index;
mod key;
// `blockraft-flatfs` tests the guides, since they use its store.
#[cfg(all(doc, not(doctest)))]
pub mod manual;
mod queue;
mod reads;
mod repair;
mod replica;
mod restore;
mod rows;
mod snapshot;
pub mod suite;
#[cfg(test)]
mod tests;
mod writes;

pub use blockraft_blocks::{Block, BlockStore, HashCode, MemoryStore, Multihash};
pub use bytes::Bytes;
pub use cid::Cid;

pub use adoption::{Adopted, PartialAdoption};
pub use blocks::Blocks;
pub use blockstore_adapter::BlockstoreAdapter;
pub use calls::{BlockError, BlockNode};
pub use cid_blocks::CidBlocks;
pub use cid_command::{CidCommand, InvalidBlock, cid_of};
pub use cid_store::{CidStore, StoreResult};
pub use command::Command;
